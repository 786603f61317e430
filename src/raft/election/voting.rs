//! Pre-votes and votes, until a candidate becomes the leader (§5.2, §5.4.1). A member that has
//! promised its leader not to vote grants neither (rule R7).

use crate::checks::coverage;
use crate::event::{Disposition, Event, Output, To};
use crate::membership::requests;
use crate::membership::requests::request_membership_change;
use crate::message::pre_vote_kind::PreVoteKind;
use crate::message::{Cause, Message, Position, PreVote, PreVoteReply, Vote, VoteReply, Why};
use crate::node::{Candidacy, Role};
use crate::replication::leader::Leader;
use crate::state::estimate::{MIN_LOSS_PROBABILITY_PPM, delivery_ppm, timeouts_explained_by_loss};
use crate::state::mark::Mark;
use crate::state::{Context, Core};
use crate::tuning::ResendFrom;
use crate::types::{Member, MemberSet, Micros};

/// The most times that a candidate repeats its vote request while no member has replied. The limit
/// is low because all other members may be down.
const MAX_RETRIES_WITHOUT_REPLY: u8 = 3;
/// The most times that a candidate repeats its vote request after some member has replied. The
/// other members' silence may then be due to message loss.
const MAX_RETRIES: u8 = 4;
/// The longest time that a candidate waits for voters that first check whether their leader is
/// alive, in resend timeouts.
const MAX_LEADER_CHECK_RESEND_TIMEOUTS: u64 = 4;

/// Postpones the election until this member is allowed to campaign: its promise not to vote (rule
/// R7), the check of its disk and the quiet period after its start must all have ended. Returns
/// whether the election was postponed.
fn postpone_election(core: &mut Core, now: Micros) -> bool {
    let earliest = core.vote_blocked_until().max(core.startup_silence_until);
    if now < earliest {
        core.marks.add_if(now < core.no_vote_until, Mark::CandidacyPutOffByPromise);
        core.election_at = earliest;
    }
    now < earliest
}

