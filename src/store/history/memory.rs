//! A member's time slices of the last week, in a fixed amount of memory.

use std::io::{Read, Write};
use std::sync::Arc;

use flate2::Compression;
use flate2::read::DeflateDecoder;
use flate2::write::DeflateEncoder;
use laconic_raft::Micros;

use crate::events::{Event, ExitKind};
use crate::period::Period;
use crate::slice::Slice;

const MINUTE: u64 = 60;
const HOUR: u64 = 60 * MINUTE;
const WEEK: Micros = Micros::from_seconds(7 * 24 * HOUR);
/// The resolution by age, as pairs of seconds: from the first age on, slices are merged into
/// windows of the second length.
const TIERS: [(u64, u64); 4] =
    [(5 * MINUTE, 10), (30 * MINUTE, MINUTE), (3 * HOUR, 10 * MINUTE), (24 * HOUR, HOUR)];
/// The gap that is put between two runs of the process whose real distance is unknown.
const GAP_BETWEEN_RUNS: Micros = Micros::from_millis(1);
/// The most bytes that a slice or a header may have after decompression.
const MAX_UNPACKED_BYTES: u64 = 4 << 20;

/// `value` as compressed JSON.
pub(super) fn deflate(value: &impl serde::Serialize) -> Vec<u8> {
    let json = serde_json::to_vec(value).expect("its maps have simple keys");
    let mut encoder = DeflateEncoder::new(Vec::new(), Compression::new(3));
    encoder.write_all(&json).and_then(|()| encoder.finish()).expect("memory has room")
}

/// The value that [`deflate`] has made these bytes of.
pub(super) fn inflate<T: serde::de::DeserializeOwned>(bytes: &[u8]) -> Option<T> {
    let mut json = Vec::new();
    DeflateDecoder::new(bytes).take(MAX_UNPACKED_BYTES).read_to_end(&mut json).ok()?;
    serde_json::from_slice(&json).ok()
}

/// A compressed slice. A clone takes constant time.
#[derive(Clone, Debug)]
pub struct CompressedSlice {
    period: Period,
    shows_client_impact: bool,
    /// How many of the [`TIERS`] the slice has passed.
    tier: usize,
    pub(super) bytes: Arc<[u8]>,
}

impl CompressedSlice {
    /// Compresses `slice`.
    pub fn of(slice: &Slice) -> CompressedSlice {
        CompressedSlice::with_bytes(slice, &deflate(slice))
    }

    pub(super) fn with_bytes(slice: &Slice, bytes: &[u8]) -> CompressedSlice {
        let shows_client_impact = slice.shows_client_impact();
        CompressedSlice { period: slice.period, shows_client_impact, tier: 0, bytes: bytes.into() }
    }

    /// Decompresses the slice.
    pub fn unpack(&self) -> Slice {
        inflate(&self.bytes).expect("it was packed or checked by this process")
    }

    fn is_continued_by(&self, next: &CompressedSlice) -> bool {
        self.period.until == next.period.from
    }

    fn shift_earlier(&mut self, by: Micros) {
        let mut slice = self.unpack();
        slice.period = Period::new(slice.period.from.since(by), slice.period.until.since(by));
        for (at, _) in &mut slice.events {
            *at = at.since(by);
        }
        *self = CompressedSlice { tier: self.tier, ..CompressedSlice::of(&slice) };
    }
}

fn length_of(slices: &[CompressedSlice]) -> Micros {
    Micros(slices.iter().map(|slice| slice.period.length().0).sum())
}

/// A member's time slices: one for each second of the last minutes, and coarser ones back to a
/// week.
#[derive(Debug, Default)]
pub struct History {
    /// The slices, the oldest first. They do not overlap.
    slices: Vec<CompressedSlice>,
}

impl History {
    /// Beyond this size, the oldest slices become coarser than their age demands.
    pub const MAX_BYTES: usize = 2 << 20;

    /// The history with these slices, which are in order.
    pub const fn new(slices: Vec<CompressedSlice>) -> History {
        History { slices }
    }

    /// The end of the last slice.
    pub fn end(&self) -> Option<Micros> {
        self.slices.last().map(|last| last.period.until)
    }

    /// How the process that made the last slice has ended.
    pub fn last_exit(&self) -> ExitKind {
        let Some(last) = self.slices.last() else { return ExitKind::Unknown };
        let ending = last.unpack().events.into_iter().rev().find_map(|(_, event)| match event {
            Event::Stopped { failure } => Some(ExitKind::of_stop(&failure)),
            Event::Started { .. } => Some(ExitKind::Crash),
            _ => None,
        });
        ending.unwrap_or(ExitKind::Crash)
    }

