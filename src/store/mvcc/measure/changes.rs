//! What one member saw of a change of leader.

use laconic_raft::{Deposed, Member, Micros, Term};
use serde::{Deserialize, Serialize};

/// A pause explains the end of a leadership for this long.
const AFTER_PAUSE: Micros = Micros::from_millis(500);
const SHORTEST_PAUSE: Micros = Micros::from_millis(200);

/// What the former leader knows about its own end.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum OwnCause {
    /// It was asked to transfer its role.
    Transfer,
    /// It transferred its role because its disk had stalled.
    StalledDisk,
    /// Its process did not run for this long.
    Paused(Micros),
    /// It kept running, but no quorum answered.
    CutOff,
    /// It kept running, and learned that the others had moved on.
    Outvoted,
}

/// What one member saw of a change of leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LeaderChange {
    /// The new leader's term.
    pub term: Term,
    /// The former leader's rank.
    pub from: u8,
    /// The new leader's rank.
    pub to: u8,
    /// When this member learned of the new leader.
    pub at: Micros,
    /// For how long it had heard no leader.
    pub silence: Micros,
    /// Whether the former leader's connection closed before this member gave it up.
    pub has_closed: bool,
    /// Whether the former leader announced a transfer.
    pub was_announced: bool,
    /// Set if this member is the former leader.
    pub own_cause: Option<OwnCause>,
    /// The age of its oldest waiting request.
    pub longest_wait: Micros,
}

/// Collects the evidence for the next [`LeaderChange`].
#[derive(Debug, Default)]
pub struct Witness {
    leader: Option<(Member, Term)>,
    heard_at: Micros,
    has_given_up: bool,
    has_closed: bool,
    was_announced: bool,
    own_cause: Option<OwnCause>,
    /// The end and the length of the last pause.
    pause: (Micros, Micros),
    /// When a new leader was last found.
    found_at: Micros,
}

impl Witness {
    /// `from` has sent an append of `term`, which may announce a transfer.
    pub fn on_append(&mut self, now: Micros, from: Member, term: Term, is_transfer: bool) {
        if self.leader == Some((from, term)) {
            (self.heard_at, self.was_announced) = (now, is_transfer);
            (self.has_closed, self.has_given_up) = (false, false);
        }
    }

    /// The connection to `member` has closed.
    pub fn on_closed(&mut self, member: Member) {
        let is_leader = self.leader.is_some_and(|(leader, _)| leader == member);
        self.has_closed |= is_leader && !self.has_given_up;
    }

    /// The leader has not answered an inquiry.
    pub const fn on_given_up(&mut self) {
        self.has_given_up = true;
    }

    /// This process has not run for `length`.
    pub fn on_pause(&mut self, now: Micros, length: Micros) {
        if length >= SHORTEST_PAUSE {
            self.pause = (now, length);
        }
    }

    /// This member has stopped leading.
    pub fn on_stepped_down(&mut self, now: Micros, reason: Deposed, is_stalled: bool) {
        let (resumed_at, pause) = self.pause;
        let was_paused = pause > Micros(0) && now <= resumed_at + AFTER_PAUSE;
        self.heard_at = if was_paused { resumed_at.since(pause) } else { now };
        self.own_cause = Some(match reason {
            Deposed::HandedOver if is_stalled => OwnCause::StalledDisk,
            Deposed::HandedOver => OwnCause::Transfer,
            _ if was_paused => OwnCause::Paused(pause),
            Deposed::NoQuorum => OwnCause::CutOff,
            _ => OwnCause::Outvoted,
        });
    }

    /// `to` leads `term`. Returns the change, unless this is the first leader since the start.
    pub fn on_leader(
        &mut self,
        now: Micros,
        (to, term): (Member, Term),
        longest_wait: Micros,
    ) -> Option<LeaderChange> {
        if self.leader == Some((to, term)) {
            return None;
        }
        let (leader, pause) = (Some((to, term)), self.pause);
        let next = Witness { leader, pause, heard_at: now, found_at: now, ..Witness::default() };
        let Witness { leader, heard_at, has_closed, was_announced, own_cause, .. } =
            std::mem::replace(self, next);
        Some(LeaderChange {
            term,
            from: leader?.0.0,
            to: to.0,
            at: now,
            silence: now.since(heard_at),
            has_closed,
            was_announced,
            own_cause,
            longest_wait,
        })
    }

    /// When a new leader was last found.
    pub const fn found_at(&self) -> Micros {
        self.found_at
    }
}