/// Starts an election after the election timeout: asks for pre-votes, or for votes. The election is
/// postponed while this replica's promise not to vote is in force (rule R7).
pub(crate) fn start_election(role: &mut Role, context: &mut Context<'_>) {
    let Context { core, now, .. } = context;
    if core.loss().is_some() {
        // This member must not campaign: as the leader, it could not send the entries that its disk
        // has lost (rule R67).
        return core.reset_election_timer(*now);
    }
    if !core.may_lead() {
        // With a new disk, this member may lack entries that it acknowledged, so it waits until it
        // is readmitted (rule R39).
        core.reset_election_timer(*now);
        if core.is_removed(core.me) {
            // This member's log contains its own removal, but the member does not know whether that
            // entry is committed. Repeating the request makes the leader send the outcome (rule
            // R41).
            let question = PreVoteKind::Remove(core.me);
            request_membership_change(context, question);
        } else {
            requests::send_join_request(context);
        }
        return;
    }
    let in_turn = core.early_candidacy_at.take().is_some_and(|at| *now >= at);
    if postpone_election(core, *now) {
        return;
    }
    // If this election fails, the next one uses this member's own election timeout, and not a
    // longer one that the old leader advised.
    core.marks.add_if(in_turn, Mark::StoodInTurn);
    if core.term_state.advised_timeout > core.tuning.election_timeout_min() {
        core.marks.add(Mark::StatedTimeoutDropped);
        core.term_state.advised_timeout = Micros(0);
    }
    core.reset_election_timer(*now);
    if core.is_only_voter() {
        // A sole voter that is already a candidate keeps its term. It leads only once its vote is
        // synced, and on a slow disk a new term at each timeout would restart that wait for ever.
        if !matches!(role, Role::Candidate(_)) {
            become_candidate(role, context, MemberSet::EMPTY);
        }
        return lead_if_only_voter(role, context);
    }
    // If too few members replied in the last election, this election first asks those that did not
    // reply.
    let reachable_before =
        core.term_state.reachable.filter(|reachable| reachable.len() < core.followers_for_quorum());
    let silent_leader = core.term_state.leader.filter(|leader| !core.is_reachable(*leader));
    // Without pre-votes, this member does not know which members are reachable. If the current term
    // had no leader, its candidate may have failed by asking a crashed member, so all voters are
    // asked.
    let knows_no_peer = !core.tuning.pre_vote && core.term > 0 && core.term_state.leader.is_none();
    let asked = match reachable_before {
        Some(reachable) => unreached_voters(core, reachable, silent_leader),
        None if knows_no_peer => core.other_voters(),
        None => first_voters_to_ask(core, silent_leader),
    };
    if core.tuning.pre_vote {
        core.term_state.reachable = Some(reachable_before.unwrap_or_default());
        let suspect = core.term_state.leader.filter(|_| core.term_state.leader_timed_out);
        let new = new_candidacy(core, *now, asked);
        // The voters reply only after they have checked that the old leader is gone (rule R28).
        // Allow for that delay, estimated from this member's own round trip to the leader.
        let most = Micros(core.default_resend_timeout().0 * MAX_LEADER_CHECK_RESEND_TIMEOUTS);
        let inquiry =
            suspect.map_or(Micros(0), |leader| core.leader_check_duration(leader).min(most));
        // The retry asks the remaining voters. It must come before the next election timeout,
        // because a new election would begin with the same voters as this one.
        let latest = *now + Micros(core.election_at.since(*now).0 / 2);
        let retry_at = new.retry_at.map(|at| (at + inquiry).min(latest));
        *role = Role::PreCandidate(Candidacy {
            reachable_before,
            retry_at,
            silent_leader,
            suspected_leader: suspect,
            ..new
        });
        let term = core.term + 1;
        context.emit(Event::BecamePreCandidate { term });
        send_vote_requests(role, context, asked, Cause::Campaign);
    } else {
        become_candidate(role, context, asked);
    }
}

/// The members that a candidate asks for votes first. If batches go to all followers, all are
/// asked, as in the paper. Otherwise only the f members that a quorum needs are asked, and the rest
/// only on a retry: 2f messages instead of 2(n-1). Members known to be reachable come first, then
/// the next in rank. A leader that has stopped replying (`silent_leader`) is left out, unless a
/// quorum needs it.
fn first_voters_to_ask(core: &Core, silent_leader: Option<Member>) -> MemberSet {
    if !core.tuning.fan_out.is_to_a_quorum() {
        return core.other_voters();
    }
    let count = core.member_count as u8;
    let others = core.other_voters();
    let after = (1..count).map(|distance| Member((core.me.0 + distance) % count));
    let is_asked = |member: &Member| others.contains(*member) && Some(*member) != silent_leader;
    let mut alive: Vec<Member> = after.filter(is_asked).collect();
    alive.sort_by_key(|member| !core.is_reachable(*member));
    let asked: MemberSet = alive.into_iter().take(core.followers_for_quorum()).collect();
    // With two members there is only one other to ask, so it is asked in any case.
    if asked.len() < core.followers_for_quorum() { core.other_voters() } else { asked }
}

/// The voters to ask first after a failed election: those that did not reply in it. The
/// unresponsive old leader is left out if there are others, because this member has just checked
/// whether it is alive (rule R28).
fn unreached_voters(core: &Core, reachable: MemberSet, silent_leader: Option<Member>) -> MemberSet {
    let unreached = core.other_voters().without(reachable);
    let alive = unreached.without(silent_leader.map_or(MemberSet::EMPTY, MemberSet::only));
    if alive.is_empty() { unreached } else { alive }
}

