//! Assigns each symptom, such as a slow or failed request, to the suspected fault that has caused
//! it.

use std::collections::BTreeSet;

use laconic_history::{ErrorKind, Period, Wait};
use laconic_raft::Micros;

use crate::model::context::{Context, MAX_INCIDENT_GAP, SECOND};
use crate::model::suspect::{Occurrence, Resource, Suspect};
use crate::model::symptoms::Symptom;

/// An election, new connections and the backlog take at most this long after a fault has ended.
const MAX_RECOVERY_TIME: Micros = Micros::from_seconds(5);
/// Because of queueing, a request can wait for up to this many delays of a resource.
const QUEUEING_FACTOR: u64 = 4;

/// Where a suspected fault is, relative to the path that a request takes.
#[derive(Clone, Copy, PartialEq, Eq)]
enum PathPosition {
    /// Every such request passes through the faulty resource.
    OnThePath,
    /// The fault keeps the follower with this rank from taking part in quorums.
    Follower(u8),
    /// The suspect is the load from other clients.
    Load,
}

fn path_position(resource: &Resource, symptom: &Symptom) -> Vec<PathPosition> {
    let is_here = |rank: &u8| *rank == symptom.member;
    let is_needed = |rank: &u8| is_here(rank) || symptom.leaders.contains(rank);
    let is_local = matches!(symptom.main_wait, Wait::Read | Wait::Send | Wait::Other);
    let on_the_path = |holds: bool| Vec::from_iter(holds.then_some(PathPosition::OnThePath));
    match resource {
        Resource::None => Vec::new(),
        Resource::Load => vec![PathPosition::Load],
        Resource::Process(rank) | Resource::Processor(rank) if is_here(rank) => on_the_path(true),
        Resource::Reads(rank) => on_the_path(is_here(rank) && symptom.main_wait != Wait::Send),
        _ if is_local => Vec::new(),
        Resource::Applying(rank) => on_the_path(is_needed(rank)),
        Resource::Process(rank) | Resource::Processor(rank) | Resource::Disk(rank) => {
            vec![if is_needed(rank) {
                PathPosition::OnThePath
            } else {
                PathPosition::Follower(*rank)
            }]
        }
        Resource::Links(pairs) => {
            let place = |(one, other): &(u8, u8)| match (is_needed(one), is_needed(other)) {
                (true, true) => Some(PathPosition::OnThePath),
                (true, false) => Some(PathPosition::Follower(*other)),
                (false, true) => Some(PathPosition::Follower(*one)),
                (false, false) => None,
            };
            pairs.iter().filter_map(place).collect()
        }
    }
}

/// The time in which an occurrence can hurt clients.
fn impact_period(occurrence: &Occurrence) -> Period {
    occurrence
        .period
        .widened(Micros(0), Micros(2 * occurrence.delay).clamp(SECOND, MAX_RECOVERY_TIME))
}

/// How much of the symptom's delay `suspect` accounts for, if it occurred at that time and is large
/// enough.
fn explained_share(suspect: &Suspect, symptom: &Symptom) -> Option<u64> {
    let window = symptom.window();
    let near = || {
        suspect.occurrences.iter().filter(|occurrence| impact_period(occurrence).overlaps(window))
    };
    let delay = near().map(|occurrence| occurrence.delay).max()?;
    let time: u64 = near().map(|occurrence| occurrence.period.length().0).sum();
    let is_enough = match suspect.severity {
        _ if suspect.resource == Resource::Load || delay >= SECOND.0 => true,
        // A fault that lasts can build up a queue, and so explains delays far longer than its own.
        Some(_) => QUEUEING_FACTOR * delay >= symptom.delay || 2 * time >= symptom.delay + SECOND.0,
        // A request needs the CPU at each of its steps, so it can suffer a CPU delay several times.
        None if matches!(suspect.resource, Resource::Processor(_)) => {
            (1..=QUEUEING_FACTOR * delay).contains(&symptom.delay)
        }
        None => 2 * delay >= symptom.delay && symptom.delay > 0,
    };
    is_enough.then_some(delay.min(symptom.delay.max(SECOND.0)))
}

