//! Names what is wrong with a cluster. A healthy one gets no complaint.

use laconic_budget::words::{capital, number, percent};
use laconic_raft::Micros;
use serde::Serialize;

use super::changes::ExplainedChange;
use super::observation::{NotableEvent, Observation};
use super::shares::part;
use super::tally::Tally;
use super::totals::{Totals, leader_of, mean_sync};
use super::words::shown;

/// A disk is slow if its mean sync takes this long.
const SLOW_SYNC: Micros = Micros::from_millis(30);
/// A member is distant if its round trip takes this long, without its sync.
const DISTANT: Micros = Micros::from_millis(40);
const LONG_PAUSE: Micros = Micros::from_millis(500);
/// A client can flood the cluster only if it sends this part of all requests.
const FLOOD_SHARE: f64 = 0.8;
/// A flood has this many requests in a second.
const FLOOD_RATE: f64 = 1_000.0;
/// A slow cluster limits the rate. There, a quarter of [`FLOOD_RATE`] is a flood if this many
/// requests are in progress on average.
const FLOOD_IN_PROGRESS: f64 = 16.0;

/// Something that is wrong.
#[derive(Clone, Debug, Serialize)]
pub struct Trouble {
    /// Which kind it is.
    pub name: &'static str,
    /// The member or the client that causes it.
    pub culprit: String,
    /// What was seen.
    pub words: String,
}

impl Trouble {
    fn new(name: &'static str, culprit: impl Into<String>, words: impl Into<String>) -> Trouble {
        Trouble { name, culprit: culprit.into(), words: words.into() }
    }
}

/// The members that have not answered, and whether the others have a leader. Only a running
/// cluster shows this: a folder may hold the observations of a single member.
pub fn outages(answers: &[Observation]) -> Vec<Trouble> {
    let Some(view) = leader_of(answers).or(answers.first()) else { return Vec::new() };
    let is_missing = |rank: &u8| answers.iter().all(|one| one.rank != *rank);
    let mut found = Vec::new();
    if answers.iter().all(|one| one.is_leaderless) {
        found.push(why_leaderless(view, is_missing));
    }
    for name in view.members.keys().filter(|rank| is_missing(rank)).map(|it| view.name_of(*it)) {
        let words = format!("{name} does not answer: it is down, or cannot be reached from here.");
        found.push(Trouble::new("missing_member", name, words));
    }
    found
}

fn why_leaderless(view: &Observation, is_missing: impl Fn(&u8) -> bool) -> Trouble {
    let voters = view.members.iter().filter(|(_, peer)| !peer.is_learner);
    let (missing, present): (Vec<u8>, _) = voters.map(|(rank, _)| *rank).partition(is_missing);
    let names = |ranks: &[u8]| Vec::from_iter(ranks.iter().map(|it| view.name_of(*it))).join(", ");
    if present.len() > missing.len() {
        let words = "No member leads, although a majority is running. If this lasts, check the \
                     network between their peer URLs.";
        return Trouble::new("no_leader", names(&present), words);
    }
    let words = format!(
        "The majority is lost: {} of {} voting members are missing, so nothing can be committed. \
         Restart them, or follow docs/recover.md.",
        missing.len(),
        missing.len() + present.len(),
    );
    Trouble::new("lost_majority", names(&missing), words)
}

/// The troubles that the observations show, also those from a folder.
pub fn troubles(all: &[Observation], totals: &Totals, changes: &[ExplainedChange]) -> Vec<Trouble> {
    let mut found = Vec::new();
    for one in all {
        found.extend(slow_disk(one));
        found.extend(long_pause(one));
        found.extend(huge_requests(one));
        found.extend(one.members.keys().filter_map(|rank| distant_member(one, *rank, all)));
        found.extend(impossible_goal(one));
    }
    found.extend(totals.clients.iter().filter_map(|(client, tally)| flood(client, tally, totals)));
    found.extend(changes.iter().map(|it| Trouble::new(it.cause, &it.from, &it.words)));
    found
}

