//! Replication over reliable streams such as TCP, where each entry is sent only once (rules R52
//! to R54).

use super::flow_control::SuccessorReadiness;
use super::leader::{AppendPlan, Leader};
use crate::message::{Cause, Route};
use crate::state::{Context, Core};
use crate::types::{Index, Member, MemberSet, Micros};

impl Leader {
    /// Whether `member` may be sent more entries. Without streams there is no window.
    pub fn has_window_space(&self, core: &Core, member: Member) -> bool {
        !core.policies.has_streams()
            || self.progress[member.rank()].stream.has_window_space(&core.tuning)
    }

    /// Whether one append can bring `member` up to date.
    pub fn is_nearly_caught_up(&self, core: &Core, member: Member) -> bool {
        !self.needs_catch_up(core, member) && self.has_window_space(core, member)
    }

    /// Limits an append to the entries that its receiver was not sent yet, and to none if its
    /// window is full. If an earlier append was lost, the receiver refuses this one and says where
    /// its log ends.
    pub fn without_sent_entries(&self, core: &Core, mut what: AppendPlan) -> AppendPlan {
        let is_stream = core.policies.has_streams() && what.route.len() == 1;
        let Some(member) = what.route.first().filter(|_| is_stream) else { return what };
        let progress = &self.progress[member.rank()];
        // An append normally starts at the follower's next index. The exception is an empty append
        // for a read, which follows the last acknowledged entry so that the reply needs no fsync
        // (see `request_read_confirmation`).
        let is_empty = what.first > what.last;
        let names_acknowledged_entry = is_empty && what.last == progress.matched;
        if !names_acknowledged_entry {
            what.first = progress.next;
        }
        if !self.has_window_space(core, member) {
            what.last = what.first - 1;
        }
        if what.cause == Cause::Resend && what.first > what.last {
            what.cause = Cause::Probe;
        }
        what
    }

    /// Sends `member` its missing entries until it has nearly caught up or its window is full. A
    /// follower that is suspected to be down gets them too, because it may only be waiting for a
    /// large entry to arrive.
    pub fn fill_window(&mut self, context: &mut Context<'_>, member: Member) {
        let progress = &self.progress[member.rank()];
        if !progress.has_replied || progress.probing || progress.stream.is_closed {
            return;
        }
        while self.needs_catch_up(context.core, member)
            && self.has_window_space(context.core, member)
        {
            self.send_append_to(context, member, Cause::CatchUp, true);
        }
        let progress = &self.progress[member.rank()];
        let is_reply_due = progress.pending_reply.is_some() || progress.stream.is_stalled;
        let is_full = !self.has_window_space(context.core, member);
        // Only an acknowledgement opens the window, so one must be on its way.
        if is_full && !is_reply_due && !progress.is_suspected {
            self.probe(context, member, Cause::Probe);
        }
    }

    /// Sends `member` an append whose reply confirms this leader for a read (ReadIndex). On a
    /// stream, an idle follower gets an empty append after its last acknowledged entry, so that it
    /// can reply without an fsync.
    pub fn request_read_confirmation(&mut self, context: &mut Context<'_>, member: Member) {
        let core = &context.core;
        let progress = &self.progress[member.rank()];
        let last = progress.matched;
        let sent_commit = progress.sent_commit;
        let is_idle = progress.pending_reply.is_none() && !progress.stream.is_stalled;
        let knows_last = last >= core.snapshot_through();
        if !(core.policies.has_streams() && is_idle && knows_last) {
            return self.send_append_to(context, member, Cause::Confirm, true);
        }
        let route = Route::direct(member);
        let cause = Cause::Confirm;
        let first = last + 1;
        let what = AppendPlan { route, first, last, cause, wants_answer: true, question: 0 };
        self.send_append(context, what);
        // The follower commits no further than this append reaches (rule R11).
        self.progress[member.rank()].sent_commit = sent_commit.max(last.min(context.core.commit));
    }

    /// How many followers get each batch. If the leader's own fsync is late, one more follower
    /// makes up for it (rule R35).
    pub fn batch_receiver_count(&self, core: &Core) -> usize {
        core.followers_for_quorum() + usize::from(self.is_own_sync_late)
    }

