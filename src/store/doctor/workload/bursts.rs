//! Finds bursts of work: floods of requests, huge requests, and leases that expire together.

use std::collections::BTreeMap;

use laconic_history::counts::part;
use laconic_history::{Event, Operation, Period, ResourceKind, Slice, UsageRow};
use laconic_util::words::{capital, count, counted, percent};

use crate::model::baseline::{BASELINE_AGE, is_loop, is_new, is_ongoing};
use crate::model::context::{Context, MINUTE};
use crate::model::kind::Kind;
use crate::model::phrases::{about, largest, rate, time, under};
use crate::model::suspect::{Occurrence, Resource, Severity, Suspect, runs, span, warning_if};
use crate::model::thresholds::{EXPIRED_KEYS, EXPIRED_LEASES, FLOOD_REQUESTS, REPEATED_READS};

/// On a slow cluster, a client counts as flooding from this many requests per second, if at least
/// `SLOWED_FLOOD_WAITING` of them are in progress at once.
const SLOWED_FLOOD_REQUESTS: f64 = 250.0;
const SLOWED_FLOOD_WAITING: f64 = 16.0;
/// A burst must reach its threshold within this many seconds.
const BURST_SECONDS: f64 = 5.0;
/// A client's other work counts as stopped if it falls below this share of its earlier rate. A
/// restarting client still sends a few requests.
const RESIDUAL_REQUEST_SHARE: f64 = 0.1;

/// Whether `client` floods its member in `slice`.
fn is_flooding(client: &UsageRow, slice: &Slice) -> bool {
    let seconds = slice.period.seconds();
    let rate = client.tally.requests as f64 / seconds;
    // A slow cluster limits the rate, and then the requests in progress pile up. They do so too
    // behind a stall, which is no flood.
    let longest_stall = slice.syncs.longest_us.max(slice.processor.longest_pause_us) as f64;
    let in_progress = client.tally.busy_us as f64 / 1e6 / seconds;
    let is_dense = rate >= SLOWED_FLOOD_REQUESTS
        && in_progress >= SLOWED_FLOOD_WAITING.max(rate * longest_stall / 1e6);
    part(client.tally.requests, slice.total.requests) >= 0.5 && (rate >= FLOOD_REQUESTS || is_dense)
}

/// The suspect for a `client` that has sent these numbers of requests in these periods.
fn flood(context: &Context, client: &str, run: &[(Period, u64)]) -> Suspect {
    let occurrences = run.iter().map(|(period, _)| Occurrence::of(*period)).collect();
    let mut suspect = Suspect::new(Kind::FloodingClient, client.to_owned(), occurrences);
    let requests: u64 = run.iter().map(|(_, requests)| requests).sum();
    let cluster = context.sum(suspect.span());
    suspect.resource = Resource::Load;
    suspect.severity = warning_if(true);
    suspect.description = format!(
        "{client} sends {} requests a second, {} of all.",
        rate(requests, suspect.span().seconds()),
        percent(part(requests, cluster.total.requests)),
    );
    if let Some(top) = largest(&cluster.sources, |tally| tally.requests) {
        let (operation, place) = (&top.operation, under(&top.what));
        suspect.add_sentence(&format!("The most frequent is {operation}{place} by {}.", top.who));
    }
    suspect.advice = "Limit the rate of that client, or let it batch and watch.".into();
    suspect
}

fn floods(context: &Context) -> Vec<Suspect> {
    let mut by_client = BTreeMap::<&str, Vec<(Period, u64)>>::new();
    for slice in context.members().flat_map(|member| context.around(member)) {
        for client in slice.clients.iter().filter(|client| is_flooding(client, slice)) {
            by_client.entry(&client.who).or_default().push((slice.period, client.tally.requests));
        }
    }
    let mut found = Vec::new();
    for (client, all) in by_client {
        for run in runs(all, |(period, _)| *period) {
            let period = span(run.iter().map(|(period, _)| *period));
            let requests: u64 = run.iter().map(|(_, requests)| requests).sum();
            if requests as f64 >= FLOOD_REQUESTS * (period.seconds() / BURST_SECONDS).max(1.0) {
                let find = |run: Vec<_>| flood(context, client, &run);
                found.push(Suspect::of_incident(context, run, |(period, _)| *period, find));
            }
        }
    }
    found
}

/// Raises the severity of the `suspect` of the huge reads in these `slices`, if one client keeps
/// repeating the same read and did not do so before. If the client's other work has stopped, it
/// never gets past that read.
fn escalate_repeated_reads(context: &Context, slices: &[&Slice], suspect: &mut Suspect) {
    let reader = |slice: &Slice| {
        let row = largest(&slice.sources, |tally| tally.bytes_returned)?;
        Some((row.who.clone(), row.what.clone()))
    };
    let Some(last) = slices.last().and_then(|slice| reader(slice)) else { return };
    let is_same = |slice: &Slice| reader(slice).as_ref() == Some(&last);
    let times = Vec::from_iter(slices.iter().filter(|it| is_same(it)).map(|it| it.period));
    let period = span(times.iter().copied()).joined(context.end());
    let has_it = |slice: &Slice| {
        is_same(slice) && slice.events.iter().any(|(_, it)| matches!(it, Event::HugeRead { .. }))
    };
    let is_usual =
        context.past().any(|it| has_it(it) && it.period.from + BASELINE_AGE < period.until);
    let is_repeated = is_loop(times.iter().map(|time| time.from), REPEATED_READS);
    if is_usual || !is_repeated || !is_ongoing(context, &times) {
        return;
    }
    let (who, what) = &last;
    let other_work = |period: Period| {
        let rows = context.sum(period).sources.into_iter().filter(|row| row.who == *who);
        let others = rows.filter(|row| row.what != *what && !row.what.is_empty());
        others.map(|row| row.tally.requests).sum::<u64>() as f64 / period.seconds()
    };
    let before = other_work(Period::new(period.from.since(MINUTE), period.from));
    let has_stopped =
        other_work(Period::new(times[0].until, period.until)) < RESIDUAL_REQUEST_SHARE * before;
    suspect.culprit = who.clone().into();
    suspect.add_sentence(&format!(
        "The same read came {} times in {}.",
        times.len(),
        about(period.seconds())
    ));
    if has_stopped {
        suspect.is_normal = false;
        suspect.severity = Some(Severity::Hurt);
        suspect.impact = format!("{who} does not get past that read: its other work has stopped.");
        suspect.advice.prepend_step("Raise that client's limit on the size of a response.");
    } else if is_new(context, period, has_it) {
        suspect.is_normal = false;
    }
}

