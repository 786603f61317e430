//! What a run's replicas have stored, and when they waited for that (design §6).

use laconic_raft::{Member, Micros};
use laconic_records::{ClientRequest, Fact, Record};

/// What the replicas of a run have written to their disks.
#[derive(Clone, Debug, Default)]
pub struct Disks {
    /// How often something was synced.
    pub syncs: u64,
    /// How much was written, in bytes.
    pub bytes: u64,
    /// Length of the keys and values of all puts that were answered `ok`, in bytes.
    pub put_bytes: u64,
    /// How often a replica that did not lead synced entries.
    pub by_followers: u64,
    /// By replica: all its syncs, in order.
    by_replica: Vec<Vec<DiskSync>>,
}

/// A batch that was written and synced. The replica did nothing else meanwhile.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DiskSync {
    /// When the replica began to write.
    pub from: Micros,
    /// When the batch would survive a crash.
    pub to: Micros,
}

impl Disks {
    /// Processes a replica's record. `leads` says whether the replica is a leader.
    pub fn record(&mut self, record: &Record, leads: bool) {
        if let Fact::Stored { entries, bytes, took } = record.fact {
            self.syncs += 1;
            self.by_followers += u64::from(entries > 0 && !leads);
            self.bytes += u64::from(bytes);
            let rank = record.source.rank();
            if self.by_replica.len() <= rank {
                self.by_replica.resize(rank + 1, Vec::new());
            }
            self.by_replica[rank].push(DiskSync { from: record.at.since(took), to: record.at });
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
        let typical = |(syncs, rank): (&Vec<DiskSync>, u8)| {
            let mut times: Vec<Micros> =
                syncs.iter().map(|sync| sync.to.since(sync.from)).collect();
            let middle = times.len() / 2;
            let median = (!times.is_empty()).then(|| *times.select_nth_unstable(middle).1)?;
            Some((Member(rank), syncs.len(), median))
        };
        self.by_replica.iter().zip(0..).filter_map(typical).collect()
    }

    /// The syncs of `member` that ended after `from`.
    fn after(&self, member: Member, from: Micros) -> &[DiskSync] {
        let syncs = self.by_replica.get(member.rank()).map_or(&[][..], Vec::as_slice);
        &syncs[syncs.partition_point(|sync| sync.to <= from)..]
    }

    /// How much of the time between `from` and `to` was a sync of `member`.
    pub fn syncing(&self, member: Member, from: Micros, to: Micros) -> Micros {
        let within = self.after(member, from).iter().take_while(|sync| sync.from < to);
        Micros(within.map(|sync| sync.to.min(to).since(sync.from.max(from)).0).sum())
    }

    /// The end of the first sync of `member` after `at`, if there is one. Messages that it produced
    /// at `at` have left by then (rule R34).
    pub fn stored_at(&self, member: Member, at: Micros) -> Option<Micros> {
        self.after(member, at).first().map(|sync| sync.to)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn syncs_are_told_by_replica_and_time() {
        let mut disks = Disks::default();
        for (at, took) in [(20, 10), (40, 5), (70, 30)] {
            let fact = Fact::Stored { entries: 1, bytes: 1, took: Micros(took) };
            disks.record(&Record { at: Micros(at), source: Member(1), fact }, false);
        }
        assert_eq!(disks.typical(), [(Member(1), 3, Micros(10))]);
        let syncing = |member, from, to| disks.syncing(Member(member), Micros(from), Micros(to)).0;
        assert_eq!([syncing(1, 0, 100), syncing(1, 15, 38), syncing(1, 20, 35)], [45, 8, 0]);
        assert_eq!([syncing(1, 50, 60), syncing(1, 60, 50), syncing(0, 0, 100)], [10, 0, 0]);
        assert_eq!(syncing(2, 0, 100), 0, "it has no disk");
        let stored_at = |at| disks.stored_at(Member(1), Micros(at)).map(|at| at.0);
        assert_eq!([stored_at(5), stored_at(20), stored_at(70)], [Some(20), Some(40), None]);
    }
}
