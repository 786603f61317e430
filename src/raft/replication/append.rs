//! The first half of replication on the leader: append a command, form a batch, choose the
//! followers for its quorum, and send the batch (§5.3).

use std::sync::Arc;

use super::leader::{AppendPlan, Leader, append};
use super::progress::RoundPosition;
use crate::event::{Event, Output, To};
use crate::message::{Append, Cause, Message, Route, Why};
use crate::state::estimate::MAX_REPORTED_LOSS_PPM;
use crate::state::mark::Mark;
use crate::state::{Context, Core};
use crate::tuning::{FanOut, MIN_RESEND_TIMEOUT, ResendFrom};
use crate::types::{Index, Member, MemberSet, Micros, Round};

/// The minimum probability that an append gets through a whole chain of relaying followers, in
/// parts per million. Below this value, direct sends cost no more messages and are faster.
const MIN_CHAIN_DELIVERY_PPM: u64 = 100_000;

impl Leader {
    /// Appends a command to the log. It is sent with the next batch.
    pub fn propose(&mut self, context: &mut Context<'_>, command: Arc<[u8]>) -> Index {
        let index = append(context, command);
        let due = self.lingering.add(context.core.tuning.linger_rule(), context.now);

        if !self.is_window_full(context.core) {
            // A new entry does not delay a batch that is already due.
            let overdue = self.flush_at.filter(|at| *at <= context.now);
            self.flush_at = Some(overdue.unwrap_or(due));
        }

        self.waiting_since.get_or_insert(context.now);
        self.proposed_at = context.now;
        index
    }

    /// Whether no more batches may go out before one is committed.
    pub fn is_window_full(&self, core: &Core) -> bool {
        self.batches.len() as u64 >= core.tuning.pipeline_window && !self.can_stream_batch(core)
    }

    /// Whether a full batch is waiting and the transport is a stream. Waiting could add no entry to
    /// that batch, so only the stream's flow control may hold it back (rule R52).
    fn can_stream_batch(&self, core: &Core) -> bool {
        let first = self.batched_through + 1;
        let last = core.log.last_index();
        core.policies.has_streams()
            && first <= last
            && core.log.encoded_bytes(first, last) >= core.tuning.batch_most_bytes
    }

    /// Sends batches while the pipeline has room, once the batching delay is over or a batch is
    /// full.
    pub fn maybe_send_batches(&mut self, context: &mut Context<'_>) {
        let last = context.core.log.last_index();
        while self.batched_through < last && !self.is_window_full(context.core) {
            let due = self.flush_at.is_some_and(|at| context.now >= at);
            if !due && last - self.batched_through < context.core.tuning.batch_most_entries {
                return;
            }
            if !self.maybe_send_batch(context) {
                break;
            }
        }

        // The pipeline is full, or all entries are sent. The next acknowledgement or proposal
        // schedules the next batch.
        self.flush_at = None;
        self.lingering.clear();
    }

    /// Sends the next batch to a quorum; false if no quorum can be reached now.
    fn maybe_send_batch(&mut self, context: &mut Context<'_>) -> bool {
        let core = &context.core;
        let most = self.batched_through + core.tuning.batch_most_entries;
        let end = core.log.last_index().min(most);
        let end = core.log.cut(self.batched_through + 1, end, core.tuning.batch_most_bytes);

        let round = self.rounds.newest + 1;
        let responsive = self.responsive_followers(core);
        let wanted =
            self.batch_receiver_count(core).max(self.receiver_count_for_early_commit(core));
        let mut quorum = self.choose_receivers(core, responsive, end, wanted);
        if core.policies.has_streams() && quorum.len() < wanted {
            // On a stream, the new batch can be sent right behind the entries that a follower still
            // lacks.
            self.send_backlogs_first(context, &quorum);
            quorum = self.choose_receivers(context.core, responsive, end, wanted);
        }

        if quorum.len() < context.core.followers_for_quorum() {
            context.mark(Mark::BatchWithoutQuorum);
            self.send_backlogs_first(context, &quorum);
            return false;
        }

        self.mark_slow_follower_excluded(context, responsive, &quorum);
        self.send_batch(context, end, &quorum);
        self.expect_replies(context, responsive, round, quorum.into_iter().collect());
        true
    }

    /// How many followers must get each batch if followers may commit ahead of the leader (rule
    /// R93): all of them, so that such an entry is on a third disk too. 0 if that is not requested.
    fn receiver_count_for_early_commit(&self, core: &Core) -> usize {
        if *self.sends_third_copy { core.other_voters().len() } else { 0 }
    }

    /// Chooses the followers that a quorum for the entries up to `end` needs.
    pub fn choose_quorum(&self, core: &Core, responsive: MemberSet, end: Index) -> Vec<Member> {
        self.choose_receivers(core, responsive, end, self.batch_receiver_count(core))
    }