/// Single requests that are large enough to delay others.
fn huge_requests(context: &Context) -> Vec<Suspect> {
    let mut found = Vec::new();
    for member in context.members() {
        let mut by_kind = BTreeMap::<_, Vec<_>>::new();
        for slice in member.during(context.period) {
            for (_, event) in &slice.events {
                let (kind, words) = match event {
                    Event::HugeRead { words } => (Kind::HugeRange, words),
                    Event::HugeWrite { words } => (Kind::HugeWrite, words),
                    _ => continue,
                };
                by_kind.entry(kind).or_default().push((slice, words));
            }
        }
        let name = member.state.name();
        for (kind, all) in by_kind {
            let occurrences = all.iter().map(|(slice, _)| Occurrence::of(slice.period)).collect();
            let (_, request) = all[all.len() - 1];
            let advice = match kind {
                Kind::HugeRange => "Let that client read in pages of 500 keys.",
                _ => "Let that client write or delete in smaller parts.",
            };
            let mut suspect = Suspect {
                is_normal: true,
                resource: Resource::Load,
                description: format!("{} was served by {name}.", capital(request)),
                advice: advice.into(),
                severity: warning_if(true),
                ..Suspect::new(kind, name.clone(), occurrences)
            };
            // etcd's logs do not show whether the client's other work goes on.
            if kind == Kind::HugeRange && context.etcd().is_none() {
                let slices = Vec::from_iter(all.iter().map(|(slice, _)| *slice));
                escalate_repeated_reads(context, &slices, &mut suspect);
            }
            found.push(suspect);
        }
    }
    found
}

/// The suspects for leases that expire and take very many keys with them.
fn mass_expiries(context: &Context) -> Vec<Suspect> {
    let Some(member) = context.evidence.authoritative_member() else { return Vec::new() };
    let level = |slice: &Slice, resource_kind| {
        slice.levels.get(&resource_kind).map_or(0, |level| level.value)
    };
    let drops = context.around(member).windows(2).filter_map(|pair| {
        let fewer = |resource_kind| {
            level(&pair[0], resource_kind).saturating_sub(level(&pair[1], resource_kind))
        };
        let (keys, leases) = (fewer(ResourceKind::Keys), fewer(ResourceKind::Leases));
        let weight = part(keys, EXPIRED_KEYS).max(part(leases, EXPIRED_LEASES));
        let is_many = weight * BURST_SECONDS >= pair[1].period.seconds();
        (leases > 0 && is_many).then_some((pair[1].period, keys, leases))
    });
    let suspect = |run: Vec<(Period, u64, u64)>| {
        let keys: u64 = run.iter().map(|(_, keys, _)| keys).sum();
        let leases: u64 = run.iter().map(|(.., leases)| leases).sum();
        let occurrences = run.iter().map(|(period, ..)| Occurrence::of(*period)).collect();
        let before = context.sum(context.with_lookback(run[0].0.from));
        let granter =
            before.sources.iter().filter(|source| source.operation == Operation::LeaseGrant);
        let granter = granter.max_by_key(|source| source.tally.requests);
        let culprit = granter.map_or_else(String::new, |source| source.who.clone());
        let mut suspect = Suspect::new(Kind::MassExpiry, culprit, occurrences);
        suspect.resource = Resource::Load;
        suspect.severity = warning_if(keys >= EXPIRED_KEYS || leases >= EXPIRED_LEASES);
        suspect.description = format!(
            "{} ended within {}, and {} keys were deleted with them.",
            counted(leases, "lease", "leases"),
            time(suspect.span().length().0),
            count(keys),
        );
        if !suspect.culprit.names().is_empty() {
            suspect.add_sentence(&format!("Most leases were granted to {}.", suspect.culprit));
        }
        suspect.advice = "Attach fewer keys to one lease, and vary the leases' times.".into();
        suspect
    };
    let runs = runs(drops, |(period, ..)| *period).into_iter();
    runs.map(|run| Suspect::of_incident(context, run, |(period, ..)| *period, suspect)).collect()
}

/// The suspects for bursts. A burst that hurts nobody is the work that a cluster is there for.
pub fn suspects(context: &Context) -> Vec<Suspect> {
    let bursts = floods(context).into_iter().chain(mass_expiries(context));
    bursts
        .map(|suspect| Suspect { is_normal: true, ..suspect })
        .chain(huge_requests(context))
        .collect()
}