fn new_candidacy(core: &Core, now: Micros, asked: MemberSet) -> Candidacy {
    let timeout = asked.iter().map(|member| core.resend_timeout(member, 1)).max();
    Candidacy {
        granted: MemberSet::only(core.me),
        replied: MemberSet::only(core.me),
        began_at: now,
        retry_at: Some(now + timeout.unwrap_or(core.default_resend_timeout())),
        asked_at: now,
        ..Candidacy::default()
    }
}

/// Enters a new term, votes for itself (§5.2) and asks `asked` for their votes.
fn become_candidate(role: &mut Role, context: &mut Context<'_>, asked: MemberSet) {
    let term = context.core.term + 1;
    let (silent_leader, suspect) = match role {
        Role::PreCandidate(asking) => (asking.silent_leader, asking.suspected_leader),
        _ => (None, None),
    };
    *role = Role::Candidate(Candidacy {
        silent_leader,
        suspected_leader: suspect,
        transferred_by: context.core.term_state.transferred_by,
        ..new_candidacy(context.core, context.now, asked)
    });
    context.core.reset_election_timer(context.now);
    context.start_term(term);
    context.core.term_state.voted_for = Some(context.core.me);
    context.emit(Event::BecameCandidate { term });
    send_vote_requests(role, context, asked, Cause::Campaign);
}

fn send_vote_requests(role: &Role, context: &mut Context<'_>, asked: MemberSet, cause: Cause) {
    let term = context.core.term;
    let last = context.core.log.last();
    let message = match role {
        Role::PreCandidate(_) => {
            Message::PreVote(PreVote { term: term + 1, last, cause, question: 0 })
        }
        _ => Message::Vote(Vote { term, last, cause }),
    };
    if asked == context.core.peers() && cause == Cause::Campaign {
        context.out.push(Output::Send { to: To::Everyone, message, why: Why::Own(cause) });
        return;
    }
    asked.iter().for_each(|member| context.send(member, message.clone()));
}

/// How often a candidate repeats its vote request: as often as the message loss rate that the last
/// leader reported can explain a missing reply, and at least once. `is_silent` means that no voter
/// has replied yet.
fn max_retries(core: &Core, is_silent: bool) -> u8 {
    let most = if is_silent { MAX_RETRIES_WITHOUT_REPLY } else { MAX_RETRIES };
    let by_loss = |loss_ppm| {
        let questions =
            timeouts_explained_by_loss(delivery_ppm(loss_ppm, 2), MIN_LOSS_PROBABILITY_PPM);
        (questions - 1).clamp(1, most)
    };
    core.reported_loss_ppm.map_or(most, by_loss)
}

/// Repeats the request to the voters that have not replied, if a retry is due. One lost datagram
/// must not fail an election.
pub(crate) fn maybe_retry(role: &mut Role, context: &mut Context<'_>) {
    let Context { core, now, .. } = &context;
    // A quorum has just answered the pre-vote, so it is reachable.
    let was_answered = matches!(role, Role::Candidate(_)) && core.tuning.pre_vote;
    let (Role::PreCandidate(candidacy) | Role::Candidate(candidacy)) = role else {
        return;
    };
    if candidacy.retry_at.is_none_or(|at| *now < at) {
        return;
    }
    let is_new = |reachable| candidacy.replied.without(reachable).len() > 1;
    if candidacy.reachable_before.is_some_and(|reachable| !is_new(reachable)) {
        // No new member has replied since the last failed election.
        candidacy.retry_at = None;
        return context.mark(Mark::RepeatedCandidacyEnded);
    }
    let is_silent = !was_answered && candidacy.replied.len() == 1;
    let most = max_retries(core, is_silent);
    candidacy.retries += 1;
    candidacy.asked_at = *now;
    let next = *now + Micros(core.default_resend_timeout().0 << candidacy.retries);
    // Stop retrying when the next election is due.
    let is_last = candidacy.retries >= most || next >= core.election_at;
    candidacy.retry_at = (!is_last).then_some(next);
    let gave_up = candidacy.retry_at.is_none();
    let mut silent = core.other_voters().without(candidacy.replied);
    // The old leader has just failed to answer a liveness check, so retries skip it. It is asked
    // only if a quorum needs its vote, or on the last retry, by which time it may have stepped
    // down.
    if let Some(leader) = candidacy.silent_leader.filter(|_| !gave_up) {
        let other_silent = silent.without(MemberSet::only(leader));
        if other_silent.len() + candidacy.granted.len() > core.followers_for_quorum() {
            silent = other_silent;
        }
    }
    send_vote_requests(role, context, silent, Cause::Retry);
}

