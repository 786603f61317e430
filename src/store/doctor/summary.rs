//! The tables that show a cluster at a glance.

use std::collections::{BTreeMap, BTreeSet};

use laconic_history::counts::{Peer, part};
use laconic_history::{
    Etcd, Holder, Link, MemberHistory, Operation, ResourceKind, Slice, error_without_times,
};
use laconic_raft::Micros;
use serde::Serialize;

use crate::causes::verdict::slices_since_join;
use crate::model::context::Context;
use crate::model::trend::{growth, lasting_growth};
use crate::workload::leaks::lease_holder;
use crate::workload::suggested_limits;

/// The slow and failed requests at one member for one operation.
#[derive(Clone, Debug, Default, Serialize)]
pub struct SymptomRow {
    /// The member.
    pub member: String,
    /// The operation.
    pub operation: String,
    /// All such requests.
    pub requests: u64,
    /// The requests that failed or were refused.
    pub failed: u64,
    /// The requests that were answered slowly. For `watch`, the watchers that were late.
    pub slow: u64,
    /// The requests that still waited at the end. They are all in the row `(waiting)`.
    pub waiting: u64,
    /// The most frequent error.
    pub error: String,
    /// How often each error occurred.
    pub errors: BTreeMap<String, u64>,
}

impl SymptomRow {
    pub(super) fn all(context: &Context) -> Vec<SymptomRow> {
        let mut rows = Vec::new();
        for member in context.members() {
            let sum = Slice::sum(slices_since_join(context, member));
            let row = |operation: &str| SymptomRow {
                member: member.state.name(),
                operation: operation.to_owned(),
                ..SymptomRow::default()
            };
            let late: u64 = sum.late.iter().map(|late| late.watchers).sum();
            let mut operations = Vec::from_iter(sum.operations.iter().map(|it| it.operation));
            operations.extend(sum.errors.iter().map(|failures| failures.operation));
            operations.sort_unstable();
            operations.dedup();
            for operation in operations {
                let own = sum.operations.iter().find(|it| it.operation == operation);
                let tally = own.map(|own| own.tally).unwrap_or_default();
                let failed = sum.count_errors(|row| row.operation == operation);
                let mut by_text = BTreeMap::new();
                for failures in sum.errors.iter().filter(|row| row.operation == operation) {
                    *by_text.entry(error_without_times(&failures.text).to_owned()).or_default() +=
                        failures.count;
                }
                let commonest = by_text.iter().max_by_key(|(_, count)| **count);
                rows.push(SymptomRow {
                    requests: context
                        .by_product(tally.answered() + failed, tally.requests.max(failed)),
                    failed,
                    slow: if operation == Operation::Watch { late } else { tally.slow },
                    error: commonest.map(|(text, _)| text.clone()).unwrap_or_default(),
                    errors: by_text,
                    ..row(operation.name())
                });
            }
            let last = member.during(context.period).last().map(|slice| &slice.standing);
            if let Some(last) = last.filter(|last| last.longest_wait_us >= context.latency_goal_us)
            {
                rows.push(SymptomRow { waiting: last.waiting, ..row("(waiting)") });
            }
        }
        rows.retain(|row| row.failed + row.slow + row.waiting > 0);
        rows
    }
}

/// One member's link to another.
#[derive(Clone, Debug, Serialize)]
pub struct LinkRow {
    /// The other member.
    pub to: String,
    /// Whether the link was open at the end of the period.
    pub is_open: bool,
    /// The link's figures in the period.
    pub figures: Link,
}

/// One member in the period.
#[derive(Clone, Debug, Default, Serialize)]
pub struct MemberRow {
    /// The member's name.
    pub name: String,
    /// `leader`, `follower`, `learner`, `no leader`, `missing`, or `unknown` without its history.
    pub role: &'static str,
    /// The version of the member's program.
    pub version: String,
    /// The member's requests.
    pub requests: u64,
    /// The 99th percentile of the requests' latency.
    pub p99_us: Option<Micros>,
    /// The mean time of a sync of the member's log.
    pub mean_sync_us: u64,
    /// The time of the longest sync.
    pub longest_sync_us: u64,
    /// What the member would write to its disk in a day like this period.
    pub bytes_written_per_day: u64,
    /// The CPUs that the member used.
    pub cpu: f64,
    /// The longest time for which the member's process did not run.
    pub longest_pause_us: u64,
    /// The age of the member's last complete backup when the doctor asked.
    pub backup_age_us: Option<Micros>,
    /// The member's links.
    pub links: Vec<LinkRow>,
    /// Whether this is a member of etcd whose metrics were not read. Its figures are then unknown.
    #[serde(skip)]
    pub lacks_metrics: bool,
}

