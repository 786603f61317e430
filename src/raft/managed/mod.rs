//! The methods for a *managed* member, such as the store's. Its caller provides reliable streams
//! and snapshots, and decides who the members are (see `tuning::policy`, and rules R45 to R48
//! and R52 to R54).
//!
//! Such a member never sends a compacted entry. A follower that needs such an entry gets the
//! caller's snapshot. Its cluster may have a single voter, and ranks that no member uses.
//!
//! The methods that only Laconic's store can use are `doc(hidden)`, so that the page of `Raft`
//! shows what a user of the core needs.

mod early_commit;

use crate::election::failover;
use crate::event::{Event, Output};
use crate::follower;
use crate::log::Log;
use crate::message::{Cause, Position};
use crate::node::{Raft, Role};
use crate::recovery::lost_entries;
use crate::replication::flow_control::SuccessorReadiness;
use crate::replication::leader::Leader;
use crate::state::Context;
use crate::state::loss::{Loss, VoteRestriction};
use crate::step::become_follower;
use crate::tuning::policy::Policies;
use crate::types::{Index, Member, MemberSet, Micros, Term};

impl Raft {
    /// Switches a restored member to the store's mode, in which the caller provides reliable
    /// streams, sends snapshots and decides on membership changes. Call this before the first step,
    /// and after [`Raft::check_disk`].
    pub fn manage(&mut self) {
        let core = &mut self.core;
        core.policies = Policies::MANAGED;
        // At its start, a member asks its peers whether its disk is outdated. Wait only for the
        // current voters, because the other ranks (member indices) may be unused.
        core.incarnations.unasked =
            core.incarnations.peers_yet_to_confirm.without(core.other_voters());
        core.incarnations.peers_yet_to_confirm =
            MemberSet(core.incarnations.peers_yet_to_confirm.0 & core.other_voters().0);
        // The first election may start early: pre-votes keep it from disturbing a leader.
        let earliest = core.startup_silence_until.max(core.no_vote_until);
        let spread = if core.is_only_voter() { 0 } else { core.election_at.since(earliest).0 / 4 };
        core.election_at = earliest + Micros(spread);
    }

    /// Restricts this member's votes until it has caught up with a leader, because its disk may
    /// have lost entries unnoticed (rule R79). Call this after [`Raft::manage`], before any step.
    #[doc(hidden)]
    pub fn begin_vote_restriction(&mut self, now: Micros, is_in_doubt: bool) {
        let core = &mut self.core;
        core.vote_restriction = Some(VoteRestriction {
            has_dropped_torn_write: is_in_doubt,
            longest_log_end: Position::default(),
            wait_started_at: now,
            confirmed_at: now,
        });
        core.choose_incarnations_to_announce();
    }

    /// Whether this member has caught up with a leader since its start.
    #[doc(hidden)]
    pub const fn has_caught_up(&self) -> bool {
        self.core.vote_restriction.is_none()
    }

    /// The members whose data directories this member has recently found to be outdated copies.
    #[doc(hidden)]
    pub fn members_with_outdated_disk(&self, now: Micros) -> MemberSet {
        self.core.incarnations.ignored_members(now)
    }

    /// Tells this member that its log has lost entries through disk damage. Call this after
    /// [`Raft::manage`] and before the first step, and store the position in [`Raft::loss`] with
    /// each write.
    #[doc(hidden)]
    pub fn recover_from(&mut self, loss: Loss) {
        self.core.begin_recovery(loss);
    }

    /// Whether the leader lacks entries that this member has committed. This member then accepts no
    /// entries from that leader (rule R81).
    #[doc(hidden)]
    pub const fn has_diverged(&self) -> bool {
        self.core.has_diverged
    }

    /// The entries that this member's log has lost through disk damage. `None` if the log is intact
    /// or has recovered.
    #[doc(hidden)]
    pub const fn loss(&self) -> Option<&Loss> {
        self.core.loss()
    }

