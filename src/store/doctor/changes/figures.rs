//! The metrics that are compared with their own past values.

use laconic_history::{Operation, ResourceKind, Slice, UsageRow};
use laconic_util::words::{number, percent, size};
use serde::Serialize;

use crate::model::phrases::time;

/// A metric that is compared with its past.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Figure {
    /// The errors with one text.
    Errors,
    /// The mean time of a sync.
    SyncTime,
    /// The mean time of a job that applies entries.
    ApplyTime,
    /// The share of the time in which a process was paused or throttled.
    Paused,
    /// The CPUs that the process used.
    Cpu,
    /// The memory of the process.
    Memory,
    /// The share of the time in which the links to a member were closed.
    LinkDown,
    /// The kernel's round trip to a member.
    RoundTrip,
    /// The segments that TCP had to send to a member again.
    Retransmissions,
    /// The share of the quota that the store has.
    Quota,
    /// The keys.
    Keys,
    /// The leases.
    Leases,
    /// The watchers at all members.
    Watchers,
    /// The connections to all members.
    Connections,
    /// The requests.
    Requests,
    /// The new connections.
    Connects,
    /// The events sent to watchers.
    Events,
    /// The size of the writes.
    BytesWritten,
    /// The size of the responses and events.
    BytesReturned,
    /// The mean time of a request.
    Latency,
}

/// The unit of a figure.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Unit {
    /// A count per second.
    PerSecond,
    /// Bytes in a second.
    BytesPerSecond,
    /// Microseconds.
    Microseconds,
    /// A fraction, from 0 to 1.
    Share,
    /// Bytes.
    Bytes,
    /// A plain count.
    Count,
}

/// A group of related figures. One cause mostly changes several figures of a group, so the groups
/// take turns in the list of changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum FigureGroup {
    Errors,
    Resources,
    Load,
    Levels,
    Latency,
}

/// What a comparison needs to know of a figure.
pub struct FigureProperties {
    pub label: &'static str,
    pub group: FigureGroup,
    pub unit: Unit,
    /// A value below this is noise. The floor is added to both values before their ratio is taken.
    pub noise_floor: f64,
}

impl Figure {
    pub(super) fn properties(self) -> FigureProperties {
        let of =
            |label, group, unit, noise_floor| FigureProperties { label, group, unit, noise_floor };
        use FigureGroup::{Levels, Load, Resources};
        use Unit::*;
        match self {
            Figure::Errors => of("Errors", FigureGroup::Errors, PerSecond, 0.005),
            Figure::SyncTime => of("The time of a sync at", Resources, Microseconds, 3e3),
            Figure::ApplyTime => of("The time to apply entries at", Resources, Microseconds, 3e3),
            Figure::Paused => of("The time without a CPU at", Resources, Share, 0.05),
            Figure::Cpu => of("The CPU use of", Resources, Share, 0.04),
            Figure::Memory => of("The memory of", Resources, Bytes, 50e6),
            Figure::LinkDown => of("The time without a link to", Resources, Share, 0.05),
            Figure::RoundTrip => of("The round trip to", Resources, Microseconds, 20e3),
            Figure::Retransmissions => of("TCP's retransmissions to", Resources, PerSecond, 0.5),
            Figure::Quota => of("The use of the quota", Levels, Share, 0.02),
            Figure::Keys => of("Keys", Levels, Count, 10.0),
            Figure::Leases => of("Leases", Levels, Count, 5.0),
            Figure::Watchers => of("Watchers", Levels, Count, 10.0),
            Figure::Connections => of("Connections", Levels, Count, 10.0),
            Figure::Requests => of("Requests", Load, PerSecond, 0.3),
            // The noise floor is higher here, because the doctor itself opens some connections.
            Figure::Connects => of("New connections", Load, PerSecond, 2.0),
            Figure::Events => of("Events", Load, PerSecond, 1.0),
            Figure::BytesWritten => of("Bytes written", Load, BytesPerSecond, 20e3),
            Figure::BytesReturned => of("Bytes returned", Load, BytesPerSecond, 20e3),
            Figure::Latency => of("The time of a request", FigureGroup::Latency, Microseconds, 5e3),
        }
    }
}

impl Unit {
    /// `from BEFORE to a mean of AFTER`, in this unit.
    pub(super) fn range(self, before: f64, after: f64) -> String {
        let [before, after] = [before, after].map(|value| match self {
            Unit::PerSecond | Unit::Count => number(value, usize::from(value < 10.0)),
            Unit::BytesPerSecond | Unit::Bytes => size(value as u64),
            Unit::Microseconds => time(value as u64),
            Unit::Share => percent(value),
        });
        let is_rate = matches!(self, Unit::PerSecond | Unit::BytesPerSecond);
        format!("from {before} to a mean of {after}{}", if is_rate { " a second" } else { "" })
    }
}

