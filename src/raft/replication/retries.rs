//! What a leader does about missing replies: resend, use other followers, and suspect a crash
//! (rules R16, R19, R32).

use std::cmp::Reverse;

use super::leader::{AppendPlan, Leader, MAX_BACKOFF_DOUBLINGS};
use crate::event::Event;
use crate::message::{Cause, Route};
use crate::state::estimate::{MIN_LOSS_PROBABILITY_PPM, timeouts_explained_by_loss};
use crate::state::mark::Mark;
use crate::state::{Context, Core};
use crate::types::{Member, Micros};

/// A follower is suspected to be down when message loss explains its silence with at most this
/// probability, in parts per million.
const MAX_FALSE_SUSPICION_PPM: u64 = 50_000;

/// An append that timed out in a chain of followers is resent along the chain while random message
/// loss would cause that many timeouts with more than this probability, in parts per million.
const MIN_CHAIN_LOSS_PPM: u64 = 25_000;

/// For this many resend timeouts after one follower is suspected to be down, others are suspected
/// sooner, because a partition usually cuts off several.
const CORRELATED_SUSPICION_WINDOW: u64 = 64;

/// What the leader must still do after a follower's reply has timed out.
#[derive(Clone, Copy, PartialEq, Eq)]
enum RetryAction {
    Nothing,
    /// Send the waiting batch to one more follower.
    SendToAnotherFollower,
    /// Resend along the chain that the silent member was in.
    ResendAlongChain,
}

impl Leader {
    /// When the reply of `member` is overdue. The timeout doubles with each attempt, up to the
    /// probe interval. If the network is lossy or the leader has too few healthy followers, the
    /// doubling starts only after more timeouts than random message loss can explain, because only
    /// then is a partition likely.
    pub fn overdue_at(
        &self,
        core: &Core,
        member: Member,
        is_blocked_without_quorum: bool,
    ) -> Option<Micros> {
        let pending = self.progress[member.rank()].pending_reply?;
        let timeout = core.resend_timeout(member, pending.hops).0;
        let is_patient = self.is_lossy(core) && !self.progress[member.rank()].is_suspected;
        let steady = if is_blocked_without_quorum || is_patient {
            self.timeouts_explained_by_loss(2)
        } else {
            0
        };
        let doublings = pending.attempts.saturating_sub(steady);
        let max_doublings =
            if self.is_suspected_and_not_needed(core, member) { 16 } else { MAX_BACKOFF_DOUBLINGS };
        let most = self.probe_interval(core, member);
        let backoff = (timeout << doublings.min(max_doublings)).min(most.0);
        Some(pending.waiting_since + Micros(backoff))
    }

    /// How many times in a row an exchange of `messages` messages can plausibly fail from random
    /// loss alone. More failures suggest a partition or a crash. This uses the long-term loss rate,
    /// because the failures themselves raise the short-term estimate.
    pub fn timeouts_explained_by_loss(&self, messages: usize) -> u8 {
        timeouts_explained_by_loss(
            self.loss.long_term_delivery_ppm(messages),
            MIN_LOSS_PROBABILITY_PPM,
        )
    }

    /// The longest time between two messages to `member`. The time exceeds the heartbeat interval
    /// only for an unresponsive follower that no quorum needs.
    pub fn probe_interval(&self, core: &Core, member: Member) -> Micros {
        if self.is_suspected_and_not_needed(core, member) {
            core.tuning.probe_interval()
        } else {
            core.tuning.heartbeat_interval()
        }
    }

    /// Whether `member` is suspected to be down, and the other followers are enough for a quorum.
    fn is_suspected_and_not_needed(&self, core: &Core, member: Member) -> bool {
        let is_suspect = self.progress[member.rank()].is_suspected;
        is_suspect && self.healthy_followers(core).len() >= core.followers_for_quorum()
    }

    /// Resends to followers whose replies are overdue. The resend is direct, because any follower
    /// in a chain may have failed. A follower that misses the resend too is suspected to be down
    /// (rule R16).
    ///
    /// A waiting batch also goes to one more follower, so that one crash costs only one timeout. On
    /// a lossy network the leader does not do that.
    pub fn resend_overdue(&mut self, context: &mut Context<'_>) {
        let mut substitute_wanted = false;
        let mut broken: Vec<Member> = Vec::new();
        for member in self.select_followers_to_retry(context) {
            match self.on_reply_timeout(context, member) {
                RetryAction::Nothing => {}
                RetryAction::SendToAnotherFollower => substitute_wanted = true,
                RetryAction::ResendAlongChain => broken.push(member),
            }
        }
        self.resend_chains(context, broken);
        if substitute_wanted {
            self.maybe_send_to_another_follower(context);
        }
        self.maybe_add_receivers(context);
    }

