//! How a leader adds members (rules R39, R40), removes them (R41), resends the log to a damaged one
//! (R67) and transfers leadership (R38).

use crate::event::Disposition;
use crate::log::configuration::Configuration;
use crate::message::pre_vote_kind::LossReport;
use crate::message::{Cause, Position, Route, Transfer};
use crate::replication::leader::{AppendPlan, Leader};
use crate::replication::lease::Lease;
use crate::replication::progress::{Progress, SentRound};
use crate::state::mark::Mark;
use crate::state::{Context, Core};
use crate::types::{Index, Member, MemberSet, Micros};

/// After this many consecutive timeouts a learner is suspected and probed less often.
const MAX_LEARNER_TIMEOUTS: u8 = 5;

impl Leader {
    /// Makes `member` the learner. `joined_in` is the incarnation in which that member first
    /// started with its new disk. There is only one learner at a time, so the leader may ignore the
    /// request. A member therefore repeats the request until it knows that it is a voter.
    pub fn add_learner(&mut self, context: &mut Context<'_>, member: Member, joined_in: u32) {
        let Some((_, members)) = self.committed_configuration(context.core) else {
            return;
        };
        let next = members.taking_in(member, joined_in);
        if members.since(member) < joined_in && context.core.has_enough_voters(&next) {
            context.mark(Mark::LearnerBegun);
            let first_valid_round = self.rounds.newest + 1;
            let progress = Progress::new(1, context.now);
            self.progress[member.rank()] = Progress { first_valid_round, ..progress };
            self.append_configuration(context, &next);
        }
    }

    /// Forgets which entries `member` has acknowledged, because it has lost some.
    pub fn forget_log_of(&mut self, member: Member) {
        self.progress[member.rank()].forget_log(self.batched_through + 1, self.rounds.newest + 1);
    }

    /// Handles a follower's report that its disk has lost entries. The leader forgets that
    /// follower's acknowledgements, and replies with the last entry that it has sent to any
    /// follower, which bounds what was lost.
    pub fn on_loss_report(
        &mut self,
        context: &mut Context<'_>,
        member: Member,
        report: LossReport,
    ) -> Disposition {
        // The configuration may still list an earlier member under the sender's rank. The sender
        // must not be counted in that member's place.
        let (_, members) = context.core.configuration(Index::MAX);
        if members.since(member) != report.joined_in {
            return Disposition::Stale;
        }
        let last = self.batched_through;
        self.forget_log_of(member);
        let plan = AppendPlan {
            route: Route::direct(member),
            first: last + 1,
            last,
            cause: Cause::Inquiry,
            wants_answer: true,
            question: report.encode_answer(),
        };
        self.send_append(context, plan);
        self.maybe_add_receivers(context);
        Disposition::Accepted
    }

    /// The latest configuration and its index, if a membership change is allowed now. The term's
    /// first entry and the previous change must be committed (rule R40).
    pub fn committed_configuration(&self, core: &Core) -> Option<(Index, Configuration)> {
        let found = core.configuration(Index::MAX);
        (core.commit >= self.noop_index.max(found.0)).then_some(found)
    }

    /// Appends a new configuration to the log.
    pub fn append_configuration(&mut self, context: &mut Context<'_>, next: &Configuration) {
        if context.core.is_only_voter() {
            // Check-quorum starts when there is a second voter.
            self.lease = Lease::new(context.now);
        }
        self.propose(context, next.encode());
        context.emit(next.event());
        let core = &context.core;
        self.heartbeat_receivers =
            core.other_voters().iter().take(core.followers_for_quorum()).collect();
        // The change may have removed a voter. The read lease must no longer rely on that member's
        // promise not to vote.
        self.limit_lease_to_current_voters(core);
    }

