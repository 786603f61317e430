//! Finds resources that pile up or run out: watchers, leases, waiters, connections, memory, and the
//! validity of a certificate.

use laconic_history::counts::part;
use laconic_history::{
    ErrorKind, Holder, Level, MemberHistory, Operation, Period, ResourceKind, Slice,
};
use laconic_raft::Micros;
use laconic_util::words::{count, number, percent, size};

use super::locks::holder_step;
use crate::model::baseline::{BASELINE_AGE, is_new};
use crate::model::context::{Context, MAX_INCIDENT_GAP, MINUTE, SECOND};
use crate::model::kind::Kind;
use crate::model::phrases::{about, under};
use crate::model::suspect::{Severity, Suspect, span};
use crate::model::thresholds::*;
use crate::model::trend::{Growth, growth, time_above};

/// A client that still needs a lease renews it at least this often, in seconds.
const LONGEST_RENEWAL_GAP: f64 = 200.0;
/// A count is within its usual range if it has reached this share of its present peak before.
const USUAL_SHARE: Percent = Percent(67);
/// gRPC's clients wait at most this long before they try again.
const MAX_GRPC_BACKOFF: Micros = Micros::from_seconds(120);
/// A member needs fewer files than this for itself, besides a sixteenth of its limit.
const INTERNAL_FILE_DESCRIPTORS: u64 = 512;
const LOCK_ADVICE: &str = "Let them hold the lock for less time, or split it.";
/// A count is considered to be growing if it gains this share of its peak, or keeps rising for a
/// minute.
const MIN_GROWTH: Percent = Percent(5);

/// One kind of thing that clients can leak.
struct LeakKind {
    resource_kind: ResourceKind,
    kind: Kind,
    /// The name of these things, in the plural.
    plural_name: &'static str,
    threshold: LeakThreshold,
    /// The flag that sets their limit.
    flag: Option<&'static str>,
    /// The operation by which a client adds one, if the history counts it.
    creating_operation: Option<Operation>,
    /// The errors that clients get at the limit.
    errors: &'static [ErrorKind],
    advice: &'static str,
    /// The kind of trouble and the advice if no single client holds many of these things.
    without_main_holder: (Kind, &'static str),
}

const LEAK_KINDS: [LeakKind; 4] = [
    LeakKind {
        resource_kind: ResourceKind::Watchers,
        kind: Kind::WatcherLeak,
        plural_name: "watchers",
        threshold: WATCHERS,
        flag: Some("--max-watchers"),
        creating_operation: None,
        errors: &[ErrorKind::TooManyWatchers],
        advice: "Let that client cancel the watchers that it no longer reads. Its restart frees \
                 them for now.",
        without_main_holder: (Kind::ManyWatchers, "Spread the clients over more members."),
    },
    LeakKind {
        resource_kind: ResourceKind::Leases,
        kind: Kind::LeaseLeak,
        plural_name: "leases",
        threshold: LEASES,
        flag: None,
        creating_operation: None,
        errors: &[],
        advice: "Let that client reuse or revoke its leases, or give them a shorter time. \
                 `etcdctl lease list` shows them.",
        without_main_holder: (Kind::LeaseLeak, "Let the clients reuse or revoke their leases."),
    },
    LeakKind {
        resource_kind: ResourceKind::Waiters,
        kind: Kind::LockQueue,
        plural_name: "clients that wait for a lock or an election",
        threshold: WAITERS,
        flag: None,
        creating_operation: None,
        errors: &[],
        advice: LOCK_ADVICE,
        without_main_holder: (Kind::LockQueue, LOCK_ADVICE),
    },
    LeakKind {
        resource_kind: ResourceKind::Connections,
        kind: Kind::ConnectionLeak,
        plural_name: "client connections",
        threshold: CONNECTIONS,
        flag: Some("--max-connections"),
        creating_operation: Some(Operation::Connect),
        errors: &[ErrorKind::TooManyConnections],
        advice: "Let that client close its connections, or share one. A restart of it frees them \
                 for now.",
        without_main_holder: (
            Kind::ManyConnections,
            "Spread the clients over more members. If their number has not grown, each \
             may leak connections.",
        ),
    },
];

/// The client that was granted the most leases in `period`. No member knows who holds one.
pub fn lease_holder(context: &Context, period: Period) -> Option<Holder> {
    let sources = context.sum(period).sources;
    let grants = sources.into_iter().filter(|source| source.operation == Operation::LeaseGrant);
    let top = grants
        .filter(|source| !source.who.is_empty())
        .max_by_key(|source| source.tally.requests)?;
    Some(Holder { who: top.who, what: String::new(), amount: top.tally.requests })
}

/// Whether clients keep renewing the `leases` that the cluster had at the end of `period`.
fn are_renewed(context: &Context, leases: u64, period: Period) -> bool {
    let sum = context.sum(Period::new(period.until.since(MINUTE), period.until));
    let renewals = sum.operations.iter().filter(|row| row.operation == Operation::KeepAlive);
    let renewals: u64 = renewals.map(|row| row.tally.requests).sum();
    renewals as f64 / sum.period.seconds() >= leases as f64 / LONGEST_RENEWAL_GAP
}

/// A count at its highest in the period.
struct Peak<'a> {
    level: &'a Level,
    /// The time in which the count was high, or growing.
    period: Period,
    /// The count's growth, if that lasted to the end of `period`.
    growth: Option<Growth>,
    holder: Option<Holder>,
    /// Whether many clients hold these things, and none a large part.
    has_no_main_holder: bool,
    is_nearly_full: bool,
    /// The number of things that the holder adds in a second, if the count stays level only because
    /// older things end.
    creation_rate: Option<f64>,
}