    /// The size of all slices.
    pub fn bytes(&self) -> usize {
        self.slices.iter().map(|slice| slice.bytes.len()).sum()
    }

    /// Adds the newest slice, and merges or drops the old slices that have reached the age for
    /// that.
    pub fn push(&mut self, slice: CompressedSlice) {
        assert!(self.end() <= Some(slice.period.from), "slices overlap");
        self.slices.push(slice);
        let oldest = self.time_at_age(WEEK);
        self.slices.retain(|slice| slice.period.until > oldest);
        for tier in 0..TIERS.len() {
            self.coarsen(tier);
        }
        while self.bytes() > History::MAX_BYTES && self.slices.len() > 1 {
            self.merge_shortest_pair();
        }
    }

    /// The time since which the member has run for `age`; 0 if the history is shorter. The gaps
    /// between its runs do not count, because a wrong clock can make one of any length.
    fn time_at_age(&self, mut age: Micros) -> Micros {
        for CompressedSlice { period, .. } in self.slices.iter().rev() {
            if age <= period.length() {
                return period.until.since(age);
            }
            age = age.since(period.length());
        }
        Micros(0)
    }

    /// Moves the runs that a wrong clock has put into the future to just before `now`, and returns
    /// whether there were any. If they do not fit between the earlier slices and `now`, the present
    /// clock is taken to be the wrong one, and nothing changes.
    pub fn correct_future_times(&mut self, now: Micros) -> bool {
        let first = self.slices.partition_point(|slice| slice.period.from < now);
        let (past, future) = self.slices.split_at_mut(first);
        let Some(last) = past.last() else { return false };
        let needed = future
            .chunk_by(CompressedSlice::is_continued_by)
            .map(|run| length_of(run).0 + GAP_BETWEEN_RUNS.0);
        let mut from = now.since(Micros(needed.sum()));
        if future.is_empty() || from <= last.period.until {
            return false;
        }
        for run in future.chunk_by_mut(CompressedSlice::is_continued_by) {
            let ahead = run[0].period.from.since(from);
            for slice in run.iter_mut() {
                slice.shift_earlier(ahead);
            }
            from = from + length_of(run) + GAP_BETWEEN_RUNS;
        }
        true
    }

    /// Merges the slices in the oldest window that has become too old for this `tier`. One window
    /// in each call is enough, and keeps the call short after a start.
    fn coarsen(&mut self, tier: usize) {
        let (age, width) = TIERS[tier];
        let width = Micros::from_seconds(width).0;
        let Some(first) = self.slices.iter().position(|slice| slice.tier == tier) else { return };
        let window_end = Micros((self.slices[first].period.from.0 / width + 1) * width);
        if window_end > self.time_at_age(Micros::from_seconds(age)) {
            return;
        }
        let is_within =
            |slice: &&CompressedSlice| slice.tier == tier && slice.period.from < window_end;
        let end = first + self.slices[first..].iter().take_while(is_within).count();
        let slices = Vec::from_iter(self.slices[first..end].iter().map(CompressedSlice::unpack));
        // The member did not run during a gap, and a slice that spans the gap would hide that.
        let runs = slices.chunk_by(|one, next| one.period.until == next.period.from);
        let condensed = runs.flat_map(Slice::condense);
        let packed = condensed
            .map(|slice| CompressedSlice { tier: tier + 1, ..CompressedSlice::of(&slice) });
        self.slices.splice(first..end, Vec::from_iter(packed));
    }

    /// Merges the two adjacent slices that are shortest relative to their age.
    fn merge_shortest_pair(&mut self) {
        let now = self.end().unwrap_or_default();
        let relative_length = |first: &usize| {
            let both = self.slices[*first].period.joined(self.slices[first + 1].period);
            (both.seconds() / now.since(both.from).as_seconds().max(1e-6) * 1e9) as u64
        };
        let first = (0..self.slices.len() - 1).min_by_key(relative_length).expect("two slices");
        let later = self.slices.remove(first + 1).unpack();
        let mut sum = Slice::sum([&self.slices[first].unpack(), &later]);
        sum.trim();
        self.slices[first] =
            CompressedSlice { tier: self.slices[first].tier, ..CompressedSlice::of(&sum) };
    }

    /// The slices that end after `from`.
    pub fn since(&self, from: Micros) -> &[CompressedSlice] {
        &self.slices[self.slices.partition_point(|slice| slice.period.until <= from)..]
    }

    /// When a client last had a slow or failed request before `time`.
    pub fn last_impact_before(&self, time: Micros) -> Option<Micros> {
        let earlier = self.slices.iter().filter(|slice| slice.period.until <= time);
        earlier.rev().find(|slice| slice.shows_client_impact).map(|slice| slice.period.until)
    }
}
