//! What a run's replicas have stored, and when they waited for that (design §6).

use std::collections::BTreeMap;
use std::ops::Range;

use laconic_raft::{Member, Micros};
use laconic_records::{ClientRequest, Fact, Record};
use laconic_util::percentile;

/// What the replicas of a run have written to their disks.
#[derive(Clone, Debug, Default)]
pub struct Disks {
    /// How often something was synced.
    pub syncs: u64,
    /// How much was written, in bytes.
    pub bytes: u64,
    /// Length of the keys and values of all puts that were answered `ok`, in bytes.
    pub put_bytes: u64,
    /// By replica: the time of each sync, from the start of its write until the batch would survive
    /// a crash. The replica did nothing else meanwhile.
    by_replica: BTreeMap<Member, Vec<Range<Micros>>>,
}

impl Disks {
    /// Processes a replica's record.
    pub fn record(&mut self, record: &Record) {
        if let Fact::Stored { bytes, took, .. } = record.fact {
            self.syncs += 1;
            self.bytes += u64::from(bytes);
            let syncs = self.by_replica.entry(record.source).or_default();
            syncs.push(record.at.since(took)..record.at);
        }
    }

    /// Sums the sizes of the acknowledged puts.
    pub fn on_requests(&mut self, requests: &[ClientRequest]) {
        let length =
            |one: &ClientRequest| one.key.len() + one.value.as_ref().map_or(0, |v| v.len());
        self.put_bytes =
            requests.iter().filter(|one| one.is_stored()).map(|one| length(one) as u64).sum();
    }

    /// For each replica, the number of syncs and their median duration.
    pub fn typical(&self) -> Vec<(Member, usize, Micros)> {
        let typical = |(member, syncs): (&Member, &Vec<Range<Micros>>)| {
            let mut times = Vec::from_iter(syncs.iter().map(|sync| sync.end.since(sync.start)));
            Some((*member, syncs.len(), percentile::of_unsorted(&mut times, 0.5)?))
        };
        self.by_replica.iter().filter_map(typical).collect()
    }

    /// The syncs of `member` that ended after `from`.
    fn after(&self, member: Member, from: Micros) -> &[Range<Micros>] {
        let syncs = self.by_replica.get(&member).map_or(&[][..], Vec::as_slice);
        &syncs[syncs.partition_point(|sync| sync.end <= from)..]
    }

    /// How much of the time between `from` and `to` was a sync of `member`.
    pub fn syncing(&self, member: Member, from: Micros, to: Micros) -> Micros {
        let within = self.after(member, from).iter().take_while(|sync| sync.start < to);
        Micros(within.map(|sync| sync.end.min(to).since(sync.start.max(from)).0).sum())
    }

    /// The end of the first sync of `member` after `at`, if there is one. Messages that it produced
    /// at `at` have left by then (rule R34).
    pub fn stored_at(&self, member: Member, at: Micros) -> Option<Micros> {
        self.after(member, at).first().map(|sync| sync.end)
    }
}

/// Disks for tests. Each of the `syncs` stores 100 bytes, and has its rank, its start and its end.
#[cfg(test)]
pub fn example(syncs: &[(u8, u64, u64)]) -> Disks {
    let mut disks = Disks::default();
    for (member, from, to) in syncs {
        let fact = Fact::Stored { entries: 1, bytes: 100, took: Micros(to - from) };
        disks.record(&Record { at: Micros(*to), source: Member(*member), fact });
    }
    disks
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn syncs_are_told_by_replica_and_time() {
        let disks = example(&[(1, 10, 20), (1, 35, 40), (1, 40, 70)]);
        assert_eq!(disks.typical(), [(Member(1), 3, Micros(10))]);
        let syncing = |member, from, to| disks.syncing(Member(member), Micros(from), Micros(to)).0;
        assert_eq!([syncing(1, 0, 100), syncing(1, 15, 38), syncing(1, 20, 35)], [45, 8, 0]);
        assert_eq!([syncing(1, 50, 60), syncing(1, 60, 50), syncing(0, 0, 100)], [10, 0, 0]);
        assert_eq!(syncing(2, 0, 100), 0, "it has no disk");
        let stored_at = |at| disks.stored_at(Member(1), Micros(at)).map(|at| at.0);
        assert_eq!([stored_at(5), stored_at(20), stored_at(70)], [Some(20), Some(40), None]);
    }
}