/// The suspects that can have caused a delay, the most likely last.
fn causes_of_delay(context: &Context, suspects: &[Suspect], symptom: &Symptom) -> Vec<usize> {
    let mut fitting = Vec::new();
    for (index, suspect) in suspects.iter().enumerate() {
        if let Some(explained_share) = explained_share(suspect, symptom) {
            let places = path_position(&suspect.resource, symptom).into_iter();
            fitting.extend(places.map(|place| (place, explained_share, index)));
        }
    }
    // A learner takes part in no quorum.
    fitting.retain(
        |(it, ..)| !matches!(it, PathPosition::Follower(rank) if context.is_learner(*rank)),
    );
    fitting.sort_by_key(|(_, explained_share, index)| {
        (suspects[*index].severity.is_some(), *explained_share)
    });
    let followers = BTreeSet::from_iter(fitting.iter().filter_map(|(place, ..)| match place {
        PathPosition::Follower(rank) => Some(*rank),
        _ => None,
    }));
    let lacks_quorum = followers.len() > symptom.spare_voters;
    fitting.retain(|(place, _, index)| match place {
        PathPosition::OnThePath | PathPosition::Load => true,
        // A faulty follower delays a request only if no quorum remains without it, if the request
        // waited for it, or if the fault is new. The leader waits briefly for a follower that has
        // just failed, before it turns to another.
        PathPosition::Follower(rank) => {
            let onset = suspects[*index].span().from;
            let is_new = symptom.window().overlaps(Period::new(onset, onset + SECOND + SECOND));
            lacks_quorum || is_new || symptom.main_wait == Wait::Follower(*rank)
        }
    });
    let is_hard = |(place, _, index): &(PathPosition, u64, usize)| {
        *place != PathPosition::Load && suspects[*index].severity.is_some()
    };
    let is_direct = |(place, ..): &(PathPosition, u64, usize)| {
        *place == PathPosition::OnThePath || lacks_quorum
    };
    // A measured fault on the path comes first, then a load, and then the rest.
    fitting
        .sort_by_key(|it| (is_hard(it) && is_direct(it), it.0 == PathPosition::Load, is_hard(it)));
    fitting.into_iter().map(|(.., index)| index).collect()
}

/// The suspect that causes the errors of `symptom`, if there is one.
fn cause_of_error(suspects: &[Suspect], symptom: &Symptom) -> Option<usize> {
    let kind = symptom.failures.as_ref()?.kind;
    let around = symptom.period.widened(SECOND + SECOND, SECOND);
    let named = suspects.iter().position(|it| it.errors.contains(&kind) && it.was_seen_in(around));
    named.or_else(|| {
        // For a lost lease, also look at earlier outages, because a client notices a missed renewal
        // only later.
        let earlier = match kind {
            ErrorKind::LeaseLost => symptom.period.widened(MAX_INCIDENT_GAP, Micros(0)),
            ErrorKind::ShortDeadline => symptom.period,
            _ => return None,
        };
        let least = if kind == ErrorKind::LeaseLost { SECOND.0 } else { 0 };
        suspects.iter().position(|suspect| {
            let is_on_path =
                path_position(&suspect.resource, symptom).contains(&PathPosition::OnThePath);
            let is_large = suspect.severity.is_some() && suspect.longest_delay() >= least;
            is_on_path && is_large && suspect.was_seen_in(earlier)
        })
    })
}

/// Assigns each symptom to its most likely cause. Returns the symptoms that have none.
pub fn assign_symptoms_to_causes(
    context: &Context,
    suspects: &mut [Suspect],
    symptoms: Vec<Symptom>,
) -> Vec<Symptom> {
    let mut left = Vec::new();
    for symptom in symptoms {
        let causes = if symptom.is_delay() {
            causes_of_delay(context, suspects, &symptom)
        } else {
            Vec::from_iter(cause_of_error(suspects, &symptom))
        };
        causes.iter().for_each(|index| suspects[*index].fits_a_symptom = true);
        let kind = symptom.failures.as_ref().map(|failures| failures.kind);
        let is_handshake = matches!(kind, Some(ErrorKind::Tls | ErrorKind::Stranger));
        match causes.last() {
            // Drop failed handshakes that a fault of the cluster explains. They are connections
            // between members, and did not affect a client.
            Some(index) if is_handshake && suspects[*index].resource != Resource::None => {}
            Some(index) => suspects[*index].symptoms.push(symptom),
            None => left.push(symptom),
        }
    }
    left
}

/// Whether `suspect` can still have hurt clients in `period`.
pub fn can_affect(suspect: &Suspect, period: Period) -> bool {
    suspect.resource != Resource::None
        && suspect.occurrences.iter().any(|it| impact_period(it).overlaps(period))
}
