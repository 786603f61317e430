//! The unread answers of a whole member, and the decision to reset a stream.

use std::cmp::Reverse;
use std::sync::{Arc, Weak};
use std::time::Duration;

use tokio::time::{Instant, sleep_until};

use super::outlet::{CallKind, Outlet};
use super::reader::Reader;
use super::room::{COMMON, Gates, SHARES, Share};
use super::roster::Roster;

/// While answers wait, the member looks for stalled streams this often.
const LOOK_EVERY: Duration = Duration::from_millis(100);
/// A client may read its streams in any order. So after this stall, a stream no longer holds back
/// the other calls of its connection.
const STEP_ASIDE_AFTER: Duration = Duration::from_secs(1);
/// A client that delays only its own calls may pause for this long.
const OWN_PATIENCE: Duration = Duration::from_secs(30);
const WARNING_PAUSE: Duration = Duration::from_secs(60);

/// The unread answers of a member.
pub struct Answers {
    pub(super) gates: Gates,
    /// The outlets that have a room.
    pub(super) holders: Roster<Weak<Outlet>>,
    /// The answers that wait at those gates, each with the reader of its connection.
    pub(super) waiters: Roster<(Share, Arc<Reader>)>,
    /// Only one of the waiting answers looks for stalled streams, and that answer holds this lock.
    looking: tokio::sync::Mutex<Looks>,
}

struct Looks {
    last_at: Instant,
    warned_at: Option<Instant>,
}

/// An outlet whose client does not read.
struct Stalled {
    outlet: Arc<Outlet>,
    stall: Duration,
}

impl Answers {
    pub fn new() -> Arc<Answers> {
        Arc::new(Answers {
            gates: Gates::for_member(),
            holders: Roster::new(),
            waiters: Roster::new(),
            looking: Looks { last_at: Instant::now(), warned_at: None }.into(),
        })
    }

    /// How many answers wait for the member's room. The common share is open to all of them.
    pub fn waiting(&self) -> usize {
        self.gates.of(COMMON).waiting()
    }

    /// Takes room away from stalled streams, until this future is dropped.
    pub(super) async fn make_room(&self) -> ! {
        let mut looks = self.looking.lock().await;
        loop {
            sleep_until(looks.last_at + LOOK_EVERY).await;
            let pause = std::mem::replace(&mut looks.last_at, Instant::now()).elapsed();
            // If the member itself has not run, its connections must get their turn first.
            if pause >= STEP_ASIDE_AFTER {
                continue;
            }

            let has_reset = self.look(looks.last_at);
            if has_reset && looks.warned_at.is_none_or(|at| at.elapsed() >= WARNING_PAUSE) {
                looks.warned_at = Some(Instant::now());
                tracing::warn!("unread answers take too much memory, so stalled streams are reset");
            }
        }
    }

    /// Returns whether it has reset a stream.
    pub(super) fn look(&self, now: Instant) -> bool {
        let outlets = self.holders.items().into_iter().filter_map(|outlet| outlet.upgrade());
        let all = outlets.map(|outlet| Stalled { stall: outlet.stall(now), outlet });
        let stalled = Vec::from_iter(all.filter(|it| it.stall >= STEP_ASIDE_AFTER));

        // gRPC libraries read the response of a unary call without being asked, so the order in
        // which a client uses those responses cannot block its connection.
        for stream in stalled.iter().filter(|it| it.outlet.kind == CallKind::Stream) {
            stream.outlet.leave_connection();
        }

        // An answer waits for several shares, so the room in one share may be enough.
        SHARES.into_iter().any(|share| self.reset_in(share, &stalled))
    }

    /// Resets streams for the answers that wait for `share`. Returns whether it has reset any.
    fn reset_in(&self, share: Share, stalled: &[Stalled]) -> bool {
        let mut waiters = self.waiters.items();
        waiters.retain(|(wanted, _)| *wanted == share);
        let has_stopped = |Stalled { outlet, stall }: &&Stalled| {
            let delays_others = waiters.iter().any(|(_, it)| !Arc::ptr_eq(it, &outlet.reader));
            *stall >= if delays_others { outlet.reader.patience() } else { OWN_PATIENCE }
        };
        let sized = stalled.iter().filter(has_stopped).map(|it| (it.outlet.bytes_in(share), it));
        let mut stopped = Vec::from_iter(sized);

        // Large answers go first, so that few clients are harmed. Among answers of similar size,
        // the longest stall goes first.
        stopped.sort_by_key(|(bytes, it)| Reverse((bytes.checked_ilog2(), it.stall)));

        let mut held: u64 = stopped.iter().map(|(bytes, _)| bytes).sum();
        let mut has_reset = false;
        for (bytes, Stalled { outlet, .. }) in stopped {
            // If most of the share is being read, a reset would hardly shorten anybody's wait.
            if held <= share.bytes / 4 || self.gates.of(share).waiting() == 0 {
                break;
            }
            outlet.reset();
            held -= bytes;
            has_reset = true;
        }
        has_reset
    }
}
