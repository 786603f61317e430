//! Keeps a gap between a leader's batches (rule R85).
//!
//! A write that arrives after the gap leaves at once. So for the same number of batches, writes
//! wait less than if each batch waited for a fixed time. And more load brings no more batches.

use laconic_raft::Micros;

/// How often batches may leave.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Pace {
    /// The time from one batch to the next.
    pub gap: Micros,
    /// No write waits longer, even if that ends a gap early.
    pub longest_wait: Micros,
}

impl Pace {
    /// How long a write can wait.
    pub fn wait(self) -> Micros {
        self.gap.min(self.longest_wait)
    }

    /// When the batch leaves that a write opens `now`, if the one before has `left_at` that time.
    fn due_at(self, now: Micros, left_at: Micros) -> Micros {
        (left_at + self.gap).clamp(now, now + self.longest_wait)
    }

    /// How many batches the writes with these `arrivals` would need.
    pub fn batches(self, arrivals: &[Micros]) -> f64 {
        let mut left_at = Micros(0);
        let mut batches = 0.0;
        for &at in arrivals {
            if at > left_at {
                left_at = self.due_at(at, left_at);
                batches += 1.0;
            }
        }
        batches
    }
}

#[derive(Clone, Copy, Debug)]
struct Batch {
    since: Micros,
    due_at: Micros,
    was_joined: bool,
}

/// When the next batch leaves.
#[derive(Debug, Default)]
pub struct Pacer {
    pace: Pace,
    /// How long writes may wait in vain after two have overlapped, and how much of that is left.
    /// Then only a lone client seems to remain (rule R59).
    patience: Micros,
    patience_left: Micros,
    left_at: Micros,
    open: Option<Batch>,
    waited: Micros,
}

impl Pacer {
    pub const fn pace(&self) -> Pace {
        self.pace
    }

    pub const fn set_pace(&mut self, pace: Pace) {
        self.pace = pace;
    }

    pub const fn set_patience(&mut self, patience: Micros) {
        self.patience = patience;
        self.patience_left = patience;
    }

    /// How long the batches since the last call have waited in all.
    pub fn take_waited(&mut self) -> Micros {
        std::mem::take(&mut self.waited)
    }

    /// No write waits until two have overlapped again.
    pub const fn await_overlap(&mut self) {
        self.patience_left = Micros(0);
    }

    /// A write has arrived. It `overlaps` if an earlier one is not committed yet.
    pub fn on_write(&mut self, now: Micros, overlaps: bool) {
        if overlaps {
            self.patience_left = self.patience;
        }
        if let Some(batch) = &mut self.open {
            batch.was_joined = true;
            return;
        }
        let may_wait = self.patience_left > Micros(0);
        let due_at = if may_wait { self.pace.due_at(now, self.left_at) } else { now };
        self.open = Some(Batch { since: now, due_at, was_joined: false });
    }

    /// When the waiting writes must be proposed.
    pub fn due_at(&self) -> Option<Micros> {
        self.open.map(|batch| batch.due_at)
    }

    /// Lets the waiting writes go if they are due. Returns whether none has to wait any more.
    pub fn release(&mut self, now: Micros) -> bool {
        if let Some(batch) = self.open.take_if(|batch| now >= batch.due_at) {
            // A late timer must not lengthen the next gap.
            self.left_at = batch.due_at;
            self.waited += batch.due_at.since(batch.since);
            if !batch.was_joined {
                self.patience_left = self.patience_left.since(batch.due_at.since(batch.since));
            }
        }
        self.open.is_none()
    }
}
