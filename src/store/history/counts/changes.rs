//! Explains each change of leader in one sentence, from the records of one member or of all
//! members.

use std::collections::BTreeMap;

use laconic_mvcc::measure::{LeaderChange, StepDownCause};
use laconic_raft::{Micros, Term};
use serde::Serialize;

use super::observation::{NotableEvent, Observation};
use super::words::shown;

/// Why a leader has lost its role.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum ChangeCause {
    /// The leader was asked to transfer leadership, or to stop.
    Transfer,
    /// The leader transferred leadership, because its disk had stalled.
    StalledDisk,
    /// The leader did not run.
    Pause,
    /// The leader ran, but was cut off.
    Partition,
    /// The leader's process ended.
    Crash,
    /// The leader stopped answering, and the cause is unknown.
    Unknown,
}

/// A change of leader, and its cause.
#[derive(Clone, Debug, Serialize)]
pub struct ExplainedChange {
    /// The new leader's term.
    pub term: Term,
    /// The Unix time at which the first member learned of the change, in microseconds.
    pub at_us: u64,
    /// The former leader.
    pub from: String,
    /// The new leader.
    pub to: String,
    /// Why the former leader lost its role.
    pub cause: ChangeCause,
    /// The longest time for which a member heard no leader.
    pub leaderless_us: u64,
    /// The longest time that a client waited.
    pub waited_us: u64,
    /// A sentence that sums up the other fields.
    pub words: String,
}

/// Explains a change of leader from what one member saw of it. `name` gives a member's name.
pub fn explain(change: LeaderChange, name: impl Fn(u8) -> String) -> ExplainedChange {
    ChangeRecords { member_records: vec![change], has_restarted: false }.explain(name)
}

/// The members' records of one change of leader.
struct ChangeRecords {
    /// The record of each member that saw the change.
    member_records: Vec<LeaderChange>,
    /// Whether the former leader is known to have started again since it led.
    has_restarted: bool,
}

impl ChangeRecords {
    fn explain(mut self, name: impl Fn(u8) -> String) -> ExplainedChange {
        // A member that was down may have missed a leader in between, so the former leader is taken
        // from the record with the shortest time without a leader.
        let closest = self.member_records.iter().min_by_key(|view| view.silence);
        let LeaderChange { term, from, to, .. } = *closest.expect("a member saw the change");
        let waited =
            self.member_records.iter().map(|view| view.longest_wait).max().unwrap_or_default();
        self.member_records.retain(|view| view.from == from);
        let clients = self.client_impact_words(waited, &name(from));
        let (cause, why) = self.cause();

        // The former leader may have been down for much longer than the others lacked a leader. Its
        // own time without a leader counts only if no other member saw the change.
        if self.member_records.iter().any(|view| view.own_cause.is_none()) {
            self.member_records.retain(|view| view.own_cause.is_none());
        }
        let silence = self.member_records.iter().map(|view| view.silence).min().unwrap_or_default();
        let from = name(from);
        let to = name(to);
        let words = format!(
            "{to} leads term {term}, because {from} {why}; no leader was heard for {}, and \
             {clients}.",
            shown(silence)
        );
        ExplainedChange {
            term,
            at_us: 0,
            from,
            to,
            cause,
            leaderless_us: silence.0,
            waited_us: waited.0,
            words,
        }
    }

    /// Says in words how long the clients waited. If the former leader was paused or has left no
    /// record, the wait of its own clients is unknown.
    fn client_impact_words(&self, waited: Micros, former: &str) -> String {
        let own_cause = self.member_records.iter().find_map(|view| view.own_cause);
        let knows_all = own_cause.is_some_and(|cause| !matches!(cause, StepDownCause::Paused(_)));
        match (waited, knows_all) {
            (Micros(0), true) => "no client was waiting".to_owned(),
            (Micros(0), false) => format!("only clients of {former} may have waited"),
            (_, true) => format!("clients waited up to {}", shown(waited)),
            (_, false) => {
                format!("clients waited up to {} (those of {former} perhaps longer)", shown(waited))
            }
        }
    }

    /// Returns the cause, and a phrase for what the former leader did. The former leader's own
    /// record is preferred. Without that record, the cause is inferred from what the other members
    /// noticed.
    fn cause(&self) -> (ChangeCause, String) {
        let (cause, why) = match self.member_records.iter().find_map(|view| view.own_cause) {
            Some(StepDownCause::Paused(pause)) => {
                return (ChangeCause::Pause, format!("was paused for {}", shown(pause)));
            }
            Some(StepDownCause::Transfer) => {
                (ChangeCause::Transfer, "transferred its role on request, to stop, or for speed")
            }
            Some(StepDownCause::StalledDisk) => {
                (ChangeCause::StalledDisk, "transferred its role because its disk had stalled")
            }
            Some(StepDownCause::CutOff) => {
                (ChangeCause::Partition, "kept running, but could not reach a majority")
            }
            Some(StepDownCause::Outvoted) => {
                (ChangeCause::Partition, "kept running, but the others did not hear it")
            }
            None if self.member_records.iter().any(|view| view.has_lost_majority) => {
                (ChangeCause::Partition, "heard no majority and stepped down")
            }
            None if self.member_records.iter().any(|view| view.was_announced) => {
                (ChangeCause::Transfer, "transferred its role")
            }
            None if self.member_records.iter().any(|view| view.has_closed) => {
                (ChangeCause::Crash, "crashed (its connections closed)")
            }
            None if self.has_restarted => {
                (ChangeCause::Crash, "fell silent and has restarted since, as after a power loss")
            }
            None => (
                ChangeCause::Unknown,
                "fell silent (a pause, a partition and a power loss look alike from outside)",
            ),
        };
        (cause, why.to_owned())
    }
}

/// The changes of leader that any of these members has seen, oldest first. `name` gives a member's
/// name, also after its removal.
pub fn leader_changes(all: &[Observation], name: impl Fn(u8) -> String) -> Vec<ExplainedChange> {
    let mut by_term = BTreeMap::<Term, Vec<(&Observation, LeaderChange)>>::new();
    for one in all {
        for (_, event) in &one.events {
            if let NotableEvent::LeaderChanged(change) = event {
                by_term.entry(change.term).or_default().push((one, *change));
            }
        }
    }
    let explained = by_term.into_values().map(|member_records| {
        let (_, first) = member_records[0];
        let unix_times = member_records.iter().map(|(one, view)| one.started_us + view.at.0);
        let at_us = unix_times.min().unwrap_or_default();
        let last_heard_us = at_us.saturating_sub(first.silence.0);
        let has_restarted =
            all.iter().any(|one| one.rank == first.from && one.started_us > last_heard_us);
        let member_records = member_records.into_iter().map(|(_, view)| view).collect();
        let evidence = ChangeRecords { member_records, has_restarted };
        ExplainedChange { at_us, ..evidence.explain(&name) }
    });
    explained.collect()
}
