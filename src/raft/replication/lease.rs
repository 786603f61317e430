//! A leader's contact with its quorum, and how long it may answer reads locally (rules R6 to R9,
//! R23).

use crate::types::{Micros, Round};

/// The leader's read lease and its contact with a quorum: the latest reply, and since when the next
/// one is pending.
#[derive(Clone, Copy, Debug, Default, Hash)]
pub(crate) struct Lease {
    /// Newest round that a quorum accepted; 0 before the first.
    round: Round,
    /// When the newest round that a quorum accepted was sent. Before the first such round, when the
    /// election was won.
    began_at: Micros,
    /// When the lease expires: the end of a quorum's promise not to elect another leader, minus the
    /// safety margin. Zero before the first replies.
    expires_at: Micros,
    /// The first round of appends that was sent for the leader's latest request to a quorum. A
    /// quorum's reply to this or a later round ends the wait.
    asked_round: Round,
    /// Since when a quorum's reply is pending. `None` means that none is pending.
    pending_since: Option<Micros>,
}

impl Lease {
    /// Creates the state of a leader that was elected at `now` and has sent no append yet.
    pub fn new(now: Micros) -> Lease {
        Lease { began_at: now, ..Lease::default() }
    }

    /// Records that a quorum of responsive followers was asked to acknowledge the rounds from
    /// `first` on (rule R23).
    pub fn record_quorum_request(&mut self, first: Round, now: Micros) {
        self.asked_round = first;
        self.pending_since.get_or_insert(now);
    }

    /// Records that a quorum accepted `round`, which began at `began_at` by the leader's clock
    /// (rule R9). Returns whether that reply was new.
    pub fn renew(&mut self, round: Round, began_at: Micros, now: Micros) -> bool {
        let is_new = round > self.round;
        if is_new {
            self.round = round;
            self.began_at = began_at;
            self.pending_since = (round < self.asked_round).then_some(now);
        }
        is_new
    }

    /// Extends the read lease to `until`, because a quorum has promised not to elect another leader
    /// before then (rules R7 to R9, R31).
    pub fn extend(&mut self, until: Micros) {
        self.expires_at = self.expires_at.max(until);
    }

    /// Shortens the lease to `until`, because some followers' promises not to vote no longer count.
    pub fn shorten_to(&mut self, until: Micros) {
        self.expires_at = self.expires_at.min(until);
    }

    /// When the read lease expires. `None` before a quorum has answered.
    pub fn expires_at(&self) -> Option<Micros> {
        (self.round > 0).then_some(self.expires_at)
    }

    /// Whether a quorum's reply is pending.
    pub const fn is_reply_pending(&self) -> bool {
        self.pending_since.is_some()
    }

    /// Whether a quorum has accepted `round`.
    pub const fn is_round_confirmed(&self, round: Round) -> bool {
        round <= self.round
    }

    /// Whether the leader has asked a quorum for a reply in a round of appends later than `newest`.
    pub const fn has_quorum_request_after(&self, newest: Round) -> bool {
        self.asked_round > newest
    }

    /// Whether a quorum answered within `max_wait`, or no reply is pending (rule R6).
    pub fn has_quorum_contact(&self, now: Micros, max_wait: Micros) -> bool {
        self.pending_since.is_none_or(|since| now < since + max_wait)
    }

    /// When the newest round that a quorum has answered began; before the first, when the election
    /// was won.
    pub const fn renewed_at(&self) -> Micros {
        self.began_at
    }

    /// Whether a quorum has answered a round that began no longer ago than `span`.
    pub fn was_renewed_within(&self, now: Micros, span: Micros) -> bool {
        self.round > 0 && now < self.began_at + span
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_quorum_is_in_touch_until_it_owes_an_answer_for_too_long() {
        let mut lease = Lease::new(Micros(10));
        assert!(lease.has_quorum_contact(Micros(1_000), Micros(50)), "nothing was asked");
        lease.record_quorum_request(5, Micros(100));
        assert!([4, 5].map(|newest| lease.has_quorum_request_after(newest)) == [true, false]);
        let in_touch = |lease: &Lease, now| lease.has_quorum_contact(Micros(now), Micros(50));
        assert_eq!([in_touch(&lease, 149), in_touch(&lease, 150)], [true, false]);
        lease.record_quorum_request(6, Micros(140));
        assert!(!in_touch(&lease, 150), "it owes an answer since the first question");
        assert!(lease.renew(5, Micros(100), Micros(150)) && lease.is_reply_pending());
        assert!(!lease.renew(5, Micros(100), Micros(160)));
        assert!(lease.renew(6, Micros(140), Micros(170)) && !lease.is_reply_pending());
    }

    #[test]
    fn a_lease_is_fresh_from_the_first_answer_on_for_a_span() {
        let mut lease = Lease::new(Micros(10));
        let fresh = |lease: &Lease, now| lease.was_renewed_within(Micros(now), Micros(50));
        assert!(!fresh(&lease, 20));
        lease.renew(1, Micros(100), Micros(120));
        assert_eq!([fresh(&lease, 149), fresh(&lease, 150)], [true, false]);
    }
}
