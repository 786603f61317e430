//! The symptoms: the slow, waiting and failed requests of clients.

use std::collections::{BTreeMap, BTreeSet};

use laconic_history::{ErrorCause, ErrorKind, Failures, Operation, Period, Slice, Wait};
use laconic_raft::Micros;
use laconic_util::words::counted;

use super::context::Context;
use super::phrases::{list, time};

/// One request that takes this many times the latency goal is an incident.
const VERY_SLOW_FACTOR: u64 = 5;
/// Requests that are only moderately slow are an incident if they occur for this many seconds, and
/// make up at least `SLOW_SHARE` of all requests.
const SLOW_SECONDS: f64 = 2.5;
const SLOW_SHARE: f64 = 0.05;

/// The slow or failed requests at one member in one time slice that have the same reason.
#[derive(Clone, Debug)]
pub struct Symptom {
    /// The member's rank.
    pub member: u8,
    /// When the requests ended.
    pub period: Period,
    /// What the requests waited for longest.
    pub main_wait: Wait,
    /// The time of the slowest request, in microseconds.
    pub delay: u64,
    /// How many requests were answered slowly.
    pub slow_requests: u64,
    /// How many requests were still waiting at the end of a second.
    pub waiting_requests: u64,
    /// The requests that failed.
    pub failures: Option<Failures>,
    /// The leaders at the time.
    pub leaders: Vec<u8>,
    /// How many voters can fail without a loss of the quorum.
    pub spare_voters: usize,
}

impl Symptom {
    /// Whether the symptom only shows that the cluster was slow or unavailable.
    pub fn is_delay(&self) -> bool {
        self.failures.as_ref().is_none_or(|failures| failures.kind.is_delay())
    }

    /// The time in which the requests were in progress.
    pub const fn window(&self) -> Period {
        self.period.widened(Micros(self.delay), Micros(0))
    }

    pub fn failed(&self) -> u64 {
        self.failures.as_ref().map_or(0, |failures| failures.count)
    }
}

/// Whether `failures` are the calls of a new member to a former one, whose URL now has a successor.
fn calls_former_member(context: &Context, slice: &Slice, failures: &Failures) -> bool {
    ErrorCause::of(&failures.text) == Some(ErrorCause::WrongMember)
        && context.is_near_a_join(slice.period.from)
}

fn of_slice(context: &Context, member: u8, slice: &Slice) -> Vec<Symptom> {
    let slowest = slice.slow.iter().max_by_key(|row| row.longest_us);
    let longest = slowest.map_or(0, |row| row.longest_us).max(slice.standing.longest_wait_us);
    let plain = Symptom {
        member,
        period: slice.period,
        main_wait: Wait::Leader,
        delay: 0,
        slow_requests: 0,
        waiting_requests: 0,
        failures: None,
        leaders: context.leaders(slice.period.widened(Micros(longest), Micros(0))),
        spare_voters: context.spare_voters(),
    };
    let mut found = Vec::new();
    for row in slice.slow.iter().filter(|row| row.count > 0) {
        let (main_wait, delay, slow_requests) = (row.wait, row.longest_us, row.count);
        found.push(Symptom { main_wait, delay, slow_requests, ..plain.clone() });
    }
    // Count waiting requests only once they are clearly slow. A briefly waiting one may be the
    // member's own, such as the publication of its URLs.
    if slice.standing.longest_wait_us >= 2 * context.latency_goal_us {
        let delay = slice.standing.longest_wait_us;
        found.push(Symptom { delay, waiting_requests: slice.standing.waiting, ..plain.clone() });
    }
    // Requests that arrive during a pause wait in the kernel, where no member sees them.
    if slice.processor.longest_pause_us >= VERY_SLOW_FACTOR * context.latency_goal_us
        && slice.total.requests > 0
    {
        let delay = slice.processor.longest_pause_us;
        found.push(Symptom { main_wait: Wait::Other, delay, ..plain.clone() });
    }
    let was_joining = context.is_joining(member, slice.period.from);
    // Refused calls from the members of another cluster are not symptoms of clients.
    for failures in slice
        .errors
        .iter()
        .filter(|it| ErrorCause::of(&it.text) != Some(ErrorCause::ClusterMismatch))
    {
        let mut symptom = Symptom { failures: Some(failures.clone()), ..plain.clone() };
        match (failures.kind, slowest) {
            // A compaction that fails as "already compacted" is harmless: another client has just
            // done it.
            (ErrorKind::Compacted, _) if failures.operation == Operation::Compact => continue,
            (ErrorKind::Unavailable, _) if was_joining => continue,
            (ErrorKind::Stranger, _) if calls_former_member(context, slice, failures) => continue,
            (ErrorKind::TimedOut, Some(row)) => {
                symptom.main_wait = row.wait;
                symptom.delay = row.longest_us;
            }
            _ => {}
        }
        found.push(symptom);
    }
    found
}

