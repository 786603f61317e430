//! A leader's view of one follower, and of its own recent rounds.

use super::flow_control::InflightWindow;
use crate::state::estimate::Loss;
use crate::state::unhashed::Unhashed;
use crate::tuning::NO_HEARTBEAT_ELECTION_TIMEOUT;
use crate::types::{Index, Member, MemberSet, Micros, Round};

/// An answer that the leader waits for.
#[derive(Clone, Copy, Debug, Default, Hash)]
pub struct PendingReply {
    /// The newest round for which a reply is expected. A reply to that round also settles all
    /// earlier rounds.
    pub round: Round,
    /// The length of the chain of followers in that round. The last follower replies for all.
    pub hops: usize,
    /// How many followers come before this follower in that round's chain.
    pub hop_index: usize,
    /// When the wait began, or was started again.
    pub waiting_since: Micros,
    /// The number of consecutive timeouts. Only a reply to the latest resend or a later append
    /// resets it. A reply to an earlier append shows that the follower is alive, but not that it
    /// replies in time (rule R26, Karn's rule).
    pub attempts: u8,
    /// How many of these timeouts were of appends that were relayed along a chain of followers.
    pub chain_timeouts: u8,
    /// The round of the latest resend; 0 before the first.
    pub resend_round: Round,
    /// First entry sent since the last answer. A resend starts there.
    pub first: Index,
}

/// A follower's position in the chain along which one round of appends is relayed.
#[derive(Clone, Copy, Debug)]
pub struct RoundPosition {
    /// The round.
    pub round: Round,
    /// How many members the round visits one after the other; 1 if it goes to each directly.
    pub hops: usize,
    /// How many followers come before this follower in the chain.
    pub hop_index: usize,
}

/// A follower as its leader sees it.
#[derive(Clone, Debug, Default, Hash)]
pub struct Progress {
    /// The follower's log agrees with the leader's up to this index. It only rises (rule R13),
    /// unless the follower reports a loss (rule R67).
    pub matched: Index,
    /// First entry not sent to the follower yet.
    pub next: Index,
    /// Whether the follower has answered in this term, and so may join quorums (rule R15).
    pub has_replied: bool,
    /// The newest round that the follower has accepted or rejected. A reply to an older round
    /// contains nothing new.
    pub last_replied_round: Round,
    /// The first round of appends whose acknowledgement counts for this follower. Earlier rounds
    /// were sent before it lost its disk (rule R39), so they are ignored even if another follower
    /// of a chain reports them.
    pub first_valid_round: Round,
    /// Newest round that the follower accepted.
    pub acked_round: Round,
    /// When `acked_round` was sent, by the leader's clock (rule R9).
    pub acked_round_sent_at: Micros,
    /// Until when the leader's read lease may rely on this follower's promise not to vote. The time
    /// is by the leader's clock, with the safety margin subtracted (rule R31).
    pub lease_until: Micros,
    /// When the leader last sent an append that should have reached the follower. This time orders
    /// the followers for the next batch (rule R17), and determines the next heartbeat.
    pub last_sent_at: Micros,
    /// Whether the follower is suspected to be down, because it did not answer direct messages. It
    /// is left out of quorums until it answers (rule R16).
    pub is_suspected: bool,
    /// Whether the leader is still searching for the follower's match index. The follower gets no
    /// entries meanwhile.
    pub probing: bool,
    /// Whether the follower lacks entries that the leader has dropped (rule R45).
    pub needs_snapshot: bool,
    /// Rejections of rounds before this one are ignored, because the leader has already reacted to
    /// them.
    pub ignore_rejections_before: Round,
    /// The election timeout that the leader's last append told this follower to use (rule R29). It
    /// stays when the leader's settings change, because the follower keeps using it. Zero if no
    /// append was sent.
    pub advised_timeout: Micros,
    /// The round that told this follower to expect idle heartbeats again, or 0 if there is none.
    pub heartbeat_role_round: Round,
    /// Commit index of the newest append that the follower should have got.
    pub sent_commit: Index,
    /// The answer that the leader waits for, if any.
    pub pending_reply: Option<PendingReply>,
    /// Estimated loss on the way there and back, for status and metrics.
    pub loss: Unhashed<Loss>,
    /// The window of entries in flight to the follower. Only a leader with a stream transport uses
    /// the window, and the model checker's logs never fill it.
    pub stream: Unhashed<InflightWindow>,
}