    /// Continues the recovery of a damaged log: appends the entries that survived behind a gap,
    /// once the gap is filled. Also ends the vote restriction when the member has caught up. Call
    /// this after each series of inputs.
    #[doc(hidden)]
    pub fn continue_recovery(&mut self, now: Micros, out: &mut Vec<Output>) {
        lost_entries::on_log_grown(&mut Context { core: &mut self.core, now, out });
        self.core.maybe_end_vote_restriction(matches!(self.role, Role::Leader(_)));
    }

    /// Drops the commands up to `through`, which the caller has applied. Only committed and synced
    /// entries are dropped (rule R45).
    pub fn truncate_front(&mut self, through: Index) {
        self.clean(through, |_| false);
    }

    /// The part of a snapshot at the committed index `through` that the core needs: the terms up to
    /// there, and the configuration.
    pub fn snapshot_base(&self, through: Index) -> Log {
        let mut base = self.core.log.clone();
        base.truncate_from(through + 1);
        base.clean(through, |_| false);
        base
    }

    /// Whether this leader still has to send the entry at `index` to a connected member. The member
    /// may be silent, because it is storing a snapshot or receiving a large entry.
    pub fn is_unsent(&self, index: Index) -> bool {
        let Some(leader) = self.leadership() else { return false };
        let learner = self.core.log.members().and_then(|members| members.learner);
        let kept = self.core.snapshot_through() + 1..=index;
        self.core.other_voters().iter().chain(learner).any(|member| {
            let progress = &leader.progress[member.rank()];
            let is_connected = progress.has_replied && !progress.stream.is_closed;
            is_connected && kept.contains(&progress.next)
        })
    }

    /// The followers that need entries which this leader has dropped.
    pub fn needs_snapshot(&self) -> MemberSet {
        let needs = |member: &Member| {
            self.leadership().is_some_and(|leader| leader.progress[member.rank()].needs_snapshot)
        };
        self.core.peers().iter().filter(needs).collect()
    }

    /// Handles a snapshot that a member in `term` sent (rule R46). Returns whether it replaced the
    /// log. The caller must then replace its state machine, and store the snapshot before the next
    /// write. Otherwise the log has all entries of the snapshot, or the snapshot is outdated.
    pub fn install(&mut self, now: Micros, term: Term, base: &Log, out: &mut Vec<Output>) -> bool {
        let Raft { core, role } = self;
        let context = &mut Context { core, now, out };
        if term > context.core.term {
            become_follower(role, context, term);
        }
        let last = base.last();
        let is_from_old_leader = term < context.core.term || matches!(role, Role::Leader(_));
        let has_nothing_new = last.index <= context.core.commit;
        if is_from_old_leader || has_nothing_new {
            return false;
        }
        if !base.holds(context.core.log.position(context.core.commit)) {
            context.core.has_diverged = true;
            return false;
        }
        *role = Role::Follower;
        // If the log already holds the snapshot's last entry, keep the log: this member may have
        // acknowledged the entries after that one.
        let replaces = !context.core.log.holds(last);
        if replaces {
            let core = &mut context.core;
            core.log = base.clone();
            if let Some(persistence) = &mut core.persistence {
                persistence.replace_with_snapshot(core.commit, last.index);
            }
            let first = core.commit + 1;
            let (_, members) = core.configuration(last.index);
            context.emit(Event::Appended { first, last: last.index, term: last.term });
            context.emit(members.event());
        }
        context.commit_through(last.index);
        replaces
    }

    /// Makes a leader continue after the snapshot at `index` that it has sent to `member`.
    #[doc(hidden)]
    pub fn resume_after_snapshot(
        &mut self,
        now: Micros,
        member: Member,
        index: Index,
        out: &mut Vec<Output>,
    ) {
        self.as_leader(now, out, |leader, context| {
            let progress = &mut leader.progress[member.rank()];
            if progress.probing && index <= context.core.commit {
                // Ignore rejections of earlier appends, because they were sent before the snapshot
                // arrived.
                progress.ignore_rejections_before = leader.rounds.newest + 1;
                progress.next = progress.next.max(index + 1);
            }
        });
        self.probe(now, member, out);
    }