    /// Chooses the receivers of the batch up to `end`: the next `wanted` healthy followers in the
    /// rotation, `responsive` ones first, and `quorum_spares` more if no chains are used (rules
    /// R17, R26). The fan-outs `star` and `broadcast` choose all healthy followers. A follower is
    /// skipped if its window is full, or if its missing entries and the batch exceed one append.
    fn choose_receivers(
        &self,
        core: &Core,
        responsive: MemberSet,
        end: Index,
        wanted: usize,
    ) -> Vec<Member> {
        let mut quorum = Vec::new();
        for member in self.healthy_followers(core).iter() {
            let next = self.progress[member.rank()].next;
            let is_one_append = next > self.batched_through
                || core.log.encoded_bytes(next, end) <= core.tuning.batch_most_bytes;
            if is_one_append && self.has_window_space(core, member) {
                quorum.push(member);
            }
        }

        quorum.sort_by_key(|member| self.receiver_sort_key(responsive, *member));
        if core.tuning.fan_out.is_to_a_quorum() {
            let is_direct = self.chain_length(core) == 1;
            let spares = if is_direct { core.tuning.quorum_spares as usize } else { 0 };
            // An overdue follower does not count as one of the `wanted` followers (rule R16). It
            // stays a receiver, because its reply may be about to arrive.
            let count_on_time = |chosen: &[Member]| {
                chosen.iter().filter(|member| !self.is_stream_held_up(core, **member)).count()
            };
            let mut count = wanted + spares;
            while count < quorum.len() && count_on_time(&quorum[..count]) < wanted {
                count += 1;
            }
            quorum.truncate(count);
        }
        quorum
    }

    /// Sends the batch up to `end` to `quorum`: to everyone in one datagram, to each, or in chains.
    pub fn send_batch(&mut self, context: &mut Context<'_>, end: Index, quorum: &[Member]) {
        let first = self.batched_through + 1;
        self.batched_through = end;
        self.batches.push_back(end);
        context.emit(Event::BatchSent { first, last: end });

        let everyone = context.core.tuning.fan_out == FanOut::Broadcast;
        let length = if everyone {
            quorum.len()
        } else if self.should_bypass_chain(context.core, end + 1 - first) {
            1
        } else {
            self.chain_length(context.core)
        };

        let chains = quorum.len().div_ceil(length);
        for chain in 0..chains {
            let from = quorum.len() * chain / chains;
            let to = quorum.len() * (chain + 1) / chains;
            let hops = &quorum[from..to];

            // One append is relayed along the whole chain, so it begins at the lowest next index of
            // the chain's followers.
            let start = hops.iter().map(|hop| self.progress[hop.rank()].next).min();
            let route = if everyone { None } else { Route::through(hops) };
            let what = AppendPlan {
                route: route.unwrap_or(Route::EVERYONE),
                first: start.unwrap_or(first).min(first),
                last: end,
                cause: Cause::Replicate,
                wants_answer: true,
                question: 0,
            };
            self.send_append(context, what);
        }
    }

    /// How many followers relay one append in a chain. The length is 1 if messages are lost so
    /// often that a longer chain would seldom get through (rule R16).
    pub fn chain_length(&self, core: &Core) -> usize {
        if core.tuning.fan_out != FanOut::Chain {
            return 1;
        }

        let length = match core.tuning.chain_length as usize {
            0 => core.followers_for_quorum(),
            length => length.min(core.followers_for_quorum()),
        };
        if self.loss.delivery_ppm(length + 1) < MIN_CHAIN_DELIVERY_PPM { 1 } else { length }
    }

    /// Whether the new batch should go to each follower directly instead of along a chain, which
    /// costs messages and saves time. That is the case if several clients wait for the batch and no
    /// other batch is in flight. On a lossy network the chain is kept, because it saves more there
    /// (rule R32).
    fn should_bypass_chain(&self, core: &Core, entries: u64) -> bool {
        let most = core.tuning.chain_most_entries;
        most > 0 && entries > most && self.batches.len() == 1 && !self.is_lossy(core)
    }