fn flood(client: &str, tally: &Tally, totals: &Totals) -> Option<Trouble> {
    let share = part(tally.requests, totals.tally.requests);
    let rate = tally.requests as f64 / totals.seconds;
    let in_progress = tally.busy_us as f64 / 1e6 / totals.seconds;
    let is_fast = rate >= FLOOD_RATE;
    let is_dense = rate >= FLOOD_RATE / 4.0 && in_progress >= FLOOD_IN_PROGRESS;
    if share < FLOOD_SHARE || !(is_fast || is_dense) {
        return None;
    }
    let words =
        format!("{client} sends {} requests a second, {} of all.", number(rate, 0), percent(share));
    Some(Trouble::new("flooding_client", client, words))
}

fn slow_disk(one: &Observation) -> Option<Trouble> {
    let sync = mean_sync([one]).filter(|sync| *sync >= SLOW_SYNC)?;
    let (kind, role) = if one.is_leader {
        ("slow_leader_disk", "the leader")
    } else {
        ("slow_follower_disk", "a follower")
    };
    let name = one.name();
    let words = format!("{name}, {role}, has a slow disk: a sync takes {}.", shown(sync));
    Some(Trouble::new(kind, name, words))
}

fn long_pause(one: &Observation) -> Option<Trouble> {
    let pauses = one.events.iter().filter_map(|(_, event)| match event {
        NotableEvent::Paused(pause) => Some(*pause),
        _ => None,
    });
    let pause = pauses.max().filter(|pause| *pause >= LONG_PAUSE)?;
    let name = one.name();
    let causes = "its machine was overloaded or swapping, or the process was stopped";
    let words = format!("{name} did not run for {}: {causes}.", shown(pause));
    Some(Trouble::new("paused_process", name, words))
}

/// The latest huge read and the latest huge write.
fn huge_requests(one: &Observation) -> impl Iterator<Item = Trouble> {
    let mut read = None;
    let mut write = None;
    for (_, event) in &one.events {
        match event {
            NotableEvent::HugeRead(request) => read = Some(("huge_range", request)),
            NotableEvent::HugeWrite(request) => write = Some(("huge_write", request)),
            _ => {}
        }
    }
    read.into_iter().chain(write).map(|(kind, request)| {
        let words = format!("{} was served by {}.", capital(request), one.name());
        Trouble::new(kind, one.name(), words)
    })
}

/// Whether the member with this `rank` is far from `leader`. Only a leader measures round trips.
fn distant_member(leader: &Observation, rank: u8, all: &[Observation]) -> Option<Trouble> {
    let measured = leader.members.get(&rank)?.round_trip?;
    let own = Vec::from_iter(all.iter().filter(|one| one.rank == rank));
    if own.is_empty() {
        // Without its own observation, a slow disk cannot be told from distance.
        return None;
    }
    // An answer to entries follows a sync, and may have waited for the one before.
    let sync = mean_sync(own).unwrap_or_default();
    let trip = measured.since(sync);
    if trip < DISTANT.max(sync) {
        return None;
    }
    let name = leader.name_of(rank);
    let words =
        format!("{name} is distant: a round trip from {} takes {}.", leader.name(), shown(trip));
    Some(Trouble::new("distant_member", name, words))
}

fn impossible_goal(leader: &Observation) -> Option<Trouble> {
    let (delays, plan) = leader.plan?;
    let goal = leader.goals.failover.filter(|goal| plan.failover > *goal)?;
    let pauses = match delays.pause {
        Micros(0) => String::new(),
        pause => format!("pauses of {}, ", shown(pause)),
    };
    let words = format!(
        "The failover goal of {} cannot be met: with {pauses}round trips of {} and syncs of {}, a \
         failover needs {}.",
        shown(goal),
        shown(delays.round_trip),
        shown(delays.sync),
        shown(plan.failover),
    );
    Some(Trouble::new("impossible_goal", leader.name(), words))
}
