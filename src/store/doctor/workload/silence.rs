//! Finds clients that have stopped sending requests. None of their requests fails at a member, so
//! only a comparison with the past and their expired leases show the outage.

use laconic_history::names::is_lease_of_kubernetes;
use laconic_history::{ErrorKind, Failures, MemberHistory, Operation, Period, ResourceKind, Slice};
use laconic_raft::Micros;
use laconic_util::words::counted;

use crate::model::baseline::{MIN_BASELINE_TIME, client_request_count, first_client_activity};
use crate::model::context::{Context, DAY, HOUR, MAX_INCIDENT_GAP, MINUTE, SECOND};
use crate::model::kind::Kind;
use crate::model::phrases::{about, list_first_few, rate, under};
use crate::model::suspect::{Resource, Severity, Suspect, runs_within, span};
use crate::model::thresholds::*;

/// The share of the requests that may remain during a silence, such as health checks on the
/// members' own machines.
const RESIDUAL_REQUEST_SHARE: f64 = 0.2;

/// The periods after an active slice in which no member had a slice that satisfies `is_active`.
fn periods_without_activity(context: &Context, is_active: impl Fn(&Slice) -> bool) -> Vec<Period> {
    let active = context.past().filter(|slice| is_active(slice)).map(|slice| slice.period);
    let active = Vec::from_iter(runs_within(SECOND, active, |it| *it).into_iter().map(span));
    let ends = active.iter().skip(1).map(|next| next.from).chain([context.period.until]);
    let pauses = active.iter().zip(ends).map(|(before, end)| Period::new(before.until, end));
    pauses.filter(|pause| pause.length() > SECOND).collect()
}

/// For how much of `period` a member was ready to serve.
fn ready_time(context: &Context, period: Period) -> Micros {
    let ready = |slice: &Slice| {
        let lost = slice.standing.leaderless_us + slice.processor.paused_us;
        slice.period.length().0.saturating_sub(lost)
    };
    let times = context.members().map(|member| member.during(period).iter().map(ready).sum());
    Micros(times.max().unwrap_or(0)).min(period.length())
}

fn count_in(context: &Context, period: Period, of: impl Fn(&Slice) -> u64) -> u64 {
    context.members().flat_map(|member| member.during(period)).map(of).sum()
}

/// The lapsed leases that still had keys. A client that ends in an orderly way may delete its keys
/// and leave its lease, as `etcdctl lock` does.
const fn lapsed_with_keys(slice: &Slice) -> u64 {
    slice.standing.lapsed_leases.saturating_sub(slice.standing.lapsed_without_keys)
}

fn minute_before(context: &Context, pause: Period) -> Slice {
    context.sum(Period::new(pause.from.since(MINUTE), pause.from))
}

/// The suspect of `pause`, which is one of `all`, unless most requests have gone on.
fn client_silence_suspect(context: &Context, pause: Period, all: &[Period]) -> Option<Suspect> {
    let mut before = minute_before(context, pause);
    let usual_rate = client_request_count(&before) as f64 / before.period.seconds();
    let requests = count_in(context, pause, client_request_count);
    if requests as f64 / pause.seconds() > RESIDUAL_REQUEST_SHARE * usual_rate {
        return None;
    }
    before.clients.sort_by_key(|row| std::cmp::Reverse(row.tally.requests));
    let clients = Vec::from_iter(before.clients.iter().map(|row| row.who.clone()));
    let mut suspect = Suspect::warning(Kind::SilentClients, String::new(), pause);
    suspect.description = format!(
        "The members were ready, but got {} in {}. Before, {} sent {} a second.",
        counted(requests, "request", "requests"),
        about(pause.seconds()),
        list_first_few(&clients),
        rate(client_request_count(&before), before.period.seconds()),
    );
    suspect.advice = "If those clients should be running, try `etcdctl endpoint health` on one of \
                      their machines. Check the firewall, load balancer and DNS in between."
        .into();
    let is_a_day_apart = |other: &Period| {
        let is_as_long = 2 * other.length().0 >= pause.length().0;
        is_as_long && other.from.0.abs_diff(pause.from.0).abs_diff(DAY.0) <= HOUR.0
    };
    suspect.is_normal = all.iter().any(is_a_day_apart);
    Some(suspect)
}

