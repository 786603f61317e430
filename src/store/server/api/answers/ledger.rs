//! Accounts for the responses that a member's clients have not read yet, and decides which stalled
//! streams to reset.

use std::cmp::Reverse;
use std::sync::{Arc, Weak};
use std::time::Duration;

use tokio::time::{Instant, sleep_until};

use super::permit::{COMMON_POOL, MemoryPool, POOLS, PoolGates};
use super::reader::ClientReader;
use super::registry::ScopedRegistry;
use super::response_buffer::{CallKind, ResponseBuffer};

/// While responses wait for memory, the member looks for stalled streams at this interval.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);
/// After a stream has stalled for this long, its unread responses stop counting towards its
/// connection's memory limit. A client may read its streams in any order, so one unread stream must
/// not block the connection's other calls.
const STREAM_BYPASS_TIMEOUT: Duration = Duration::from_secs(1);
/// How long a client may stop reading if that delays only its own calls.
const OWN_STALL_TIMEOUT: Duration = Duration::from_secs(30);
const WARNING_INTERVAL: Duration = Duration::from_secs(60);

/// Accounts for the memory of all responses that a member's clients have not read yet.
pub struct ResponseLedger {
    pub(super) gates: PoolGates,
    /// The response buffers that hold a memory permit.
    pub(super) buffers_with_permit: ScopedRegistry<Weak<ResponseBuffer>>,
    /// The responses that wait for memory, each with its pool and the reader of its connection.
    pub(super) waiters: ScopedRegistry<(MemoryPool, Arc<ClientReader>)>,
    /// Only one of the waiting answers looks for stalled streams, and that answer holds this lock.
    stall_check_lock: tokio::sync::Mutex<StallChecks>,
}

struct StallChecks {
    checked_at: Instant,
    warned_at: Option<Instant>,
}

/// A buffer whose client does not read.
struct StalledBuffer {
    buffer: Arc<ResponseBuffer>,
    stall: Duration,
}

impl ResponseLedger {
    pub fn new() -> Arc<ResponseLedger> {
        Arc::new(ResponseLedger {
            gates: PoolGates::for_member(),
            buffers_with_permit: ScopedRegistry::new(),
            waiters: ScopedRegistry::new(),
            stall_check_lock: StallChecks { checked_at: Instant::now(), warned_at: None }.into(),
        })
    }

    /// How many answers wait for the member's memory. The common pool is open to all of them.
    pub fn waiting(&self) -> usize {
        self.gates.of(COMMON_POOL).waiting()
    }

    /// Resets stalled streams to free their memory, until this future is dropped.
    pub(super) async fn evict_stalled(&self) -> ! {
        let mut looks = self.stall_check_lock.lock().await;
        loop {
            sleep_until(looks.checked_at + CHECK_INTERVAL).await;
            let pause = std::mem::replace(&mut looks.checked_at, Instant::now()).elapsed();
            // If the member's process was paused, let its connections run first, so that they are
            // not mistaken for stalled.
            if pause >= STREAM_BYPASS_TIMEOUT {
                continue;
            }

            let has_reset = self.check_stalls(looks.checked_at);
            if has_reset && looks.warned_at.is_none_or(|at| at.elapsed() >= WARNING_INTERVAL) {
                looks.warned_at = Some(Instant::now());
                tracing::warn!("unread answers take too much memory, so stalled streams are reset");
            }
        }
    }

    /// Looks for stalled streams once. Returns whether a stream was reset.
    pub(super) fn check_stalls(&self, now: Instant) -> bool {
        let outlets =
            self.buffers_with_permit.items().into_iter().filter_map(|buffer| buffer.upgrade());
        let all = outlets.map(|buffer| StalledBuffer { stall: buffer.stall_duration(now), buffer });
        let stalled = Vec::from_iter(all.filter(|it| it.stall >= STREAM_BYPASS_TIMEOUT));

        // gRPC libraries read the response of a unary call without being asked, so the order in
        // which a client uses those responses cannot block its connection.
        for stream in stalled.iter().filter(|it| it.buffer.kind == CallKind::Stream) {
            stream.buffer.release_from_connection();
        }

        // A response waits for several pools at once, so freeing memory in one pool may be enough.
        POOLS.into_iter().any(|pool| self.reset_stalled_streams(pool, &stalled))
    }

    /// Resets streams for the answers that wait for `pool`. Returns whether it has reset any.
    fn reset_stalled_streams(&self, pool: MemoryPool, stalled: &[StalledBuffer]) -> bool {
        let mut waiters = self.waiters.items();
        waiters.retain(|(wanted, _)| *wanted == pool);
        let has_stopped = |StalledBuffer { buffer, stall }: &&StalledBuffer| {
            let delays_others = waiters.iter().any(|(_, it)| !Arc::ptr_eq(it, &buffer.reader));
            *stall >= if delays_others { buffer.reader.stall_timeout() } else { OWN_STALL_TIMEOUT }
        };
        let sized = stalled.iter().filter(has_stopped).map(|it| (it.buffer.bytes_in(pool), it));
        let mut stopped = Vec::from_iter(sized);

        // Reset the streams that hold the most memory first, so that few clients are harmed. Among
        // streams of similar size, the one that has stalled longest comes first.
        stopped.sort_by_key(|(bytes, it)| Reverse((bytes.checked_ilog2(), it.stall)));

        let mut held: u64 = stopped.iter().map(|(bytes, _)| bytes).sum();
        let mut has_reset = false;
        for (bytes, StalledBuffer { buffer, .. }) in stopped {
            // Stop when no response waits any more, or when stalled streams hold at most a quarter
            // of the pool. More resets would then hardly shorten the wait.
            if held <= pool.bytes / 4 || self.gates.of(pool).waiting() == 0 {
                break;
            }
            buffer.reset();
            held -= bytes;
            has_reset = true;
        }
        has_reset
    }
}
