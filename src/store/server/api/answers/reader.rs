//! Distinguishes a client that reads slowly from a client that has stopped.
//!
//! The streams of a connection take turns, so on a slow link a stream can wait long for its next
//! turn. That is no stall. A stream stalls only while its whole connection takes nothing, or while
//! it misses many turns, which shows that the client has closed this stream's window.

use std::sync::Mutex;
use std::time::Duration;

use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use crate::tasks::locked;

/// How long a stream may stall before its reader counts as stopped.
const MIN_STALL_TIMEOUT: Duration = Duration::from_secs(2);
const MAX_STALL_TIMEOUT: Duration = Duration::from_secs(20);
/// Network buffers, and clients that limit their own rate, take much at once and then nothing for a
/// long time. So the stall timeout grows by the time to read all sent bytes at 100 kB a second.
const STALL_TIMEOUT_PER_BYTE_US: u64 = 10;
/// A stream counts as skipped after it has missed this many rounds of its connection. h2 has
/// several queues, so a stream whose window is open can miss a few rounds too.
const MAX_MISSED_ROUNDS: usize = 8;

/// The protocol of a connection.
pub enum Transport {
    /// The connection has one call at a time, and only this token can end that call early.
    Http1 {
        close: CancellationToken,
    },
    Http2,
}

/// Tracks how fast the client reads from one connection.
pub struct ClientReader {
    pub transport: Transport,
    progress: Mutex<Progress>,
}

struct Progress {
    /// When the connection last took bytes of any stream.
    last_progress_at: Instant,
    /// When the latest rounds ended, the newest first. A round ends when the connection has sent a
    /// chunk that it got during that round, because that chunk has queued behind all other streams.
    round_ends: [Instant; MAX_MISSED_ROUNDS],
    /// How many bytes the connection has taken.
    bytes: u64,
}

impl ClientReader {
    pub fn new(transport: Transport) -> ClientReader {
        let now = Instant::now();
        let progress =
            Progress { last_progress_at: now, round_ends: [now; MAX_MISSED_ROUNDS], bytes: 0 };
        ClientReader { transport, progress: Mutex::new(progress) }
    }

    /// The connection has taken this many `bytes` of any stream.
    pub fn on_progress(&self, now: Instant, bytes: usize) {
        let mut progress = locked(&self.progress);
        progress.last_progress_at = now;
        progress.bytes += bytes as u64;
    }

    /// The connection has sent all of a chunk that it got at `taken_at`.
    pub fn on_sent(&self, now: Instant, taken_at: Instant) {
        let round_ends = &mut locked(&self.progress).round_ends;
        if taken_at >= round_ends[0] {
            round_ends.rotate_right(1);
            round_ends[0] = now;
        }
    }

    /// How long a stream has been stalled, given that it last made progress at `moved_at`.
    pub fn stall_duration(&self, now: Instant, moved_at: Instant) -> Duration {
        let progress = locked(&self.progress);
        let is_passed_over = moved_at < progress.round_ends[MAX_MISSED_ROUNDS - 1];
        let since = if is_passed_over { moved_at } else { moved_at.max(progress.last_progress_at) };
        now.saturating_duration_since(since)
    }

    /// After a stall of this length, the reader of a stream counts as stopped.
    pub fn stall_timeout(&self) -> Duration {
        let earned =
            Duration::from_micros(locked(&self.progress).bytes * STALL_TIMEOUT_PER_BYTE_US);
        MAX_STALL_TIMEOUT.min(MIN_STALL_TIMEOUT + earned)
    }
}