/// Replies whether this replica would vote for the sender. A pre-vote changes no state except the
/// time of this replica's own election (rules R18 and R25).
pub(crate) fn on_pre_vote(
    role: &mut Role,
    context: &mut Context<'_>,
    from: Member,
    request: PreVote,
) -> Disposition {
    let seems_not_to_know = request.takes_in().is_none() && context.core.is_non_member(from);
    // A pre-vote message can also carry a request to remove another member. The sender of such a
    // request is not reported to the leader, or two removed members would report each other without
    // end.
    let is_report = request.takes_out().is_some_and(|member| member != from);
    // If the caller manages the membership, the caller also notifies the removed members.
    let can_ask_leader =
        context.core.term_state.leader.is_some() && !context.core.policies.caller_decides_members();
    if seems_not_to_know && !is_report && can_ask_leader {
        // The sender was removed from the cluster, but seems not to know. Only the leader can tell
        // it, and the sender may never contact the leader, so this member asks the leader to do so
        // (rule R41).
        request_membership_change(context, PreVoteKind::Remove(from));
    }
    let core = &mut context.core;
    if matches!(request.asks(), Some(PreVoteKind::Vote | PreVoteKind::Inquiry(_))) {
        core.mark_reachable(from);
    }
    let promised = core.is_vote_blocked(context.now);
    let ahead = request.term > core.term;
    let up_to_date = !is_candidate_log_behind(core, request.last);
    let is_election = !matches!(role, Role::Leader(_)) && request.cause != Cause::Inquiry;
    if is_election && !core.may_answer_candidate(request.last) {
        // This member may not vote for the candidate, because its own disk is new or has lost
        // entries (rules R39, R67). It sends no reply, since a refusal would suggest that a leader
        // or a better candidate exists.
        return Disposition::Stale;
    }
    let may = is_election && !promised;
    let first = has_priority_over_candidate(role, core, context.now, from, request.last);
    let granted = may && ahead && up_to_date && !first;
    if is_election && !granted {
        coverage::on_refused_pre_vote(core, context.now, request);
    }
    answer_pre_vote(context, from, request, granted);
    if granted {
        yield_to_candidate(role, context, from);
        return Disposition::Accepted;
    }
    if may && !up_to_date {
        schedule_early_election(role, context, from);
    }
    Disposition::Rejected
}

/// Whether a log that ends in `last` is less up to date than this member's log (§5.4.1).
pub(crate) fn is_candidate_log_behind(core: &Core, last: Position) -> bool {
    last < core.log.last()
}

/// Refuses a pre-vote.
pub(crate) fn refuse_pre_vote(context: &mut Context<'_>, from: Member, request: PreVote) {
    if context.core.policies.has_streams() {
        context.core.term_state.refused_pre_vote = Some((from, request));
    }
    answer_pre_vote(context, from, request, false);
}

/// Handles the last refused pre-vote again after a leadership transfer. The successor's pre-vote
/// may have overtaken the append that announced the transfer, and would not be repeated before the
/// next election timeout (rule R38).
pub(crate) fn reconsider_pre_vote(role: &mut Role, context: &mut Context<'_>) {
    let refused = context.core.term_state.refused_pre_vote.take();
    if let Some((from, request)) =
        refused.filter(|(_, it)| !is_candidate_log_behind(context.core, it.last))
    {
        on_pre_vote(role, context, from, request);
    }
}