impl Progress {
    /// Records that `round` advises this election timeout.
    pub fn advise_timeout(&mut self, round: Round, timeout: Micros) {
        if self.advised_timeout >= NO_HEARTBEAT_ELECTION_TIMEOUT
            && timeout < NO_HEARTBEAT_ELECTION_TIMEOUT
        {
            self.heartbeat_role_round = round;
        }
        self.advised_timeout = timeout;
    }

    /// Whether the follower has acknowledged that it should expect idle heartbeats.
    pub fn has_acked_heartbeat_assignment(&self) -> bool {
        self.advised_timeout < NO_HEARTBEAT_ELECTION_TIMEOUT
            && self.acked_round >= self.heartbeat_role_round
    }

    /// Creates the progress of a follower that a new leader knows nothing about. `next` is a guess.
    pub fn new(next: Index, now: Micros) -> Progress {
        Progress { next, last_sent_at: now, ..Progress::default() }
    }

    /// Forgets all that is known of the follower's log, and ignores the answers to the rounds
    /// before `round`. `next` is a guess.
    pub fn forget_log(&mut self, next: Index, round: Round) {
        self.matched = 0;
        self.next = next;
        self.probing = true;
        self.needs_snapshot = false;
        self.first_valid_round = round;
        self.ignore_rejections_before = round;
        self.pending_reply = None;
        self.stream.reset_after_rejection();
        self.stream.early_commit_index = 0;
    }

    /// Whether the follower can be counted on for a quorum.
    pub const fn is_healthy(&self) -> bool {
        self.has_replied && !self.is_suspected && !self.probing
    }

    /// Whether a reply has timed out, and the follower has not answered the resend yet.
    pub fn is_overdue(&self) -> bool {
        self.pending_reply.is_some_and(|pending| pending.attempts > 0)
    }

    /// Whether the follower is healthy, holds the entry at `index`, and was sent a commit index
    /// that covers it.
    pub fn knows_commit_of(&self, index: Index) -> bool {
        self.is_healthy() && self.matched.min(self.sent_commit) >= index
    }

    /// Records that the follower accepted `round` and holds all entries up to `through`. Returns
    /// whether `matched` rose.
    pub fn record_ack(&mut self, round: &SentRound, through: Index, now: Micros) -> bool {
        self.has_replied = true;
        if round.number > self.acked_round {
            self.acked_round = round.number;
            self.acked_round_sent_at = round.sent_at;
        }
        self.lease_until = self.lease_until.max(round.sent_at + round.lease);

        // A late or repeated acknowledgement must not undo the newer rejection that has shown the
        // need for a snapshot. The leader would send the same append again, in vain.
        let is_outdated = self.needs_snapshot && round.number < self.last_replied_round;
        if !is_outdated {
            self.probing = false;
            self.needs_snapshot = false;
        }

        let rose = through > self.matched;
        self.matched = self.matched.max(through);
        let awaited = self.pending_reply.is_some();
        self.clear_pending_reply(round.number, now);
        // All appends are answered now, so any entries that the size limit cut off are not in
        // flight, and must be sent next.
        let all_settled = awaited && self.pending_reply.is_none();
        self.next = if all_settled { 0 } else { self.next }.max(self.matched + 1);
        rose
    }

    /// Records that the follower rejected the append of `round`. `agreement` is an index at which
    /// the logs are known to match. Without one, the leader probes at `guess`. The next append
    /// starts after that index.
    pub fn record_rejection(
        &mut self,
        round: Round,
        agreement: Option<Index>,
        guess: Index,
        now: Micros,
    ) {
        self.has_replied = true;
        self.clear_pending_reply(round, now);
        self.probing = agreement.is_none();
        self.next = agreement.unwrap_or(guess).max(self.matched) + 1;
        if self.next == self.matched + 1 && self.matched > 0 {
            self.probing = false;
        }
    }

