//! When the leader's next batch leaves (rule R59).
//!
//! A lone client sends its next write only after the previous one is committed. So a write that
//! *overlaps* another proves that there are several clients. Only such writes earn the credit that
//! lets later ones wait, and each wait in vain uses some of it up.

use laconic_raft::Micros;

/// What an overlap earns, and the most that can be saved. A wait in vain costs 1.
const CREDIT: u8 = 2;
const MAX_CREDIT: u8 = 8;
/// Credit is lost after this time without an overlap.
const CREDIT_LASTS: Micros = Micros::from_seconds(10);
/// If waiting has not paid, it rests for this time. Otherwise a rare second client would keep
/// slowing down a busy one.
const REST: Micros = Micros::from_seconds(5);
/// A batch leaves when no write has come for this many usual gaps. Then all clients are probably
/// waiting for it. Independent writes leave such a gap once in 3,000 times.
const GAPS: u64 = 8;
const SHORTEST_PAUSE: Micros = Micros::from_millis(1);

/// When the leader's next batch leaves.
#[derive(Clone, Copy, Debug, Default)]
pub struct Batching {
    credit: u8,
    /// How many writes have joined a waiting batch since the credit was last empty.
    joined: u32,
    overlapped_at: Micros,
    rests_until: Micros,
    /// The mean time between the writes of a batch.
    gap: Micros,
    open: Option<Batch>,
}

#[derive(Clone, Copy, Debug)]
struct Batch {
    latest_end: Micros,
    newest_at: Micros,
    /// Whether a second write has joined it, so that the wait has paid.
    was_joined: bool,
}

impl Batching {
    /// A write has arrived. It `overlaps` if an earlier one is not committed yet.
    pub fn on_write(&mut self, now: Micros, overlaps: bool, allowed: Micros) {
        if allowed == Micros(0) || now < self.rests_until {
            return;
        }
        if now > self.overlapped_at + CREDIT_LASTS {
            self.credit = 0;
        }
        if overlaps {
            if self.credit == 0 {
                // Nothing is known about this load yet, so the first batch may wait in full.
                self.joined = 0;
                self.gap = allowed;
            }
            self.credit = MAX_CREDIT.min(self.credit + CREDIT);
            self.overlapped_at = now;
        }
        if let Some(batch) = &mut self.open {
            // A moving average, in which the newest gap counts for an eighth.
            self.gap = Micros((7 * self.gap.0 + now.since(batch.newest_at).0) / 8);
            batch.newest_at = now;
            batch.was_joined = true;
            self.joined = self.joined.saturating_add(1);
        } else if self.credit > 0 {
            self.open =
                Some(Batch { latest_end: now + allowed, newest_at: now, was_joined: false });
        }
    }

    /// When the waiting writes must be proposed; `None` if none waits for others.
    pub fn due_at(&self) -> Option<Micros> {
        let pause = Micros(GAPS * self.gap.0).max(SHORTEST_PAUSE);
        self.open.map(|batch| batch.latest_end.min(batch.newest_at + pause))
    }

    /// The waiting writes are proposed now.
    pub fn close(&mut self, now: Micros) {
        let Some(batch) = self.open.take() else { return };
        if !batch.was_joined {
            // The pause may have been too short for the present load.
            self.gap = Micros(4 * self.gap.0).max(SHORTEST_PAUSE).min(CREDIT_LASTS);
            self.credit = self.credit.saturating_sub(1);
            if self.credit == 0 && self.joined == 0 {
                self.rests_until = now + REST;
            }
        }
    }

    /// Whether writes wait for others.
    pub const fn is_on(&self) -> bool {
        self.credit > 0
    }
}