fn answer_pre_vote(context: &mut Context<'_>, from: Member, request: PreVote, granted: bool) {
    let term = context.core.term;
    let campaign_term = request.term;
    let cause = request.cause;
    let reply = PreVoteReply {
        term,
        campaign_term,
        granted,
        cause,
        leader: context.core.term_state.leader,
    };
    context.send(from, Message::PreVoteReply(reply));
}

/// Whether this pre-candidate has priority over `other`, whose log ends at `last` (rule R25). The
/// longer log wins, then the lower rank.
fn has_priority_over_candidate(
    role: &Role,
    core: &Core,
    now: Micros,
    other: Member,
    last: Position,
) -> bool {
    match role {
        Role::PreCandidate(candidacy) => {
            let may_be_answered = now < candidacy.asked_at + core.default_resend_timeout();
            let is_asking = candidacy.retry_at.is_some() || may_be_answered;
            is_asking && (core.log.last(), other) > (last, core.me)
        }
        _ => false,
    }
}

/// Lets `other` try first after granting its pre-vote (rule R25). If this replica must start an
/// election later, the attempt of `other` counts as a failed election (rule R28).
fn yield_to_candidate(role: &mut Role, context: &mut Context<'_>, other: Member) {
    let core = &mut context.core;
    core.term_state.reachable.get_or_insert_default().insert(other);
    if matches!(role, Role::PreCandidate(_)) {
        context.mark(Mark::PreCandidateYielded);
        *role = Role::Follower;
    }
    // Cancel this member's check on the leader, unless a deferred pre-vote waits for its result.
    // Otherwise the check would time out and start a competing election.
    context.core.term_state.leader_check.take_if(|inquiry| inquiry.deferred_pre_votes.is_empty());
    context.core.defer_election(context.now);
}

/// Schedules an early election, after this member has refused a pre-vote only because the log of
/// `from` is too short to win (rule R18). Several members may do so at once, so they campaign in
/// the order of their ranks, to avoid split votes (rule R25).
pub(crate) fn schedule_early_election(role: &mut Role, context: &mut Context<'_>, from: Member) {
    let is_free = match role {
        Role::Follower => true,
        Role::PreCandidate(candidacy) => candidacy.retry_at.is_none(),
        _ => false,
    };
    if !is_free {
        return;
    }
    let core = &mut context.core;
    let before = core.voters_campaigning_first(from);
    if before == 0 {
        context.mark(Mark::StoodAtOnce);
        return start_election(role, context);
    }
    let at = context.now + Micros(before * core.delay_between_campaigns().0);
    let earlier = core.early_candidacy_at.map_or(at, |other| other.min(at));
    core.early_candidacy_at = Some(earlier);
}

/// Remembers a candidate that is no longer a member, so that a leader tells it of its removal (rule
/// R41). Without pre-votes, the candidate may have a higher term than this leader. Its reply to the
/// notice then deposes this leader, and the next leader sends the notice instead.
pub(crate) fn note_removed_candidate(role: &mut Role, core: &mut Core, from: Member) {
    if !core.is_non_member(from) {
        return;
    }
    core.removed_candidate = Some(from);
    if let Role::Leader(leader) = role {
        leader.schedule_removal_notice(from);
    }
}

/// Handles RequestVote (§5.2, §5.4.1). The caller has checked that the request is of the current
/// term, and that this member has not promised a leader to withhold its vote.
pub(crate) fn on_vote(context: &mut Context<'_>, from: Member, request: Vote) -> Disposition {
    let core = &mut context.core;
    if !core.may_answer_candidate(request.last) {
        return Disposition::Stale;
    }
    let free = core.term_state.voted_for.is_none_or(|candidate| candidate == from);
    if !free || core.term_state.leader.is_some() || is_candidate_log_behind(core, request.last) {
        return refuse_vote(context, from, request.cause);
    }
    let term = core.term;
    let heard_commit = core.highest_known_commit;
    if core.term_state.voted_for.is_none() {
        core.term_state.voted_for = Some(from);
        // Only the first request resets the election timer. Otherwise duplicates of the request
        // could keep delaying this member's own election (rule R21).
        core.reset_election_timer(context.now);
        context.emit(Event::Voted { candidate: from, term });
    }
    let reply = VoteReply { term, granted: true, heard_commit, cause: request.cause };
    context.send(from, Message::VoteReply(reply));
    Disposition::Accepted
}

