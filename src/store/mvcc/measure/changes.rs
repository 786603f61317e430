//! Collects what one member observed of a change of leader, to explain the change to the operator.

use laconic_raft::{Deposed, Member, Micros, Term};
use serde::{Deserialize, Serialize};

/// A pause of the process is taken as the cause of a step-down that follows within this time.
const PAUSE_ATTRIBUTION_WINDOW: Micros = Micros::from_millis(500);
const SHORTEST_PAUSE: Micros = Micros::from_millis(200);

/// The cause of a step-down, as the former leader knows it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum StepDownCause {
    /// The leader was asked to transfer its role.
    Transfer,
    /// The leader transferred its role because its disk had stalled.
    StalledDisk,
    /// The leader's process did not run for this long.
    Paused(Micros),
    /// The leader kept running, but no quorum answered.
    CutOff,
    /// The leader kept running, and learned of a higher term.
    Outvoted,
}

/// The reason for stepping down that a leader states in its last append (rule R38).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Resignation {
    /// The leader has chosen to transfer its role. Versions up to 0.4.0 always say this.
    Transfer,
    /// No majority answers the leader.
    LostMajority,
}

/// One member's observations of a change of leader.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LeaderChange {
    /// The new leader's term.
    pub term: Term,
    /// The former leader's rank.
    pub from: u8,
    /// The new leader's rank.
    pub to: u8,
    /// When this member learned of the new leader.
    pub at: Micros,
    /// For how long the member had heard no leader.
    pub silence: Micros,
    /// Whether the connection to the former leader closed before this member considered that leader
    /// dead.
    pub has_closed: bool,
    /// Whether the former leader announced a transfer.
    pub was_announced: bool,
    /// Whether the former leader has told this member that no majority answered.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_lost_majority: bool,
    /// Set if this member is the former leader.
    pub own_cause: Option<StepDownCause>,
    /// The longest time that a request at this member has waited, including requests that failed.
    pub longest_wait: Micros,
}

/// A time in which this process did not run.
#[derive(Clone, Copy, Debug)]
struct Pause {
    ended_at: Micros,
    length: Micros,
}

/// Collects the evidence for the next [`LeaderChange`].
#[derive(Debug, Default)]
pub struct LeaderEvidence {
    leader: Option<(Member, Term)>,
    leader_heard_at: Micros,
    has_leader_timed_out: bool,
    has_connection_closed: bool,
    resignation: Option<Resignation>,
    own_cause: Option<StepDownCause>,
    step_down_reason: Option<Deposed>,
    last_pause: Option<Pause>,
    /// Until this time, a leadership transfer is attributed to a stalled disk.
    stall_handover_until: Option<Micros>,
    /// The longest wait of a request that has failed since the leader last made progress.
    longest_failed_wait: Micros,
    /// When a new leader was last found.
    leader_found_at: Micros,
}

impl LeaderEvidence {
    /// `from` has sent an append of `term`, which may be its last.
    pub fn on_append(
        &mut self,
        now: Micros,
        from: Member,
        term: Term,
        resignation: Option<Resignation>,
    ) {
        if self.leader == Some((from, term)) {
            self.leader_heard_at = now;
            self.resignation = resignation;
            // The leader is alive, so whatever went wrong before has not ended its leadership.
            self.has_connection_closed = false;
            self.has_leader_timed_out = false;
            if resignation.is_none() {
                self.on_progress();
            }
        }
    }

    /// Records that the leader makes progress, so earlier requests did not fail for lack of a
    /// leader.
    pub const fn on_progress(&mut self) {
        self.longest_failed_wait = Micros(0);
    }

    /// A request has failed after it had waited for this long.
    pub fn on_failed_request(&mut self, waited: Micros) {
        self.longest_failed_wait = self.longest_failed_wait.max(waited);
    }

    /// This leader starts a transfer because its disk has stalled, and tries for `timeout`. The
    /// disk may have recovered when the transfer succeeds.
    pub fn on_stall_handover(&mut self, now: Micros, timeout: Micros) {
        self.stall_handover_until = Some(now + timeout + PAUSE_ATTRIBUTION_WINDOW);
    }

