//! Durable members, which sync their state before they reply and can therefore restart (rules R34
//! to R36). A member made by [`Raft::new`] must never restart under its ID (R20).

use std::sync::Arc;

use crate::election::voting;
use crate::event::Output;
use crate::message::incarnation::{Incarnation, Incarnations, StaleDiskEvidence};
use crate::message::{Cause, Message, PreVote, PreVoteReply};
use crate::node::{Raft, Role};
use crate::state::Context;
use crate::state::mark::Mark;
use crate::state::storage::{Persistence, Stored, Unstored};
use crate::tuning::Tuning;
use crate::types::{Entry, Index, Member, Micros};

impl Raft {
    /// Restores a member from `stored`, which is empty for a new disk. The caller must write to
    /// disk what [`Raft::take_unstored`] returns. Until it reports the sync with
    /// [`Raft::on_stored`], it must hold back all messages except the appends that this member
    /// sends as the leader.
    ///
    /// The member may have crashed right after its longest promise not to vote. It waits that long
    /// before it votes or starts an election (rule R36).
    pub fn restore(
        me: Member,
        count: usize,
        tuning: Tuning,
        seed: u64,
        now: Micros,
        stored: Stored,
    ) -> Raft {
        let mut raft = Raft::new(me, count, tuning, seed, now);
        let core = &mut raft.core;
        let persistence = Persistence::of(&stored, stored.log.last_index());
        let Stored { term, voted_for, longest_promise, commit, log, joined_in, begun_with } =
            stored;
        core.term = term;
        core.term_state.voted_for = voted_for;
        core.log = log;
        core.commit = commit.min(core.log.last_index());
        core.highest_known_commit = core.commit;
        core.promise_not_to_vote(now, longest_promise);
        // Members that restart together must not start elections at the same moment.
        let spread = core.election_at.since(core.startup_silence_until);
        if term > 0 {
            // This is a restart, so the other members are already running. The quiet period that
            // lets a new cluster's members start is not needed.
            core.startup_silence_until = now;
        }
        core.election_at = core.startup_silence_until.max(core.no_vote_until) + spread;
        core.persistence = Some(persistence);
        core.joined_in = joined_in;
        core.initial_members = if begun_with == 0 { count } else { begun_with };
        core.join_request_at =
            if core.may_lead() { Micros::NEVER } else { core.startup_silence_until };
        raft
    }

    /// The first valid incarnation of `member` (rule R39). 0 means that all are valid. The caller
    /// must drop messages from earlier incarnations.
    pub fn counts_since(&self, member: Member) -> u32 {
        self.core.log.members().map_or(0, |members| members.since(member))
    }

    /// Whether all state that a reply could reveal is synced (rule R34). Always true without a
    /// disk.
    pub fn is_stored(&self) -> bool {
        let term = self.core.term;
        let voted_for = self.core.term_state.voted_for;
        let last = self.last_index_to_sync();
        let waits = |one: &Persistence| {
            one.is_write_in_flight() || one.differs_from_last_write(term, voted_for, last)
        };
        !self.core.persistence.as_ref().is_some_and(waits)
    }

    /// The last index that must be synced. A leader syncs entries when it sends their batch, so
    /// that a batch costs one sync.
    fn last_index_to_sync(&self) -> Index {
        match &self.role {
            Role::Leader(leader) => leader.batched_through,
            _ => self.core.log.last_index(),
        }
    }

    /// The state to write now. `None` if there is none, or while a write is in progress. Call
    /// [`Raft::on_stored`] after the sync, and not before.
    pub fn take_unstored(&mut self) -> Option<Unstored> {
        let last = self.last_index_to_sync();
        let core = &mut self.core;
        let term = core.term;
        let voted_for = core.term_state.voted_for;
        let commit = core.commit;
        let persistence =
            core.persistence.as_mut().filter(|persistence| !persistence.is_write_in_flight())?;
        if !persistence.differs_from_last_write(term, voted_for, last) {
            return None;
        }
        let (first, longest_promise) = persistence.begin_write(term, voted_for, last);
        let entries = core.log.range(first, last);
        Some(Unstored { term, voted_for, longest_promise, commit, after: first - 1, entries })
    }

    /// Compacts the log up to `through`: entries that are not `needed` any more become empty
    /// (rule R37). Only committed and synced entries can be compacted. Returns the last compacted
    /// index.
    pub fn clean(&mut self, through: Index, needed: impl Fn(&Entry) -> bool) -> Index {
        let core = &mut self.core;
        let through = through.min(core.commit).min(core.own_match_index());
        core.log.clean(through, needed);
        core.log.cleaned_through()
    }

    /// Reports that the last write is synced. A leader's own copy of its entries counts from now on
    /// (rule R35).
    pub fn on_stored(&mut self, now: Micros, out: &mut Vec<Output>) {
        let Raft { core, role } = self;
        let is_new = core.persistence.as_mut().is_some_and(Persistence::finish_write);
        if let Role::Leader(leader) = role
            && is_new
        {
            leader.on_own_sync(&mut Context { core, now, out });
        }
        voting::lead_if_only_voter(role, &mut Context { core, now, out });
    }