    /// Whether the reply of `member` is overdue on a stream. A stream keeps the order of replies,
    /// so the member's later replies are delayed too. No request may then wait for this member
    /// alone (rule R16).
    pub fn is_stream_held_up(&self, core: &Core, member: Member) -> bool {
        core.policies.has_streams() && self.progress[member.rank()].is_overdue()
    }

    /// Whether `member` will soon acknowledge the entry at `index` without being asked again.
    pub fn will_acknowledge(&self, core: &Core, member: Member, index: Index) -> bool {
        let progress = &self.progress[member.rank()];
        let is_asked = progress.pending_reply.is_some() && !progress.stream.is_stalled;
        let was_sent = progress.next > index;
        // On a stream, the entry may have been sent with a commit index in an append that asks for
        // no reply. So having sent the entry is not enough there.
        let is_reply_due = is_asked || !core.policies.has_streams();
        progress.is_healthy() && was_sent && is_reply_due && !self.is_stream_held_up(core, member)
    }

    /// Whether another append to `member` could help to commit the entry at `index`.
    pub fn could_help_commit(&self, core: &Core, member: Member, index: Index) -> bool {
        let progress = &self.progress[member.rank()];
        let can_send = progress.next <= index && self.has_window_space(core, member);
        let can_ask = progress.pending_reply.is_none();
        // With datagrams, sending again can always help, because any earlier append may have been
        // lost.
        !core.policies.has_streams() || can_send || can_ask
    }

    /// When a quorum last showed that it hears this leader. On a slow stream an answered round may
    /// have begun long ago, so the arrival of the answer counts too (rule R53).
    pub fn quorum_heard_at(&self, core: &Core) -> Micros {
        if !core.policies.has_streams() {
            return self.lease.renewed_at();
        }
        let heard_at = |member: Member| self.progress[member.rank()].stream.heard_at.0;
        self.lease.renewed_at().max(Micros(core.reached_by_quorum(heard_at)))
    }

    /// When the leader must next ask a quorum for a reply, if that time is after `from` and before
    /// `to`.
    ///
    /// An append that asks for no reply postpones the next heartbeat, but does not postpone
    /// check-quorum. So such appends may delay the request by only a third of the time between a
    /// regular heartbeat and the election timeout (rule R15).
    pub fn quorum_request_due_between(
        &self,
        core: &Core,
        from: Micros,
        to: Micros,
    ) -> Option<Micros> {
        if !core.policies.has_streams() {
            return None;
        }

        let interval = core.tuning.heartbeat_interval();
        let time_to_answer = core.tuning.election_timeout_min().since(interval);
        let due_at = self.lease.renewed_at() + interval + Micros(time_to_answer.0 / 3);
        if due_at <= from || to <= due_at {
            return None;
        }

        let is_reply_due = |member: Member| self.progress[member.rank()].pending_reply.is_some();
        let is_asked_already = self.healthy_followers(core).iter().any(is_reply_due);
        (!is_asked_already).then_some(due_at)
    }

    /// Brings `candidates` up to date for a leadership transfer. Returns the readiness of the best
    /// candidate.
    pub fn prepare_successor(
        &mut self,
        context: &mut Context<'_>,
        candidates: MemberSet,
    ) -> SuccessorReadiness {
        let last = context.core.log.last_index();
        let mut best = SuccessorReadiness::Unreachable;
        for member in
            context.core.other_voters().iter().filter(|member| candidates.contains(*member))
        {
            let progress = &self.progress[member.rank()];
            if progress.stream.is_closed {
                continue;
            }
            let has_all = progress.is_healthy() && progress.matched == last;
            best = best.max(if has_all {
                SuccessorReadiness::Ready
            } else {
                SuccessorReadiness::CatchingUp
            });
            let can_ask = progress.is_healthy() && progress.pending_reply.is_none();
            if can_ask && progress.matched < self.batched_through {
                self.send_append_to(context, member, Cause::CatchUp, true);
            }
        }
        best
    }
}
