//! One sentence for each change of leader, from the evidence of one member or of all.

use std::collections::BTreeMap;

use laconic_mvcc::measure::{LeaderChange, OwnCause};
use laconic_raft::{Micros, Term};
use serde::Serialize;

use super::observation::{Happening, Observation};
use super::words::shown;

/// A change of leader, and its cause.
#[derive(Clone, Debug, Serialize)]
pub struct Change {
    /// The new leader's term.
    pub term: Term,
    /// The Unix time at which the first member learned of it, in microseconds.
    pub at_us: u64,
    /// The former leader.
    pub from: String,
    /// The new one.
    pub to: String,
    /// `transfer`, `stalled_disk`, `pause`, `partition`, `crash` or `unknown`.
    pub cause: &'static str,
    /// The longest time for which a member heard no leader.
    pub leaderless_us: u64,
    /// The longest time that a client waited.
    pub waited_us: u64,
    /// All of this in a sentence.
    pub words: String,
}

/// Explains one change from what some members `saw` of it, which must not be empty.
/// `has_restarted`: the former leader is known to have started again since it led.
pub fn explain(saw: &[LeaderChange], has_restarted: bool, name: impl Fn(u8) -> String) -> Change {
    // A member that was away may have missed a leader in between.
    let LeaderChange { term, from, to, .. } =
        *saw.iter().min_by_key(|it| it.silence).unwrap_or(&saw[0]);
    let saw = || saw.iter().filter(|change| change.from == from);
    let own_cause = saw().find_map(|change| change.own_cause);
    // The former leader may have been away for much longer than the others lacked a leader.
    let others = || saw().filter(|change| change.own_cause.is_none());
    let silence = others().map(|change| change.silence).min();
    let silence = silence.or(saw().map(|change| change.silence).min()).unwrap_or_default();
    let waited = others().map(|change| change.longest_wait).max();
    let waited = waited.or(saw().map(|change| change.longest_wait).max()).unwrap_or_default();
    let (from, to) = (name(from), name(to));
    let (cause, why) = match own_cause {
        Some(OwnCause::Transfer) => {
            ("transfer", "transferred its role on request, or to stop".into())
        }
        Some(OwnCause::StalledDisk) => {
            ("stalled_disk", "transferred its role because its disk had stalled".into())
        }
        Some(OwnCause::Paused(pause)) => ("pause", format!("was paused for {}", shown(pause))),
        Some(OwnCause::CutOff) => {
            ("partition", "kept running, but could not reach a majority".into())
        }
        Some(OwnCause::Outvoted) => {
            ("partition", "kept running, but the others did not hear it".into())
        }
        None if saw().any(|change| change.was_announced) => {
            ("transfer", "transferred its role".into())
        }
        None if saw().any(|change| change.has_closed) => {
            ("crash", "crashed (its connections closed)".into())
        }
        None if has_restarted => {
            ("crash", "fell silent and has restarted since, as after a power loss".into())
        }
        None => (
            "unknown",
            "fell silent (a pause, a partition and a power loss look alike from outside)"
                .to_owned(),
        ),
    };
    let clients = match waited {
        Micros(0) => "no client was waiting".to_owned(),
        _ => format!("clients waited up to {}", shown(waited)),
    };
    let words = format!(
        "{to} leads term {term}, because {from} {why}; no leader was heard for {}, and {clients}.",
        shown(silence)
    );
    Change { term, at_us: 0, from, to, cause, leaderless_us: silence.0, waited_us: waited.0, words }
}

/// The changes of leader that any of these members has seen, oldest first.
pub fn leader_changes(all: &[Observation]) -> Vec<Change> {
    let mut by_term = BTreeMap::<Term, Vec<(&Observation, LeaderChange)>>::new();
    for one in all {
        for (_, happening) in &one.happenings {
            if let Happening::LeaderChanged(change) = happening {
                by_term.entry(change.term).or_default().push((one, *change));
            }
        }
    }
    let explained = by_term.into_values().map(|saw| {
        let (witness, first) = saw[0];
        let at_us = saw.iter().map(|(one, it)| one.started_us + it.at.0).min().unwrap_or_default();
        let heard_us = at_us.saturating_sub(first.silence.0);
        let has_restarted =
            all.iter().any(|one| one.rank == first.from && one.started_us > heard_us);
        let saw = Vec::from_iter(saw.iter().map(|(_, change)| *change));
        Change { at_us, ..explain(&saw, has_restarted, |rank| witness.name_of(rank)) }
    });
    explained.collect()
}
