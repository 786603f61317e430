//! Lets a follower of three voters commit before its leader does (rule R93).
//!
//! With three voters, the leader and one follower are a majority. So the leader *announces* to a
//! follower how far the leader's log is synced, and the follower commits the entries that both have
//! synced. The caller sends the announced index with the append, and must make the leader's reads
//! wait for that index.

use crate::event::Output;
use crate::node::Raft;
use crate::state::Context;
use crate::tuning::Reads;
use crate::types::{Index, Member, Micros};

const VOTERS: usize = 3;

impl Raft {
    /// Whether this member leads, no change of members is in progress, and all voters keep up.
    #[doc(hidden)]
    pub fn leads_healthy_cluster(&self) -> bool {
        let Some(leader) = self.leadership() else { return false };
        let keeps_up = |member: Member| {
            let progress = &leader.progress[member.rank()];
            progress.is_healthy() && !progress.stream.is_stalled
        };
        self.core.other_voters().iter().all(keeps_up)
            && leader.committed_configuration(&self.core).is_some()
    }

    /// Whether this member may tell followers how far its log is synced ([`Raft::announce`]), so
    /// that they can commit before it does.
    #[doc(hidden)]
    pub fn may_announce(&self) -> bool {
        // Reads must wait for the announced entries, because a follower may already have served
        // them. That would slow down lease reads, so early commits are used only with ReadIndex
        // reads.
        let confirms_reads = self.core.tuning.reads == Reads::Confirm;
        self.core.voters().len() == VOTERS && confirms_reads && self.leads_healthy_cluster()
    }

    /// Sets whether this leader sends each batch to all healthy followers, and not only to a
    /// quorum. Both followers then sync the entries while the leader does. So an entry that one
    /// follower commits before the leader (rule R93) usually has a third copy too, although no
    /// commit waits for that copy.
    #[doc(hidden)]
    pub fn set_third_copy(&mut self, is_sent: bool) {
        if let Some(leader) = self.leadership_mut() {
            *leader.sends_third_copy = is_sent;
        }
    }

    /// Tells `member` that the leader's log is synced up to `index`, and sends the entries that the
    /// member lacks, so that it can commit early (rule R93). Does nothing if that member is
    /// catching up.
    #[doc(hidden)]
    pub fn announce(&mut self, now: Micros, member: Member, index: Index, out: &mut Vec<Output>) {
        self.as_leader(now, out, |leader, context| {
            let is_voter = context.core.other_voters().contains(member);
            if is_voter && leader.is_nearly_caught_up(context.core, member) {
                leader.progress[member.rank()].stream.early_commit_index = index;
                leader.send_commit_notice(context, member, index);
            }
        });
    }

    /// The last index that this leader has reported to `member` as synced on the leader's disk, or
    /// 0 if there is none.
    #[doc(hidden)]
    pub fn announced_to(&self, member: Member) -> Index {
        self.leadership()
            .map_or(0, |leader| leader.progress[member.rank()].stream.early_commit_index)
    }

    /// Whether this member is a voter that has caught up since its start, and whose log is intact.
    #[doc(hidden)]
    pub fn is_healthy_voter(&self) -> bool {
        let core = &self.core;
        core.may_lead()
            && core.loss().is_none()
            && core.vote_restriction.is_none()
            && !core.has_diverged
    }

    /// Commits this follower's synced entries up to `announced`, the index that the leader of this
    /// term has reported as synced. The two copies are a majority of three (rule R93).
    #[doc(hidden)]
    pub fn commit_announced(&mut self, now: Micros, announced: Index, out: &mut Vec<Output>) {
        let Some(synced) = self.synced_through() else { return };
        let held_by_both = announced.min(synced);

        // An entry of the current term must have come from this leader, so both hold the same
        // entry. Entries of earlier terms are never committed by counting copies (§5.4.2).
        let is_of_term = self.core.log.term_at(held_by_both) == Some(self.core.term);
        if is_of_term && self.is_healthy_voter() {
            Context { core: &mut self.core, now, out }.commit_through(held_by_both);
        }
    }
}