    /// Sends one append with a new round number (rule R9), and updates the progress of each
    /// follower on its route.
    pub fn send_append(&mut self, context: &mut Context<'_>, what: AppendPlan) {
        let AppendPlan { route, first, last, cause, wants_answer, question } =
            self.without_sent_entries(context.core, what);
        let Context { core, now, out } = context;

        // A removed member gets only committed entries. If it held its own uncommitted removal, it
        // could neither campaign nor vote for a shorter log. If the leader then lost that entry in
        // a crash, a cluster of two could never elect a leader again.
        let is_outside = route.first().is_some_and(|to| core.is_non_member(to));
        let gets_only_committed = is_outside && core.policies.caller_decides_members();
        let last = if gets_only_committed { last.min(core.commit) } else { last };

        // Compacted entries are never sent (rule R45). A follower that lacks them rejects this
        // append, and then gets a snapshot.
        let first = first.max(core.snapshot_through() + 1);
        let last = if first <= last {
            let cut = core.log.cut(first, last, core.tuning.batch_most_bytes);
            core.marks.add_if(cut < last, Mark::AppendCutByBytes);
            cut
        } else {
            first - 1
        };

        let members = if route.is_empty() { core.other_voters() } else { route.members() };
        let hops = route.len().max(1);
        // Appends that carry a new batch or resend entries ask for the shorter promise not to vote,
        // which is meant for a busy cluster (`promise_under_load_us`).
        let is_load = cause == Cause::Replicate || (cause == Cause::Resend && first <= last);
        let promise =
            if is_load { core.tuning.promise_under_load() } else { core.tuning.promise() };
        let round = self.rounds.begin(*now, core.tuning.lease(promise), members, hops);

        let timeouts = members.iter().map(|member| self.timeout_to_advise(core, member, cause));
        let election_timeout = timeouts.min().unwrap_or_default();
        // Without an advised timeout a follower uses its own, which is as long as the leader's.
        let timeout_by = match election_timeout {
            Micros(0) => core.tuning.election_timeout_min(),
            advised => advised,
        };

        for member in members.iter() {
            let progress = &mut self.progress[member.rank()];
            // A broadcast also reaches the followers that are suspected to be down, but the leader
            // does not wait for their replies.
            let is_along = route.is_empty() && first <= last && progress.is_suspected;
            let awaited = wants_answer && !is_along;
            let place = route.iter().position(|hop| hop == member).unwrap_or(0);
            progress.record_sent(
                RoundPosition { round, hops, hop_index: place },
                first,
                awaited,
                *now,
            );
            progress.sent_commit = core.commit;
            progress.advise_timeout(round, timeout_by);

            if core.policies.has_streams() {
                let bytes = if first <= last { core.log.encoded_bytes(first, last) } else { 0 };
                progress.stream.on_sent(last, bytes, awaited);
            }
            progress.stream.unconfirmed_commit.get_or_insert((round, core.commit));
            if first <= progress.next.max(core.snapshot_through() + 1) {
                progress.next = progress.next.max(last + 1);
            }
        }

        // The leader is part of the quorum behind its read lease, so it too promises not to vote
        // (rule R7).
        core.promise_not_to_vote(*now, promise);

        // Only the leader exchanges enough messages to measure loss and round trips, so each append
        // passes its measurements on to the followers (rule R29).
        let loss_ppm = self.reported_loss_ppm(core);
        core.reported_loss_ppm = Some(loss_ppm);
        let round_trip = self.round_trip_to_report(core);
        core.adopt_round_trip(round_trip);

        let append = Append {
            term: core.term,
            leader: core.me,
            round,
            cause,
            previous: core.log.position(first - 1),
            commit: core.commit,
            entries: core.log.range(first, last),
            promise,
            election_timeout,
            inquiries: core.leader_checks_to_advise(),
            loss_ppm,
            round_trip,
            question,
            wants_answer,
            route,
            accepted: MemberSet::EMPTY,
        };
        let to = route.first().map_or(To::Everyone, To::Member);
        out.push(Output::Send { to, message: Message::Append(append), why: Why::Own(cause) });
    }

    /// The loss that appends report, in parts per million. It is zero unless the network is lossy
    /// (rule R29).
    pub fn reported_loss_ppm(&self, core: &Core) -> u64 {
        if self.is_lossy(core) { self.loss.long_term_ppm().min(MAX_REPORTED_LOSS_PPM) } else { 0 }
    }

    /// The round trip that appends report to followers: the longest from this leader to a healthy
    /// follower (rule R29). It is zero if that does not exceed the minimum resend timeout, or if
    /// timeouts are not derived from round trips. Followers need it for the timeouts of an
    /// election, because they have not measured the links among themselves.
    pub fn round_trip_to_report(&self, core: &Core) -> Micros {
        let mut longest = Micros(0);
        for member in core.other_voters().iter() {
            if let Some(round_trip) = core.round_trips[member.rank()].smoothed()
                && self.progress[member.rank()].is_healthy()
            {
                longest = longest.max(round_trip);
            }
        }

        let is_told =
            longest > MIN_RESEND_TIMEOUT && core.tuning.resend_from == ResendFrom::RoundTrip;
        if is_told { longest } else { Micros(0) }
    }

