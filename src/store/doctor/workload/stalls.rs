//! Finds work that should have finished: waiters that do not advance, retries that no longer
//! succeed, and leases that do not expire. No request fails, so only the work's own past shows it.

use std::collections::{BTreeMap, BTreeSet};

use laconic_history::{Event, Operation, Period, ResourceKind, Slice, UsageRow};
use laconic_raft::Micros;
use laconic_util::words::{count, counted};

use super::leaks::{lease_holder, lease_ttl};
use super::locks::{describe_waiters, holder_step};
use crate::model::advice::{Advice, shell_argument};
use crate::model::context::{Context, MAX_INCIDENT_GAP, SECOND};
use crate::model::kind::Kind;
use crate::model::phrases::{about, list_first_few, under};
use crate::model::suspect::{Severity, Suspect, span};
use crate::model::thresholds::{MANY_WAITERS, MIN_REGULAR_STEPS, OVERDUE_LEASES, SILENCE_FACTOR};

/// Only this many of the latest steps count, because work can change its rate.
const MAX_RECENT_STEPS: usize = 64;

/// Work that used to advance, and has not done so up to the end of the period.
struct Stall {
    period: Period,
    /// The mean time between the work's earlier steps.
    usual_gap: Micros,
}

impl Stall {
    /// The stall after the last slice that satisfies `advances`, if it is far longer than any
    /// earlier gap between such slices.
    fn after(context: &Context, advances: impl Fn(&Slice) -> bool) -> Option<Stall> {
        let steps = context.past().filter(|slice| advances(slice)).map(|slice| slice.period.until);
        // Round to whole seconds, so that the members' time slices, which end at slightly different
        // moments, count as one step.
        let seconds = Vec::from_iter(BTreeSet::from_iter(steps.map(|at| at.0.div_ceil(SECOND.0))));
        let seconds = &seconds[seconds.len().saturating_sub(MAX_RECENT_STEPS)..];
        let longest = seconds.windows(2).map(|pair| pair[1] - pair[0]).max()?;
        let (first, last) = (seconds[0], seconds[seconds.len() - 1]);
        let period = Period::new(Micros::from_seconds(last), context.period.until);
        let least = Micros::from_seconds(SILENCE_FACTOR * longest).max(MAX_INCIDENT_GAP);
        let usual_gap = Micros((last - first) * SECOND.0 / (seconds.len() as u64 - 1));
        (seconds.len() >= MIN_REGULAR_STEPS && period.length() >= least)
            .then_some(Stall { period, usual_gap })
    }

    fn usual_gap_words(&self) -> String {
        format!("every {}", about(self.usual_gap.as_seconds()))
    }

    fn length(&self) -> String {
        about(self.period.seconds())
    }
}

/// The waiters of each lock in `period`, as the members counted them last.
fn waiters<'a>(context: &Context<'a>, period: Period) -> BTreeMap<&'a str, u64> {
    let mut by_prefix = BTreeMap::new();
    let slices = context.members().filter_map(|member| member.during(period).last());
    for holder in
        slices.flat_map(|it| it.levels.get(&ResourceKind::Waiters)).flat_map(|it| &it.holders)
    {
        *by_prefix.entry(holder.what.as_str()).or_default() += holder.amount;
    }
    by_prefix
}

/// The suspect for a lock that used to change hands, and whose queue now stands still.
fn stalled_queue(context: &Context, prefix: &str, count: u64) -> Option<Suspect> {
    // A release shows as the holder's deletion of its key or, if its lease expires, as a watch
    // event for the next waiter.
    let is_release = |row: &UsageRow| {
        row.what == prefix && (row.operation == Operation::Delete || row.tally.events > 0)
    };
    let stall = Stall::after(context, |slice| slice.sources.iter().any(is_release))?;
    let has_waiters = |slice: &&Slice| {
        let level = slice.levels.get(&ResourceKind::Waiters);
        level.is_some_and(|level| level.holders.iter().any(|holder| holder.what == prefix))
    };
    let slices = context.members().flat_map(|member| member.during(stall.period));
    let waited = span(slices.filter(has_waiters).map(|slice| slice.period));
    if 2 * waited.length().0 < stall.period.length().0 {
        return None;
    }
    let mut suspect = Suspect::warning(Kind::StuckLock, prefix.to_owned(), stall.period);
    suspect.severity = Some(if count >= MANY_WAITERS { Severity::Hurt } else { Severity::Note });
    suspect.subject = prefix.to_owned();
    suspect.impact = describe_waiters(count, waited.length().0);
    suspect.description = format!(
        "The lock {} changed hands about {}, but not in the last {}. The oldest key under its \
         prefix holds it, even a key without a lease.",
        prefix.trim_end_matches('/'),
        stall.usual_gap_words(),
        stall.length(),
    );
    suspect.advice = Advice::from([
        holder_step(prefix),
        "If no running client needs that key, delete it.".to_owned(),
    ]);
    Some(suspect)
}

