//! The syncs, bytes and calls that etcd's metrics count.

use laconic_history::counts::part;
use laconic_history::{Etcd, Evidence, MemberHistory, Operation, Period, Slice};
use laconic_util::blocks::{Block, heading, table};
use laconic_util::words::{count, number, size};
use serde::Serialize;

const UNKNOWN: &str = "They are known only from running members, or from Prometheus.";
const LEGEND: &str = "Each commit of the database takes two more syncs. etcd does not count its \
                      bytes. The bytes sent are those to the other members.";
const OWN_READS: &str = "The bytes sent include those of the doctor's own reads. `laconic \
                         budget` measures without such reads.";

/// The resources that one member of etcd has used.
#[derive(Clone, Debug, Serialize)]
pub struct MemberCosts {
    /// The member's name.
    pub name: String,
    /// For how long the member was sampled.
    pub seconds: f64,
    /// The syncs of the member's log.
    pub log_syncs: u64,
    /// The commits of the member's database file. Each takes two more syncs.
    pub database_commits: u64,
    /// The entries that were committed.
    pub entries: u64,
    /// The bytes written to the member's log. The metrics lack those of the database file.
    pub log_bytes: u64,
    /// The bytes sent to the other members.
    pub peer_bytes: u64,
}

/// The calls of one operation.
#[derive(Clone, Debug, Serialize)]
pub struct Calls {
    /// The operation.
    pub operation: Operation,
    /// The number of calls at all members.
    pub count: u64,
    /// The number of calls that went to a follower.
    pub at_followers: u64,
    /// The number of calls that failed.
    pub failed: u64,
}

/// What all members have counted.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Usage {
    /// The members whose metrics were read.
    pub members: Vec<MemberCosts>,
    /// The calls of clients, the most frequent first.
    pub calls: Vec<Calls>,
    /// Whether the doctor has made reads meanwhile.
    #[serde(skip)]
    has_own_reads: bool,
}

impl MemberCosts {
    fn of(member: &MemberHistory, slices: &[Slice]) -> MemberCosts {
        let sum = Slice::sum(slices);
        MemberCosts {
            name: member.state.name(),
            seconds: slices.iter().map(|slice| slice.period.seconds()).sum(),
            log_syncs: sum.spent.log_syncs,
            database_commits: sum.applying.count,
            entries: sum.spent.commits,
            log_bytes: sum.spent.bytes_written,
            peer_bytes: sum.links.values().map(|it| it.sent_bytes + it.keep_alive_bytes).sum(),
        }
    }

    /// The sums over all series of the member `rank`.
    fn scraped(evidence: &Evidence, etcd: &Etcd, rank: u8) -> Option<MemberCosts> {
        let totals = etcd.totals.get(&rank)?;
        Some(MemberCosts {
            name: evidence.name_of(rank),
            seconds: etcd.lifetimes.get(&rank)?.length.as_seconds(),
            log_syncs: totals.syncs.count,
            database_commits: totals.commits.count,
            entries: totals.entries,
            log_bytes: totals.log_bytes,
            peer_bytes: totals.peer_bytes,
        })
    }

    fn row(&self) -> Vec<String> {
        let rate = |amount: u64| number(amount as f64 / self.seconds, 1);
        let daily = |bytes: u64| size((bytes as f64 / self.seconds * 86_400.0) as u64);
        let batch = (self.log_syncs > 0).then(|| number(part(self.entries, self.log_syncs), 2));
        vec![
            self.name.clone(),
            rate(self.log_syncs),
            rate(self.database_commits),
            batch.unwrap_or("-".to_owned()),
            daily(self.log_bytes),
            daily(self.peer_bytes),
        ]
    }
}

