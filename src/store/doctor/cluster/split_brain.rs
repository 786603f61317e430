//! Finds members that belong to different clusters, although they are meant to be one.

use std::collections::BTreeSet;

use laconic_history::{ErrorCause, Period};

use crate::etcd::procedures::Procedure;
use crate::model::context::Context;
use crate::model::kind::Kind;
use crate::model::phrases::list;
use crate::model::suspect::{Severity, Suspect, span};

/// A refused connection between members of two different clusters.
struct Refusal<'a> {
    period: Period,
    /// The member that has recorded the refusal.
    seen_by: u8,
    /// The member that `seen_by` has called, or `None` if `seen_by` was called.
    dialled_member: Option<u8>,
    error: &'a str,
}

fn refusals<'a>(context: &Context<'a>) -> Vec<Refusal<'a>> {
    let mut found = Vec::new();
    for member in context.members() {
        let seen_by = member.state.rank;
        for slice in member.during(context.period) {
            let calls = slice.links.iter().map(|(to, link)| (Some(*to), &link.error));
            let dialled_member = slice.errors.iter().map(|failures| (None, &failures.text));
            let refusals = calls
                .chain(dialled_member)
                .filter(|(_, error)| ErrorCause::of(error) == Some(ErrorCause::ClusterMismatch));
            let period = slice.period;
            found.extend(refusals.map(|(dialled_member, error)| Refusal {
                period,
                seen_by,
                dialled_member,
                error,
            }));
        }
    }
    found
}

fn from_refusals(context: &Context, refusals: &[Refusal]) -> Option<Suspect> {
    let error = refusals.last()?.error;
    let strays = BTreeSet::from_iter(refusals.iter().filter_map(|refusal| refusal.dialled_member));
    let witnesses = BTreeSet::from_iter(refusals.iter().map(|refusal| refusal.seen_by));
    let members = if strays.is_empty() { &witnesses } else { &strays };
    let names = Vec::from_iter(members.iter().map(|rank| context.name(*rank)));
    let period = span(refusals.iter().map(|refusal| refusal.period));
    let mut suspect = Suspect::warning(Kind::SplitCluster, names.clone(), period);
    suspect.members = members.iter().copied().collect();
    let names = list(names);
    suspect.description = if strays.is_empty() {
        format!("Members of another cluster call {names}, and take it for one of theirs.")
    } else {
        format!("What runs at the peer URL of {names} belongs to another cluster.")
    };
    suspect.add_sentence(&format!(
        "The calls end with: {error}. So clients see different data on each side. That happens \
         after a start with an empty directory, other --initial-cluster flags, a restore, or \
         --force-new-cluster."
    ));
    Some(suspect)
}

/// Adds the suspect for a split brain. It replaces the suspects that only report a member that does
/// not answer.
pub fn add_suspects(context: &Context, suspects: &mut Vec<Suspect>) {
    let mut split = from_refusals(context, &refusals(context));
    if context.is_now() && !context.evidence.foreign.is_empty() {
        let urls = context.evidence.foreign.join(", ");
        let new = || {
            Suspect::warning(Kind::SplitCluster, context.evidence.foreign.clone(), context.end())
        };
        let split = split.get_or_insert_with(new);
        split.add_sentence(&format!(
            "The endpoints are not of one cluster: {urls} and {} have different data.",
            context.by_product("the first one", "the others"),
        ));
        let sides = context.etcd().map_or(&[][..], |etcd| &etcd.sides);
        for side in sides.chunk_by(|one, other| one.cluster == other.cluster) {
            let names = list(side.iter().map(|member| member.name.clone()));
            let revision = side.iter().map(|member| member.revision).max().unwrap_or(0);
            split.add_sentence(&format!("One side has {names}, at revision {revision}."));
        }

        let is_foreign = |url: &String| context.evidence.foreign.contains(url);
        let strays = context.peers().filter(|(_, peer)| peer.client_urls.iter().any(is_foreign));
        let mut members = BTreeSet::from_iter(strays.map(|(rank, _)| rank));
        members.extend(&split.members);
        split.members = members.into_iter().collect();
    }
    let Some(mut split) = split else { return };
    let during = split.span();
    let is_effect = |other: &mut Suspect| {
        let is_same_member = other.members.iter().any(|rank| split.members.contains(rank));
        let absences = [Kind::MissingMember, Kind::PeerUnreachable, Kind::Partition];
        let is_absence = absences.contains(&other.kind);
        is_absence && is_same_member && other.was_seen_in(during)
    };
    for effect in Vec::from_iter(suspects.extract_if(.., is_effect)) {
        split.resource = effect.resource;
        split.occurrences.extend(effect.occurrences);
    }
    split.occurrences.sort_by_key(|occurrence| occurrence.period);
    split.advice = Procedure::Reunite.steps().iter().copied().collect();
    // If the given endpoints lead to different clusters right now, clients are affected, because
    // they get different data.
    if context.is_now() && !context.evidence.foreign.is_empty() {
        split.severity = Some(Severity::Hurt);
    }
    suspects.push(split);
}