/// The suspects for silences in which the leases of the clients have expired.
fn with_lapsed_leases(context: &Context) -> Vec<Suspect> {
    let all = periods_without_activity(context, |it| {
        it.operations.iter().any(|row| row.operation == Operation::KeepAlive)
    });
    let outage = |pause: &Period| {
        let lapsed = count_in(context, *pause, lapsed_with_keys);
        let mut suspect =
            (lapsed >= LAPSED_LEASES).then(|| client_silence_suspect(context, *pause, &all))??;
        suspect.severity = Some(Severity::Hurt);
        suspect.errors = &[ErrorKind::LeaseLost];
        suspect.impact = format!("{lapsed} of their leases expired, with all their keys.");
        Some(suspect)
    };
    // A silence is unusual only if it is much longer than the recent ones. For example, clients
    // that renew every three seconds are regularly silent for two.
    let is_unusual = |pause: &&Period| {
        let before = Period::new(pause.from.since(MINUTE), pause.from);
        let usual = all.iter().filter(|it| it.overlaps(before)).map(|it| it.length()).max();
        pause.length().0 >= 2 * (usual.unwrap_or_default().max(SECOND) + SECOND).0
    };
    let current = all.iter().filter(|pause| pause.overlaps(context.period));
    current.filter(is_unusual).filter_map(outage).collect()
}

/// The suspects for silences of Kubernetes, whose leases are ordinary keys.
fn of_kubernetes(context: &Context) -> Vec<Suspect> {
    let all = periods_without_activity(context, |slice| {
        let mut writes = slice.sources.iter().filter(|row| row.tally.commits > 0);
        writes.any(|row| is_lease_of_kubernetes(&row.what))
    });
    let lease_duration = Micros::from_seconds(KUBERNETES_LEASE_SECONDS);
    let long = all
        .iter()
        .filter(|it| it.overlaps(context.period) && ready_time(context, **it) >= lease_duration);
    let mut found =
        Vec::from_iter(long.filter_map(|pause| client_silence_suspect(context, *pause, &all)));
    for suspect in &mut found {
        suspect.severity = Some(Severity::Hurt);
        suspect.impact = "Kubernetes has not renewed the leases of its nodes and leaders.".into();
    }
    found
}

/// The suspect for a present silence that is far longer than any before.
fn unusual_silence(context: &Context) -> Option<Suspect> {
    let all = periods_without_activity(context, |slice| client_request_count(slice) > 0);
    let (last, earlier) = all.split_last().filter(|(last, _)| last.overlaps(context.end()))?;
    let longest = earlier.iter().map(|pause| ready_time(context, *pause).0).max().unwrap_or(0);
    let least = (SILENCE_FACTOR * longest).max(SILENCE_SECONDS * SECOND.0);
    let began = first_client_activity(context)?;
    let past = last.from.since(began);
    if ready_time(context, *last).0 < least || past < MIN_BASELINE_TIME {
        return None;
    }
    let mut suspect = client_silence_suspect(context, *last, &all)?;
    // With less than a day of history, this is only a note. The silence may be the end of a job, or
    // the cluster's first night.
    suspect.is_normal = past < DAY;
    Some(suspect)
}

/// Whether the cluster had worked with at most this many `leases`, before it got more until `time`.
/// The clients that are gone were then only a surplus, as in a scale-in.
fn has_run_with_leases(context: &Context, leases: u64, time: Micros) -> bool {
    let earlier = Period::new(time.since(DAY), time);
    let slices =
        context.evidence.authoritative_member().map_or(&[][..], |member| member.during(earlier));
    let had_as_few = |slice: &&Slice| {
        slice
            .levels
            .get(&ResourceKind::Leases)
            .is_some_and(|level| (1..=leases).contains(&level.value))
    };
    slices.iter().filter(had_as_few).map(|slice| slice.period.length().0).sum::<u64>()
        >= MAX_INCIDENT_GAP.0
}

/// How many more connections the clients had in the minute before `time` than at that time.
fn closed_connections(context: &Context, time: Micros) -> u64 {
    let closed = |member: &MemberHistory| {
        let slices = member.during(Period::new(time.since(MINUTE), time)).iter();
        let counts =
            slices.map(|it| it.levels.get(&ResourceKind::Connections).map_or(0, |it| it.value));
        let (most, last) = counts.fold((0, 0), |(most, _), count| (count.max(most), count));
        most - last
    };
    context.members().map(closed).sum()
}

/// Whether a large part of all leases lapsed soon after `time`, and no new ones took their place.
fn is_mass_lapse(context: &Context, time: Micros) -> bool {
    let period = Period::new(time.since(SECOND), time + MINUTE);
    let lapsed = count_in(context, period, lapsed_with_keys);
    let slices =
        context.evidence.authoritative_member().map_or(&[][..], |member| member.during(period));
    let leases = |slice: Option<&Slice>| Some(slice?.levels.get(&ResourceKind::Leases)?.value);
    let Some((before, after)) = leases(slices.first()).zip(leases(slices.last())) else {
        return false;
    };
    let lost = before.saturating_sub(after).min(lapsed);
    let is_many = lost >= MANY_LAPSED_LEASES && LAPSED_SHARE.is_reached(lost, before);
    // If the connections closed along with the leases, the clients have simply exited. A client
    // that is cut off from the cluster cannot close its connection.
    let have_ended = 2 * closed_connections(context, time) >= lost;
    is_many && !have_ended && !has_run_with_leases(context, after, time)
}

