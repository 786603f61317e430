//! A leader's state and its timer.

use std::collections::VecDeque;
use std::sync::Arc;

use super::lease::Lease;
use super::linger::Lingering;
use super::progress::{Progress, RoundHistory};
use crate::event::{Event, Ticket};
use crate::message::{Cause, Route};
use crate::state::estimate::Loss;
use crate::state::unhashed::Unhashed;
use crate::state::{Context, Core};
use crate::tuning::FanOut;
use crate::types::{Entry, Index, MAX_RANKS, Member, MemberSet, Micros, Round};

/// How often the resend timeout for a needed follower may double. The heartbeat interval also caps
/// it, but can be far too long for one lost message.
pub(super) const MAX_BACKOFF_DOUBLINGS: u8 = 6;

/// A leader without a quorum asks all followers before it steps down, so that lost replies alone do
/// not depose it (rule R28). A quorum's reply resets this state.
#[derive(Clone, Debug, Default, Hash)]
pub(crate) struct QuorumCheck {
    /// Whether all followers must be asked for a reply once more.
    pub is_requested: bool,
    /// How many times all followers have been asked for a reply.
    pub attempts: u64,
    /// When all followers were last asked for a reply, or zero if they never were.
    pub asked_at: Micros,
}

/// State of a leader for one term.
#[derive(Clone, Debug, Default, Hash)]
pub(crate) struct Leader {
    /// The replication progress of each member, by rank. The leader's own element is never used.
    pub progress: Vec<Progress>,
    /// When each recent round of appends was sent. A reply confirms leadership only as of that time
    /// (rule R9).
    pub rounds: RoundHistory,
    /// The read lease, the quorum's latest reply, and since when the next reply is pending.
    pub lease: Lease,
    /// Index of the no-op entry that starts the term (§8). Nothing is read before it is committed.
    pub noop_index: Index,
    /// Entries up to here have gone out in a batch.
    pub batched_through: Index,
    /// Last index of each batch that is not committed.
    pub batches: VecDeque<Index>,
    /// When the next batch goes out, even if it is not full. `None` means that nothing waits, or it
    /// is blocked until an answer comes.
    pub flush_at: Option<Micros>,
    /// The entries that wait for the next batch.
    pub lingering: Lingering,
    /// The waiting reads, each with the first round of appends whose acknowledgement confirms
    /// leadership for it.
    pub reads: VecDeque<(Ticket, Round)>,
    /// Whether a read waits for a round that has not begun.
    pub needs_read_index_round: bool,
    /// The estimated message loss rate between this leader and its live followers (rule R16). It is
    /// left out of the model checker's state hash, because the model checker's settings never treat
    /// the network as lossy.
    pub loss: Unhashed<Loss>,
    /// When the leader last began to suspect that a follower is down, or zero if it never has. This
    /// matters only on a lossy network (rule R16).
    pub suspected_at: Unhashed<Micros>,
    /// When the next heartbeats are due, if they are sent at a fixed interval even under load
    /// (`heartbeat_always`).
    pub tick_at: Micros,
    /// Whether a client is waiting because this leader has lost contact with its quorum (rule R6).
    /// The leader then keeps asking until a quorum has answered.
    pub needs_quorum_contact: bool,
    /// The state of the last attempts to reach a quorum before this leader steps down (rule R28).
    pub quorum_check: QuorumCheck,
    /// When the last entry was proposed.
    pub proposed_at: Micros,
    /// Since when an entry or a read has waited for a quorum's reply, counted from the quorum's
    /// latest reply if that is later. `None` if nothing waits (rule R30).
    pub waiting_since: Option<Micros>,
    /// The followers that get heartbeats with `heartbeat_to = "watchers"`, longest-serving first.
    pub heartbeat_receivers: VecDeque<Member>,
    /// The number of idle heartbeats since a follower in `heartbeat_receivers` was last rotated
    /// out.
    pub heartbeats_since_rotation: u32,
    /// A removed member that may not know of its removal yet (rule R41).
    pub removed_member: Option<Member>,
    /// Whether no message has carried the newest commit index yet (only with `eager_commit`).
    pub commit_unannounced: bool,
    /// Whether this leader's own write is overdue, so that commits must do without it (rule R54).
    pub is_own_sync_late: bool,
    /// Whether each batch goes to both followers of a cluster of three, and not only to the one
    /// that a quorum needs (rule R93).
    pub sends_third_copy: Unhashed<bool>,
}