/// The member, client, operation, prefix and error that a figure is about. An empty name stands for
/// all.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Subject<'a> {
    pub member: Option<u8>,
    pub client: &'a str,
    pub operation: Operation,
    pub prefix: &'a str,
    pub error: &'a str,
}

impl Subject<'_> {
    /// Whether the two subjects can have requests in common.
    pub fn overlaps(&self, other: &Subject) -> bool {
        let shares_client =
            self.client.is_empty() || other.client.is_empty() || self.client == other.client;
        let shares_operation = self.operation == Operation::Any
            || other.operation == Operation::Any
            || self.operation == other.operation;
        let is_nested =
            self.prefix.starts_with(other.prefix) || other.prefix.starts_with(self.prefix);
        is_nested && shares_client && shares_operation
    }

    /// How many of the subject's names are given.
    pub fn precision(&self) -> usize {
        [self.client, self.operation.name(), self.prefix]
            .iter()
            .filter(|name| !name.is_empty())
            .count()
    }
}

/// The contribution of one time slice to a figure.
#[derive(Clone, Copy)]
pub enum Sample {
    /// An amount, which is divided by the time in which the cluster ran.
    Amount(f64),
    /// The numerator and the denominator of a mean.
    Mean(f64, f64),
}

fn of_load<'a>(slice: &'a Slice, add: &mut impl FnMut(Figure, Subject<'a>, Sample)) {
    let all = Subject::default();
    add(Figure::Requests, all, Sample::Amount(slice.total.requests as f64));
    for UsageRow { who, operation, what, tally, .. } in &slice.sources {
        let counted = match operation {
            Operation::Connect => Figure::Connects,
            // The keep-alives on this stream are counted separately.
            Operation::KeepAliveStream => continue,
            _ => Figure::Requests,
        };
        let wide = Subject { operation: *operation, ..all };
        let subjects = [
            wide,
            Subject { client: who, ..wide },
            Subject { prefix: what, ..wide },
            Subject { client: who, prefix: what, ..wide },
        ];
        let amounts = [
            (counted, tally.requests),
            (Figure::Events, tally.events),
            (Figure::BytesWritten, tally.bytes_written),
            (Figure::BytesReturned, tally.bytes_returned),
        ];
        for (figure, amount) in amounts.into_iter().filter(|(_, amount)| *amount > 0) {
            for subject in &subjects[..if what.is_empty() { 2 } else { 4 }] {
                add(figure, *subject, Sample::Amount(amount as f64));
            }
        }
    }
    for row in &slice.errors {
        let subject =
            Subject { client: &row.who, operation: row.operation, error: &row.text, ..all };
        add(Figure::Errors, subject, Sample::Amount(row.count as f64));
    }
    let timed = slice.latencies.count();
    add(Figure::Latency, all, Sample::Mean(slice.total.busy_us as f64, timed as f64));
}

/// Calls `add` with each figure in a `slice` of the member with this `rank`.
pub fn for_each_figure<'a>(
    rank: u8,
    slice: &'a Slice,
    mut add: impl FnMut(Figure, Subject<'a>, Sample),
) {
    of_load(slice, &mut add);
    let all = Subject::default();
    let own = Subject { member: Some(rank), ..all };
    let seconds = slice.period.seconds();
    let share = |us: u64| Sample::Mean(us as f64 / 1e6, seconds);
    let held = |value: f64| Sample::Mean(value * seconds, seconds);
    for (figure, work) in [(Figure::SyncTime, &slice.syncs), (Figure::ApplyTime, &slice.applying)] {
        add(figure, own, Sample::Mean(work.time_us as f64, work.count as f64));
    }
    add(Figure::Paused, own, share(slice.processor.paused_us.max(slice.processor.throttled_us)));
    add(Figure::Cpu, own, share(slice.processor.used_us));
    for (to, link) in &slice.links {
        let peer = Subject { member: Some(*to), ..all };
        add(Figure::LinkDown, peer, share(link.down_us));
        add(Figure::Retransmissions, peer, Sample::Amount(link.tcp_retransmissions as f64));
        if link.sent_bytes > 0 {
            add(Figure::RoundTrip, peer, held(link.tcp_round_trip_us as f64));
        }
    }
    for (resource_kind, level) in &slice.levels {
        let value = level.value as f64;
        match resource_kind {
            ResourceKind::Memory => add(Figure::Memory, own, held(value)),
            ResourceKind::Quota => add(Figure::Quota, all, held(value / level.limit.max(1) as f64)),
            ResourceKind::Keys => add(Figure::Keys, all, held(value)),
            ResourceKind::Leases => add(Figure::Leases, all, held(value)),
            // A restart moves watchers and connections to the other members, so only their sum is
            // meaningful.
            ResourceKind::Watchers => add(Figure::Watchers, all, Sample::Amount(value * seconds)),
            ResourceKind::Connections => {
                add(Figure::Connections, all, Sample::Amount(value * seconds))
            }
            _ => {}
        }
    }
}