/// The suspect for writers whose comparisons under `prefix` used to succeed, and now all fail.
fn failing_retries(context: &Context, prefix: &str) -> Option<Suspect> {
    let succeeds = |row: &UsageRow| row.what == prefix && row.tally.commits > row.tally.conflicts;
    let stall = Stall::after(context, |slice| slice.sources.iter().any(succeeds))?;
    let mut rows = context.sum(stall.period).sources;
    rows.retain(|row| row.what == prefix && row.tally.conflicts > 0);
    let failed: u64 = rows.iter().map(|row| row.tally.conflicts).sum();
    // A standby process tries now and then, and is meant to fail. Stuck writers try about as often
    // as they used to succeed.
    if 2 * failed * stall.usual_gap.0 < stall.period.length().0 {
        return None;
    }
    let clients = Vec::from_iter(rows.into_iter().map(|row| row.who));
    let mut suspect = Suspect::warning(Kind::FailingRetries, clients.clone(), stall.period);
    suspect.subject = prefix.to_owned();
    suspect.description = format!(
        "A write{} succeeded about {}, but none did in the last {}. Meanwhile the comparisons of \
         {} from {} failed.",
        under(prefix),
        stall.usual_gap_words(),
        stall.length(),
        counted(failed, "transaction", "transactions"),
        list_first_few(&clients),
    );
    let read = format!("etcdctl get --prefix --keys-only --limit=20 {}", shell_argument(prefix));
    suspect.advice = Advice::from([
        format!("Look for a key that a former owner has left behind, with `{read}`."),
        "Let those clients read the key again before each retry.".to_owned(),
    ]);
    Some(suspect)
}

/// The time in which no lease has expired although some should have, and how many those are.
fn without_expiry(context: &Context) -> Option<(Period, u64)> {
    let slices = context.history_until_end(context.evidence.authoritative_member()?);
    let expires = |slice: &Slice| slice.standing.expired_leases > 0;
    let leases =
        |slice: &Slice| slice.levels.get(&ResourceKind::Leases).map_or(0, |level| level.value);
    let last = slices.last()?;
    if last.standing.lease_ttl_us == 0 {
        // A member of version 0.3.0 does not measure the age of leases, so only the earlier rhythm
        // of expiries can show a stall.
        let period = Stall::after(context, expires)?.period;
        let first = slices.iter().find(|slice| slice.period.until > period.from)?;
        return (leases(last) >= 3 * leases(first)).then(|| (period, leases(first)));
    }
    let since = context.past().filter(|slice| expires(slice)).map(|slice| slice.period.until).max();
    let quiet = slices.iter().filter(|slice| Some(slice.period.until) > since);
    let fewest = quiet.clone().map(|slice| slice.standing.aged_leases).min()?;
    let aged = quiet.filter(|slice| slice.standing.aged_leases > fewest);
    let period = span(aged.map(|slice| slice.period));
    let period = period.widened(Micros(last.standing.lease_ttl_us), Micros(0));
    Some((period, last.standing.aged_leases.saturating_sub(fewest)))
}

/// The suspect for leases that are neither renewed nor revoked, and still do not expire.
fn overdue_leases(context: &Context) -> Option<Suspect> {
    let (period, overdue) = without_expiry(context).filter(|(_, it)| *it >= OVERDUE_LEASES)?;
    let sum = context.sum(period);
    let holder = lease_holder(context, context.with_lookback(period.until))?.who;
    let elections = BTreeSet::from_iter(sum.events.iter().filter_map(|(_, event)| match event {
        Event::LeaderChanged { change } => Some(change.term),
        _ => None,
    }));
    let renews = |row: &UsageRow| row.operation == Operation::KeepAlive;
    // Normally any client's renewals can explain why leases are old. After several elections, which
    // restart all lease timers, only the holder's renewals count.
    let is_renewed = if elections.len() < 2 {
        sum.operations.iter().any(renews)
    } else {
        sum.sources.iter().any(|row| renews(row) && row.who == holder)
    };
    if is_renewed {
        return None;
    }
    let mut suspect = Suspect::warning(Kind::OverdueLeases, String::new(), period);
    suspect.severity = Some(Severity::Hurt);
    suspect.impact = "The keys of those leases stay, and so do the locks of ended clients.".into();
    suspect.description = format!(
        "At least {} leases are past their time, although nobody renews them. Most leases were \
         granted to {holder}.",
        count(overdue),
    );
    if let Some(ttl) = lease_ttl(context, period) {
        suspect
            .add_sentence(&format!("A typical lease should live for {}.", about(ttl.as_seconds())));
    }
    if elections.is_empty() {
        suspect.advice = "Restart the leader, which is the member that ends leases.".into();
    } else {
        suspect.add_sentence(&format!(
            "The leader changed {}, and each new leader gives all leases their whole time again.",
            counted(elections.len() as u64, "time", "times"),
        ));
        suspect.advice = "End the changes of leader. The leases then expire by themselves.".into();
    }
    Some(suspect)
}

pub fn suspects(context: &Context) -> Vec<Suspect> {
    let lately = context.end().widened(MAX_INCIDENT_GAP, Micros(0));
    let sum = context.sum(lately);
    // Skip the locks that a member already reports as held for long, because that report has more
    // detail.
    let is_known = |prefix: &str| sum.locks.iter().any(|lock| lock.what.starts_with(prefix));
    let queues =
        waiters(context, context.end()).into_iter().filter(|(prefix, _)| !is_known(prefix));
    let mut found =
        Vec::from_iter(queues.filter_map(|(it, count)| stalled_queue(context, it, count)));
    let contended = sum.sources.iter().filter(|row| row.tally.conflicts > 0);
    let prefixes = BTreeSet::from_iter(contended.map(|row| row.what.as_str()));
    found.extend(prefixes.into_iter().filter_map(|prefix| failing_retries(context, prefix)));
    // etcd counts an expiry only at the leader, and shows no lease's age.
    found.extend(overdue_leases(context).filter(|_| context.etcd().is_none()));
    found
}