/// Refuses a vote.
pub(crate) fn refuse_vote(context: &mut Context<'_>, from: Member, cause: Cause) -> Disposition {
    let term = context.core.term;
    let heard_commit = context.core.highest_known_commit;
    let reply = VoteReply { term, granted: false, heard_commit, cause };
    context.send(from, Message::VoteReply(reply));
    Disposition::Rejected
}

/// Handles a pre-vote reply. With a quorum, the election starts. It first asks the members that
/// granted the pre-vote.
pub(crate) fn on_pre_vote_reply(
    role: &mut Role,
    context: &mut Context<'_>,
    from: Member,
    reply: PreVoteReply,
) -> Disposition {
    let candidacy = match role {
        Role::PreCandidate(asking) if reply.campaign_term == context.core.term + 1 => asking,
        _ => {
            context.mark(Mark::AnswerToOldCampaign);
            return Disposition::Stale;
        }
    };
    let is_new = !candidacy.granted.contains(from);
    record_vote_reply(context, candidacy, from, reply.granted, reply.cause);
    if !reply.granted {
        // Either a leader is alive, or the voter has a longer log and will start an election.
        context.mark(Mark::PreCandidateWaited);
        candidacy.retry_at = None;
    }
    if reply.granted && candidacy.reachable_before.is_some() && candidacy.retries == 0 {
        // This voter was silent in the last election. With the voters that did reply then, it may
        // complete a quorum, so ask those again now.
        candidacy.retry_at = Some(context.now);
    } else if reply.granted && is_new && candidacy.retry_at.is_none() {
        // The grant arrived after the last retry, because the voter had to wait until its promise
        // not to vote expired. The other voters' promises may have expired too, so ask them once
        // more.
        context.mark(Mark::AskedAgainAfterLateYes);
        candidacy.retries = MAX_RETRIES - 1;
        candidacy.retry_at = Some(context.now + context.core.default_resend_timeout());
    }
    if candidacy.granted.len() > context.core.followers_for_quorum() {
        // A delayed append of the old leader may have arrived during the pre-vote. It does not end
        // the pre-vote (rule R21), but by accepting it this member has promised not to campaign for
        // a while (rule R7).
        if postpone_election(context.core, context.now) {
            *role = Role::Follower;
            return Disposition::Accepted;
        }
        let mut asked = candidacy.granted;
        asked.remove(context.core.me);
        // With a stream transport, ask all voters: a vote needs an fsync, so a member with a
        // stalled disk grants pre-votes but no votes (rule R54).
        if !context.core.tuning.fan_out.is_to_a_quorum() || context.core.policies.has_streams() {
            asked = context.core.other_voters();
        }
        become_candidate(role, context, asked);
    }
    Disposition::Accepted
}