/// All symptoms of the period.
pub fn all(context: &Context) -> Vec<Symptom> {
    let mut found = Vec::new();
    for member in context.members() {
        let rank = member.state.rank;
        let slices = member.during(context.period).iter().filter(|slice| slice.is_notable());
        for slice in slices.filter(|slice| !context.is_joining(rank, slice.period.until)) {
            found.extend(of_slice(context, rank, slice));
        }
    }
    found
}

/// Whether `symptoms` are more than the odd slow request that any machine has.
pub fn are_an_incident(context: &Context, symptoms: &[Symptom]) -> bool {
    let is_bad = |symptom: &Symptom| {
        symptom.failed() > 0 || symptom.delay >= VERY_SLOW_FACTOR * context.latency_goal_us
    };
    if symptoms.iter().any(is_bad) {
        return true;
    }
    let members = BTreeSet::from_iter(symptoms.iter().map(|symptom| symptom.member));
    members.into_iter().any(|member| {
        let own = || symptoms.iter().filter(|it| it.member == member && it.slow_requests > 0);
        let periods = BTreeSet::from_iter(own().map(|symptom| symptom.period));
        let slow: u64 = own().map(|symptom| symptom.slow_requests).sum();
        // Count at most one second per slow request, because a long time slice may have had all of
        // its few slow requests in one second.
        let seconds = periods.iter().map(|period| period.seconds()).sum::<f64>().min(slow as f64);
        let span = periods.into_iter().reduce(Period::joined).unwrap_or_default();
        let all: u64 = context.during(member, span).iter().map(|slice| slice.total.requests).sum();
        seconds >= SLOW_SECONDS && slow as f64 >= SLOW_SHARE * all as f64
    })
}

/// How many of `errors` are refused connections, and not requests.
pub fn refused_connections<'a>(errors: impl Iterator<Item = &'a Failures>) -> u64 {
    let refused = errors.filter(|failures| failures.operation == Operation::Connect);
    refused.map(|failures| failures.count).sum()
}

/// What `symptoms` mean for the clients, in a sentence.
pub fn words(context: &Context, symptoms: &[Symptom]) -> String {
    let refused = refused_connections(symptoms.iter().flat_map(|symptom| &symptom.failures));
    let failed = symptoms.iter().map(Symptom::failed).sum::<u64>() - refused;
    let slow: u64 = symptoms.iter().map(|symptom| symptom.slow_requests).sum();
    let current =
        symptoms.iter().filter(|it| it.waiting_requests > 0 && it.period.overlaps(context.end()));
    let latest =
        BTreeMap::from_iter(current.map(|symptom| (symptom.member, symptom.waiting_requests)));
    let waiting = latest.values().sum();
    let mut parts = Vec::new();
    if refused > 0 {
        parts.push(format!("{} failed", counted(refused, "connection", "connections")));
    }
    if failed > 0 {
        parts.push(format!("{} failed", counted(failed, "request", "requests")));
    }
    if slow > 0 {
        parts.push(format!("{} slow", counted(slow, "request was", "requests were")));
    }
    if waiting > 0 {
        parts.push(format!("{} still waiting", counted(waiting, "request is", "requests are")));
    }
    if parts.is_empty() {
        parts.push("requests waited".to_owned());
    }
    let told =
        symptoms.iter().filter(|it| it.failed() + it.slow_requests > 0 || failed + slow == 0);
    let members = BTreeSet::from_iter(told.map(|it| it.member).chain(latest.into_keys()));
    let members = list(members.into_iter().map(|rank| context.name(rank)));
    match symptoms.iter().map(|symptom| symptom.delay).max().unwrap_or(0) {
        0 => format!("At {members}, {}.", list(parts)),
        longest => {
            format!("At {members}, {}; the longest wait was {}.", list(parts), time(longest))
        }
    }
}