/// The median time to live of the leases at the end of `period`, if the evidence has it.
pub fn lease_ttl(context: &Context, period: Period) -> Option<Micros> {
    let ttl_us = context
        .sum(Period::new(period.until.since(MAX_INCIDENT_GAP), period.until))
        .standing
        .lease_ttl_us;
    (ttl_us > 0).then_some(Micros(ttl_us))
}

/// For how long `member` has seen more leases than a tenth of `peak`.
fn leak_age(member: &MemberHistory, peak: &Peak) -> Micros {
    let is_high = |slice: &&Slice| {
        slice.levels.get(&ResourceKind::Leases).is_some_and(|it| 10 * it.value > peak.level.peak)
    };
    let slices = member.during(Period::new(Micros(0), peak.period.until)).iter();
    span(slices.rev().take_while(is_high).map(|slice| slice.period)).length()
}

impl LeakKind {
    /// How many new things the largest holder of `level` opens in a second, if it has lately opened
    /// as many as it holds. The member closes idle connections, so their leak levels off.
    fn creation_rate(
        &self,
        context: &Context,
        member: &MemberHistory,
        level: &Level,
    ) -> Option<f64> {
        let action = self.creating_operation?;
        let holder = level.holders.first().filter(|it| it.amount >= self.threshold.if_growing)?;
        let taken = |slice: &Slice| -> u64 {
            let own = slice.sources.iter().filter(|row| row.who == holder.who);
            own.filter(|row| row.operation == action).map(|row| row.tally.requests).sum()
        };
        let last_minute = member.during(context.end().widened(MINUTE, Micros(0)));
        let period = span(last_minute.iter().filter(|it| taken(it) > 0).map(|it| it.period));
        let count: u64 = last_minute.iter().map(taken).sum();
        let is_high = |slice: &Slice| {
            slice
                .levels
                .get(&self.resource_kind)
                .is_some_and(|it| it.peak >= self.threshold.if_growing)
        };
        let is_fed = count >= holder.amount && last_minute.last().is_some_and(is_high);
        (is_fed && is_new(context, period, is_high)).then(|| count as f64 / period.seconds())
    }