impl Usage {
    /// The usage while the members were sampled in `period`, or else that in Prometheus.
    pub fn of(evidence: &Evidence, etcd: &Etcd, period: Period) -> Usage {
        let mut usage = Usage::default();
        let Some(sampled) = etcd.sampled else {
            let ranks = etcd.measured.iter().filter(|_| !etcd.scraped.is_empty());
            usage.members.extend(ranks.filter_map(|it| MemberCosts::scraped(evidence, etcd, *it)));
            return usage;
        };

        let period = Period::new(period.from.max(sampled.from), period.until.min(sampled.until));
        for member in evidence.members.iter().filter(|it| etcd.measured.contains(&it.state.rank)) {
            let slices = member.during(period);
            usage.members.extend((!slices.is_empty()).then(|| MemberCosts::of(member, slices)));
            for slice in slices {
                usage.add_calls(slice, slice.standing.leader != Some(member.state.rank));
                usage.has_own_reads |= !slice.latencies.is_empty() && !etcd.has_only_early_reads;
            }
        }
        usage.calls.sort_by_key(|calls| std::cmp::Reverse(calls.count));
        usage
    }

    fn add_calls(&mut self, slice: &Slice, is_follower: bool) {
        for row in slice.operations.iter().filter(|row| row.tally.requests > 0) {
            let known = self.calls.iter().position(|calls| calls.operation == row.operation);
            let place = known.unwrap_or_else(|| {
                let operation = row.operation;
                self.calls.push(Calls { operation, count: 0, at_followers: 0, failed: 0 });
                self.calls.len() - 1
            });
            let calls = &mut self.calls[place];
            calls.count += row.tally.requests;
            calls.failed += row.tally.failed;
            calls.at_followers += if is_follower { row.tally.requests } else { 0 };
        }
    }

    pub fn sum_of_members(&self, amount: fn(&MemberCosts) -> u64) -> u64 {
        self.members.iter().map(amount).sum()
    }

    pub fn sum_of_calls(&self, operations: &[Operation], amount: fn(&Calls) -> u64) -> u64 {
        self.calls.iter().filter(|it| operations.contains(&it.operation)).map(amount).sum()
    }

    pub fn reads(&self) -> u64 {
        self.sum_of_calls(&[Operation::Range], |it| it.count)
    }

    pub fn document(&self) -> Vec<Block> {
        let mut blocks = vec![heading("Costs of etcd")];
        if self.members.is_empty() {
            blocks.push(Block::Paragraph(UNKNOWN.to_owned()));
            return blocks;
        }

        let head = ["member", "log syncs/s", "db commits/s", "entries/sync", "log/day", "sent/day"];
        blocks.push(table(&head, 1, self.members.iter().map(MemberCosts::row).collect()));
        blocks.push(Block::Paragraph(LEGEND.to_owned()));
        blocks.extend(self.has_own_reads.then(|| Block::Paragraph(OWN_READS.to_owned())));
        if !self.calls.is_empty() {
            let rows = self.calls.iter().map(|it| {
                let [all, at_followers, failed] = [it.count, it.at_followers, it.failed].map(count);
                vec![it.operation.to_string(), all, at_followers, failed]
            });
            let head = ["method", "calls", "at followers", "failed"];
            blocks.extend([heading("Calls by method"), table(&head, 1, rows.collect())]);
        }
        blocks
    }
}

#[cfg(test)]
mod tests {
    use laconic_raft::Micros;

    use super::*;

    #[test]
    fn reads_before_the_sample_are_not_among_its_bytes() {
        let period = Period::new(Micros(0), Micros::from_seconds(2));
        let mut slice = Slice { period, ..Slice::default() };
        slice.latencies.add(Micros(500));
        let member = MemberHistory { slices: vec![slice], ..MemberHistory::default() };
        let evidence = Evidence { members: vec![member], ..Evidence::default() };

        let mut etcd = Etcd { sampled: Some(period), measured: vec![0], ..Etcd::default() };
        assert!(Usage::of(&evidence, &etcd, period).has_own_reads);
        etcd.has_only_early_reads = true;
        assert!(!Usage::of(&evidence, &etcd, period).has_own_reads);
    }
}