    /// Handles an acknowledgement from a member that is not a voter: `from` has accepted `round` up
    /// to `through`, but its copy does not count towards a quorum yet.
    pub fn on_non_voter_ack(
        &mut self,
        context: &mut Context<'_>,
        from: Member,
        round: &SentRound,
        through: Index,
    ) -> Disposition {
        if context.core.log.members().is_none_or(|members| members.learner != Some(from)) {
            // A removed member that acknowledges these entries knows of its removal now.
            self.removed_member.take_if(|member| *member == from);
            self.on_log_lost(context, from);
            return Disposition::Stale;
        }
        self.progress[from.rank()].stream.record_alive(context.now);
        let is_new = self.record_ack(context, round, MemberSet::only(from), through);
        self.update_non_voter(context);
        if is_new { Disposition::Accepted } else { Disposition::Duplicate }
    }

    /// The learner or removed member that the leader must send an append to next, and when. There
    /// is none until the latest configuration and the term's first entry are committed (rule R40).
    fn next_non_voter(&self, core: &Core) -> Option<(Micros, Member)> {
        let (index, found) = core.log.configuration(Index::MAX)?;
        let removed_member = self.removed_member.filter(|member| !found.has(*member));
        let is_settled = core.commit >= self.noop_index.max(*index);
        let member = found.learner.or(removed_member).filter(|_| is_settled)?;
        let overdue = self.overdue_at(core, member, false);
        let progress = &self.progress[member.rank()];
        let has_all = progress.next > self.batched_through && progress.knows_commit_of(core.commit);
        let stays = found.learner == Some(member) && !core.may_promote(member, found);
        let is_idle = progress.needs_snapshot || (stays && has_all);
        let idle_until = is_idle.then(|| progress.last_sent_at + core.tuning.heartbeat_interval());
        Some((overdue.or(idle_until).unwrap_or_default(), member))
    }

    /// When the learner, or a removed member that must be notified, needs its next append.
    pub fn non_voter_due_at(&self, core: &Core) -> Micros {
        self.next_non_voter(core).map_or(Micros::NEVER, |(at, _)| at)
    }

    /// Sends missing entries to the learner, or to a removed member that must be notified. Promotes
    /// a learner that has nearly caught up.
    pub fn update_non_voter(&mut self, context: &mut Context<'_>) {
        if context.core.policies.has_streams() {
            self.stream_to_learner(context);
        }
        let Some((_, member)) =
            self.next_non_voter(context.core).filter(|(at, _)| context.now >= *at)
        else {
            return;
        };
        let Some((index, found)) = context.core.log.configuration(Index::MAX) else {
            return;
        };
        let index = *index;
        let is_learner = found.learner == Some(member);
        let progress = &mut self.progress[member.rank()];
        if let Some(pending) = &mut progress.pending_reply {
            pending.attempts = pending.attempts.saturating_add(1);
            pending.waiting_since = context.now;
            pending.resend_round = self.rounds.newest + 1;
            if pending.attempts <= MAX_LEARNER_TIMEOUTS {
                return self.resend_to(context, &[member]);
            }
            if !is_learner {
                progress.pending_reply = None;
                self.removed_member = None;
                return;
            }
            self.mark_suspected(context, member);
            return self.probe(context, member, Cause::Probe);
        }
        if !is_learner {
            return self.send_removal_notice(context, member, index);
        }
        // Promote the learner only after it was sent the commit of the entry that admitted it.
        // Until it knows of that commit, it refuses to vote.
        let lag = context.core.tuning.lag_most_entries;
        let is_ready =
            progress.knows_commit_of(index) && progress.matched + lag >= self.batched_through;
        // The learner must also have acknowledged that commit index, which shows that it will still
        // know it after a restart (rule R40).
        let is_admitted = progress.stream.known_commit >= index;
        if is_ready && is_admitted && context.core.may_promote(member, found) {
            self.promote(context, &found.taken_in());
        } else {
            self.send_append_to(context, member, Cause::CatchUp, true);
        }
    }

    fn promote(&mut self, context: &mut Context<'_>, next: &Configuration) {
        context.mark(Mark::LearnerTakenIn);
        self.append_configuration(context, next);
    }

