//! Inquiries: a follower checks that its silent leader is really gone, before it starts or supports
//! an election (rule R28).

use super::voting;
use crate::event::{Disposition, Event};
use crate::message::pre_vote_kind::{LossReport, PreVoteKind};
use crate::message::{Cause, Message, PreVote, PreVoteReply};
use crate::node::Role;
use crate::state::mark::Mark;
use crate::state::{Context, Core, LeaderCheck};
use crate::tuning::{
    Control, MIN_INQUIRY_TIMEOUT, NO_HEARTBEAT_ELECTION_TIMEOUT, inquiries_take, inquiry_gap,
};
use crate::types::{Member, Micros};

/// Handles a pre-vote request. A leader replies with an append. A follower first checks on its
/// leader and replies later.
pub(crate) fn on_pre_vote(
    role: &mut Role,
    context: &mut Context<'_>,
    from: Member,
    request: PreVote,
) -> Disposition {
    if let Some(report) = LossReport::decode(request.question) {
        let Role::Leader(leader) = role else { return Disposition::Stale };
        return leader.on_loss_report(context, from, report);
    }
    let core = &context.core;
    if let Some(PreVoteKind::Started(new)) = request.asks()
        && new != core.incarnations.of(from)
    {
        // `check_disk_of` has already replied that the sender's disk is an outdated copy (rule
        // R43). The sender would mistake a second, ordinary reply for a confirmation that its disk
        // is up to date.
        return Disposition::Rejected;
    }
    let leader_is_asked_first = core.leader_check_attempts() > 0;
    // A removed member gets no appends, so only an answer tells it of its removal (rule R41).
    let is_outside = core.is_non_member(from);
    // The leader may probe an unresponsive follower only rarely (rule R16). If such a follower asks
    // for a pre-vote, the leader replies at once, so that the follower need not wait for the next
    // probe to learn that the leader is alive.
    let awaits_probe = core.tuning.probe_interval_us > 0
        && matches!(role, Role::Leader(leader) if leader.progress[from.rank()].is_suspected);
    if let Role::Leader(leader) = role
        && (leader_is_asked_first || awaits_probe || request.cause == Cause::Inquiry || is_outside)
    {
        leader.answer_leader_check(context, from, request);
        return Disposition::Accepted;
    }
    if leader_is_asked_first && must_check_leader_first(role, context, from, request) {
        return defer_pre_vote(context, from, request);
    }
    voting::on_pre_vote(role, context, from, request)
}

/// Whether this follower must check that its leader is alive before it answers the pre-vote. That
/// is so while it still believes the leader to be alive, or is not yet allowed to vote.
fn must_check_leader_first(
    role: &Role,
    context: &Context<'_>,
    from: Member,
    request: PreVote,
) -> bool {
    let core = &context.core;
    matches!(role, Role::Follower)
        && request.cause != Cause::Inquiry
        && core.term_state.leader.is_some_and(|leader| leader != from)
        && (!core.term_state.leader_timed_out || core.is_vote_blocked(context.now))
}

/// Starts to check that the leader is alive, and delays the reply to the pre-vote until that
/// inquiry ends. A request that cannot be granted anyway is refused at once.
fn defer_pre_vote(context: &mut Context<'_>, from: Member, request: PreVote) -> Disposition {
    let is_late = request.term <= context.core.term;
    if is_late || voting::is_candidate_log_behind(context.core, request.last) {
        context.mark(Mark::PreVoteRefusedEarly);
        if !is_late {
            begin_leader_check(context).outdated_pre_candidate.get_or_insert(from);
        }
        voting::refuse_pre_vote(context, from, request);
        return Disposition::Rejected;
    }
    context.mark(Mark::PreVoteAnsweredLate);
    let waiting = &mut begin_leader_check(context).deferred_pre_votes;
    waiting.retain(|(member, _)| *member != from);
    waiting.push((from, request));
    Disposition::Accepted
}

