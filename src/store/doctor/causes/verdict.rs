//! The summary of a diagnosis.

use laconic_history::{MemberHistory, Period, Slice, time_of_day};
use laconic_raft::Micros;
use laconic_util::words::{count, counted};
use serde::Serialize;

use super::trouble::Trouble;
use crate::etcd;
use crate::model::baseline::is_present;
use crate::model::context::{Context, SECOND};
use crate::model::kind::Kind;
use crate::model::phrases::{about, time};
use crate::model::suspect::Severity;
use crate::model::symptoms::refused_connections;

/// The state of a cluster in one word.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, strum::Display, strum::EnumIter)]
#[serde(rename_all = "snake_case")]
#[strum(serialize_all = "snake_case")]
pub enum Status {
    /// No client has suffered, and nothing calls for action.
    Healthy,
    /// Something calls for action, but no client has suffered yet.
    Warning,
    /// Clients have suffered.
    Hurt,
    /// No member has a history for this period, or the files of etcd show too little.
    Unknown,
}

/// The summary of a diagnosis.
#[derive(Clone, Debug, Serialize)]
pub struct Verdict {
    /// The cluster's state in one word.
    pub status: Status,
    /// The cluster's state in a few sentences.
    pub words: String,
    /// The part of the requested period that the members' histories cover.
    pub period: Period,
    /// Whether clients suffered up to the end of the period.
    pub is_ongoing: bool,
    /// A request that takes longer than this is slow.
    pub latency_goal_us: u64,
    /// The requests that ended in the period.
    pub requests: u64,
    /// The requests and connections that failed or were refused.
    pub failed: u64,
    /// The requests that were answered slowly.
    pub slow: u64,
    /// The leases that expired.
    pub expired_leases: u64,
    /// The median time of a request.
    pub median_us: Option<Micros>,
    /// The 99th percentile.
    pub p99_us: Option<Micros>,
    /// When the samples of etcd began, if nothing is known of the time before.
    #[serde(skip)]
    pub sampled_from: Option<Micros>,
}

/// The slices of the period, without those from before `member` had joined.
pub fn slices_since_join<'a>(
    context: &Context,
    member: &'a MemberHistory,
) -> impl Iterator<Item = &'a Slice> {
    let slices = member.during(context.period).iter();
    slices.filter(|slice| !context.is_joining(member.state.rank, slice.period.until))
}

/// The first sentence of the verdict.
fn first_sentence(
    context: &Context,
    status: Status,
    troubles: &[Trouble],
    failed: u64,
) -> &'static str {
    let is_hurting = troubles.iter().any(|trouble| trouble.is_hurting);
    let is_present = troubles.iter().any(|it| it.is_hurting && is_present(context, &it.periods));
    let mut causes = troubles.iter().filter(|it| it.severity == Severity::Hurt && it.is_ongoing);
    let has_cause = causes.clone().next().is_some();
    let is_bypassed = has_cause && !is_hurting && causes.all(|it| it.is_bypassed);
    let is_wrong_now = troubles.iter().any(Trouble::is_current);
    let is_silent = troubles.iter().any(|it| it.kind == Kind::SilentClients && it.is_ongoing);
    let has = |kind| troubles.iter().any(|trouble| trouble.kind == kind);
    let lacks_logs = context.etcd().is_some_and(|etcd| etcd.logged.is_empty());
    match status {
        Status::Unknown => match context.etcd().filter(|_| context.period.length() > Micros(0)) {
            Some(etcd) => crate::etcd::inconclusive_first_sentence(context, etcd),
            None => "No member remembers this period.",
        },
        Status::Hurt if is_hurting && context.is_now() && !is_present => {
            "Clients are hurt again and again."
        }
        Status::Hurt if is_hurting && context.is_now() => "Clients are hurt.",
        Status::Hurt if is_bypassed => "Clients were hurt, until the lead moved to another member.",
        Status::Hurt if has_cause && context.is_now() => {
            "Clients were hurt, and the cause is still there."
        }
        Status::Hurt if is_hurting && context.etcd().is_some_and(|it| !it.logged.is_empty()) => {
            "Clients were still hurt when the logs ended."
        }
        Status::Hurt if is_wrong_now => "Clients were hurt.",
        Status::Hurt => "Clients were hurt, and that is over.",
        Status::Warning if context.etcd().is_some() && is_wrong_now => {
            "The doctor saw no client hurt, but there is trouble."
        }
        Status::Warning if context.etcd().is_some() => {
            "The doctor saw no client hurt, but there was trouble."
        }
        Status::Warning if is_wrong_now => "The members saw no client hurt, but there is trouble.",
        Status::Warning => "The members saw no client hurt, but there was trouble.",
        Status::Healthy if is_silent => "The members are well, but their clients are silent.",
        Status::Healthy if troubles.iter().any(|it| it.is_expected) => "All trouble is expected.",
        Status::Healthy if has(Kind::UnknownMessages) => {
            "The logs show no known fault, but a few warnings that the doctor cannot judge."
        }
        Status::Healthy if has(Kind::SlowRequests) && !lacks_logs => {
            "The logs show only a few slow requests."
        }
        Status::Healthy if failed > 0 => "The cluster has refused only a few wrong requests.",
        Status::Healthy => context
            .etcd()
            .map_or("The cluster is healthy.", |it| etcd::healthy_first_sentence(context, it)),
    }
}