    /// Keeps the learner's window of in-flight appends full. Under load a distant learner always
    /// has unacknowledged appends, so it is promoted as soon as nearly all entries have been sent
    /// to it.
    fn stream_to_learner(&mut self, context: &mut Context<'_>) {
        let learner = context.core.log.members().and_then(|members| members.learner);
        let Some(member) = learner.filter(|member| self.progress[member.rank()].is_healthy())
        else {
            return;
        };
        let Some((index, members)) = self.committed_configuration(context.core) else { return };
        self.fill_window(context, member);
        let progress = &self.progress[member.rank()];
        let keeps_up = !self.needs_catch_up(context.core, member) && !progress.stream.is_stalled;
        // The learner must have synced its admission, or it could not vote after a restart (rule
        // R40).
        let is_admitted = progress.stream.known_commit >= index;
        if keeps_up && is_admitted && context.core.may_promote(member, &members) {
            self.promote(context, &members.taken_in());
        }
    }

    /// Appends a configuration without `member`, or notifies the member again if it is already
    /// removed. `known` is the end of the requester's log. A request from a log that lacks the
    /// latest configuration removes no member, because it may be a delayed duplicate from before
    /// the member rejoined.
    pub fn remove_member(&mut self, context: &mut Context<'_>, member: Member, known: Position) {
        let core = &context.core;
        let Some((index, members)) = self.committed_configuration(core) else {
            return;
        };
        let is_new = known.index >= index && core.log.holds(known);
        let next = members.without(member).filter(|next| is_new && core.has_enough_voters(next));
        if let Some(next) = &next {
            context.mark(Mark::MemberLetGo);
            self.append_configuration(context, next);
        }
        if next.is_some() || !members.has(member) {
            self.schedule_removal_notice(member);
        }
    }

    /// Schedules a message that tells `member` of its removal. The member may have missed an
    /// earlier such message.
    pub fn schedule_removal_notice(&mut self, member: Member) {
        self.removed_member = Some(member);
        self.progress[member.rank()].sent_commit = 0;
    }

    /// Sends the removed `member` the log up to its removal at `index`, unless it already knows
    /// that the removal is committed. If the member does not reply, it is notified when it next
    /// asks for a vote.
    pub fn send_removal_notice(&mut self, context: &mut Context<'_>, member: Member, index: Index) {
        if self.progress[member.rank()].knows_commit_of(index) {
            self.removed_member = None;
        } else {
            self.send_append_to(context, member, Cause::CatchUp, true);
        }
    }

    /// Transfers leadership: sends each follower a last append, which releases the follower from
    /// its promise not to vote (rule R38). The most up-to-date of `members` becomes the successor.
    /// The caller must then step down. Returns false, and sends nothing, if `members` is empty.
    pub fn transfer_leadership(&mut self, context: &mut Context<'_>, members: MemberSet) -> bool {
        let matched = |member: &Member| self.progress[member.rank()].matched;
        let Some(successor) = members.iter().max_by_key(matched) else {
            return false;
        };
        // The successor gets its append last, so that the other followers are already released from
        // their promises not to vote when it campaigns.
        let last = context.core.log.last_index();
        let lacks_from = matched(&successor) + 1;
        for member in context.core.other_voters().without(MemberSet::only(successor)).iter() {
            self.send_transfer(context, member, last + 1, Transfer::Release);
        }
        self.send_transfer(context, successor, lacks_from, Transfer::StartElection);
        true
    }

    /// Sends `member` the last append, with all entries from `first` on (`Append::transfer`).
    fn send_transfer(
        &mut self,
        context: &mut Context<'_>,
        member: Member,
        first: Index,
        transfer: Transfer,
    ) {
        let route = Route::direct(member);
        let last = context.core.log.last_index();
        let cause = Cause::Campaign;
        let wants_answer = transfer == Transfer::StartElection;
        let what = AppendPlan { route, first, last, cause, wants_answer, question: 0 };
        self.send_append(context, what);
    }
}