/// Returns the inquiry (the check that the leader is alive) in progress, and starts one if there is
/// none.
pub(crate) fn begin_leader_check<'a>(context: &'a mut Context<'_>) -> &'a mut LeaderCheck {
    let Context { core, now, .. } = context;
    // If the leader has already failed a check, it is not asked again. The new check then only
    // waits until this member is allowed to vote.
    let (asked, next_at) = if core.term_state.leader_timed_out {
        (core.leader_check_attempts(), core.vote_blocked_until())
    } else {
        (0, *now)
    };
    core.term_state.leader_check.get_or_insert(LeaderCheck {
        attempts: asked,
        next_at,
        deferred_pre_votes: Vec::new(),
        outdated_pre_candidate: None,
    })
}

/// Learns the leader of this term from a refused pre-vote that names the leader.
pub(crate) fn on_leader_hint(context: &mut Context<'_>, refusal: PreVoteReply) {
    let is_of_term = !refusal.granted && refusal.term == context.core.term;
    if let Some(leader) =
        refusal.leader.filter(|_| is_of_term && context.core.leader_check_attempts() > 0)
    {
        adopt_leader(context, leader);
    }
}

/// Adopts the leader that another member named, if no leader is known in this term. This member
/// then asks that leader whether it is alive, and the reply brings the missing entries. If such
/// checks are off, the leader counts as just heard. A wrong name is harmless, because it only
/// affects these checks and the redirects of clients.
pub(crate) fn adopt_leader(context: &mut Context<'_>, leader: Member) {
    let Context { core, now, .. } = context;
    if core.term_state.leader.is_some() || !core.peers().contains(leader) {
        return;
    }
    core.marks.add(Mark::LeaderNamed);
    core.term_state.leader = Some(leader);
    if core.leader_check_attempts() > 0 {
        begin_leader_check(context);
    } else {
        core.leader_heard_at = *now;
    }
}

/// Handles a client that waits for a leader. If the leader has been silent for longer than a reply
/// takes, this member starts to check that the leader is alive.
pub(crate) fn on_leader_wanted(role: &Role, context: &mut Context<'_>) {
    let core = &context.core;
    let is_silent = context.now >= core.leader_heard_at + core.default_resend_timeout();
    if is_silent && can_check_leader(role, core) {
        context.mark(Mark::LeaderAskedForClient);
        begin_leader_check(context);
    }
}

fn can_check_leader(role: &Role, core: &Core) -> bool {
    core.leader_check_attempts() > 0
        && matches!(role, Role::Follower)
        && core.term_state.leader.is_some()
        && !core.term_state.leader_timed_out
}

/// Handles an election timeout. A follower first checks whether its leader is alive, and starts an
/// election at once only if it cannot check. After a failed election it asks the old leader once
/// more before it tries again: a partition may have healed, and one message is cheaper than an
/// election.
pub(crate) fn on_election_timeout(role: &mut Role, context: &mut Context<'_>) {
    let core = &mut context.core;
    if can_check_leader(role, core) {
        begin_leader_check(context);
        retry_leader_check_or_give_up(role, context);
    } else if core.term_state.reachable.is_some()
        && core.term_state.leader.is_some()
        && core.leader_check_attempts() > 0
    {
        core.marks.add(Mark::LeaderAskedOnceMore);
        let asked = core.leader_check_attempts() - 1;
        let now = context.now;
        let inquiry = begin_leader_check(context);
        inquiry.attempts = asked;
        inquiry.next_at = now;
        context.core.term_state.leader_checks_sent_at.clear();
        retry_leader_check_or_give_up(role, context);
    } else {
        voting::start_election(role, context);
    }
}

/// Whether it is time for the next step of the check that the leader is alive (the inquiry).
pub(crate) fn is_retry_due(context: &Context<'_>) -> bool {
    let inquiry = context.core.term_state.leader_check.as_ref();
    inquiry.is_some_and(|inquiry| context.now >= inquiry.next_at)
}

