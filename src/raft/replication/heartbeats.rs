//! How a leader keeps contact with its followers: heartbeats, the choice of the followers that get
//! them while the cluster is idle (*watchers*, rule R30), replies to followers' liveness checks
//! (rule R28), and check-quorum.

use super::leader::{AppendPlan, Leader, MAX_BACKOFF_DOUBLINGS, QuorumCheck};
use crate::message::{Cause, Hint, PreVote, Route};
use crate::state::mark::Mark;
use crate::state::{Context, Core};
use crate::tuning::{HeartbeatAnswers, HeartbeatTo, NO_HEARTBEAT_ELECTION_TIMEOUT};
use crate::types::{Index, Member, MemberSet, Micros};

/// An unresponsive follower that a quorum needs is probed again after the resend timeout, doubled
/// this many times.
const SUSPECT_BACKOFF_DOUBLINGS: u8 = 5;

/// A leader that sends no idle heartbeats (`quiet`) keeps probing an unresponsive follower for this
/// many probe intervals after the last proposal.
const PROBES_AFTER_LAST_PROPOSAL: u64 = 5;

/// After this many heartbeats, another follower takes a turn at receiving the idle leader's
/// heartbeats. Each rotation costs a message.
const HEARTBEATS_PER_ROTATION: u32 = 40;

impl Leader {
    /// When `member` must hear from this leader again.
    pub fn heartbeat_at(&self, core: &Core, member: Member) -> Micros {
        if core.tuning.heartbeat_always {
            return self.tick_at;
        }

        // A healthy follower that expects heartbeats must get one within its election timeout.
        let progress = &self.progress[member.rank()];
        let advised = progress.advised_timeout;
        if advised < NO_HEARTBEAT_ELECTION_TIMEOUT && progress.is_healthy() {
            let advised =
                if advised == Micros(0) { core.tuning.election_timeout_min() } else { advised };
            let usual_at = progress.last_sent_at + core.tuning.heartbeat_within(advised);
            return self
                .quorum_request_due_between(core, progress.last_sent_at, usual_at)
                .unwrap_or(usual_at);
        }

        let is_needed = if progress.is_healthy() {
            self.is_heartbeat_receiver(core, member)
        } else {
            self.is_blocked_without_quorum(core)
        };
        if is_needed && progress.pending_reply.is_some() {
            // A reply from this follower is already outstanding, and the resend timer
            // (`overdue_at`) decides when to send again.
            return Micros::NEVER;
        }
        if is_needed {
            // A whole heartbeat interval can be too long here: the follower does not know yet that
            // it should expect heartbeats, or a request needs its reply.
            let soon = core.resend_timeout(member, 1).0 << SUSPECT_BACKOFF_DOUBLINGS;
            let soon = soon.min(core.tuning.heartbeat_interval_us);
            return progress.last_sent_at + Micros(soon);
        }

        // This follower expects no heartbeats, but is probed if it has stopped replying. A leader
        // that sends nothing while idle (`quiet`) still probes for a while after the last proposal,
        // because the follower may have clients to redirect to the leader (rule R1).
        if progress.is_healthy() {
            return Micros::NEVER;
        }
        let again_at = progress.last_sent_at + self.probe_interval(core, member);
        let while_after = Micros(core.tuning.probe_interval().0 * PROBES_AFTER_LAST_PROPOSAL);
        let is_probed = !core.tuning.quiet
            || self.has_pending_requests(core)
            || again_at < self.proposed_at + while_after;
        if is_probed { again_at } else { Micros::NEVER }
    }

    /// Sends a heartbeat to every follower that was not addressed for an interval. While the lease
    /// needs it, a quorum is asked to answer (rule R15).
    pub fn maybe_heartbeat(&mut self, context: &mut Context<'_>) {
        let now = context.now;
        let mut due = MemberSet::EMPTY;
        for member in context.core.other_voters().iter() {
            if now >= self.heartbeat_at(context.core, member) {
                due.insert(member);
            }
        }
        if due.is_empty() {
            return;
        }

        self.tick_at = now + context.core.tuning.heartbeat_interval();
        let watchers = self.maybe_send_chained_heartbeat(context, due);
        let due = due.without(watchers);

        let round = self.rounds.newest + 1;
        let answering = self.choose_followers_to_ack_heartbeat(context.core, now, due);
        for member in due.iter() {
            let progress = &self.progress[member.rank()];
            if progress.is_suspected || progress.probing {
                context.mark(Mark::SuspectProbed);
                self.probe(context, member, Cause::Probe);
            } else if progress.next <= self.batched_through {
                self.send_append_to(context, member, Cause::CatchUp, true);
            } else {
                self.send_append_to(context, member, Cause::Heartbeat, answering.contains(member));
            }
        }

        let responsive = self.responsive_followers(context.core);
        self.expect_replies(context, responsive, round, answering);
    }

