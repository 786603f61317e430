//! The second half of replication on the leader: accept replies, find the index that a quorum
//! holds, and commit (§5.3, §5.4.2). Reads wait for the same replies (rules R9, R10).

use super::leader::{Leader, QuorumCheck};
use super::progress::SentRound;
use crate::event::{Disposition, Event, Output, Ticket};
use crate::message::{AppendReply, Cause, Refusal, Repeated};
use crate::state::mark::Mark;
use crate::state::{Context, Core};
use crate::tuning::Reads;
use crate::types::{Index, Member, MemberSet, Micros, Round};

/// A follower that still refuses acknowledged entries after this many timeouts has lost them. A
/// single refusal may just be a reordered message.
const TIMEOUTS_UNTIL_LOG_LOST: u8 = 3;

impl Leader {
    /// Handles a reply of the current term. Its round must be known, its members must have received
    /// that round, and its entries must be in this log (rule R13).
    pub fn on_append_reply(
        &mut self,
        context: &mut Context<'_>,
        from: Member,
        reply: &AppendReply,
    ) -> Disposition {
        // The leader remembers only its latest rounds of appends, but a distant follower may be
        // thousands of rounds behind. On a stream nothing is resent, so such a follower's replies
        // must count anyway.
        let is_stream = context.core.policies.has_streams() && reply.members.len() <= 1;
        let round = match self.rounds.get(reply.round) {
            Some(round) => Some(*round),
            None if is_stream => self.rounds.placeholder_for_old_round(reply.round, from),
            None => None,
        };
        let Some(round) = round else { return Disposition::Stale };

        let repeated =
            reply.repeated.map(|repeated| (repeated, self.rounds.get(repeated.round).copied()));
        let was_asked = round.members.contains(from) && reply.members.is_subset_of(round.members);
        if !was_asked || reply.through > context.core.log.last_index() {
            return Disposition::Implausible;
        }
        if let Some((repeated, round)) = repeated
            && !self.is_plausible_repeat(context.core, repeated, round)
        {
            return Disposition::Implausible;
        }

        if round.number > self.progress[from.rank()].last_replied_round {
            for member in reply.members.iter().chain([from]) {
                let trip = &mut context.core.round_trips[member.rank()];
                trip.sample(round.sent_at, context.now, round.hops + 1);
            }
        }

        // A reply that names no accepting member and is no rejection comes from a learner. The
        // learner has the entries, but does not count towards a quorum (rule R39).
        if reply.members.is_empty() && reply.refusal.is_none() {
            return self.on_non_voter_ack(context, from, &round, reply.through);
        }

        self.progress[from.rank()].stream.record_alive(context.now);
        let was_suspect = self.progress[from.rank()].is_suspected;
        let mut moved = self.record_ack(context, &round, reply.members, reply.through);
        if let Some((repeated, Some(original))) = repeated {
            // The reply also repeats other followers' acknowledgement of another append. Credit
            // them with that append's round, because they never received this one (rule R32).
            let Repeated { members, through, .. } = repeated;
            moved |= self.record_ack(context, &original, members, through);
            self.apply_repeated_ack(&round, reply.through);
        }
        let refused =
            reply.refusal.is_some_and(|refusal| self.on_rejection(context, from, &round, refusal));

        self.advance_quorum(context);
        if was_suspect && !self.progress[from.rank()].is_suspected {
            self.probe_suspected_followers(context);
        }
        self.maybe_add_receivers(context);
        self.maybe_catch_up(context);
        self.update_non_voter(context);
        self.maybe_schedule_next_batch(context);

        match (reply.refusal.is_some(), moved || refused) {
            (true, true) => Disposition::Rejected,
            (false, true) => Disposition::Accepted,
            (_, false) => Disposition::Duplicate,
        }
    }

    /// Whether this leader can have sent the append that `repeated` acknowledges. `round` is the
    /// acknowledged round, if the leader still remembers it.
    fn is_plausible_repeat(
        &self,
        core: &Core,
        repeated: Repeated,
        round: Option<SentRound>,
    ) -> bool {
        repeated.through <= core.log.last_index()
            && repeated.round <= self.rounds.newest
            && round.is_none_or(|round| repeated.members.is_subset_of(round.members))
    }

    /// Records that `members` accepted `round` and hold the log up to `through`. Returns whether
    /// that is new.
    pub fn record_ack(
        &mut self,
        context: &mut Context<'_>,
        round: &SentRound,
        members: MemberSet,
        through: Index,
    ) -> bool {
        let mut moved = false;
        let mut expected = 0;
        for member in members.iter() {
            let progress = &mut self.progress[member.rank()];
            // Ignore an acknowledgement of an append from before the member lost its disk, because
            // the member no longer has those entries (rule R39).
            if round.number < progress.first_valid_round {
                continue;
            }

            let was_suspect = progress.is_suspected;
            if round.number > progress.acked_round {
                moved = true;
                // A timeout of a follower that is suspected to be down is not counted as a lost
                // message, so its reply is not counted as a delivered one either.
                if !was_suspect {
                    progress.loss.record_delivered(2);
                    expected += 1;
                }
            }

            let sent = progress.next;
            let was_asked = progress.pending_reply.is_some();
            moved |= progress.record_ack(round, through, context.now);
            progress.stream.on_accepted(round.number, through);
            if context.core.policies.has_streams() {
                // The entries that are not acknowledged yet are still in flight, or wait for the
                // follower's fsync.
                progress.next = progress.next.max(sent);
                let is_last = was_asked && progress.pending_reply.is_none();
                progress.stream.on_acknowledged(progress.matched, is_last);
            }

            if was_suspect && !progress.is_suspected {
                context.emit(Event::Trusted { member });
            }
        }

        if expected > 0 {
            // A reply proves that the append reached each follower of the chain, and that the reply
            // arrived too.
            self.loss.record_delivered(expected + 1);
        }
        moved
    }