/// What one append carries, and where it goes.
pub(crate) struct AppendPlan {
    /// The followers that the append is relayed through. Empty for a broadcast.
    pub route: Route,
    /// First entry; `last` + 1 if it carries none.
    pub first: Index,
    /// Last entry wanted. The limit of bytes may cut it short.
    pub last: Index,
    /// Why the append is sent.
    pub cause: Cause,
    /// Whether the last follower on the route must acknowledge the append.
    pub wants_answer: bool,
    /// The number of the receiver's liveness check that this append answers (rule R28), or 0 if it
    /// answers none.
    pub question: u64,
}

impl Leader {
    /// The state of a new leader. Its empty first entry is in the log, but not sent yet.
    pub fn new(core: &Core, now: Micros) -> Leader {
        let noop_index = core.log.last_index();
        // Start a few entries back, so that followers which are nearly up to date can accept the
        // first append. All these appends leave together, so they share the size limit of one.
        let max_bytes = core.tuning.batch_most_bytes / core.member_count as u64;
        let next = core.log.back_from(noop_index, core.tuning.lag_most_entries, max_bytes);
        let reported_loss = core.reported_loss_ppm.filter(|ppm| *ppm > 0);
        Leader {
            progress: vec![Progress::new(next, now); core.member_count],
            lease: Lease::new(now),
            noop_index,
            batched_through: noop_index,
            batches: VecDeque::from([noop_index]),
            loss: Unhashed { value: reported_loss.map(Loss::from_reported).unwrap_or_default() },
            tick_at: now + core.tuning.heartbeat_interval(),
            proposed_at: now,
            waiting_since: Some(now),
            heartbeat_receivers: core
                .other_voters()
                .iter()
                .take(core.followers_for_quorum())
                .collect(),
            removed_member: core.removed_candidate.or(core.last_removed()),
            ..Leader::default()
        }
    }

    /// Starts a term by appending the no-op entry. Every follower gets that entry directly and not
    /// along a chain, because none has replied yet (rule R15). `suspect` is the previous leader if
    /// it stopped replying. It is treated as down from the start (rule R16). `transferred_by` is
    /// the previous leader if it transferred leadership.
    pub fn begin_term(
        context: &mut Context<'_>,
        suspect: Option<Member>,
        transferred_by: Option<Member>,
    ) -> Leader {
        append(context, Arc::default());
        let mut leader = Leader::new(context.core, context.now);
        if let Some(member) = transferred_by {
            // That member lacks only the no-op entry, and its clients wait for this append.
            leader.progress[member.rank()] = Progress::new(leader.noop_index, context.now);
        }
        if let Some(member) = suspect {
            leader.mark_suspected(context, member);
            leader.suspected_at = Unhashed::default();
            if context.core.policies.has_streams() {
                // Probe the previous leader anyway. It may be alive and have only transferred
                // leadership, and its clients wait until it learns who the new leader is.
                leader.probe(context, member, Cause::Probe);
            }
        }
        let next = leader.rounds.newest + 1;
        if context.core.tuning.fan_out == FanOut::Broadcast {
            let first = leader.noop_index;
            let last = leader.noop_index;
            let route = Route::EVERYONE;
            let cause = Cause::Heartbeat;
            let what = AppendPlan { route, first, last, cause, wants_answer: true, question: 0 };
            leader.send_append(context, what);
        } else {
            let trusted = |member: &Member| Some(*member) != suspect;
            for member in context.core.other_voters().iter().filter(trusted) {
                leader.send_append_to(context, member, Cause::Heartbeat, true);
            }
        }
        leader.lease.record_quorum_request(next, context.now);
        leader
    }

    /// Does all work that is due. `lost_at` is when this leader would step down for lack of a
    /// quorum.
    pub fn on_wake(&mut self, context: &mut Context<'_>, lost_at: Micros) {
        self.maybe_check_quorum(context.core, context.now, lost_at);
        self.resend_overdue(context);
        self.replace_unhealthy_heartbeat_receivers(context.core);
        let newest = self.rounds.newest;
        self.maybe_send_batches(context);
        self.maybe_start_read_index_round(context, newest);
        self.maybe_send_commit(context);
        self.maybe_heartbeat(context);
        self.maybe_catch_up(context);
        self.update_non_voter(context);
        self.update_waiting_since(context.core, context.now);
    }

    /// When to wake this leader.
    pub fn deadline(&self, core: &Core) -> Micros {
        if self.is_read_index_round_due(core) || self.commit_unannounced {
            return Micros(0);
        }
        let awaits = self.progress.iter().any(|progress| progress.pending_reply.is_some());
        let is_blocked_without_quorum = awaits && self.is_blocked_without_quorum(core);
        let lost_at = self.quorum_lost_at(core);
        let mut deadline = self.flush_at.unwrap_or(Micros::NEVER).min(lost_at);
        deadline =
            deadline.min(self.quorum_check_at(core, lost_at)).min(self.non_voter_due_at(core));
        for member in core.other_voters().iter() {
            let overdue = self.overdue_at(core, member, is_blocked_without_quorum);
            deadline = deadline.min(self.heartbeat_at(core, member));
            deadline = deadline.min(overdue.unwrap_or(Micros::NEVER));
        }
        deadline
    }

