//! Names what is wrong with a cluster. A healthy one gets no complaint.

use laconic_budget::words::{capital, number, percent};
use laconic_raft::Micros;
use serde::Serialize;

use super::changes::Change;
use super::observation::{Happening, Observation};
use super::shares::part;
use super::totals::{Totals, leader_of, mean_sync};
use super::words::shown;

/// A disk is slow if its mean sync takes this long.
const SLOW_SYNC: Micros = Micros::from_millis(30);
/// A member is distant if its round trip takes this long, without its sync.
const DISTANT: Micros = Micros::from_millis(40);
const LONG_PAUSE: Micros = Micros::from_millis(500);
/// A client floods the cluster if it sends this part of all requests, and this many in a second.
const FLOOD: (f64, f64) = (0.8, 1_000.0);
/// Or a quarter of that many, with this many in progress on average.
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

/// The members that have not answered, and whether the others have a leader. Only a running
/// cluster shows this: a folder may hold the observations of a single member.
pub fn outages(answers: &[Observation]) -> Vec<Trouble> {
    let Some(view) = leader_of(answers).or(answers.first()) else { return Vec::new() };
    let is_missing = |rank: &u8| answers.iter().all(|one| one.rank != *rank);
    let mut found = Vec::new();
    if answers.iter().all(|one| one.is_leaderless) {
        let voters = view.members.iter().filter(|(_, peer)| !peer.is_learner);
        let (missing, present): (Vec<u8>, _) = voters.map(|(rank, _)| *rank).partition(is_missing);
        let (lost, voters) = (missing.len(), missing.len() + present.len());
        let names = |ranks: Vec<u8>| Vec::from_iter(ranks.iter().map(|it| view.name_of(*it)));
        found.push(if 2 * lost >= voters {
            let words = format!(
                "The majority is lost: {lost} of {voters} voting members are missing, so nothing \
                 can be committed. Restart them, or follow docs/recover.md."
            );
            Trouble { name: "lost_majority", culprit: names(missing).join(", "), words }
        } else {
            let words = "No member leads, although a majority is running. If this lasts, check \
                         the network between their peer URLs.";
            Trouble { name: "no_leader", culprit: names(present).join(", "), words: words.into() }
        });
    }
    for name in view.members.keys().filter(|rank| is_missing(rank)).map(|it| view.name_of(*it)) {
        let words = format!("{name} does not answer: it is down, or cannot be reached from here.");
        found.push(Trouble { name: "missing_member", culprit: name, words });
    }
    found
}

pub fn troubles(all: &[Observation], totals: &Totals, changes: &[Change]) -> Vec<Trouble> {
    let mut found = Vec::new();
    let mut add = |name, culprit, words| found.push(Trouble { name, culprit, words });
    for one in all {
        of_member(one, &mut add);
        of_leader(one, all, &mut add);
    }
    for (client, tally) in &totals.clients {
        let share = part(tally.requests, totals.tally.requests);
        let [rate, in_progress] =
            [tally.requests as f64, tally.busy_us as f64 / 1e6].map(|sum| sum / totals.seconds);
        let is_dense = rate >= FLOOD.1 / 4.0 && in_progress >= FLOOD_IN_PROGRESS;
        if share >= FLOOD.0 && (rate >= FLOOD.1 || is_dense) {
            let (rate, share) = (number(rate, 0), percent(share));
            add(
                "flooding_client",
                client.clone(),
                format!("{client} sends {rate} requests a second, {share} of all."),
            );
        }
    }
    changes.iter().for_each(|change| add(change.cause, change.from.clone(), change.words.clone()));
    found
}

fn of_member(one: &Observation, add: &mut impl FnMut(&'static str, String, String)) {
    let name = one.name();
    if let Some(sync) = mean_sync([one]).filter(|sync| *sync >= SLOW_SYNC) {
        let (kind, role) = if one.is_leader {
            ("slow_leader_disk", "the leader")
        } else {
            ("slow_follower_disk", "a follower")
        };
        add(
            kind,
            name.clone(),
            format!("{name}, {role}, has a slow disk: a sync takes {}.", shown(sync)),
        );
    }
    let happenings = || one.happenings.iter().map(|(_, happening)| happening);
    let pauses = happenings()
        .filter_map(|it| if let Happening::Paused(pause) = it { Some(*pause) } else { None });
    if let Some(pause) = pauses.max().filter(|pause| *pause >= LONG_PAUSE) {
        let causes = "its machine was overloaded or swapping, or the process was stopped";
        add(
            "paused_process",
            name.clone(),
            format!("{name} did not run for {}: {causes}.", shown(pause)),
        );
    }
    let mut huge = [("huge_range", None), ("huge_write", None)];
    for happening in happenings() {
        match happening {
            Happening::HugeRead(words) => huge[0].1 = Some(words),
            Happening::HugeWrite(words) => huge[1].1 = Some(words),
            _ => {}
        }
    }
    for (kind, words) in huge {
        words.into_iter().for_each(|words| {
            add(kind, name.clone(), format!("{} was served by {name}.", capital(words)))
        });
    }
}

fn of_leader(
    one: &Observation,
    all: &[Observation],
    add: &mut impl FnMut(&'static str, String, String),
) {
    for (&rank, peer) in &one.members {
        let name = one.name_of(rank);
        let mut its = all.iter().filter(|other| other.rank == rank).peekable();
        // An answer to entries follows a sync, and may have waited for the one before.
        let (is_seen, sync) = (its.peek().is_some(), mean_sync(its).unwrap_or_default());
        let trip = peer.round_trip.unwrap_or_default().since(sync);
        if is_seen && trip >= DISTANT.max(sync) {
            let words = format!(
                "{name} is distant: a round trip from {} takes {}.",
                one.name(),
                shown(trip)
            );
            add("distant_member", name, words);
        }
    }
    if let Some(((delays, plan), goal)) = one.plan.zip(one.goals.failover)
        && plan.failover > goal
    {
        let [goal, needed, trip, sync] =
            [goal, plan.failover, delays.round_trip, delays.sync].map(shown);
        let words = format!(
            "The failover goal of {goal} cannot be met: with round trips of {trip} and syncs of \
             {sync}, a failover needs {needed}."
        );
        add("impossible_goal", one.name(), words);
    }
}