    /// Handles the end of the leader's own fsync. The leader's copy of the synced entries now
    /// counts towards a quorum (rule R35).
    pub fn on_own_sync(&mut self, context: &mut Context<'_>) {
        self.is_own_sync_late = false;
        self.advance_quorum(context);
        self.maybe_schedule_next_batch(context);
    }

    /// Updates the read lease and the commit index after an acknowledgement, and then releases the
    /// waiting reads. Reads come last, so that they see the newly committed entries (rule R2).
    fn advance_quorum(&mut self, context: &mut Context<'_>) {
        let core = &context.core;
        let round = core.reached_by_quorum(|m| self.progress[m.rank()].acked_round);
        let began_at = core.reached_by_quorum(|m| self.progress[m.rank()].acked_round_sent_at.0);
        let matched = self.quorum_match_index(core);
        let lease = core.reached_by_quorum(|m| self.progress[m.rank()].lease_until.0);

        if self.lease.renew(round, Micros(began_at), context.now) {
            self.waiting_since = None;
            self.needs_quorum_contact = false;
            self.quorum_check = QuorumCheck::default();
        }
        self.lease.extend(Micros(lease));

        self.maybe_commit(context, matched);
        self.release_reads(context);
        self.update_waiting_since(context.core, context.now);
    }

    /// The last index that a quorum holds. Until the leader's own copy is synced, one more follower
    /// is needed (rule R35).
    fn quorum_match_index(&self, core: &Core) -> Index {
        let needed = core.followers_for_quorum();
        let held_by = |others| core.kth_largest(others, |m| self.progress[m.rank()].matched);
        let matched = held_by(needed);
        let own = core.own_match_index();

        if core.is_only_voter() {
            own
        } else if own >= matched {
            matched
        } else {
            own.max(held_by(needed + 1))
        }
    }

    /// Commits up to `matched`, the index that a quorum holds, if that entry is of the leader's own
    /// term. Older entries are never committed by counting replicas alone (§5.4.2, figure 8).
    fn maybe_commit(&mut self, context: &mut Context<'_>, matched: Index) {
        let term = context.core.term;
        let own_term = context.core.log.term_at(matched) == Some(term);
        context.mark_if(!own_term && matched > context.core.commit, Mark::OldTermNotCounted);
        if !own_term || !context.commit_through(matched) {
            return;
        }

        while self.batches.front().is_some_and(|last| *last <= matched) {
            self.batches.pop_front();
        }
        self.commit_unannounced = context.core.tuning.eager_commit;
    }

    /// Schedules the entries that a full pipeline held back.
    fn maybe_schedule_next_batch(&mut self, context: &Context<'_>) {
        if self.flush_at.is_none() && self.batched_through < context.core.log.last_index() {
            self.flush_at = Some(context.now);
        }
    }

    /// Handles a resend along a chain that was acknowledged before it reached all followers. The
    /// leader expects no further reply from followers that already hold the entries (rule R32).
    fn apply_repeated_ack(&mut self, round: &SentRound, through: Index) {
        for member in round.members.iter() {
            self.progress[member.rank()].clear_pending_if_matched(round.number, through);
        }
    }

    /// Handles an append that `from` rejected because its log does not match. Continues where the
    /// conflict hint shows a match, or probes further back. Returns whether the rejection is new.
    fn on_rejection(
        &mut self,
        context: &mut Context<'_>,
        from: Member,
        round: &SentRound,
        refusal: Refusal,
    ) -> bool {
        let progress = &mut self.progress[from.rank()];
        if round.number < progress.ignore_rejections_before || refusal.refused <= progress.matched {
            context.mark(Mark::OldRefusalIgnored);
            let is_repeated =
                progress.pending_reply.is_some_and(|one| one.attempts >= TIMEOUTS_UNTIL_LOG_LOST);
            if is_repeated && round.number > progress.acked_round {
                // The follower acknowledged these entries before, so it has lost its disk (rule
                // R39).
                self.on_log_lost(context, from);
            }
            return false;
        }

        let was_suspect = progress.is_suspected;
        let hint = refusal.hint;
        let guess = hint.first.saturating_sub(1);
        let agreement = context.core.log.agreement(hint);
        progress.record_rejection(round.number, agreement, guess, context.now);
        progress.ignore_rejections_before = self.rounds.newest + 1;
        progress.stream.reset_after_rejection();
        if was_suspect && !progress.is_suspected {
            context.emit(Event::Trusted { member: from });
        }

        // Only a snapshot can replace the entries that this leader has dropped (rule R45).
        let dropped = context.core.snapshot_through();
        progress.needs_snapshot = refusal.refused <= dropped || hint.last < dropped;
        if progress.needs_snapshot {
            progress.probing = true;
        } else if progress.probing {
            // The leader does not know yet where the logs match, so no entries are sent.
            context.mark(Mark::HintShowedNone);
            self.probe(context, from, Cause::Probe);
        } else {
            context.mark(Mark::HintShowedAgreement);
            self.send_append_to(context, from, Cause::CatchUp, true);
        }
        true
    }

