//! Finds what was removed on request: many keys, or a member. The cluster works as it should then,
//! but the request may have been a mistake.

use std::collections::BTreeMap;

use laconic_history::{Event, Period, ResourceKind, Slice};
use laconic_raft::Micros;
use laconic_util::words::{count, counted};

use crate::model::advice::shell_argument;
use crate::model::baseline::{BASELINE_AGE, MIN_BASELINE_TIME};
use crate::model::context::{Context, SECOND};
use crate::model::kind::Kind;
use crate::model::phrases::under;
use crate::model::suspect::{Severity, Suspect};
use crate::model::thresholds::{LARGE_DELETION, MIN_VOTERS};

fn deletion_suspect(context: &Context, at: Micros, event: &Event) -> Option<Suspect> {
    let Event::Deleted { who, what, keys, left, revision } = event else { return None };
    let mut suspect =
        Suspect::warning(Kind::MassDeletion, who.clone(), Period::new(at, at + Micros(1)));
    suspect.description = format!(
        "{who} deleted {} keys{} with one request, and left {} in the store.",
        count(*keys),
        under(what),
        count(*left),
    );
    let history = |slice: &Slice| slice.levels.get(&ResourceKind::History).map(|level| level.value);
    let slices = context.evidence.authoritative_member().map_or(&[][..], |member| &member.slices);
    let (before, since) =
        slices.split_at(slices.partition_point(|it| it.period.until < at).saturating_sub(1));
    let read = format!("`etcdctl get --prefix --rev={} {}`", revision - 1, shell_argument(what));
    let step = if since.is_sorted_by_key(history) {
        format!(
            "If that was a mistake, stop all compaction. Until the next one, {read} reads them."
        )
    } else {
        format!(
            "If that was a mistake, try {read}. The history was compacted since, so they may \
             be only in a backup."
        )
    };
    suspect.advice = step.into();
    suspect.subject.clone_from(what);
    // A cleanup job deletes like this regularly, which makes the deletion normal.
    suspect.is_normal = context.past().flat_map(|slice| &slice.events).any(|(then, other)| {
        let Event::Deleted { what: same, keys: as_many, .. } = other else { return false };
        same == what && 2 * as_many >= *keys && 2 * then.0.abs_diff(at.0) >= BASELINE_AGE.0
    });
    // A deletion is also normal if it removes what was just added to a store that was in use
    // without those keys.
    let counts = before.iter().filter(|slice| slice.period.until + BASELINE_AGE > at);
    let without = counts.filter(|it| {
        it.levels
            .get(&ResourceKind::Keys)
            .is_some_and(|it| (1..=left + keys / 10).contains(&it.value))
    });
    suspect.is_normal |=
        without.map(|slice| slice.period.length().0).sum::<u64>() >= MIN_BASELINE_TIME.0;
    if !LARGE_DELETION.is_reached(*keys, keys + left) {
        suspect.severity = Some(Severity::Note);
    }
    Some(suspect)
}

fn member_removal_suspect(context: &Context, at: Micros, rank: u8, name: &str) -> Suspect {
    let period = Period::new(at, at + Micros(1));
    let mut suspect = Suspect::warning(Kind::MemberRemoved, name.to_owned(), period);
    let before = context.sum(Period::new(at.since(SECOND + SECOND), at.since(SECOND) + Micros(1)));
    let was_running = before.links.get(&rank).is_none_or(|link| link.down_us == 0);
    suspect.description = format!("{name} was removed from the cluster");
    suspect.description +=
        if was_running { " while it was running, so its clients lose it." } else { "." };
    // Compare ranks (member indices) as well as names, because a new member can have the name of
    // the one that it replaces.
    let voters =
        context.peers().filter(|(it, peer)| !peer.is_learner && (*it != rank || context.is_now()));
    let voters = voters.count();
    if context.peers().any(|(it, peer)| peer.name == name && (it != rank || context.is_now())) {
        suspect.description = format!("{name} was replaced.");
    } else {
        suspect.advice =
            "If that was a mistake, add it with etcdctl member add, and start it with an \
                          empty directory. Otherwise take it out of the clients' endpoints."
                .into();
    }
    // Do not warn of too few voters if only files were read. A log may not mention all members, or
    // may end in the middle of a replacement.
    if voters < MIN_VOTERS && !context.has_only_files() {
        let left = counted(voters as u64, "voting member is", "voting members are");
        suspect.add_sentence(&format!("{left} left, so the cluster survives no failure."));
    } else {
        suspect.severity = Some(Severity::Note);
    }
    suspect
}

/// The suspect for the given endpoints at which no member answers.
fn dead_endpoints(context: &Context) -> Option<Suspect> {
    let failures =
        Some(&context.evidence.dead_endpoints).filter(|all| !all.is_empty() && context.is_now())?;
    let mut suspect = Suspect::warning(Kind::DeadEndpoint, String::new(), context.end());
    suspect.description = format!(
        "All members answer, but not all the given endpoints ({}). Clients that use those fail.",
        failures.join("; ")
    );
    suspect.advice =
        "Give the clients the URLs of `etcdctl member list`, or repair the proxy.".into();
    Some(suspect)
}

pub fn suspects(context: &Context) -> Vec<Suspect> {
    let slices = context.members().flat_map(|member| member.during(context.period));
    let events = slices.flat_map(|slice| &slice.events);
    let mut found =
        Vec::from_iter(events.filter_map(|(at, event)| deletion_suspect(context, *at, event)));
    // Every member records a removal, so duplicates are dropped.
    let removals = context.evidence.removals().map(|(at, rank, name)| (name, (at, rank)));
    let removals = BTreeMap::from_iter(removals);
    found.extend(
        removals
            .into_iter()
            .map(|(name, (at, rank))| member_removal_suspect(context, at, rank, name)),
    );
    found.extend(dead_endpoints(context));
    found
}
