//! Decides how many *spare* followers a leader asks beyond its quorum (rule R90).
//!
//! A spare helps only if one follower is slow while another is not. So an answer counts as *late*
//! only if another follower has overtaken it. A delay that hits all members costs no message.

use std::collections::VecDeque;

use laconic_raft::{Member, MemberSet, Micros, Round};

use crate::measure::ExtraFollowerReason;
use crate::state::RANKS;

/// A reply that is delayed by less than this is not late, because ordinary scheduling explains the
/// delay.
const MIN_LATE_REPLY_DELAY: Micros = Micros::from_millis(10);
/// Spare followers are used once two of this many replies are late, because that begins to show in
/// the 99th percentile.
const LATE_REPLY_WINDOW: u64 = 300;
/// A late answer is forgotten after this many further answers, or else after this time.
const FORGET_AFTER_REPLIES: u64 = 600;
const FORGET_AFTER_TIME: Micros = Micros::from_seconds(60);
/// How many requests to several followers are remembered, to count their answers.
const MAX_FAN_OUTS: usize = 256;

/// A follower's oldest unanswered round.
#[derive(Clone, Copy, Debug)]
struct PendingRound {
    round: Round,
    sent_at: Micros,
    /// When another follower first answered a round that was no older.
    overtaken_at: Option<Micros>,
}

/// When an answer was late, and how many answers had been timed until then.
#[derive(Clone, Copy, Debug)]
struct LateReply {
    at: Micros,
    reply_number: u64,
}

/// The appends that were sent together for one batch or one confirmation of leadership.
#[derive(Debug)]
struct FanOut {
    at: Micros,
    first_round: Round,
    recipients: MemberSet,
    reply_count: usize,
    extra_follower_reason: ExtraFollowerReason,
}

impl FanOut {
    fn end_round(&self) -> Round {
        self.first_round + self.recipients.len() as Round
    }
}

/// Tracks late replies, from which a leader decides whether to ask more followers than a quorum
/// needs.
#[derive(Debug, Default)]
pub struct SpareFollowers {
    pending_rounds: [Option<PendingRound>; RANKS],
    reply_count: u64,
    /// Each follower's last late answer, until that is forgotten.
    late_replies: [Option<LateReply>; RANKS],
    /// Whether late replies are so frequent that asking spare followers is worthwhile.
    are_worthwhile: bool,
    fan_outs: VecDeque<FanOut>,
}

impl SpareFollowers {
    /// Records that an append which wants a reply was sent.
    pub fn on_append_sent(&mut self, now: Micros, to: Member, round: Round) {
        self.pending_rounds[to.rank()].get_or_insert(PendingRound {
            round,
            sent_at: now,
            overtaken_at: None,
        });
    }

    /// The connection to `member` is new, so its earlier rounds say nothing about its speed.
    pub const fn forget_round(&mut self, member: Member) {
        self.pending_rounds[member.rank()] = None;
    }

    /// Records that a follower has answered `round`. `usual` returns the follower's usual round
    /// trip, if quorums use that follower.
    pub fn on_answer(
        &mut self,
        now: Micros,
        from: Member,
        round: Round,
        usual: impl FnOnce() -> Option<Micros>,
    ) {
        let Some(timed) = self.pending_rounds[from.rank()].take_if(|it| it.round <= round) else {
            return;
        };
        self.reply_count += 1;
        self.forget_old(now);

        for other in
            self.pending_rounds.iter_mut().flatten().filter(|it| it.sent_at <= timed.sent_at)
        {
            other.overtaken_at.get_or_insert(now);
        }

        let was_overtaken = timed.overtaken_at.is_some_and(|at| now >= at + MIN_LATE_REPLY_DELAY);
        let exceeds = |usual: Micros| {
            now.since(timed.sent_at) >= usual + MIN_LATE_REPLY_DELAY.max(Micros(usual.0 / 2))
        };
        if was_overtaken && usual().is_some_and(exceeds) {
            let mut earlier = self.late_replies.iter().flatten();
            self.are_worthwhile |=
                earlier.any(|late| self.reply_count <= late.reply_number + LATE_REPLY_WINDOW);
            self.late_replies[from.rank()] =
                Some(LateReply { at: now, reply_number: self.reply_count });
        }
    }

    fn forget_old(&mut self, now: Micros) {
        for late in &mut self.late_replies {
            late.take_if(|it| {
                self.reply_count > it.reply_number + FORGET_AFTER_REPLIES
                    || now > it.at + FORGET_AFTER_TIME
            });
        }
        self.are_worthwhile &= self.late_replies.iter().any(Option::is_some);
    }

    /// The followers that have recently replied late. The leader asks one spare follower for each
    /// of them.
    pub fn recently_late_followers(&self) -> MemberSet {
        if !self.are_worthwhile {
            return MemberSet::EMPTY;
        }
        (0..RANKS as u8)
            .map(Member)
            .filter(|member| self.late_replies[member.rank()].is_some())
            .collect()
    }

    /// Records an append for a batch or a confirmation of leadership. Returns how many followers
    /// have now been sent that batch or confirmation.
    pub fn count_request(
        &mut self,
        now: Micros,
        to: Member,
        round: Round,
        surplus: ExtraFollowerReason,
    ) -> usize {
        if let Some(last) = self.fan_outs.back_mut()
            && (last.at, last.end_round()) == (now, round)
            && !last.recipients.contains(to)
        {
            last.recipients.insert(to);
            return last.recipients.len();
        }

        if self.fan_outs.len() == MAX_FAN_OUTS {
            self.fan_outs.pop_front();
        }
        let recipients = MemberSet::only(to);
        self.fan_outs.push_back(FanOut {
            at: now,
            first_round: round,
            recipients,
            reply_count: 0,
            extra_follower_reason: surplus,
        });
        1
    }

    /// Records a reply to `round`. If the request was counted, returns why it went to several
    /// followers, and how many replies it has now.
    pub fn count_answer(&mut self, round: Round) -> Option<(ExtraFollowerReason, usize)> {
        let place = self.fan_outs.partition_point(|it| it.end_round() <= round);
        let fan_out = self.fan_outs.get_mut(place).filter(|it| it.first_round <= round)?;
        fan_out.reply_count += 1;
        Some((fan_out.extra_follower_reason, fan_out.reply_count))
    }
}