    /// The followers whose replies are overdue and that get a resend now. A leader with too few
    /// healthy followers retries only as many suspected followers as its quorum lacks, in rotation.
    /// For the other suspected followers it counts an attempt and restarts the timer.
    fn select_followers_to_retry(&mut self, context: &mut Context<'_>) -> Vec<Member> {
        let core = &*context.core;
        let is_blocked_without_quorum = self.is_blocked_without_quorum(core);
        let is_overdue = |member: &Member| {
            self.overdue_at(core, *member, is_blocked_without_quorum)
                .is_some_and(|at| context.now >= at)
        };
        let mut overdue: Vec<Member> = core.other_voters().iter().filter(is_overdue).collect();
        if is_blocked_without_quorum {
            let lacking = core.followers_for_quorum() - self.healthy_followers(core).len();
            let is_suspect = |member: &Member| self.progress[member.rank()].is_suspected;
            if overdue.iter().any(is_suspect) {
                overdue.retain(|member| !is_suspect(member));
                let is_asked = |member: &Member| {
                    is_suspect(member) && self.progress[member.rank()].pending_reply.is_some()
                };
                let mut suspects: Vec<Member> =
                    core.other_voters().iter().filter(is_asked).collect();
                suspects.sort_by_key(|member| self.progress[member.rank()].last_sent_at);
                let waiting = suspects.split_off(lacking.min(suspects.len()));
                context.mark_if(!waiting.is_empty(), Mark::SuspectsAskedInTurn);
                for member in waiting {
                    if let Some(pending) = &mut self.progress[member.rank()].pending_reply {
                        pending.attempts = pending.attempts.saturating_add(1);
                        pending.waiting_since = context.now;
                    }
                }
                overdue.extend(suspects);
            }
        }
        overdue
    }

    /// Handles one timeout of one member. Returns what is left to do about it.
    fn on_reply_timeout(&mut self, context: &mut Context<'_>, member: Member) -> RetryAction {
        let needed = self.needs_replies(context.core, context.now);
        let oldest = context.core.commit + 1;
        let progress = &mut self.progress[member.rank()];
        let Some(pending) = &mut progress.pending_reply else {
            return RetryAction::Nothing;
        };
        pending.attempts = pending.attempts.saturating_add(1);
        pending.waiting_since = context.now;
        pending.resend_round = self.rounds.newest + 1;
        let attempt = pending.attempts;
        let place = pending.hop_index;
        let in_chain = pending.hops > 1;
        pending.chain_timeouts = pending.chain_timeouts.saturating_add(in_chain.into());
        let chains = pending.chain_timeouts;
        context.mark_if(in_chain, Mark::RelayOverdue);
        let waits = !self.batches.is_empty() && progress.matched < oldest && progress.next > oldest;
        if !progress.is_suspected {
            // A timeout of a follower that is suspected to be down says nothing about the links to
            // the others.
            progress.loss.record_lost();
            // A broken chain counts as one loss, however many hops it has.
            if place == 0 {
                self.loss.record_lost();
            }
        }
        context.emit(Event::ResendTimeout { member, attempt, batch_waits: waits });
        let is_suspect = progress.is_suspected;
        let is_lossy = self.is_lossy(context.core);
        if !is_suspect && is_lossy && in_chain && attempt < self.max_chain_attempts(context.core) {
            context.mark(Mark::ChainSentAgain);
            return RetryAction::ResendAlongChain;
        }
        if !is_suspect && !self.seems_crashed(context, attempt, chains) {
            self.resend_to(context, &[member]);
            // Where messages are often lost, silence does not show that a member is dead.
            let is_first = attempt == 1 && (waits || needed) && !is_lossy;
            return if is_first {
                RetryAction::SendToAnotherFollower
            } else {
                RetryAction::Nothing
            };
        }
        self.mark_suspected(context, member);
        let progress = &mut self.progress[member.rank()];
        if !needed {
            // Nothing waits for this answer. The next heartbeat asks again.
            context.mark(Mark::SilenceAccepted);
            progress.pending_reply = None;
        } else if !progress.probing && self.is_blocked_without_quorum(context.core) {
            context.mark(Mark::OldestResent);
            self.resend_oldest_batch(context, member);
        } else if is_suspect {
            self.probe(context, member, Cause::Probe);
        }
        RetryAction::Nothing
    }