    fn peak<'a>(&self, context: &Context, member: &'a MemberHistory) -> Option<Peak<'a>> {
        let level_of = |place: usize| member.slices[place].levels.get(&self.resource_kind);
        let places = 0..member.slices.len();
        let places = places.filter(|place| member.slices[*place].period.overlaps(context.period));
        let peak_of = |place: &usize| level_of(*place).map_or(0, |level| level.peak);
        // Of several equal peaks, take the first, because that is where the growth ended.
        let top = places.clone().rev().max_by_key(peak_of)?;
        let level = level_of(top)?;
        let growth = growth(&member.slices[..=top], self.resource_kind);
        let is_growing = growth.is_some() && level.peak >= self.threshold.if_growing;
        let is_nearly_full = NEARLY_FULL.is_reached(level.peak, level.limit);
        let creation_rate = self.creation_rate(context, member, level);
        if !is_growing
            && !is_nearly_full
            && creation_rate.is_none()
            && level.peak < self.threshold.absolute
        {
            return None;
        }

        let high = places.filter(|place| 2 * peak_of(place) >= level.peak);
        let high = span(high.map(|place| member.slices[place].period));
        let period = growth.map_or(high, |growth| growth.period.joined(high));
        let holder = match self.resource_kind {
            ResourceKind::Leases if are_renewed(context, level.peak, member.slices[top].period) => {
                return None;
            }
            ResourceKind::Leases => lease_holder(context, context.with_lookback(period.until)),
            _ => level.holders.first().cloned(),
        };
        let has_no_main_holder =
            holder.as_ref().is_some_and(|it| !LARGE_SHARE.is_reached(it.amount, level.peak));
        let growth = growth.filter(|it| it.period.until + SECOND + SECOND >= period.until);
        let holder = holder.filter(|_| !has_no_main_holder);
        Some(Peak {
            level,
            period,
            growth,
            holder,
            has_no_main_holder,
            is_nearly_full,
            creation_rate,
        })
    }

    /// Whether `peak` needs no action: it is below its limit, and does not grow beyond the earlier
    /// levels in the member's history.
    fn is_normal(&self, context: &Context, member: &MemberHistory, peak: &Peak) -> bool {
        if peak.is_nearly_full || peak.creation_rate.is_some() {
            return false;
        }
        let Some(growth) = peak.growth.filter(|_| peak.period.overlaps(context.end())) else {
            return true;
        };
        let gained = (growth.per_second * growth.period.seconds()) as u64;
        if growth.period.length() < MINUTE && !MIN_GROWTH.is_reached(gained, peak.level.peak) {
            return true;
        }
        if self.resource_kind == ResourceKind::Leases && peak.level.peak < self.threshold.absolute {
            // Nothing has leaked before the first of these leases could have expired.
            let is_young = |ttl: Micros| leak_age(member, peak) <= ttl + MAX_INCIDENT_GAP;
            if lease_ttl(context, peak.period).is_some_and(is_young) {
                return true;
            }
        }
        // An earlier high level makes this one normal only if the count has fallen in between. A
        // slow leak was also nearly as high an hour ago, but never falls.
        let earlier = member.during(Period::new(Micros(0), growth.period.from));
        let levels = earlier.iter().filter_map(|slice| slice.levels.get(&self.resource_kind));
        let mut since_high =
            levels.skip_while(|it| !USUAL_SHARE.is_reached(it.peak, peak.level.peak));
        let has_fallen = since_high.any(|it| !USUAL_SHARE.is_reached(it.value, peak.level.peak));
        let left = growth.seconds_until(peak.level.limit);
        let is_far_off = growth.period.length() >= BASELINE_AGE
            && left.is_none_or(|it| it > FORECAST_HOURS * 3_600.0);
        has_fallen || is_far_off || peak.has_no_main_holder
    }

    fn describe_leak(&self, name: &str, peak: &Peak, lasts: bool) -> String {
        let Level { peak: height, limit, .. } = *peak.level;
        let subject = if self.resource_kind == ResourceKind::Leases { "The cluster" } else { name };
        let [has, are, gains] =
            if lasts { ["has", "are", "gains"] } else { ["had", "were", "gained"] };
        let mut words = format!("{subject} {has} {} {}", count(height), self.plural_name);
        if let Some(growth) = peak.growth {
            words += &format!(", and {gains} {} a second", number(growth.per_second, 1));
        }
        words += ".";
        if let Some(Holder { who, what, amount }) = &peak.holder {
            let own = count(height.min(*amount));
            words += &format!(" {own} of them {are} from {who}{}.", under(what));
        } else if peak.has_no_main_holder {
            words += &format!(" They {are} from many clients, and none has a large part.");
        }
        if let Some(rate) = peak.creation_rate.filter(|_| peak.growth.is_none()) {
            words += &format!(" That client keeps opening {} a second.", number(rate, 1));
        }
        let left = peak.growth.and_then(|growth| growth.seconds_until(limit));
        if let Some(seconds) = left.filter(|seconds| lasts && *seconds > 0.0) {
            words +=
                &format!(" The limit of {} is reached in about {}.", count(limit), about(seconds));
        } else if peak.is_nearly_full {
            words += &format!(" The limit is {}.", count(limit));
        }
        words
    }

    /// The most things that the clients of `member` can have wanted at once. A client that is
    /// refused tries again within its longest backoff, so each has a refusal in a time of that
    /// length.
    fn peak_demand(&self, context: &Context, member: &MemberHistory, peak: &Peak) -> u64 {
        let refusals = |slice: &Slice| slice.count_errors(|it| self.errors.contains(&it.kind));
        let ends = member.during(context.period).iter().filter(|slice| refusals(slice) > 0);
        let windows = ends
            .map(|last| Period::new(last.period.until.since(MAX_GRPC_BACKOFF), last.period.until));
        let refused = windows.map(|window| member.during(window).iter().map(refusals).sum()).max();
        peak.level.limit.max(peak.level.peak) + refused.unwrap_or(0)
    }

    /// Whether `member` has kept taking new things at its limit, and has refused none. It does so
    /// for connections, if it can close idle ones. A `peak` that is new may be a leak all the same.
    fn makes_room(&self, context: &Context, member: &MemberHistory, peak: &Peak) -> bool {
        let slices = member.during(context.period);
        let is_full = |slice: &Slice| {
            slice.levels.get(&self.resource_kind).is_some_and(|it| it.value >= it.limit)
        };
        let has_new = |slice: &Slice| {
            slice.sources.iter().any(|row| Some(row.operation) == self.creating_operation)
        };
        let mut errors = slices.iter().flat_map(|slice| &slice.errors);
        slices.windows(2).any(|pair| is_full(&pair[0]) && has_new(&pair[1]))
            && !errors.any(|failures| self.errors.contains(&failures.kind))
            && !is_new(context, peak.period, is_full)
    }

    fn suspect(&self, context: &Context, member: &MemberHistory) -> Option<Suspect> {
        let peak = self.peak(context, member)?;
        let (kind, advice) = if peak.has_no_main_holder {
            self.without_main_holder
        } else {
            (self.kind, self.advice)
        };
        let name = member.state.name();
        let culprit = peak.holder.as_ref().map_or_else(|| name.clone(), |it| it.who.clone());
        let mut suspect = Suspect {
            description: self.describe_leak(&name, &peak, peak.period.overlaps(context.end())),
            advice: advice.into(),
            errors: self.errors,
            is_normal: self.is_normal(context, member, &peak),
            ..Suspect::warning(kind, culprit, peak.period)
        };
        if let Some(ttl) =
            lease_ttl(context, peak.period).filter(|_| self.resource_kind == ResourceKind::Leases)
        {
            suspect
                .add_sentence(&format!("A typical lease lives for {}.", about(ttl.as_seconds())));
        }
        if let Some(holder) =
            peak.level.holders.first().filter(|_| self.resource_kind == ResourceKind::Waiters)
        {
            suspect.advice.push_step(holder_step(&holder.what));
        }
        if peak.is_nearly_full && self.makes_room(context, member, &peak) {
            suspect.add_sentence("No client is refused, because idle connections make room.");
            return Some(Suspect { severity: Some(Severity::Note), ..suspect });
        }
        let has_limit = context.etcd().is_none() || member.open_files.is_some();
        let Some(flag) = self.flag.filter(|_| peak.is_nearly_full && has_limit) else {
            return Some(suspect);
        };
        suspect.limited_member = Some(member.state.rank);
        let enough = 2 * self.peak_demand(context, member, &peak);
        if let Some(files) =
            member.open_files.filter(|_| self.resource_kind == ResourceKind::Connections)
        {
            suspect.add_sentence(&format!(
                "That is because the process may open only {} files.",
                count(files)
            ));
            let files = (enough + INTERNAL_FILE_DESCRIPTORS).max(2 * files).next_power_of_two();
            suspect.advice.push_step(format!(
                "Raise the limit with LimitNOFILE={files} or `ulimit -n {files}`."
            ));
        }
        let is_flag_too_low = member.flags.get(flag).is_some_and(|limit| *limit < enough);
        if is_flag_too_low
            || member.open_files.is_none()
            || self.resource_kind != ResourceKind::Connections
        {
            suspect
                .advice
                .push_step(format!("`{flag}={enough}` allows twice the demand that was seen."));
        }
        Some(suspect)
    }
}