    /// Chooses which heartbeats ask for a reply. Enough followers to renew the lease are asked in
    /// rotation, responsive ones first. New and slow followers are asked too, to measure them.
    fn choose_followers_to_ack_heartbeat(
        &self,
        core: &Core,
        now: Micros,
        due: MemberSet,
    ) -> MemberSet {
        let half = Micros(core.tuning.heartbeat_interval_us / 2);
        let everyone = core.tuning.heartbeat_answers == HeartbeatAnswers::Everyone;
        let responsive = self.responsive_followers(core);

        let mut in_turn: Vec<Member> = Vec::new();
        if everyone || !self.lease.was_renewed_within(now, half) {
            for member in due.iter() {
                // If only some followers get idle heartbeats, only those followers renew the lease.
                if self.progress[member.rank()].is_healthy()
                    && (!core.tuning.is_sparse() || self.heartbeat_receivers.contains(&member))
                {
                    in_turn.push(member);
                }
            }
        }
        in_turn.sort_by_key(|member| {
            (!responsive.contains(*member), self.progress[member.rank()].acked_round, *member)
        });
        if !everyone {
            in_turn.truncate(core.followers_for_quorum());
        }

        let mut answering: MemberSet = in_turn.into_iter().collect();
        for member in due.iter() {
            let progress = &self.progress[member.rank()];
            let is_slow = progress.is_healthy() && !responsive.contains(member);
            if !progress.has_replied || is_slow {
                answering.insert(member);
            }
        }
        answering
    }

    /// The election timeout that an append tells `member` to use, or zero for none. The timeout is
    /// long for a follower that gets no idle heartbeats (rules R29, R30).
    pub fn timeout_to_advise(&self, core: &Core, member: Member, cause: Cause) -> Micros {
        if core.tuning.inquiries == 0 {
            Micros(0)
        } else if self.removed_member == Some(member) {
            // A removed member gets the short timeout. If it misses the notice of its removal, it
            // then soon contacts the leader again.
            core.tuning.election_timeout_min()
        } else if core.tuning.quiet
            || (!self.is_heartbeat_receiver(core, member) && self.are_heartbeat_receivers_ready())
        {
            NO_HEARTBEAT_ELECTION_TIMEOUT
        } else if cause == Cause::Replicate {
            core.tuning.election_timeout_under_load()
        } else {
            core.tuning.election_timeout_min()
        }
    }

    /// If a heartbeat is `due` for a follower that gets idle heartbeats, sends one heartbeat along
    /// a chain of all those followers, which takes f + 1 messages. Returns the receivers. Sends
    /// nothing if the network is lossy or one of them lacks entries.
    pub fn maybe_send_chained_heartbeat(
        &mut self,
        context: &mut Context<'_>,
        due: MemberSet,
    ) -> MemberSet {
        let core = &mut *context.core;
        if core.tuning.heartbeat_to != HeartbeatTo::Watchers
            || !self.heartbeat_receiver_set().meets(due)
        {
            return MemberSet::EMPTY;
        }

        self.maybe_rotate_heartbeat_receivers(core);
        let are_ready = self.heartbeat_receivers.iter().all(|member| {
            let progress = &self.progress[member.rank()];
            progress.is_healthy() && progress.next > self.batched_through
        });
        let Some(route) = Route::through(self.heartbeat_receivers.make_contiguous()) else {
            return MemberSet::EMPTY;
        };
        if !are_ready || self.is_lossy(core) {
            return MemberSet::EMPTY;
        }

        let watchers = self.heartbeat_receiver_set();
        let round = self.rounds.newest + 1;
        let first = self.batched_through + 1;
        let last = self.batched_through;
        let cause = Cause::Heartbeat;
        context.mark(Mark::WatchersBeat);
        let what = AppendPlan { route, first, last, cause, wants_answer: true, question: 0 };
        self.send_append(context, what);

        let responsive = self.responsive_followers(context.core);
        self.expect_replies(context, responsive, round, watchers);
        watchers
    }

