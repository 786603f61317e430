//! The costs of etcd, as far as its metrics show them, and the advice on its timers.

use laconic_advice::scorecard_table;
use laconic_budget::report::SCHEMA;
use laconic_doctor::timer_advice;
use laconic_history::counts::part;
use laconic_history::{Evidence, MemberHistory, Operation, Period, Slice, TimerFlags};
use laconic_timers::TimerAdvice;
use laconic_util::blocks::{Block, heading, table};
use laconic_util::words::{count, number, size};
use serde::Serialize;

const NO_MESSAGES: &str = "etcd has no counters for its messages by type. `laconic watch etcd` \
                           counts them in a packet capture.";
const TIMER_FLAGS_HINT: &str =
    "If the timers are others, give this command --heartbeat-interval and --election-timeout.";
const NO_ADVICE: &str = "There is no advice, because no metrics here show a second voter. A single \
                         member needs none. For a cluster, give the metrics of all voters.";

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

/// The resources that a cluster of etcd has used. As JSON this is the output of `laconic budget`
/// for etcd.
#[derive(Clone, Debug, Serialize)]
pub struct EtcdCosts {
    /// Version of the schema.
    pub schema: u32,
    /// The members whose metrics were read.
    pub members: Vec<MemberCosts>,
    /// The calls of clients, the most frequent first.
    pub calls: Vec<Calls>,
    /// The timers that suit the cluster, or `None` for a single member, and without metrics.
    pub timers: Option<TimerAdvice>,
    /// The reasons why the report is incomplete.
    pub problems: Vec<String>,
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
            peer_bytes: sum.links.values().map(|link| link.sent_bytes).sum(),
        }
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

impl EtcdCosts {
    /// The costs in `period`; `None` if `evidence` is not of etcd.
    pub fn of(evidence: &Evidence, period: Period) -> Option<EtcdCosts> {
        let etcd = evidence.etcd.as_ref()?;
        let sampled = etcd.sampled.unwrap_or_default();
        let period = Period::new(period.from.max(sampled.from), period.until.min(sampled.until));
        let mut costs = EtcdCosts {
            schema: SCHEMA,
            members: Vec::new(),
            calls: Vec::new(),
            timers: timer_advice(evidence, TimerFlags::default()),
            problems: evidence.problems.clone(),
        };
        for member in evidence.members.iter().filter(|it| etcd.measured.contains(&it.state.rank)) {
            let slices = member.during(period);
            costs.members.extend((!slices.is_empty()).then(|| MemberCosts::of(member, slices)));
            for slice in slices {
                costs.add_calls(slice, slice.standing.leader != Some(member.state.rank));
            }
        }
        costs.calls.sort_by_key(|calls| std::cmp::Reverse(calls.count));
        Some(costs)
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

    /// The advice on the timers, and the costs. With `has_curve`, a table has all timeouts.
    pub fn document(&self, has_curve: bool) -> Vec<Block> {
        let mut blocks = vec![heading("Timers of etcd")];
        match &self.timers {
            Some(advice) => blocks.extend(timers(advice, has_curve)),
            None => blocks.push(Block::Paragraph(NO_ADVICE.to_owned())),
        }

        blocks.push(heading("Costs of etcd"));
        if self.members.is_empty() {
            let words = "They are known only from the metrics of running members.";
            blocks.push(Block::Paragraph(words.to_owned()));
            return blocks;
        }
        let head =
            ["member", "log syncs/s", "db commits/s", "entries/sync", "log/day", "to peers/day"];
        blocks.push(table(&head, 1, self.members.iter().map(MemberCosts::row).collect()));
        let words =
            "Each commit of the database takes two more syncs. etcd does not count its bytes.";
        blocks.push(Block::Paragraph(words.to_owned()));
        if !self.calls.is_empty() {
            let rows = self.calls.iter().map(|it| {
                let [all, at_followers, failed] = [it.count, it.at_followers, it.failed].map(count);
                vec![it.operation.to_string(), all, at_followers, failed]
            });
            let head = ["method", "calls", "at followers", "failed"];
            blocks.extend([heading("Calls by method"), table(&head, 1, rows.collect())]);
        }
        blocks.extend([heading("Messages by type"), Block::Paragraph(NO_MESSAGES.to_owned())]);
        blocks
    }
}

/// What to do about the timers, with the reason, the price, and how certain the advice is.
fn timers(advice: &TimerAdvice, has_curve: bool) -> Vec<Block> {
    let frontier = advice.frontier();
    let marks = [("present", &frontier.present), ("advised", &frontier.recommended)];
    let columns = marks.into_iter().filter_map(|(name, it)| Some((name, &it.as_ref()?.figures)));
    let doubt = advice.doubt().map(|doubt| format!("{doubt} {TIMER_FLAGS_HINT}"));
    let reasons = [Some(advice.reason()), advice.price(), Some(advice.certainty()), doubt];

    let blocks = vec![
        Block::Paragraph(advice.action()),
        scorecard_table(&Vec::from_iter(columns)),
        Block::List(reasons.into_iter().flatten().collect()),
    ];
    if has_curve { [blocks, frontier.tables()].concat() } else { blocks }
}