fn last_level<'a>(
    context: &Context,
    member: &'a MemberHistory,
    resource_kind: ResourceKind,
) -> Option<&'a Level> {
    member.during(context.period).last()?.levels.get(&resource_kind)
}

fn full_memory(context: &Context, member: &MemberHistory) -> Option<Suspect> {
    let level = last_level(context, member, ResourceKind::Memory)?;
    let share =
        NEARLY_FULL.is_reached(level.peak, level.limit).then(|| part(level.peak, level.limit))?;
    let period = time_above(context.history_until_end(member), ResourceKind::Memory, NEARLY_FULL)?;
    let mut suspect = Suspect::warning(Kind::MemoryFull, member.state.name(), period);
    suspect.members = vec![member.state.rank];
    suspect.description = format!(
        "{} uses {} of its {} of memory.",
        suspect.culprit,
        percent(share),
        size(level.limit)
    );
    suspect.advice =
        "Raise its limit before it is killed. Its keys, history and watchers take the \
                      memory."
            .into();
    Some(suspect)
}

/// The suspect for a connection that has reached its limit of streams. Further calls wait in the
/// client.
fn full_connection(context: &Context, member: &MemberHistory) -> Option<Suspect> {
    let full = Vec::from_iter(member.during(context.period).iter().filter_map(|slice| {
        let level = slice.levels.get(&ResourceKind::Streams).filter(|it| it.peak >= it.limit)?;
        Some((slice.period, level))
    }));
    let (_, Level { limit, holders, .. }) = full.last()?;
    let who = &holders.first()?.who;
    let period = span(full.iter().map(|(period, _)| *period));
    let mut suspect = Suspect::warning(Kind::StreamsUsedUp, who.clone(), period);
    suspect.limited_member = Some(member.state.rank);
    suspect.description = format!(
        "The watches and other open calls of {who} take all {} streams of its connection to {}. \
         Its further requests wait in the client, where no member sees them.",
        count(*limit),
        member.state.name(),
    );
    suspect.advice = format!(
        "Let that client put its watchers on one stream, and cancel those that it no longer reads. \
         Or set `--max-concurrent-streams={}`.",
        2 * limit
    )
    .into();
    Some(suspect)
}