    /// Whether `member` gets heartbeats from this leader when it is idle.
    pub fn is_heartbeat_receiver(&self, core: &Core, member: Member) -> bool {
        let everyone = core.tuning.heartbeat_to == HeartbeatTo::Everyone;
        !core.tuning.quiet && (everyone || self.heartbeat_receivers.contains(&member))
    }

    /// Replaces unhealthy followers among those that get idle heartbeats. Otherwise no follower
    /// might notice a crash of this leader.
    pub fn replace_unhealthy_heartbeat_receivers(&mut self, core: &mut Core) {
        if core.tuning.heartbeat_to != HeartbeatTo::Watchers {
            return;
        }
        if self.heartbeat_receivers.iter().all(|member| self.progress[member.rank()].is_healthy()) {
            return;
        }

        let mut spare = self.spare_heartbeat_receivers(core).into_iter();
        for place in 0..self.heartbeat_receivers.len() {
            let is_healthy = self.progress[self.heartbeat_receivers[place].rank()].is_healthy();
            if !is_healthy && let Some(other) = spare.next() {
                core.marks.add(Mark::WatcherReplaced);
                self.heartbeat_receivers[place] = other;
            }
        }
    }

    /// Whether all followers that were chosen to get idle heartbeats have acknowledged that choice
    /// and reply in time. Only then may the other followers stop expecting heartbeats, or a crash
    /// of the leader could go unnoticed.
    pub fn are_heartbeat_receivers_ready(&self) -> bool {
        self.heartbeat_receivers.iter().all(|watcher| {
            let progress = &self.progress[watcher.rank()];
            progress.is_healthy()
                && progress.has_acked_heartbeat_assignment()
                && !progress.is_overdue()
        })
    }

    /// The healthy followers that get no idle heartbeats, in rotation order.
    fn spare_heartbeat_receivers(&self, core: &Core) -> Vec<Member> {
        let responsive = self.responsive_followers(core);
        let mut spare: Vec<Member> =
            self.healthy_followers(core).without(self.heartbeat_receiver_set()).iter().collect();
        spare.sort_by_key(|member| self.receiver_sort_key(responsive, *member));
        spare
    }

    /// The followers that get an idle leader's heartbeats, as a set.
    pub fn heartbeat_receiver_set(&self) -> MemberSet {
        self.heartbeat_receivers.iter().copied().collect()
    }

    /// From time to time, moves the idle heartbeats from the follower that has had them longest to
    /// another, so that every follower is checked eventually.
    fn maybe_rotate_heartbeat_receivers(&mut self, core: &mut Core) {
        self.heartbeats_since_rotation += 1;
        if self.heartbeats_since_rotation >= HEARTBEATS_PER_ROTATION
            && let Some(other) = self.spare_heartbeat_receivers(core).into_iter().next()
        {
            core.marks.add(Mark::WatcherRelieved);
            self.heartbeats_since_rotation = 0;
            self.heartbeat_receivers.pop_front();
            self.heartbeat_receivers.push_back(other);
        }
    }

    /// Replies to a follower's check that this leader is alive. The reply is an append, because a
    /// member in an earlier term understands that too. If `request` shows where the logs match
    /// (§5.3), a follower that was unresponsive gets its missing entries at once.
    pub fn answer_leader_check(
        &mut self,
        context: &mut Context<'_>,
        member: Member,
        request: PreVote,
    ) {
        let PreVote { last, question, .. } = request;
        let progress = &mut self.progress[member.rank()];
        let is_healthy = progress.is_healthy();

        // Treat the follower's last position as a conflict hint. The entries of one term begin at
        // the same index in every log. So if this log has an entry of that term at or before
        // `last.index`, the follower holds that entry too.
        let row = Hint { term: last.term, first: 1, last: last.index };
        // Resend only to a follower that is not healthy (it has not replied yet, is suspected to be
        // down, or is being probed). Never resend on a stream, where the entries that it lacks may
        // still be in flight.
        let may_repeat = !is_healthy && !context.core.policies.has_streams();
        let is_new = |index: &Index| may_repeat && progress.matched <= *index;
        let agreement = context.core.log.agreement(row).filter(is_new);
        if let Some(index) = agreement {
            context.core.marks.add(Mark::BacklogSentWithLife);
            progress.next = index + 1;
        }

        let first = progress.next;
        let carries = is_healthy || agreement.is_some();
        let last = if carries { self.batched_through } else { first - 1 };
        let route = Route::direct(member);
        let cause = Cause::Inquiry;
        let wants_answer = !is_healthy;
        self.send_append(context, AppendPlan { route, first, last, cause, wants_answer, question });
    }