    /// Whether progress depends on a reply. Silent followers are then asked again.
    pub fn needs_replies(&self, core: &Core, now: Micros) -> bool {
        let stale = self.lease.renewed_at() + core.tuning.heartbeat_interval();
        self.has_pending_requests(core) || self.needs_quorum_contact || now > stale
    }

    /// Resends along the chains whose reply timed out, in reverse order. The last follower is
    /// visited first, because it may know that all others hold the entries, and can then reply for
    /// them (rule R32).
    fn resend_chains(&mut self, context: &mut Context<'_>, mut broken: Vec<Member>) {
        let position = |leader: &Leader, member: &Member| {
            let pending = leader.progress[member.rank()].pending_reply;
            pending.map_or((0, 0), |pending| (pending.round, pending.hop_index))
        };
        broken.sort_by_key(|member| Reverse(position(self, member)));
        let mut rest = broken.as_slice();
        while let Some(first) = rest.first() {
            let round = position(self, first).0;
            let length = rest.iter().take_while(|member| position(self, member).0 == round).count();
            let (hops, others) = rest.split_at(length);
            self.resend_to(context, hops);
            rest = others;
        }
    }

    /// Resends all unacknowledged entries along `hops`.
    pub fn resend_to(&mut self, context: &mut Context<'_>, hops: &[Member]) {
        let progress = |hop: &Member| &self.progress[hop.rank()];
        let next = |hop: &Member| progress(hop).next;
        let unanswered = |hop: &Member| progress(hop).pending_reply.map(|pending| pending.first);
        let last = hops.iter().map(next).max().unwrap_or(1) - 1;
        let first = hops.iter().filter_map(unanswered).min().unwrap_or(last + 1);
        let route = Route::through(hops).unwrap_or_default();
        let cause = Cause::Resend;
        for hop in hops {
            if let Some(pending) = &mut self.progress[hop.rank()].pending_reply {
                pending.resend_round = self.rounds.newest + 1;
            }
        }
        let what = AppendPlan { route, first, last, cause, wants_answer: true, question: 0 };
        self.send_append(context, what);
    }

    /// Resends the oldest uncommitted batch to a silent member whose acknowledgement would commit
    /// it. Only that one batch is sent, not the member's whole backlog (rule R19). A probe would
    /// cost another round trip.
    fn resend_oldest_batch(&mut self, context: &mut Context<'_>, member: Member) {
        let progress = &self.progress[member.rank()];
        let oldest = self.batches.front().copied().unwrap_or(progress.matched);
        let first = progress.next.min(context.core.commit.max(progress.matched) + 1);
        let route = Route::direct(member);
        let last = oldest.min(progress.next - 1);
        let cause = if first <= last { Cause::Resend } else { Cause::Probe };
        let what = AppendPlan { route, first, last, cause, wants_answer: true, question: 0 };
        self.send_append(context, what);
    }

    /// How many times a batch is sent along a chain of followers on a lossy network, before the
    /// leader sends to each directly: as many times as random message loss can plausibly make the
    /// chain fail.
    fn max_chain_attempts(&self, core: &Core) -> u8 {
        let delivery_ppm = self.loss.long_term_delivery_ppm(self.chain_length(core) + 1);
        timeouts_explained_by_loss(delivery_ppm, MIN_CHAIN_LOSS_PPM)
    }

    /// Whether `timeouts` consecutive timeouts show a crash. At least one direct message must have
    /// timed out (rule R16). On a lossy network, losing all of them must also be unlikely.
    ///
    /// The probability uses the lower of the short-term and long-term loss rates, because the
    /// timeouts themselves raise both. It normally assumes that the first attempts all went along
    /// chains, which fail more often than direct messages. If another follower was suspected
    /// recently, a crash is more likely, so it uses `in_chains`, the real number of attempts along
    /// chains.
    fn seems_crashed(&self, context: &mut Context<'_>, timeouts: u8, in_chains: u8) -> bool {
        let core = &*context.core;
        let is_lossy = self.is_lossy(core);
        let length = self.chain_length(core);
        let mut chains = if is_lossy && length > 1 { self.max_chain_attempts(core) } else { 1 };
        let together = core.tuning.resend_timeout_us * CORRELATED_SUSPICION_WINDOW;
        let is_soon =
            self.suspected_at.0 > 0 && context.now < *self.suspected_at + Micros(together);
        if is_lossy && is_soon && in_chains < chains {
            context.mark(Mark::SuspicionsCameTogether);
            chains = in_chains;
        }
        let silence = |hops: usize| {
            let recent = self.loss.delivery_ppm(hops + 1);
            let lasting = self.loss.long_term_delivery_ppm(hops + 1);
            1_000_000 - recent.max(lasting)
        };
        let chance = (0..timeouts).fold(1_000_000, |all, timeout| {
            all * silence(if timeout < chains { length } else { 1 }) / 1_000_000
        });
        timeouts > chains && (!is_lossy || chance <= MAX_FALSE_SUSPICION_PPM)
    }

