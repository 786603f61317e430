//! Tells a client that reads slowly from a client that has stopped.
//!
//! The streams of a connection take turns, so on a slow link a stream can wait long for its next
//! turn. That is no stall. A stream stalls only while its whole connection takes nothing, or while
//! other streams overtake it, which shows that the client has closed this stream's window.

use std::sync::Mutex;
use std::time::Duration;

use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use crate::tasks::locked;

/// How long a stream may stall before its reader counts as stopped. Buffers on the way make slow
/// progress show in bursts, so a client gets more time once it has shown that it keeps reading.
const MIN_PATIENCE: Duration = Duration::from_secs(2);
const MAX_PATIENCE: Duration = Duration::from_secs(10);

/// The protocol of a connection.
pub enum Transport {
    /// The connection has one call at a time, and only this token can end that call early.
    Http1 {
        close: CancellationToken,
    },
    Http2,
}

/// The client's end of one connection.
pub struct Reader {
    pub transport: Transport,
    progress: Mutex<Progress>,
}

struct Progress {
    /// When the connection last took bytes of any stream.
    moved_at: Instant,
    /// When the connection got the newest of the chunks that it has sent completely.
    newest_sent: Instant,
    /// The longest time for which a stream was behind, and was still being read.
    longest_read: Duration,
}

impl Reader {
    pub fn new(transport: Transport) -> Reader {
        let now = Instant::now();
        let progress = Progress { moved_at: now, newest_sent: now, longest_read: Duration::ZERO };
        Reader { transport, progress: Mutex::new(progress) }
    }

    /// The connection has taken bytes of a stream that has had unsent bytes since `behind_since`.
    pub fn on_progress(&self, now: Instant, behind_since: Instant) {
        let mut progress = locked(&self.progress);
        progress.moved_at = now;
        progress.longest_read = progress.longest_read.max(now - behind_since);
    }

    /// The connection has sent all of a chunk that it got at `taken_at`.
    pub fn on_sent(&self, taken_at: Instant) {
        let mut progress = locked(&self.progress);
        progress.newest_sent = progress.newest_sent.max(taken_at);
    }

    /// How long a stream has stalled that last made progress at `moved_at`.
    pub fn stall(&self, now: Instant, moved_at: Instant) -> Duration {
        let progress = locked(&self.progress);
        let silent_for = now.saturating_duration_since(progress.moved_at.max(moved_at));
        let overtaken_by = progress.newest_sent.saturating_duration_since(moved_at);
        silent_for.max(overtaken_by)
    }

    /// After a stall of this length, the reader of a stream counts as stopped.
    pub fn patience(&self) -> Duration {
        MAX_PATIENCE.min(MIN_PATIENCE + locked(&self.progress).longest_read)
    }
}
