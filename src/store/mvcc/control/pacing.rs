//! Decides when a leader's next batch leaves (rules R59 and R85).
//!
//! Under a budget, this is a token bucket: a batch needs a token, and a token arrives after each
//! gap. So a light load never waits, and more load brings no more batches. With only
//! `--batch-wait`, each batch waits for that time, or until its writes stop coming.
//!
//! In both cases, writes wait only while the pacer has wait credit. A write that *overlaps* another
//! proves that there are several clients, and renews the wait credit. Waiting without being joined
//! by another write uses the credit up.

use laconic_raft::Micros;

/// How many tokens the bucket holds.
const BUCKET_TOKENS: u64 = 8;
/// After a pause of this many mean inter-arrival times, no further write is expected for the batch.
/// Independent writes leave such a pause only once in 3,000 times.
const PAUSE_IN_INTERARRIVAL_TIMES: u64 = 8;
const SHORTEST_PAUSE: Micros = Micros::from_millis(1);

/// How often batches may leave.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct BatchRate {
    /// The time from one token to the next.
    pub gap: Micros,
    /// No write waits longer, even if its batch has no token yet.
    pub longest_wait: Micros,
}

impl BatchRate {
    /// How long a write can wait.
    pub fn max_wait(self) -> Micros {
        self.gap.min(self.longest_wait)
    }

    /// The time at which a batch that begins `now` is sent, if the next token is due at `token_at`.
    fn due_at(self, now: Micros, token_at: Micros) -> Micros {
        token_at.clamp(now, now + self.longest_wait)
    }

    /// When the token after the one at `token_at` is due, if the batch was sent at `left_at`.
    fn next_token_at(self, token_at: Micros, left_at: Micros) -> Micros {
        let oldest = left_at.since(Micros((BUCKET_TOKENS - 1) * self.gap.0));
        token_at.clamp(oldest, left_at) + self.gap
    }

    /// How many batches the writes with these `arrivals` would need, without saved tokens.
    pub fn batches(self, arrivals: &[Micros]) -> f64 {
        let mut token_at = arrivals.first().copied().unwrap_or_default();
        let mut left_at = Micros(0);
        let mut batches = 0.0;
        for &at in arrivals {
            if at > left_at {
                left_at = self.due_at(at, token_at);
                token_at = self.next_token_at(token_at, left_at);
                batches += 1.0;
            }
        }
        batches
    }
}

#[derive(Clone, Copy, Debug)]
struct OpenBatch {
    opened_at: Micros,
    last_write_at: Micros,
    latest_end: Micros,
}

/// Decides when the next batch is sent.
#[derive(Debug, Default)]
pub struct Pacer {
    pub rate: BatchRate,
    token_due_at: Micros,
    /// The mean time between the writes of a batch; `None` under a budget.
    mean_interarrival_time: Option<Micros>,
    /// The wait credit: how long writes may wait without being joined by others after two writes
    /// have overlapped, and how much of that time is left.
    wait_credit: Micros,
    wait_credit_left: Micros,
    open_batch: Option<OpenBatch>,
    last_write_joined_batch: bool,
    total_wait: Micros,
}

impl Pacer {
    /// Creates a pacer that delays no write until two writes overlap. Without a budget, the pacer
    /// uses no tokens.
    pub fn new(rate: BatchRate, has_budget: bool) -> Pacer {
        let wait_credit = Micros(PAUSE_IN_INTERARRIVAL_TIMES * rate.longest_wait.0);
        let spacing = (!has_budget).then_some(rate.longest_wait);
        Pacer { rate, mean_interarrival_time: spacing, wait_credit, ..Pacer::default() }
    }

    /// Sets how long writes may wait without being joined by others, to suit writes with this mean
    /// inter-arrival time (`spacing`).
    pub fn set_wait_credit_for(&mut self, spacing: Micros) {
        self.wait_credit =
            Micros(PAUSE_IN_INTERARRIVAL_TIMES * spacing.min(self.rate.longest_wait).0);
        self.wait_credit_left = self.wait_credit;
    }

    /// Stops delaying writes until two writes overlap again.
    pub const fn await_overlap(&mut self) {
        self.wait_credit_left = Micros(0);
    }

    /// Whether writes may wait for others.
    pub fn has_wait_credit(&self) -> bool {
        self.wait_credit_left > Micros(0)
    }

    /// How long the batches since the last call have waited in all.
    pub fn take_total_wait(&mut self) -> Micros {
        std::mem::take(&mut self.total_wait)
    }

    /// A write has arrived. It `overlaps` if an earlier one is not committed yet.
    pub fn on_write(&mut self, now: Micros, overlaps: bool) {
        if overlaps {
            self.wait_credit_left = self.wait_credit;
        }
        self.last_write_joined_batch = self.open_batch.is_some();
        if let Some(batch) = &mut self.open_batch {
            // A moving average, in which the newest spacing counts for an eighth.
            let newest = now.since(batch.last_write_at);
            self.mean_interarrival_time =
                self.mean_interarrival_time.map(|mean| Micros((7 * mean.0 + newest.0) / 8));
            batch.last_write_at = now;
            return;
        }
        let wanted =
            if self.mean_interarrival_time.is_some() { Micros::NEVER } else { self.token_due_at };
        let latest_end = if self.has_wait_credit() { self.rate.due_at(now, wanted) } else { now };
        self.open_batch = Some(OpenBatch { opened_at: now, last_write_at: now, latest_end });
    }

    /// When the waiting writes must be proposed.
    pub fn due_at(&self) -> Option<Micros> {
        let batch = self.open_batch?;
        let Some(spacing) = self.mean_interarrival_time else { return Some(batch.latest_end) };
        let pause = Micros(PAUSE_IN_INTERARRIVAL_TIMES * spacing.0).max(SHORTEST_PAUSE);
        Some(batch.latest_end.min(batch.last_write_at + pause))
    }

    /// Releases the waiting writes if their batch is due. Returns whether no write has to wait any
    /// more. Even a batch that `is_full` waits for its token.
    pub fn release(&mut self, now: Micros, is_full: impl FnOnce() -> bool) -> bool {
        let Some((batch, due_at)) = self.open_batch.zip(self.due_at()) else { return true };
        if now < due_at && !(self.mean_interarrival_time.is_some() && is_full()) {
            return false;
        }
        self.open_batch = None;
        // A late timer must not delay the next token.
        let left_at = due_at.min(now);
        self.token_due_at = self.rate.next_token_at(self.token_due_at, left_at);
        self.total_wait += left_at.since(batch.opened_at);
        if !self.last_write_joined_batch {
            self.wait_credit_left = self.wait_credit_left.since(left_at.since(batch.opened_at));
            // No write joined the batch, perhaps because the batch did not wait long enough for the
            // present load. Raise the estimate of the time between writes, so that the next batch
            // waits longer.
            let longer = |mean: Micros| Micros(4 * mean.0).max(SHORTEST_PAUSE);
            self.mean_interarrival_time =
                self.mean_interarrival_time.map(|mean| longer(mean).min(self.rate.longest_wait));
        }
        true
    }
}