    /// Records a reply to `round`: the follower is alive, and earlier rounds need no reply. A
    /// duplicate of an old reply is ignored.
    fn clear_pending_reply(&mut self, round: Round, now: Micros) {
        if round <= self.last_replied_round {
            return;
        }
        self.last_replied_round = round;
        self.is_suspected = false;
        if let Some(pending) = &mut self.pending_reply {
            if round >= pending.resend_round {
                pending.attempts = 0;
                pending.chain_timeouts = 0;
            }
            pending.waiting_since = now;
            pending.first = pending.first.max(self.matched + 1);
            if round >= pending.round {
                self.pending_reply = None;
            }
        }
    }

    /// Stops waiting for a reply to `round` or to an earlier round, if the follower already holds
    /// all entries up to `through`.
    pub fn clear_pending_if_matched(&mut self, round: Round, through: Index) {
        let is_held = self.matched >= through;
        self.pending_reply = self.pending_reply.filter(|pending| pending.round > round || !is_held);
    }

    /// Records that the follower was sent an append, with the given `position` in the round's
    /// chain. `first` is the append's first entry.
    pub fn record_sent(
        &mut self,
        position: RoundPosition,
        first: Index,
        wants_answer: bool,
        now: Micros,
    ) {
        let RoundPosition { round, hops, hop_index: place } = position;
        self.last_sent_at = now;
        if !wants_answer {
            return;
        }
        match &mut self.pending_reply {
            Some(pending) => {
                pending.round = round;
                pending.hops = hops;
                pending.hop_index = place;
                pending.first = pending.first.min(first);
            }
            None => {
                let pending = PendingReply {
                    round,
                    hops,
                    hop_index: place,
                    waiting_since: now,
                    ..PendingReply::default()
                };
                self.pending_reply = Some(PendingReply { first, ..pending });
            }
        }
    }
}

/// The leader's record of one round, which is one numbered sending of an append.
#[derive(Clone, Copy, Debug, Default, Hash)]
pub struct SentRound {
    /// The round's number.
    pub number: Round,
    /// When the round began, by the leader's clock (rule R9).
    pub sent_at: Micros,
    /// The duration of the read lease that the leader gets if a quorum acknowledges this round
    /// (rule R31).
    pub lease: Micros,
    /// The members that the round was sent to (rule R13).
    pub members: MemberSet,
    /// How many of those members the round visits one after the other; 1 if it goes to each
    /// directly.
    pub hops: usize,
}

/// The latest rounds of a leader.
#[derive(Clone, Debug, Default, Hash)]
pub struct RoundHistory {
    /// A ring buffer of rounds. It grows to its full length only as rounds begin, so that a new
    /// leader's state is cheap to clone.
    ring: Vec<SentRound>,
    /// Number of the newest round; 0 before the first.
    pub newest: Round,
}

/// How many rounds are remembered. Answers to older ones are stale, except on a stream.
const ROUND_HISTORY_LENGTH: usize = 1024;

impl RoundHistory {
    /// Starts a round of appends to `members`, of which `hops` form a chain. A quorum's
    /// acknowledgement gives a read lease of duration `lease`.
    pub fn begin(&mut self, at: Micros, lease: Micros, members: MemberSet, hops: usize) -> Round {
        let place = self.newest as usize % ROUND_HISTORY_LENGTH;
        self.newest += 1;
        let round = SentRound { number: self.newest, sent_at: at, lease, members, hops };
        match self.ring.get_mut(place) {
            Some(old) => *old = round,
            None => self.ring.push(round),
        }
        self.newest
    }

    /// The round of that number, if it is remembered.
    pub fn get(&self, number: Round) -> Option<&SentRound> {
        let place = number.checked_sub(1)? as usize % ROUND_HISTORY_LENGTH;
        self.ring.get(place).filter(|round| round.number == number)
    }