    /// Makes a restored member ask the others whether its disk is outdated, before it votes (rule
    /// R43). Call this before the first step. `incarnation` counts its starts, `seed` must differ
    /// between them, and `known` is the last stored value of [`Raft::lives`].
    pub fn check_disk(&mut self, incarnation: u32, seed: u64, known: Arc<[Incarnation]>) {
        let core = &mut self.core;
        let own = Incarnation { number: incarnation, mark: (seed % (1 << 30)) as u32 };
        let may_vote_at = core.startup_silence_until + core.tuning.election_timeout_min();
        core.incarnations =
            Incarnations::begin(own, known, core.peers(), core.startup_silence_until, may_vote_at);
    }

    /// The latest known incarnation of each member, by rank. Store it with each [`Unstored`] (rule
    /// R43).
    pub fn lives(&self) -> &Arc<[Incarnation]> {
        &self.core.incarnations.known
    }

    /// Checks the incarnation and log position that a restarted `member` reports. Replies that its
    /// disk is outdated if this member knows a later state.
    pub(crate) fn check_disk_of(
        &mut self,
        now: Micros,
        member: Member,
        incarnation: Incarnation,
        asked: PreVote,
        out: &mut Vec<Output>,
    ) {
        let Raft { core, role } = self;
        if !core.peers().contains(member) {
            return;
        }
        let (matched, announced) = match role {
            Role::Leader(leader) => {
                let progress = &leader.progress[member.rank()];
                (progress.matched, progress.stream.early_commit_index)
            }
            _ => (0, 0),
        };

        // The member should still have the entries that it acknowledged to this leader. Only a
        // leader of a later term can have replaced any of them, and then only uncommitted ones.
        let must_have_all = core.policies.has_snapshots() && asked.term <= core.term + 1;
        let held = if must_have_all { matched } else { matched.min(core.commit) };
        let has_older_log = must_have_all && asked.last < core.log.position(held);
        let lacks_held = asked.last.index < held || has_older_log;

        // This leader may have let the member commit entries first (rule R93). Until the leader
        // commits them too, their majority may consist of only the leader's copy and the member's,
        // so the member must still have them.
        let is_relied_on = must_have_all && announced > core.commit;
        let lacks_announced = is_relied_on && asked.last < core.log.position(announced);

        let known = core.incarnations.of(member);
        let since = core.log.members().map_or(0, |members| members.since(member));
        let evidence = if incarnation == known {
            // The request is a repeat or a duplicate.
            None
        } else if incarnation.number <= known.number || incarnation.number < since {
            Some(StaleDiskEvidence::IncarnationReused {
                incarnation: known.number.max(since),
                request_mark: incarnation.mark,
            })
        } else {
            core.incarnations.record(member, incarnation);
            // A peer's first start needs no fsync of its own, because a new cluster has no data to
            // lose yet. It is persisted with the first entries.
            let is_first = incarnation.number == 1;
            core.persistence.iter_mut().for_each(|persistence| persistence.is_dirty |= !is_first);
            None
        };
        if evidence.is_some() && core.policies.has_snapshots() {
            core.incarnations.ignore_for(member, now, core.tuning.election_timeout_min());
        } else {
            core.incarnations.stop_ignoring(member);
        }
        if let Role::Leader(leader) = role
            && must_have_all
            && (lacks_held || lacks_announced)
        {
            // The lost entries must stop counting towards a quorum, even if the reply never reaches
            // the member.
            leader.forget_log_of(member);
        }
        let evidence =
            evidence.or(lacks_held.then_some(StaleDiskEvidence::LacksAcknowledged(held)));
        let evidence =
            evidence.or(lacks_announced.then_some(StaleDiskEvidence::LacksEarlyCommit(announced)));
        if let Some(evidence) = evidence {
            core.marks.add(Mark::OldDiskObjectedTo);
            let term = core.term;
            let leader = core.term_state.leader;
            let campaign_term = evidence.to_term();
            let granted = false;
            let cause = Cause::Inquiry;
            let reply = PreVoteReply { term, campaign_term, granted, cause, leader };
            Context { core, now, out }.send(member, Message::PreVoteReply(reply));
        }
    }

    /// Whether this member must not vote or start an election at `now`.
    pub(crate) fn must_not_vote(&self, now: Micros) -> bool {
        self.core.is_vote_blocked(now) || !self.core.may_vote()
    }

    /// Whether some member has not confirmed this member's disk yet.
    pub(crate) fn is_disk_unconfirmed(&self) -> bool {
        !self.core.incarnations.peers_yet_to_confirm.is_empty()
    }

    /// The member that found this disk outdated, and the latest incarnation that it knows. The disk
    /// is then an old copy or damaged, and this member must stop (rule R43).
    pub fn outdated(&self) -> Option<(Member, u32)> {
        self.core.incarnations.outdated_by
    }
}