    /// Reports that `member` is alive in this term, although no message of the core shows it: its
    /// bytes are arriving, or it has said so (rule R53).
    #[doc(hidden)]
    pub fn on_alive(&mut self, now: Micros, member: Member, out: &mut Vec<Output>) {
        let context = &mut Context { core: &mut self.core, now, out };
        match &mut self.role {
            Role::Leader(leader) => leader.progress[member.rank()].stream.record_alive(now),
            Role::Follower | Role::PreCandidate(_)
                if context.core.term_state.leader == Some(member) =>
            {
                self.role = Role::Follower;
                follower::on_leader_bytes(context);
            }
            _ => {}
        }
    }

    /// Reports that the leader's own log write is taking too long. Until the write ends, one more
    /// follower gets each batch, so that a quorum does not need the leader's disk.
    #[doc(hidden)]
    pub fn on_write_overdue(&mut self, now: Micros, out: &mut Vec<Output>) {
        self.as_leader(now, out, |leader, context| {
            leader.is_own_sync_late = true;
            leader.maybe_add_receivers(context);
        });
    }

    /// Brings `candidates` up to date for [`Raft::hand_over_to`]. The caller must stop proposing,
    /// and repeat the call until one of them is ready.
    #[doc(hidden)]
    pub fn prepare_successor(
        &mut self,
        now: Micros,
        candidates: MemberSet,
        out: &mut Vec<Output>,
    ) -> SuccessorReadiness {
        let Raft { core, role: Role::Leader(leader) } = self else {
            return SuccessorReadiness::Unreachable;
        };
        leader.prepare_successor(&mut Context { core, now, out }, candidates)
    }

    /// Makes a leader ask `member` how much of the log it has, as after a reconnect.
    pub fn probe(&mut self, now: Micros, member: Member, out: &mut Vec<Output>) {
        self.as_leader(now, out, |leader, context| {
            leader.progress[member.rank()].needs_snapshot = false;
            leader.probe(context, member, Cause::Probe);
        });
    }

    /// Reports that the connection to `member` has closed. Without waiting for a timeout, a leader
    /// stops using that member for quorums, and a follower of that member checks whether it is
    /// alive.
    pub fn on_unreachable(&mut self, now: Micros, member: Member, out: &mut Vec<Output>) {
        let is_leader = self.trusted_leader() == Some(member);
        let context = &mut Context { core: &mut self.core, now, out };
        match &mut self.role {
            Role::Leader(leader) => {
                leader.progress[member.rank()].stream.is_closed = true;
                leader.mark_suspected(context, member);
                leader.maybe_add_receivers(context);
            }
            Role::Follower if is_leader => failover::on_connection_closed(context),
            _ => {}
        }
    }

    /// Reports that the machine of `member` has refused a connection. A follower of that member
    /// keeps its promise not to vote only until `leased_until`, and then campaigns (rule R91).
    #[doc(hidden)]
    pub fn on_connection_refused(
        &mut self,
        now: Micros,
        member: Member,
        leased_until: Micros,
        out: &mut Vec<Output>,
    ) {
        if let Raft { core, role: Role::Follower } = self
            && core.term_state.leader == Some(member)
        {
            failover::on_connection_refused(&mut Context { core, now, out }, member, leased_until);
        }
    }

    /// The known leader, unless it has failed to answer this follower's liveness checks.
    pub fn trusted_leader(&self) -> Option<Member> {
        self.core.term_state.leader.filter(|_| !self.core.term_state.leader_timed_out)
    }

    /// The healthy, nearly caught-up voters to which this leader has not yet sent its current
    /// commit index.
    pub fn lacks_commit(&self) -> MemberSet {
        let Some(leader) = self.leadership() else { return MemberSet::EMPTY };
        let core = &self.core;
        let lacks = |member: &Member| {
            // A follower that lags is catching up, and its appends carry the commit index.
            leader.is_nearly_caught_up(core, *member) && self.commit_sent_to(*member) < core.commit
        };
        leader.healthy_followers(core).iter().filter(lacks).collect()
    }