fn expiring_certificate(context: &Context, member: &MemberHistory) -> Option<Suspect> {
    let level = last_level(context, member, ResourceKind::Certificate)?;
    let Holder { who, what, .. } = level.holders.first()?;
    let left = level.limit.saturating_sub(level.value);
    if left > CERTIFICATE_RENEWAL_SHARE.of(level.limit).min(CERTIFICATE_RENEWAL_DAYS * 86_400) {
        return None;
    }
    let name = member.state.name();
    let (owner, which) = match who.as_str() {
        "" => (name.clone(), format!("The certificate {what} of {name}")),
        client => (client.to_owned(), format!("The certificate of the client {client}")),
    };
    let mut suspect = Suspect::warning(Kind::CertificateExpiring, owner, context.end());
    suspect.description = format!("{which} expires in {}.", about(left as f64));
    if left == 0 {
        let ago = level.value - level.limit;
        let since = context.period.until.since(Micros::from_seconds(ago + 1));
        let period = Period::new(since.max(context.period.from), context.period.until);
        suspect = Suspect::warning(Kind::CertificateExpired, suspect.culprit, period);
        suspect.description = format!("{which} expired {} ago.", about(ago as f64));
        suspect.errors = &[ErrorKind::Tls];
    }
    let then = if who.is_empty() {
        "A member uses new files from its next connection on."
    } else {
        "That client cannot connect again without one."
    };
    suspect.advice = format!("Give it a new certificate. {then}").into();
    Some(suspect)
}

pub fn suspects(context: &Context) -> Vec<Suspect> {
    let mut found = Vec::new();
    for leak in &LEAK_KINDS {
        // Report a leak of leases only once, because all members have the same leases.
        let count = if leak.resource_kind == ResourceKind::Leases { 1 } else { usize::MAX };
        found.extend(
            context.members().filter_map(|member| leak.suspect(context, member)).take(count),
        );
    }
    for member in context.members() {
        found.extend(full_memory(context, member));
        found.extend(full_connection(context, member));
        found.extend(expiring_certificate(context, member));
    }
    found
}