/// Asks the silent leader again whether it is alive, or considers it dead after the last attempt.
pub(crate) fn retry_leader_check_or_give_up(role: &mut Role, context: &mut Context<'_>) {
    let Context { core, now, .. } = context;
    let (Some(leader), Some(mut inquiry)) =
        (core.term_state.leader, core.term_state.leader_check.take())
    else {
        return;
    };
    if inquiry.attempts < core.leader_check_attempts() {
        inquiry.attempts += 1;
        if inquiry.attempts == 1 {
            core.term_state.leader_checks_sent_at.clear();
        }
        core.term_state.leader_checks_sent_at.push(*now);
        let question = core.term_state.leader_checks_sent_at.len() as u64;
        let timeout = core.leader_check_timeout(leader);
        let is_last = inquiry.attempts == core.leader_check_attempts();
        inquiry.next_at = *now
            + if is_last {
                timeout
            } else {
                inquiry_gap(timeout, core.leader_check_attempts(), inquiry.attempts)
            };
        core.term_state.leader_check = Some(inquiry);
        let term = core.term + 1;
        let last = core.log.last();
        let message = Message::PreVote(PreVote { term, last, cause: Cause::Inquiry, question });
        return context.send(leader, message);
    }
    if core.term_state.advised_timeout > core.tuning.election_timeout_min() {
        // The leader is presumed dead, so drop the long election timeout that it told this follower
        // to use.
        core.term_state.advised_timeout = Micros(0);
    }
    if !std::mem::replace(&mut core.term_state.leader_timed_out, true) {
        let term = core.term;
        context.emit(Event::LeaderGivenUp { leader, term });
    }
    let Context { core, now, .. } = context;
    if inquiry.deferred_pre_votes.is_empty() && inquiry.outdated_pre_candidate.is_none() {
        core.election_at = *now;
        return voting::start_election(role, context);
    }
    if core.is_vote_blocked(*now) {
        // This member has promised not to vote, and only time ends a promise (rule R7). So the
        // reply waits until the promise expires.
        core.marks.add(Mark::PreVoteHeldByPromise);
        inquiry.next_at = core.vote_blocked_until();
        core.term_state.leader_check = Some(inquiry);
        return;
    }
    core.reset_election_timer(*now);
    if let Some(other) =
        inquiry.outdated_pre_candidate.filter(|_| inquiry.deferred_pre_votes.is_empty())
    {
        // The only members that asked for a pre-vote have logs that are too short to win, so this
        // member starts an election itself (rule R18).
        context.mark(Mark::StoodForOthers);
        return voting::schedule_early_election(role, context, other);
    }
    for (from, request) in inquiry.deferred_pre_votes {
        voting::on_pre_vote(role, context, from, request);
    }
}

/// Handles a new round of appends from the leader, perhaps in reply to the liveness check number
/// `question`. The leader is alive, so this ends the inquiry and refuses the deferred pre-votes.
pub(crate) fn on_leader_alive(context: &mut Context<'_>, question: u64) {
    let Context { core, now, .. } = context;
    core.term_state.leader_timed_out = false;
    core.term_state.reachable = None;
    // The leader's reply to a liveness check gives a round-trip sample, even if it arrives after
    // this follower has presumed the leader dead. Such a late sample makes the next check wait
    // longer.
    let place = (question as usize).checked_sub(1);
    if let Some(began) =
        place.and_then(|place| core.term_state.leader_checks_sent_at.get(place).copied())
        && let Some(leader) = core.term_state.leader
    {
        core.term_state.leader_checks_sent_at.clear();
        core.round_trips[leader.rank()].sample(began, *now, 2);
    }
    let Some(inquiry) = core.term_state.leader_check.take() else {
        return;
    };
    core.marks.add_if(inquiry.attempts > 0, Mark::LeaderKept);
    core.marks.add_if(!inquiry.deferred_pre_votes.is_empty(), Mark::PreVoteRefusedForLeader);
    for (from, request) in inquiry.deferred_pre_votes {
        voting::refuse_pre_vote(context, from, request);
    }
}