/// A sentence on how many of the requests in `sum` were slow or failed.
fn describe_evidence_sources(context: &Context, sum: &Slice) -> String {
    if let Some(sources) = context.etcd() {
        return etcd::describe_evidence_sources(context, sources);
    }
    // A member that only reports which peers it reaches has no history, so a count of 0 does not
    // mean that there were no requests.
    let has_history = context.members().any(|member| !member.version.is_empty());
    if !has_history && sum.total.requests == 0 {
        return String::new();
    }
    let refused = refused_connections(sum.errors.iter());
    // Logins and large requests may take longer before they count as slow.
    let longer =
        sum.latencies.count_longer_than(Micros(context.latency_goal_us)).max(sum.total.slow);
    // The requests at an absent member are unknown, and may have succeeded.
    let which = if context.evidence.absent.is_empty() { "" } else { " that answer" };
    let mut words = format!(
        " In {}, the members{which} got {}: {} failed, and {} took longer than {}.",
        about(context.period.seconds()),
        counted(sum.all_requests(), "request", "requests"),
        count(sum.failed_requests()),
        count(longer),
        time(context.latency_goal_us),
    );
    let patient = sum.operations.iter().filter(|row| {
        row.tally.slow + row.tally.failed == 0
            && row.tally.busy_us > row.tally.requests * context.latency_goal_us
    });
    let main = patient.max_by_key(|row| row.tally.requests);
    if let Some(row) = main.filter(|row| longer > 0 && 2 * row.tally.requests >= longer) {
        let mean = time(row.tally.busy_us / row.tally.requests);
        words += &format!(" A {} request took {mean} on average.", row.operation);
    }
    if sum.period.length() > context.period.widened(SECOND, SECOND).length() {
        let remembered = about(sum.period.seconds());
        words +=
            &format!(" Some members have only totals for the {remembered} around this period.");
    }
    if refused > 0 {
        words += &format!(" {} failed.", counted(refused, "connection", "connections"));
    }
    words
}

impl Verdict {
    pub(crate) fn of(context: &Context, troubles: &[Trouble]) -> Verdict {
        let sum =
            Slice::sum(context.members().flat_map(|member| slices_since_join(context, member)));
        let failed = sum.total.failed.max(troubles.iter().map(|trouble| trouble.failed).sum());
        let is_ongoing = troubles.iter().any(|trouble| trouble.is_hurting);
        let is_inconclusive =
            context.etcd().is_some_and(|it| it.is_inconclusive && it.sampled.is_none());
        let status = match troubles.iter().map(|trouble| trouble.severity).max() {
            _ if context.period.length() == Micros(0) => Status::Unknown,
            Some(Severity::Hurt) => Status::Hurt,
            Some(Severity::Warning) => Status::Warning,
            _ if context.etcd().is_some_and(|it| etcd::hides_end(context, it)) => Status::Unknown,
            _ if is_inconclusive && !troubles.iter().any(|it| it.is_expected) => Status::Unknown,
            Some(Severity::Note) | None => Status::Healthy,
        };
        let mut words = first_sentence(context, status, troubles, failed).to_owned();
        if context.period.length() > Micros(0) {
            words += &describe_evidence_sources(context, &sum);
        }
        let ends_history = !context.evidence.is_live && context.reaches_the_end();
        if ends_history && context.etcd().is_none() && status == Status::Healthy {
            words += &format!(" Nothing is known after {}.", time_of_day(context.period.until));
        }
        let earlier = context.members().filter_map(|member| {
            let before = member.during(Period::new(Micros(0), context.period.from)).iter();
            let before = before.filter(|it| !context.is_joining(member.state.rank, it.period.from));
            let last = before.rev().find(|slice| slice.shows_client_impact());
            last.map(|slice| slice.period.until).or(member.suffered_before)
        });
        if let Some(last) = earlier.max().filter(|_| status == Status::Healthy) {
            let ago = about(context.period.until.since(last).as_seconds());
            words +=
                &format!(" The last slow or failed request was {ago} earlier, before this period.");
        }
        Verdict {
            status,
            words,
            period: context.period,
            is_ongoing,
            latency_goal_us: context.latency_goal_us,
            requests: context.requests_in(&sum),
            failed,
            slow: sum.total.slow,
            expired_leases: sum.standing.expired_leases,
            median_us: sum.latencies.quantile_bound(0.5),
            p99_us: sum.latencies.quantile_bound(0.99),
            sampled_from: context
                .etcd()
                .filter(|it| it.logged.is_empty())
                .and_then(|it| Some(it.sampled?.from)),
        }
    }
}