/// Handles a reply to RequestVote.
pub(crate) fn on_vote_reply(
    role: &mut Role,
    context: &mut Context<'_>,
    from: Member,
    reply: VoteReply,
) -> Disposition {
    let Role::Candidate(candidacy) = role else {
        context.mark(Mark::AnswerToOldCampaign);
        return Disposition::Stale;
    };
    record_vote_reply(context, candidacy, from, reply.granted, reply.cause);
    let core = &mut context.core;
    core.highest_known_commit = core.highest_known_commit.max(reply.heard_commit);
    // Count the unresponsive former leader as a refusal. A stream transport loses no request, so
    // its silence means that it will not vote.
    let is_one_gone = core.policies.has_streams()
        && candidacy.suspected_leader.is_some_and(|leader| core.other_voters().contains(leader));
    let refused = candidacy.replied.without(candidacy.granted).len() + usize::from(is_one_gone);
    if candidacy.granted.len() > core.followers_for_quorum() {
        become_leader(role, context);
    } else if core.other_voters().len() - refused < core.followers_for_quorum()
        && core.tuning.pre_vote
    {
        retry_after_split_vote(role, context);
    } else if !reply.granted && candidacy.retries == 0 {
        // One of the asked voters will not grant its vote, so the other voters are asked too.
        core.marks.add(Mark::OthersAskedForVotes);
        candidacy.retry_at = Some(context.now);
    }
    Disposition::Accepted
}

/// Records a voter's reply. Also samples the round-trip time, if the reply certainly answers the
/// first request and not a retry.
fn record_vote_reply(
    context: &mut Context<'_>,
    candidacy: &mut Candidacy,
    from: Member,
    granted: bool,
    cause: Cause,
) {
    if !context.core.other_voters().contains(from) {
        return;
    }
    if cause == Cause::Campaign && !candidacy.replied.contains(from) {
        let core = &mut context.core;
        core.round_trips[from.rank()].sample(candidacy.began_at, context.now, 2);
        // Before the cluster's first leader, voters reply without delay, because none has promised
        // to withhold its vote. A slow reply then shows a slow network, so its round trip becomes
        // the default for unmeasured links.
        let trip = context.now.since(candidacy.began_at);
        let is_new = core.reported_loss_ppm.is_none() && trip > core.default_resend_timeout();
        if is_new && core.tuning.resend_from == ResendFrom::RoundTrip {
            core.adopt_round_trip(trip);
        }
    }
    candidacy.replied.insert(from);
    context.core.mark_reachable(from);
    candidacy.suspected_leader = candidacy.suspected_leader.filter(|leader| *leader != from);
    if granted {
        candidacy.granted.insert(from);
    }
}

/// The votes are split, so this candidate cannot win. A quorum had no leader a moment ago, so it
/// tries again soon, without waiting for an election timeout (rule R25).
fn retry_after_split_vote(role: &mut Role, context: &mut Context<'_>) {
    let core = &mut context.core;
    core.marks.add(Mark::SplitVoteGivenUp);
    let timeout = core.default_resend_timeout().0;
    core.election_at = context.now + Micros(core.random.between(timeout, 6 * timeout));
    *role = Role::Follower;
}

/// Makes the cluster's only voter the leader, once its vote for itself is synced. If it led
/// earlier, it could promote another member, forget its vote in a power loss, and vote for that
/// member in the same term (rule R35).
pub(crate) fn lead_if_only_voter(role: &mut Role, context: &mut Context<'_>) {
    let Core { persistence, term, term_state, .. } = &*context.core;
    let is_stored =
        persistence.as_ref().is_none_or(|it| it.is_hard_state_synced(*term, term_state.voted_for));
    if matches!(role, Role::Candidate(_)) && context.core.is_only_voter() && is_stored {
        become_leader(role, context);
    }
}

/// Makes the candidate the leader.
fn become_leader(role: &mut Role, context: &mut Context<'_>) {
    let Role::Candidate(Candidacy { suspected_leader, transferred_by, .. }) = *role else {
        unreachable!("only a candidate becomes the leader");
    };
    let term = context.core.term;
    let heard_commit = context.core.highest_known_commit;
    assert!(context.core.loss().is_none(), "a member leads without its lost entries (rule R67)");
    let opened = context.core.log.last_index() + 1;
    context.emit(Event::BecameLeader { term, heard_commit, opened });
    context.core.term_state.leader = Some(context.core.me);
    *role = Role::Leader(Box::new(Leader::begin_term(context, suspected_leader, transferred_by)));
}