    /// Starts the wait for a quorum's reply to the appends from round `first` on, which went to the
    /// followers in `asked`. The wait starts only if enough of those followers are `responsive` to
    /// form a quorum, because a slow follower's silence does not show that contact is lost (rule
    /// R23).
    pub fn expect_replies(
        &mut self,
        context: &Context<'_>,
        responsive: MemberSet,
        first: Round,
        asked: MemberSet,
    ) {
        if MemberSet(asked.0 & responsive.0).len() >= context.core.followers_for_quorum() {
            self.lease.record_quorum_request(first, context.now);
        }
    }

    /// Sends `member` those of the batched entries that it lacks. If it lacks none, this is a
    /// heartbeat.
    pub fn send_append_to(
        &mut self,
        context: &mut Context<'_>,
        member: Member,
        cause: Cause,
        wants_answer: bool,
    ) {
        let first = self.progress[member.rank()].next;
        let route = Route::direct(member);
        let last = self.batched_through;
        let what = AppendPlan { route, first, last, cause, wants_answer, question: 0 };
        self.send_append(context, what);
    }

    /// Sends an empty append after the last entry sent to `member`. The reply shows that the member
    /// is alive and how much has arrived (rule R19).
    pub fn probe(&mut self, context: &mut Context<'_>, member: Member, cause: Cause) {
        let first = self.progress[member.rank()].next;
        let route = Route::direct(member);
        let last = first - 1;
        let what = AppendPlan { route, first, last, cause, wants_answer: true, question: 0 };
        self.send_append(context, what);
    }

    /// Sends the missing entries to each healthy follower that lags too far for one append to hold
    /// both those entries and the new batch. The batch is not included.
    fn send_backlogs_first(&mut self, context: &mut Context<'_>, fitting: &[Member]) {
        let healthy = self.healthy_followers(context.core);
        for member in healthy.iter().filter(|member| !fitting.contains(member)) {
            let progress = &self.progress[member.rank()];
            let may_send = if context.core.policies.has_streams() {
                self.has_window_space(context.core, member)
            } else {
                progress.pending_reply.is_none()
            };

            if may_send && progress.next <= self.batched_through {
                context.mark(Mark::BacklogSentFirst);
                self.send_append_to(context, member, Cause::CatchUp, true);
            }
        }
    }

    /// Sends catch-up entries to the followers that lag too far because they were left out of
    /// recent batches. Each gets one append at a time, or on a stream as many as its flow-control
    /// window allows.
    pub fn maybe_catch_up(&mut self, context: &mut Context<'_>) {
        if context.core.policies.has_streams() {
            for member in context.core.other_voters().iter() {
                self.fill_window(context, member);
            }
            return;
        }

        for member in self.healthy_followers(context.core).iter() {
            let progress = &self.progress[member.rank()];
            if progress.pending_reply.is_none() && self.needs_catch_up(context.core, member) {
                context.mark(Mark::LaggardSentEntries);
                self.send_append_to(context, member, Cause::CatchUp, true);
            }
        }
    }

    /// Whether `member` lags so far that it needs a catch-up append.
    pub fn needs_catch_up(&self, core: &Core, member: Member) -> bool {
        let next = self.progress[member.rank()].next;
        let lag = (self.batched_through + 1).saturating_sub(next);
        if lag > core.tuning.lag_most_entries {
            return true;
        }

        let most_bytes = core.tuning.batch_most_bytes / 2;
        lag > 0 && core.log.encoded_bytes(next, self.batched_through) > most_bytes
    }

    /// Sends `member` the commit index and the entries up to `last` that it lacks.
    pub fn send_commit_notice(&mut self, context: &mut Context<'_>, member: Member, last: Index) {
        let progress = &self.progress[member.rank()];
        let first = progress.next;
        let route = Route::direct(member);
        let cause = Cause::Commit;
        let wants_answer = progress.pending_reply.is_none()
            && progress.stream.is_window_filling(&context.core.tuning);
        let what = AppendPlan { route, first, last, cause, wants_answer, question: 0 };
        self.send_append(context, what);
    }

    /// With `eager_commit`, sends each member a message for the commit index alone, as etcd does.
    pub fn maybe_send_commit(&mut self, context: &mut Context<'_>) {
        if !std::mem::take(&mut self.commit_unannounced) {
            return;
        }

        for member in self.healthy_followers(context.core).iter() {
            if self.progress[member.rank()].sent_commit < context.core.commit {
                self.send_append_to(context, member, Cause::Commit, true);
            }
        }
    }

    /// Sets the coverage mark for a slow follower that was left out of a quorum.
    fn mark_slow_follower_excluded(
        &self,
        context: &mut Context<'_>,
        responsive: MemberSet,
        quorum: &[Member],
    ) {
        if !context.core.marks.contains(Mark::SlowLeftOut) {
            let slow = self.healthy_followers(context.core).without(responsive);
            let left_out = slow.iter().any(|member| !quorum.contains(&member));
            context.mark_if(left_out, Mark::SlowLeftOut);
        }
    }
}