    /// Starts the timer for a quorum's reply at `now` if an entry or a read has begun to wait, and
    /// clears the timer if nothing waits.
    pub fn update_waiting_since(&mut self, core: &Core, now: Micros) {
        let waits = self.has_pending_requests(core)
            || self.needs_quorum_contact
            || self.lease.is_reply_pending();
        self.waiting_since = waits.then(|| self.waiting_since.unwrap_or(now));
    }

    /// Whether an entry is waiting to be committed, or a read to be confirmed.
    pub fn has_pending_requests(&self, core: &Core) -> bool {
        core.commit < core.log.last_index() || !self.reads.is_empty()
    }

    /// The followers that can be part of a quorum.
    pub fn healthy_followers(&self, core: &Core) -> MemberSet {
        core.other_voters()
            .iter()
            .filter(|member| self.progress[member.rank()].is_healthy())
            .collect()
    }

    /// The healthy followers that are not slow (rule R26). A follower is slow if its round trip is
    /// well above that of the f-th fastest follower, where f followers make a quorum with the
    /// leader. So the result has enough followers for a quorum whenever enough are healthy.
    pub fn responsive_followers(&self, core: &Core) -> MemberSet {
        let healthy = self.healthy_followers(core);
        let trip = |member: Member| core.round_trips[member.rank()].smoothed();
        let mut trips = [Micros::NEVER; MAX_RANKS];
        let mut known = 0;
        let mut fastest = Micros::NEVER;
        let mut slowest = Micros(0);
        for trip in healthy.iter().filter_map(trip) {
            fastest = fastest.min(trip);
            slowest = slowest.max(trip);
            trips[known] = trip;
            known += 1;
        }
        let needed = core.followers_for_quorum();
        // Fast path: usually all round trips are similar.
        if known < needed.max(2) || slowest <= max_responsive_round_trip(core, fastest) {
            return healthy;
        }
        let (_, typical, _) = trips[..known].select_nth_unstable(needed - 1);
        let most = max_responsive_round_trip(core, *typical);
        healthy.iter().filter(|member| trip(*member).is_none_or(|trip| trip <= most)).collect()
    }

    /// The sort key for choosing which followers get the next batch. Responsive followers come
    /// first and those with a stalled disk last. Among equals, the follower whose last append is
    /// oldest comes first. On streams, every follower gets entries with the commit index but does
    /// not sync them at once. There the follower with the oldest unsynced entries comes first, so
    /// that the batch's fsync covers those too (rule R47).
    pub fn receiver_sort_key(&self, responsive: MemberSet, member: Member) -> impl Ord + use<> {
        let Progress { stream, last_sent_at: addressed_at, .. } = &self.progress[member.rank()];
        let fitness = (stream.is_stalled, !responsive.contains(member));
        (fitness, stream.ack_requested_through, *addressed_at, member)
    }

    /// Whether work is waiting and too few followers are healthy for a quorum. Any reply then
    /// helps.
    pub fn is_blocked_without_quorum(&self, core: &Core) -> bool {
        let waits = self.has_pending_requests(core) || self.needs_quorum_contact;
        waits && self.healthy_followers(core).len() < core.followers_for_quorum()
    }

    /// Whether loss is so high that a missing reply more likely means a lost message than a crash.
    pub fn is_lossy(&self, core: &Core) -> bool {
        self.loss.parts_per_million() > core.tuning.silence_is_loss_above_per_mille * 1_000
    }
}

/// The longest round trip at which a follower does not count as slow, given a `typical` round trip.
/// The margin is wider with datagrams, because an append relayed along a chain also includes other
/// followers' delays. Streams connect directly, so their round trips can be compared closely.
fn max_responsive_round_trip(core: &Core, typical: Micros) -> Micros {
    let excess_us = if core.policies.has_streams() { typical.0 / 4 } else { typical.0 };
    let slack_us = core.tuning.resend_timeout_us / 20;
    Micros(typical.0 + excess_us + slack_us)
}

/// Puts a command of the current term at the end of the log.
pub(crate) fn append(context: &mut Context<'_>, command: Arc<[u8]>) -> Index {
    let term = context.core.term;
    context.core.log.push(Entry { term, command });
    let index = context.core.log.last_index();
    context.emit(Event::Appended { first: index, last: index, term });
    index
}
