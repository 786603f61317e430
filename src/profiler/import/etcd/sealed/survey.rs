//! Which streams there are, between whom, and what they carry.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;

use rustc_hash::FxHashMap;

use super::lengths::{ALIVE, NOTICES, SHORT_ALIVE, Stream};
use super::messages::Unsealer;
use crate::names::MAX_REPLICAS;

/// What TLS adds to a record: in version 1.3, and in 1.2 with the usual ciphers.
const OVERHEADS: [u32; 3] = [17, 24, 16];
/// The possible lengths of a member's shortest message, apart from appends.
const SHORTEST: std::ops::RangeInclusive<u32> = 50..=90;
/// The minimum number of records of a busy stream.
const MIN_RECORDS: u64 = 5;
/// The maximum number of lengths of a stream that are counted.
const MAX_LENGTHS: usize = 1_000;

/// How often each length came in a stream.
#[derive(Clone, Debug)]
struct Seen {
    way: (SocketAddr, SocketAddr),
    lengths: BTreeMap<u32, u64>,
}

/// The result of the first pass.
#[derive(Clone, Debug, Default)]
pub struct SealedSurvey {
    streams: BTreeMap<u64, Seen>,
}

impl Seen {
    fn count(&self, lengths: &[u32], overhead: u32) -> u64 {
        lengths.iter().filter_map(|length| self.lengths.get(&(length + overhead))).sum()
    }

    /// The number of records that are not keep-alives.
    fn load(&self, overhead: u32) -> u64 {
        self.lengths.values().sum::<u64>() - self.count(&ALIVE, overhead)
    }

    /// The length of the shortest messages that come again and again.
    fn base(&self, overhead: u32) -> Option<u32> {
        let usual = SHORTEST.start() + overhead..=SHORTEST.end() + overhead;
        self.lengths
            .range(usual)
            .find(|(_, count)| **count > 1)
            .map(|(length, _)| length - overhead)
    }
}

impl SealedSurvey {
    /// Notes a record of `length` bytes.
    pub fn take_in(&mut self, stream: u64, way: (SocketAddr, SocketAddr), length: u32) {
        let new = || Seen { way, lengths: BTreeMap::new() };
        let lengths = &mut self.streams.entry(stream).or_insert_with(new).lengths;
        if lengths.len() < MAX_LENGTHS || lengths.contains_key(&length) {
            *lengths.entry(length).or_default() += 1;
        }
    }

    /// Whether a member has the shorter messages of etcd 3.7, whose lengths we cannot classify.
    /// The message stream between two followers shows that, because it has little but keep-alives.
    pub fn has_short_messages(&self) -> bool {
        let has_idle_stream = |keep_alive: u32, overhead: u32| {
            self.streams.values().any(|seen| {
                2 * seen.count(&[keep_alive], overhead) > seen.lengths.values().sum::<u64>()
            })
        };
        let has_both = |overhead| {
            has_idle_stream(ALIVE[0], overhead) && has_idle_stream(SHORT_ALIVE, overhead)
        };
        OVERHEADS.into_iter().any(has_both)
    }

    /// The classifier for these streams; `None` if they do not form one cluster.
    pub fn finish(mut self) -> Option<Unsealer> {
        let known = [ALIVE[0], ALIVE[1], NOTICES[0].0];
        let fitting = |overhead: &u32| {
            self.streams.values().map(|seen| seen.count(&known, *overhead)).sum::<u64>()
        };
        let overhead = OVERHEADS.into_iter().rev().max_by_key(fitting)?;
        let has_appends = |seen: &Seen| {
            seen.count(&[ALIVE[0], NOTICES[0].0], overhead) > seen.count(&[ALIVE[1]], overhead)
        };
        // Drop the request direction of each stream, which carries almost nothing.
        self.streams.retain(|_, seen| {
            let is_busy = seen.load(overhead) >= MIN_RECORDS && seen.base(overhead).is_some();
            has_appends(seen) || seen.count(&ALIVE, overhead) > 0 || is_busy
        });
        let members: BTreeSet<SocketAddr> = self.streams.values().map(|seen| seen.way.0).collect();
        let members: Vec<SocketAddr> = members.into_iter().collect();
        if !(3..=MAX_REPLICAS).contains(&members.len()) {
            return None;
        }
        let number = |at: &SocketAddr| members.binary_search(at).map_or(0, |rank| rank as u64 + 1);
        let mut appended: BTreeMap<u64, u64> = BTreeMap::new();
        for seen in self.streams.values().filter(|seen| has_appends(seen)) {
            *appended.entry(number(&seen.way.0)).or_default() += seen.load(overhead);
        }
        let leader = appended.into_iter().max_by_key(|(_, load)| *load)?.0;
        // The busiest first: followers speak to their leader most.
        let mut all: Vec<(u64, Seen)> = self.streams.into_iter().collect();
        all.sort_by_key(|(stream, seen)| (std::cmp::Reverse(seen.load(overhead)), *stream));
        let mut streams: FxHashMap<u64, Stream> = FxHashMap::default();
        for (stream, seen) in all {
            let from = number(&seen.way.0);
            let is_there = |to: &u64| members[*to as usize - 1].ip() == seen.way.1.ip();
            let others: Vec<u64> = (1..=members.len() as u64).filter(|to| *to != from).collect();
            let there: Vec<u64> = others.iter().copied().filter(is_there).collect();
            let there = if there.is_empty() { others } else { there };
            let has_appends = has_appends(&seen);
            let taken = |to: &u64| {
                let same =
                    |one: &&Stream| (one.from, one.to, one.has_appends) == (from, *to, has_appends);
                (streams.values().filter(same).count(), *to != leader)
            };
            let to = there.into_iter().min_by_key(taken)?;
            let base = seen.base(overhead).unwrap_or(*SHORTEST.start());
            streams.insert(stream, Stream { from, to, has_appends, base });
        }
        Some(Unsealer::new(overhead, streams, leader))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn survey(streams: &[&[u32]], overhead: u32) -> SealedSurvey {
        let address = SocketAddr::from(([127, 0, 0, 1], 2380));
        let mut survey = SealedSurvey::default();
        for (stream, lengths) in (0..).zip(streams) {
            for length in *lengths {
                survey.take_in(stream, (address, address), length + overhead);
            }
        }
        survey
    }

    /// The lengths are from etcd 3.7.4 and 3.4.23. In both, a large append ends with 15 bytes.
    #[test]
    fn etcd_3_7_is_known_by_its_keep_alives() {
        let appends = [4096, 5968, 15, 23];
        for overhead in OVERHEADS {
            assert!(survey(&[&appends, &[6, 6], &[15, 15]], overhead).has_short_messages());
            assert!(!survey(&[&appends, &[6, 6], &[44, 44]], overhead).has_short_messages());
        }
    }
}