    /// A substitute record for an append to `member` that is too old to be in the history. It has
    /// the send time of the oldest remembered round, and does not extend the read lease.
    pub fn placeholder_for_old_round(&self, number: Round, member: Member) -> Option<SentRound> {
        let oldest = self.ring.get(self.newest as usize % ROUND_HISTORY_LENGTH)?;
        let at = oldest.sent_at;
        let lease = Micros(0);
        let members = MemberSet::only(member);
        let round = SentRound { number, sent_at: at, lease, members, hops: 1 };
        (1..oldest.number).contains(&number).then_some(round)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_follower_knows_that_it_is_to_watch_when_it_has_answered_the_round_that_said_so() {
        let short = Micros(1_000_000);
        let mut progress = Progress::new(1, Micros(0));
        let knows = |progress: &mut Progress, round, timeout, answered| {
            progress.advise_timeout(round, timeout);
            progress.acked_round = answered;
            progress.has_acked_heartbeat_assignment()
        };
        assert!(knows(&mut progress, 1, short, 0), "nobody has told it otherwise");
        assert!(!knows(&mut progress, 2, NO_HEARTBEAT_ELECTION_TIMEOUT, 2));
        assert!(!knows(&mut progress, 3, short, 2));
        assert!(!knows(&mut progress, 4, short, 2));
        assert!(knows(&mut progress, 5, short, 3), "3 was the first that found so");
    }

    /// A follower that holds all up to `matched`, and owes an answer to round 7 from entry 1 on.
    fn awaited(matched: Index) -> Progress {
        let mut progress = Progress::new(1, Micros(0));
        let position = RoundPosition { round: 7, hops: 1, hop_index: 0 };
        progress.record_sent(position, 1, true, Micros(10));
        progress.matched = matched;
        progress
    }

    #[test]
    fn a_refusal_ends_the_search_only_where_entries_are_known_to_agree() {
        let refused = |matched, agreement, guess| {
            let mut progress = awaited(matched);
            progress.record_rejection(3, agreement, guess, Micros(20));
            (progress.next, progress.probing)
        };
        assert_eq!(refused(5, None, 3), (6, false), "all up to 5 is known to agree");
        assert_eq!(refused(5, None, 7), (8, true));
        assert_eq!(refused(0, None, 0), (1, true), "nothing is known");
        assert_eq!(refused(0, Some(4), 9), (5, false));
    }

    #[test]
    fn an_answer_to_an_earlier_round_moves_what_is_waited_for_past_what_is_held() {
        let mut progress = awaited(4);
        progress.record_rejection(6, Some(4), 4, Micros(20));
        let pending = progress.pending_reply.expect("round 7 is not answered");
        assert_eq!((pending.first, pending.waiting_since), (5, Micros(20)));
        progress.record_rejection(7, Some(4), 4, Micros(30));
        assert!(progress.pending_reply.is_none());
    }

    #[test]
    fn r45_only_an_acknowledgement_after_the_rejection_ends_the_need_for_a_snapshot() {
        let round = |number| SentRound { number, ..SentRound::default() };
        let mut progress = awaited(1);
        progress.record_rejection(6, None, 3, Micros(20));
        progress.needs_snapshot = true;

        progress.record_ack(&round(2), 1, Micros(30));
        assert!(progress.needs_snapshot && !progress.is_healthy());
        progress.record_ack(&round(7), 4, Micros(40));
        assert!(!progress.needs_snapshot && progress.is_healthy());
    }

    #[test]
    fn accepting_more_than_was_known_is_told() {
        let mut progress = awaited(4);
        let round = |number| SentRound { number, sent_at: Micros(number), ..SentRound::default() };
        assert!(!progress.record_ack(&round(5), 4, Micros(20)));
        assert!(progress.record_ack(&round(6), 5, Micros(20)));
        assert!(!progress.record_ack(&round(4), 3, Micros(30)), "an old answer");
        assert_eq!((progress.matched, progress.acked_round), (5, 6));
    }

    #[test]
    fn a_held_entry_is_owed_no_answer_but_later_rounds_are() {
        let owes = |round, through| {
            let mut progress = awaited(4);
            progress.clear_pending_if_matched(round, through);
            progress.pending_reply.is_some()
        };
        assert_eq!([owes(6, 4), owes(7, 4), owes(8, 4)], [true, false, false]);
        assert_eq!([owes(6, 5), owes(7, 5), owes(8, 5)], [true; 3]);
    }
}