    /// The highest index that `member` can commit with the messages that this leader has sent it; 0
    /// if this member does not lead.
    #[doc(hidden)]
    pub fn commit_sent_to(&self, member: Member) -> Index {
        self.leadership().map_or(0, |leader| {
            let progress = &leader.progress[member.rank()];
            // A follower commits no further than the entries that it was sent.
            let sent = progress.sent_commit.min(progress.next - 1);
            sent.max(progress.stream.early_commit_index.min(progress.matched))
        })
    }

    /// Sends `member` the commit index and the committed entries it lacks. The member does not
    /// reply, so it need not sync them yet (rule R47).
    pub fn send_commit(&mut self, now: Micros, member: Member, out: &mut Vec<Output>) {
        let commit = self.core.commit;
        self.as_leader(now, out, |leader, context| {
            leader.send_commit_notice(context, member, commit)
        });
    }

    /// The last synced index. `None` while the term, vote or promise is not synced (rule R47).
    pub fn synced_through(&self) -> Option<Index> {
        let persistence = self.core.persistence.as_ref()?;
        persistence
            .is_hard_state_synced(self.core.term, self.core.term_state.voted_for)
            .then(|| persistence.synced_through())
    }

    /// Whether a read request that `member` sent in `term` confirms this leader by itself, because
    /// the two are a quorum (rule R48).
    pub fn is_confirmed_by(&self, member: Member, term: Term) -> bool {
        let core = &self.core;
        let is_quorum = core.followers_for_quorum() <= 1 && core.other_voters().contains(member);
        let is_settled =
            self.leadership().is_some_and(|leader| leader.committed_configuration(core).is_some());
        is_settled && is_quorum && term == core.term
    }

    /// Adds `member` as the learner, and ignores its messages from before its start number `since`.
    /// If `promotes` is set, it becomes a voter when it has caught up. Repeat the call until the
    /// configuration shows the result.
    pub fn admit(
        &mut self,
        now: Micros,
        member: Member,
        since: u32,
        promotes: bool,
        out: &mut Vec<Output>,
    ) {
        self.core.promotable_learner = promotes.then_some((member, since));
        self.as_leader(now, out, |leader, context| leader.add_learner(context, member, since));
    }

    /// Whether this leader leaves the healthy `member` out of its quorums, because it is slow.
    #[doc(hidden)]
    pub fn is_excluded_as_slow(&self, member: Member) -> bool {
        self.leadership().is_some_and(|leader| {
            leader
                .healthy_followers(&self.core)
                .without(leader.responsive_followers(&self.core))
                .contains(member)
        })
    }

    /// Whether this leader knows that the disk of `member` has stalled.
    #[doc(hidden)]
    pub fn has_stalled_disk(&self, member: Member) -> bool {
        self.leadership().is_some_and(|leader| leader.progress[member.rank()].stream.is_stalled)
    }

    /// Whether this leader knows that `member` is alive and has nearly all of the log.
    pub fn is_caught_up(&self, member: Member) -> bool {
        self.leadership().is_some_and(|leader| {
            let progress = &leader.progress[member.rank()];
            progress.is_healthy()
                && progress.matched > 0
                && !leader.needs_catch_up(&self.core, member)
        })
    }

    pub(crate) fn leadership_mut(&mut self) -> Option<&mut Leader> {
        match &mut self.role {
            Role::Leader(leader) => Some(leader),
            _ => None,
        }
    }

    pub(crate) fn as_leader(
        &mut self,
        now: Micros,
        out: &mut Vec<Output>,
        act: impl FnOnce(&mut Leader, &mut Context<'_>),
    ) {
        if let Raft { core, role: Role::Leader(leader) } = self {
            act(leader, &mut Context { core, now, out });
        }
    }
}