    /// Serves a read at once under the leader lease. Without a lease, queues the read until a
    /// quorum acknowledges a round of appends that began after the read arrived (ReadIndex,
    /// rule R9).
    pub fn read(&mut self, context: &mut Context<'_>, ticket: Ticket) {
        let core = &context.core;
        if core.commit >= self.noop_index && self.has_lease(core, context.now) {
            return context.out.push(Output::ReadReady(ticket));
        }

        self.reads.push_back((ticket, self.rounds.newest + 1));
        self.needs_read_index_round = true;
        self.waiting_since.get_or_insert(context.now);
    }

    /// Whether the leader must now confirm its leadership with a quorum, for waiting reads or
    /// clients. They first wait for the term's first commit, which usually brings a lease. With too
    /// few healthy followers no confirmation is sent, because the unresponsive followers are being
    /// probed anyway.
    pub fn is_read_index_round_due(&self, core: &Core) -> bool {
        self.needs_read_index_round
            && core.commit >= self.noop_index
            && (self.quorum_check.is_requested
                || self.healthy_followers(core).len() >= core.followers_for_quorum())
    }

    /// Starts a round of appends that confirms leadership for the waiting reads, unless a round
    /// after `newest` was just sent.
    pub fn maybe_start_read_index_round(&mut self, context: &mut Context<'_>, newest: Round) {
        if !self.is_read_index_round_due(context.core) {
            return;
        }
        self.needs_read_index_round = false;
        if self.lease.has_quorum_request_after(newest) {
            context.mark(Mark::RoundSharedWithBatch);
            return;
        }

        let round = self.rounds.newest + 1;
        let responsive = self.responsive_followers(context.core);
        let asked = self.choose_quorum(context.core, responsive, self.batched_through);

        // A leader that has lost contact with its quorum asks all followers, even those suspected
        // to be down. If only a read is waiting, it skips the followers that already owe a reply,
        // because a later round can confirm the read too.
        if self.needs_quorum_contact || asked.len() < context.core.followers_for_quorum() {
            context.mark(Mark::RoundWithoutQuorum);
            if self.needs_quorum_contact
                && self.quorum_check.attempts < context.core.quorum_check_attempts()
            {
                self.quorum_check.attempts += 1;
                self.quorum_check.asked_at = context.now;
            }
            self.quorum_check.is_requested = false;

            for member in context.core.other_voters().iter() {
                if self.needs_quorum_contact || self.progress[member.rank()].pending_reply.is_none()
                {
                    self.probe(context, member, Cause::Confirm);
                }
            }
            return;
        }

        for member in &asked {
            self.request_read_confirmation(context, *member);
        }
        self.expect_replies(context, responsive, round, asked.into_iter().collect());
    }

    /// Releases the reads for which a lease or a round proves leadership now (rule R10).
    pub fn release_reads(&mut self, context: &mut Context<'_>) {
        // A leader serves no read before an entry of its own term has committed (§8).
        if context.core.commit < self.noop_index {
            return;
        }

        let has_lease = self.has_lease(context.core, context.now);
        while let Some((ticket, round)) = self.reads.front().copied() {
            if !has_lease && !self.lease.is_round_confirmed(round) {
                return;
            }
            self.reads.pop_front();
            context.out.push(Output::ReadReady(ticket));
        }
        self.needs_read_index_round = false;
    }

    /// The waiting reads, for which leadership has not been confirmed.
    pub fn waiting_reads(&self) -> impl Iterator<Item = Ticket> + '_ {
        self.reads.iter().map(|(ticket, _)| *ticket)
    }

    /// When the leader's read lease expires, with the safety margin subtracted (rules R7 to R9).
    /// Until then, reads need no confirmation by a quorum.
    pub fn lease_until(&self, core: &Core) -> Option<Micros> {
        self.lease.expires_at().filter(|_| core.tuning.reads == Reads::Lease)
    }

    pub fn has_lease(&self, core: &Core, now: Micros) -> bool {
        core.is_only_voter() || self.lease_until(core).is_some_and(|until| now < until)
    }

    /// Shortens the read lease so that it relies only on the current voters' promises not to vote.
    pub fn limit_lease_to_current_voters(&mut self, core: &Core) {
        let left = core.reached_by_quorum(|m| self.progress[m.rank()].lease_until.0);
        self.lease.shorten_to(Micros(left));
    }
}