    /// The connection to `member` has closed.
    pub fn on_connection_closed(&mut self, member: Member) {
        let is_leader = self.leader.is_some_and(|(leader, _)| leader == member);
        // If the connection closes after the leader was considered dead, that is an effect and not
        // the cause.
        if is_leader && !self.has_leader_timed_out {
            self.has_connection_closed = true;
        }
    }

    /// Records that the leader has not answered this follower's liveness checks.
    pub const fn on_leader_timed_out(&mut self) {
        self.has_leader_timed_out = true;
    }

    /// This process has not run for `length`.
    pub fn on_pause(&mut self, now: Micros, length: Micros) {
        if length >= SHORTEST_PAUSE {
            self.last_pause = Some(Pause { ended_at: now, length });
        }
    }

    /// This member has stopped leading.
    pub fn on_stepped_down(&mut self, now: Micros, reason: Deposed) {
        self.step_down_reason = Some(reason);

        let is_stalled = self.stall_handover_until.is_some_and(|until| now <= until);
        let pause =
            self.last_pause.filter(|pause| now <= pause.ended_at + PAUSE_ATTRIBUTION_WINDOW);
        // After a pause, the others have been without a leader since it began.
        self.leader_heard_at = pause.map_or(now, |pause| pause.ended_at.since(pause.length));
        self.own_cause = Some(match (reason, pause) {
            (Deposed::HandedOver, _) if is_stalled => StepDownCause::StalledDisk,
            (Deposed::HandedOver, _) => StepDownCause::Transfer,
            (_, Some(pause)) => StepDownCause::Paused(pause.length),
            (Deposed::NoQuorum, None) => StepDownCause::CutOff,
            (_, None) => StepDownCause::Outvoted,
        });
    }

    /// Whether this member has stopped leading because no majority answered.
    pub fn has_lost_majority(&self) -> bool {
        self.step_down_reason == Some(Deposed::NoQuorum)
    }

    /// Since when the leader has been silent. An append that is read right after a pause of this
    /// process may have waited since that pause began.
    fn silent_since(&self) -> Micros {
        match self.last_pause {
            Some(Pause { ended_at, length })
                if self.leader_heard_at <= ended_at + PAUSE_ATTRIBUTION_WINDOW =>
            {
                ended_at.since(length).max(self.leader_found_at).min(self.leader_heard_at)
            }
            _ => self.leader_heard_at,
        }
    }

    /// `leader` leads `term`. Returns the change, unless this is the first leader since the start.
    pub fn on_leader(
        &mut self,
        now: Micros,
        leader: Member,
        term: Term,
        longest_wait: Micros,
    ) -> Option<LeaderChange> {
        if self.leader == Some((leader, term)) {
            return None;
        }
        let change = self.leader.map(|(former, _)| LeaderChange {
            term,
            from: former.0,
            to: leader.0,
            at: now,
            silence: now.since(self.silent_since()),
            has_closed: self.has_connection_closed,
            was_announced: self.resignation == Some(Resignation::Transfer),
            has_lost_majority: self.resignation == Some(Resignation::LostMajority),
            own_cause: self.own_cause,
            longest_wait: longest_wait.max(self.longest_failed_wait),
        });
        *self = LeaderEvidence {
            leader: Some((leader, term)),
            leader_heard_at: now,
            leader_found_at: now,
            last_pause: self.last_pause,
            ..LeaderEvidence::default()
        };
        change
    }

    /// When a new leader was last found.
    pub const fn leader_found_at(&self) -> Micros {
        self.leader_found_at
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A follower is paused from 2 s to 9 s, and finds a new leader at 11 s.
    fn silence_if_last_append_is_read_at(millis: u64) -> Micros {
        let mut evidence = LeaderEvidence::default();
        evidence.on_leader(Micros(0), Member(0), 1, Micros(0));
        evidence.on_append(Micros::from_millis(millis), Member(0), 1, None);
        evidence.on_pause(Micros::from_millis(9_000), Micros::from_millis(7_000));

        evidence.on_leader(Micros::from_millis(11_000), Member(1), 2, Micros(0)).unwrap().silence
    }

    #[test]
    fn an_append_that_has_waited_during_a_pause_does_not_shorten_the_silence() {
        let silences = [1_000, 9_001, 10_000].map(silence_if_last_append_is_read_at);
        assert_eq!(silences, [10_000, 9_000, 1_000].map(Micros::from_millis));
    }
}