    /// Treats a silent member as crashed until it replies.
    pub fn mark_suspected(&mut self, context: &mut Context<'_>, member: Member) {
        if !std::mem::replace(&mut self.progress[member.rank()].is_suspected, true) {
            context.emit(Event::Suspected { member });
            *self.suspected_at = context.now;
            // The leader may be waiting for this member's reply to confirm its leadership, so start
            // a new ReadIndex round. On streams, no other follower would be asked before the next
            // client request (rule R90).
            self.needs_read_index_round |=
                context.core.policies.has_streams() && self.lease.is_reply_pending();
        }
    }

    /// `member` has lost its log. It stays out of quorums until it is readmitted (rule R39).
    pub fn on_log_lost(&mut self, context: &mut Context<'_>, member: Member) {
        self.progress[member.rank()].pending_reply = None;
        self.mark_suspected(context, member);
    }

    /// Probes the other unresponsive followers after one of them has replied, because a partition
    /// may have healed. One message each is cheaper than the elections that they would start.
    pub fn probe_suspected_followers(&mut self, context: &mut Context<'_>) {
        for member in context.core.other_voters().iter() {
            let progress = &self.progress[member.rank()];
            if progress.is_suspected && progress.pending_reply.is_none() {
                context.mark(Mark::OtherSuspectsAsked);
                self.probe(context, member, Cause::Probe);
            }
        }
    }

    /// Whether `member` has answered what the leader waits for: the oldest uncommitted batch, or
    /// without one the latest request to a quorum.
    fn has_given_awaited_reply(&self, core: &Core, member: Member) -> bool {
        let progress = &self.progress[member.rank()];
        if self.batches.is_empty() {
            !self.lease.has_quorum_request_after(progress.acked_round)
        } else {
            progress.matched > core.commit
        }
    }

    /// Sends the batch to one more follower, chosen from those that have no reply outstanding. A
    /// follower that has answered already is the last choice, because it cannot add to the quorum.
    fn maybe_send_to_another_follower(&mut self, context: &mut Context<'_>) {
        let core = &*context.core;
        let responsive = self.responsive_followers(core);
        let order = |member: &Member| {
            (
                self.has_given_awaited_reply(core, *member),
                self.receiver_sort_key(responsive, *member),
            )
        };
        let spare = self
            .healthy_followers(core)
            .iter()
            .filter(|member| self.progress[member.rank()].pending_reply.is_none())
            .min_by_key(order);
        if let Some(member) = spare {
            context.mark(Mark::SubstituteSent);
            let lacks = self.progress[member.rank()].next <= self.batched_through;
            let cause = if lacks { Cause::Replicate } else { Cause::Confirm };
            self.send_append_to(context, member, cause, true);
        }
    }

    /// If too few of a batch's receivers still answer, sends the batch to other followers too, so
    /// that its commit does not wait for the silent ones.
    pub fn maybe_add_receivers(&mut self, context: &mut Context<'_>) {
        let core = &context.core;
        let oldest = core.commit + 1;
        if self.batches.is_empty() {
            return;
        }
        let holds = |member: &Member| {
            self.progress[member.rank()].matched >= oldest
                || self.will_acknowledge(core, *member, oldest)
        };
        let covered = core.other_voters().iter().filter(holds).count();
        let missing = self.batch_receiver_count(core).saturating_sub(covered);
        if missing == 0 {
            return;
        }
        let lacks =
            |member: &Member| !holds(member) && self.could_help_commit(core, *member, oldest);
        let mut spare: Vec<Member> = self.healthy_followers(core).iter().filter(lacks).collect();
        let responsive = self.responsive_followers(core);
        spare.sort_by_key(|member| self.receiver_sort_key(responsive, *member));
        context.mark_if(!spare.is_empty(), Mark::QuorumWidened);
        for member in spare.into_iter().take(missing) {
            self.send_append_to(context, member, Cause::Replicate, true);
        }
    }
}
