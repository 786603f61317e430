//! Turns the versions since the last compaction into slices. A version has no time of its own, but
//! an object of Kubernetes says when it was last changed.

use std::sync::Arc;

use laconic_history::counts::{Tally, longest_prefix};
use laconic_history::{Operation, Period, Sender, Slice, UsageTable};
use laconic_mvcc::api::KeyValue;
use laconic_raft::Micros;

use super::holders::Version;

const SECOND: Micros = Micros::from_seconds(1);
/// Beyond this many slices, neighbours are merged.
const MAX_SLICES: usize = 256;

#[derive(Default)]
pub struct Writes {
    /// The current time. A later time in a value is wrong.
    now: Micros,
    /// The latest time in the versions so far. The versions come in the order in which they were
    /// written.
    clock: Option<Micros>,
    slices: Vec<Slice>,
    /// The least length of a new slice.
    step: Micros,
    /// The start of the slice that is being filled, if it is known yet.
    from: Option<Micros>,
    total: Tally,
    sources: UsageTable,
    keys: UsageTable,
}

impl Writes {
    pub fn new(now: Micros) -> Writes {
        Writes { now, step: SECOND, ..Writes::default() }
    }

    pub const fn has_times(&self) -> bool {
        self.from.is_some()
    }

    pub fn add(&mut self, stored: &KeyValue, version: &Version) {
        self.clock = self.clock.max(version.time.filter(|time| *time <= self.now));
        // Without a time there is no rate, and the snapshot's contents already have the totals.
        let Some(clock) = self.clock.filter(|_| version.is_recent) else { return };
        let from = *self.from.get_or_insert(clock);
        if clock >= from + self.step {
            self.end_slice(Period::new(from, clock));
        }
        let tally =
            Tally { requests: 1, commits: 1, bytes_written: version.bytes, ..Tally::default() };
        let name = Arc::from(version.controller.as_deref().unwrap_or_default());
        let sender = Sender { name: &name, is_controller: version.controller.is_some() };
        let operation = if stored.version == 0 { Operation::Delete } else { Operation::Put };
        self.total.add(&tally);
        self.sources.add_source(sender, operation, longest_prefix(version.key), &tally);
        self.keys.add_key(sender, version.key, &tally);
    }

    fn end_slice(&mut self, period: Period) {
        let mut slice = Slice {
            period,
            total: std::mem::take(&mut self.total),
            sources: std::mem::take(&mut self.sources).into_rows(),
            keys: std::mem::take(&mut self.keys).into_rows(),
            ..Slice::default()
        };
        slice.trim();
        self.slices.push(slice);
        self.from = Some(period.until);
        if self.slices.len() >= MAX_SLICES {
            self.slices = self.slices.chunks(2).map(Slice::sum).collect();
            self.slices.iter_mut().for_each(Slice::trim);
            self.step += self.step;
        }
    }

    /// All slices. If no value has a time, there is one empty slice that ends at `saved_at`.
    pub fn into_slices(mut self, saved_at: Micros) -> Vec<Slice> {
        let period = match self.from.zip(self.clock) {
            Some((from, clock)) => Period::new(from, clock + SECOND),
            None => Period::new(saved_at.since(SECOND), saved_at.max(SECOND)),
        };
        self.end_slice(period);
        self.slices
    }
}