/// Handles the presumed leader's reply that it is not the leader.
pub(crate) fn on_leader_check_refused(
    context: &mut Context<'_>,
    from: Member,
    reply: PreVoteReply,
) -> Disposition {
    let Context { core, now, .. } = context;
    let of_leader = core.term_state.leader == Some(from) && reply.term == core.term;
    let most = core.leader_check_attempts();
    match &mut core.term_state.leader_check {
        Some(inquiry) if of_leader => {
            core.marks.add(Mark::LeaderDenied);
            inquiry.attempts = most;
            inquiry.next_at = *now;
            core.mark_reachable(from);
            Disposition::Accepted
        }
        _ => Disposition::Stale,
    }
}

impl Core {
    /// How many times a follower asks its silent leader whether it is alive: the higher of this
    /// member's setting and the number that the leader advised. A setting of 0 turns the checks
    /// off, except that a follower which the leader sends no idle heartbeats still asks once.
    pub fn leader_check_attempts(&self) -> u64 {
        match self.tuning.inquiries {
            0 => u64::from(self.term_state.advised_timeout >= NO_HEARTBEAT_ELECTION_TIMEOUT),
            own => own.max(self.term_state.advised_leader_checks),
        }
    }

    /// The number of liveness checks that this leader tells its followers to make before an
    /// election. The leader advises a number only under adaptive control, where only the leader
    /// measures loss.
    pub fn leader_checks_to_advise(&self) -> u64 {
        if self.tuning.control == Control::Adaptive { self.tuning.inquiries } else { 0 }
    }

    /// How long a follower's check that its leader is alive takes over the slowest link. Zero if
    /// such checks are off.
    pub fn longest_leader_check(&self) -> Micros {
        let inquiries = self.leader_check_attempts();
        if inquiries == 0 {
            return Micros(0);
        }
        inquiries_take(self.slowest_leader_check_timeout(), inquiries)
    }

    /// How many times this leader asks all followers for a reply before it steps down
    /// (check-quorum).
    pub fn quorum_check_attempts(&self) -> u64 {
        self.leader_checks_to_advise().max(1)
    }

    /// The pause between two check-quorum requests to all followers: half the timeout of the
    /// slowest link.
    pub fn quorum_check_interval(&self) -> Micros {
        Micros(self.slowest_leader_check_timeout().0 / 2)
    }

    fn slowest_leader_check_timeout(&self) -> Micros {
        self.other_voters()
            .iter()
            .map(|member| self.leader_check_timeout(member))
            .max()
            .unwrap_or_default()
    }

    /// How long this leader keeps asking all followers for a reply before it steps down
    /// (check-quorum). If it advises its followers no number of liveness checks, it waits as long
    /// as a follower's check on the leader would take.
    pub fn quorum_check_duration(&self) -> Micros {
        match self.leader_checks_to_advise() {
            0 => self.longest_leader_check(),
            asked => Micros(self.quorum_check_interval().0 * (asked + 1)),
        }
    }

    /// How long this member's check that `leader` is alive takes, with all its retries.
    pub fn leader_check_duration(&self, leader: Member) -> Micros {
        inquiries_take(self.leader_check_timeout(leader), self.leader_check_attempts())
    }

    /// How long a follower waits for the leader's reply to one liveness check: the measured round
    /// trip plus a margin, or the usual timeout. With few samples the margin is one round trip, not
    /// the two of RFC 6298. An early retry is cheap, and a crash should be noticed quickly anyway.
    fn leader_check_timeout(&self, leader: Member) -> Micros {
        let fixed = self.tuning.resend_timeout();
        let trip = &self.round_trips[leader.rank()];
        let doubled = trip.smoothed().map(|smoothed| smoothed + smoothed);
        let measured = if trip.has_enough_samples() { trip.timeout() } else { doubled };
        let least = Micros(fixed.0 / 2).max(MIN_INQUIRY_TIMEOUT);
        measured
            .unwrap_or(self.default_resend_timeout())
            .max(least)
            .min(self.tuning.heartbeat_interval())
    }
}