/// The suspect for leases whose clients have stopped renewing them.
fn lapsed_leases(context: &Context, suspects: &[Suspect]) -> Option<Suspect> {
    let slices = context.members().flat_map(|member| member.during(context.period));
    let slices = Vec::from_iter(slices.filter(|slice| slice.standing.lapsed_leases > 0));
    let period = span(slices.iter().map(|slice| slice.period));
    let count = slices.iter().map(|slice| slice.standing.lapsed_leases).sum();
    let is_explained = |other: &Suspect| {
        let is_outage = other.longest_delay() >= SECOND.0 && other.resource != Resource::None;
        let earlier = period.widened(MAX_INCIDENT_GAP, Micros(0));
        (is_outage || other.kind == Kind::MassExpiry) && other.was_seen_in(earlier)
    };
    // The expiries have another known cause if members refused renewals, or links were down. The
    // links also cover a failed member that has since been removed, and so has no suspect of its
    // own.
    let before = context.sum(period.widened(MAX_INCIDENT_GAP, Micros(0)));
    let is_refusal =
        |it: &Failures| it.operation.renews_leases() && it.kind != ErrorKind::LeaseLost;
    let was_hindered = before.errors.iter().any(is_refusal)
        || before.links.values().any(|link| link.down_us >= SECOND.0);
    if slices.is_empty() || was_hindered || suspects.iter().any(is_explained) {
        return None;
    }
    // Let the suspect last beyond the expiry, because the lease's client may notice the loss only
    // later.
    let mut suspect =
        Suspect::warning(Kind::LeaseExpired, String::new(), period.joined(context.end()));
    suspect.occurrences[0].period.until = context.period.until.min(period.until + MAX_INCIDENT_GAP);
    if !slices.iter().any(|slice| is_mass_lapse(context, slice.period.from)) {
        suspect.severity = Some(Severity::Note);
    }
    suspect.errors = &[ErrorKind::LeaseLost];
    suspect.description = format!(
        "{} expired after being renewed before. The cluster was answering, so the client stopped \
         sending keep-alives: it ended, was paused, or lost its connection.",
        counted(count, "lease", "leases"),
    );
    suspect.advice = "If that client was running, give its leases a longer time.".into();
    let errors = context.sum(Period::new(period.from, context.period.until)).errors;
    let lost = errors.into_iter().filter(|failures| failures.kind == ErrorKind::LeaseLost);
    if let Some(Failures { who, operation, what, .. }) = lost.max_by_key(|failures| failures.count)
    {
        let has_error = |it: &&Slice| it.errors.iter().any(|it| it.kind == ErrorKind::LeaseLost);
        let last_use = context.past().filter(has_error).map(|slice| slice.period.until).max();
        suspect.occurrences[0].period.until = period.until.max(last_use.unwrap_or_default());
        suspect.add_sentence(&format!(
            "Its keys are deleted, but {who} went on using it ({operation}{}).",
            under(&what)
        ));
        suspect.advice = format!(
            "Let {who} take a new lease and put its keys again when a lease is gone. Give its \
             leases a longer time than its pauses."
        )
        .into();
        suspect.culprit = who.into();
    }
    Some(suspect)
}

/// Whether `cause` keeps clients from reaching the members when `silence` begins.
fn explains(cause: &Suspect, silence: &Suspect) -> bool {
    let is_barrier = matches!(
        cause.kind,
        Kind::CertificateExpired | Kind::StreamsUsedUp | Kind::MissingMember | Kind::OnlyLocal
    );
    is_barrier && cause.was_seen_in(silence.span())
}

pub fn add_suspects(context: &Context, suspects: &mut Vec<Suspect>) {
    let mut silences = with_lapsed_leases(context);
    for other in of_kubernetes(context).into_iter().chain(unusual_silence(context)) {
        if !silences.iter().any(|known| known.was_seen_in(other.span())) {
            silences.push(other);
        }
    }
    // The clients may have moved to a member whose directory was not read.
    if !context.evidence.is_live && context.members().count() < context.peers().count() {
        silences.clear();
    }
    if silences.iter().all(|silence| silence.errors.is_empty()) {
        let lapsed = lapsed_leases(context, suspects);
        suspects.extend(lapsed);
    }
    for silence in silences {
        match suspects.iter_mut().find(|cause| explains(cause, &silence)) {
            Some(cause) => {
                cause.add_sentence(&silence.description);
                cause.impact.clone_from(&silence.impact);
                cause.severity = cause.severity.max(silence.base_severity());
            }
            None => suspects.push(silence),
        }
    }
}