    /// Whether this leader is in contact with a quorum: no quorum's reply has been outstanding for
    /// two resend timeouts (rule R6). Every proposal calls this, so the configured timeout is
    /// checked first as a fast path. Measured timeouts are never shorter.
    pub fn has_quorum_contact(&self, core: &Core, now: Micros) -> bool {
        let fixed = core.tuning.resend_timeout_us;
        if self.lease.has_quorum_contact(now, Micros(fixed * 2)) || core.is_only_voter() {
            return true;
        }

        let timeouts =
            self.responsive_followers(core).iter().map(|member| core.resend_timeout(member, 1).0);
        let longest = timeouts.max().unwrap_or(fixed);
        self.lease.has_quorum_contact(now, Micros(longest * 2))
    }

    /// Handles a client that waits at this leader. If the quorum has not replied and the next
    /// heartbeat is far away, asks a quorum at once (rule R6).
    pub fn on_leader_wanted(&mut self, core: &mut Core, now: Micros) {
        let soon = core.tuning.resend_timeout_us << MAX_BACKOFF_DOUBLINGS;
        let is_far = core.tuning.heartbeat_interval_us > soon;
        if is_far && !self.needs_quorum_contact && !self.has_quorum_contact(core, now) {
            core.marks.add(Mark::QuorumAskedForClient);
            self.needs_quorum_contact = true;
            self.needs_read_index_round = true;
        }
    }

    /// When this leader must step down for lack of a quorum (check-quorum, dissertation §6.2). The
    /// leader waits an election timeout plus the duration of a follower's liveness check
    /// (rule R28). If some followers get no idle heartbeats, the time counts only while a reply is
    /// expected (rule R30).
    pub fn quorum_lost_at(&self, core: &Core) -> Micros {
        if !core.tuning.check_quorum || core.is_only_voter() {
            return Micros::NEVER;
        }

        let since = if core.tuning.is_sparse() {
            self.waiting_since
        } else {
            Some(self.quorum_heard_at(core))
        };
        let Some(since) = since else { return Micros::NEVER };
        since + core.tuning.election_timeout_min() + core.quorum_check_duration()
    }

    /// When to ask all followers again, so that lost replies alone do not depose this leader at
    /// `lost_at` (rule R28).
    ///
    /// If only some followers get idle heartbeats, the leader starts asking half an election
    /// timeout before `lost_at`, or earlier if its repeated requests need more time than that. If
    /// all followers get heartbeats, it starts when no quorum has replied for nearly an election
    /// timeout.
    pub fn quorum_check_at(&self, core: &Core, lost_at: Micros) -> Micros {
        let QuorumCheck { is_requested: wanted, attempts: times, asked_at } = self.quorum_check;
        let is_enough = wanted || times >= core.quorum_check_attempts();
        if !core.tuning.check_quorum
            || core.tuning.inquiries == 0
            || is_enough
            || core.is_only_voter()
        {
            return Micros::NEVER;
        }

        if times > 0 {
            return asked_at + core.quorum_check_interval();
        }

        let timeout = core.tuning.election_timeout_min();
        if core.tuning.is_sparse() {
            let Some(since) = self.waiting_since else { return Micros::NEVER };
            (since + timeout).min(lost_at - Micros(timeout.0 / 2))
        } else {
            // The time counts from the quorum's last reply, as in `quorum_lost_at`, but without the
            // time for liveness checks.
            self.quorum_heard_at(core) + timeout - core.tuning.resend_timeout()
        }
    }

    /// Starts asking all followers for a reply, if check-quorum would otherwise soon make this
    /// leader step down, at `lost_at`.
    pub fn maybe_check_quorum(&mut self, core: &Core, now: Micros, lost_at: Micros) {
        if now >= self.quorum_check_at(core, lost_at) {
            self.needs_quorum_contact = true;
            self.needs_read_index_round = true;
            self.quorum_check.is_requested = true;
        }
    }
}