impl MemberRow {
    pub(super) fn all(context: &Context) -> Vec<MemberRow> {
        let row = |(rank, peer): (u8, &Peer)| {
            let slices = context.during(rank, context.period);
            let name = context.name(rank);
            let lacks_metrics = context.etcd().is_some_and(|etcd| !etcd.measured.contains(&rank));
            let is_absent = context.evidence.absent.iter().any(|absent| absent.rank == rank);
            let Some(last) = slices.last().filter(|_| !lacks_metrics) else {
                let role = if is_absent { "missing" } else { "unknown" };
                return MemberRow { name, role, lacks_metrics, ..MemberRow::default() };
            };
            let sum = Slice::sum(slices);
            let seconds: f64 = slices.iter().map(|slice| slice.period.seconds()).sum();
            let link = |(to, _)| {
                let is_open = last.links.get(&to)?.down_us == 0;
                let figures = sum.links.get(&to)?.clone();
                Some(LinkRow { to: context.name(to), is_open, figures })
            };
            let backup_age = |member: &MemberHistory| Some(member.now.since(member.last_backup?));
            MemberRow {
                backup_age_us: context.evidence.member(rank).and_then(backup_age),
                name,
                lacks_metrics,
                role: match last.standing.leader {
                    _ if is_absent && context.is_now() => "missing",
                    _ if peer.is_learner => "learner",
                    Some(leader) if leader == rank => "leader",
                    Some(_) => "follower",
                    None => "no leader",
                },
                version: context.evidence.member(rank).map_or_default(|it| it.version.clone()),
                requests: context.requests_in(&sum),
                p99_us: sum.latencies.quantile_bound(0.99),
                mean_sync_us: sum.syncs.mean_us(),
                longest_sync_us: sum.syncs.longest_us,
                bytes_written_per_day: (sum.spent.bytes_written as f64 / seconds * 86_400.0) as u64,
                cpu: sum.processor.used_us as f64 / 1e6 / seconds,
                longest_pause_us: sum.processor.longest_pause_us,
                links: context.peers().filter_map(link).collect(),
            }
        };
        context.peers().filter(|(rank, _)| *rank != Etcd::SNAPSHOT_RANK).map(row).collect()
    }
}

/// A resource that can pile up or run out, at the member that uses the most of it.
#[derive(Clone, Debug, Serialize)]
pub struct LevelRow {
    /// The kind of resource.
    pub name: ResourceKind,
    /// The member that uses the most of the resource.
    pub member: String,
    /// The amount at the end of the period.
    pub value: u64,
    /// The limit of the resource, or 0 if there is none.
    pub limit: u64,
    /// How much the amount grows in a second, if it does so steadily.
    pub growth: Option<f64>,
    /// In how many seconds the amount reaches the limit, if that can be predicted.
    pub full_in_seconds: Option<f64>,
    /// The largest holders.
    pub holders: Vec<Holder>,
}

impl LevelRow {
    fn of(
        context: &Context,
        member: &MemberHistory,
        resource_kind: ResourceKind,
    ) -> Option<LevelRow> {
        let slices = context.history_until_end(member);
        let level = slices.last()?.levels.get(&resource_kind)?;
        let growth = match resource_kind {
            ResourceKind::Quota | ResourceKind::Disk => {
                lasting_growth(slices, resource_kind, level.limit)
            }
            ResourceKind::Certificate => None,
            _ => growth(slices, resource_kind),
        };
        let is_stopped =
            resource_kind == ResourceKind::Quota && slices.last()?.standing.no_space_us > 0;
        let growth = growth.filter(|_| !is_stopped);
        let forecast = growth.and_then(|growth| match resource_kind {
            ResourceKind::Disk => growth.seconds_until_disk_is_full(level.limit),
            ResourceKind::Quota => {
                suggested_limits::seconds_until_full(context, &growth, level.limit)
            }
            _ => growth.seconds_until(level.limit),
        });
        let mut holders = level.holders.clone();
        if resource_kind == ResourceKind::Quota {
            let storage = context.members().find_map(|member| member.state.storage.as_ref());
            let prefixes = storage.iter().filter(|_| context.is_now()).flat_map(|it| &it.prefixes);
            holders.extend(prefixes.take(3).map(|(prefix, live, old)| Holder {
                who: String::new(),
                what: prefix.clone(),
                amount: live + old,
            }));
        }
        Some(LevelRow {
            name: resource_kind,
            member: member.state.name(),
            value: level.value,
            limit: level.limit,
            growth: growth.map(|growth| growth.per_second),
            full_in_seconds: forecast,
            holders,
        })
    }

    pub(super) fn all(context: &Context) -> Vec<LevelRow> {
        let last = context.members().filter_map(|member| member.during(context.period).last());
        let resource_kinds = BTreeSet::from_iter(last.flat_map(|it| it.levels.keys()));
        let fullest = resource_kinds.into_iter().filter_map(|resource_kind| {
            let rows = context
                .members()
                .filter_map(|member| LevelRow::of(context, member, *resource_kind));
            rows.max_by_key(|row| ((part(row.value, row.limit) * 1e9) as u64, row.value))
        });
        let mut rows = Vec::from_iter(fullest);
        if let Some(leases) =
            rows.iter_mut().find(|row| row.name == ResourceKind::Leases && row.value > 0)
        {
            let granted = lease_holder(context, context.with_lookback(context.period.until));
            let held = |it: Holder| Holder { amount: it.amount.min(leases.value), ..it };
            leases.holders = Vec::from_iter(granted.map(held));
        }
        rows
    }
}
