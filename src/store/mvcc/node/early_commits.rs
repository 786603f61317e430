//! Early commits let a follower answer its clients after one round trip (rule R93). The leader
//! announces how far its own log is synced, and the follower commits as soon as it has synced that
//! far too.

use laconic_raft::{Index, Member};

use super::Node;
use super::parts::EarlyCommitPermission;
use crate::control::is_early_commit_worthwhile;

impl Node {
    /// The last index that any member may have served, as far as this member knows. At a leader,
    /// that can be after the commit index.
    pub fn highest_served_index(&self) -> Index {
        self.raft.commit().max(self.highest_early_commit_index())
    }

    /// The highest index that this leader has allowed a follower to commit early, or 0 if there is
    /// none.
    pub const fn highest_early_commit_index(&self) -> Index {
        self.leadership.early_commits.highest_index
    }

    /// Decides whether this leader allows early commits in this turn, and whether it sends each
    /// batch to both followers.
    pub(super) fn decide_on_early_commits(&mut self) {
        let is_allowed = self.settings.has_early_commits
            && self.raft.followers().all(|follower| self.gains_from_early_commit(follower.member))
            && !self.writer.has_lost_directory()
            && self.raft.may_announce();
        let sends_third_copy =
            is_allowed && self.can_afford_followers(self.leadership.early_commits.sends_third_copy);

        self.leadership.early_commits.are_allowed = is_allowed;
        self.leadership.early_commits.sends_third_copy = sends_third_copy;
        self.raft.set_third_copy(sends_third_copy);
    }

    /// Whether `follower` supports early commits, and gains from them because its link is slower
    /// than its disk.
    fn gains_from_early_commit(&self, follower: Member) -> bool {
        let Some(sync) = self.leadership.follower_sync_times[follower.rank()] else { return false };
        // The round trip includes one sync.
        let link = self.timers.round_trip(follower).map(|trip| trip.since(sync));
        link.is_some_and(|link| is_early_commit_worthwhile(link, sync))
    }

    /// Lets the followers commit early the synced entries that their clients wait for.
    pub(super) fn send_early_commit_indexes(&mut self) {
        if !self.leadership.early_commits.are_allowed || !self.raft.may_announce() {
            return;
        }
        self.check_synced_entries();

        let now = self.now;
        for follower in self.other_voters().iter() {
            let announcements = &mut self.leadership.early_commits;
            let index = announcements.awaited_by(follower);
            if index > self.raft.commit().max(self.raft.announced_to(follower)) {
                announcements.highest_index = announcements.highest_index.max(index);
                self.call_core(|raft, out| raft.announce(now, follower, index, out));
            }
        }
    }

    /// Finds the entries that followers may commit early. A commit covers all earlier entries, so
    /// the first entry that changes more than keys holds back the rest until the leader has
    /// committed it.
    fn check_synced_entries(&mut self) {
        let Some(synced) = self.raft.synced_through() else { return };
        let announcements = &mut self.leadership.early_commits;

        for index in announcements.eligible_through.max(self.raft.commit()) + 1..=synced {
            let write = self.leadership.proposals.write_at(index);
            let Some(write) = write.filter(|write| write.changes_only_keys) else { return };
            announcements.eligible_through = index;
            announcements.on_awaited(write.origin, index);
        }
    }

    /// Records that the leader allows this follower to commit early up to `index`.
    pub(super) fn on_early_commit_index(&mut self, index: Index) {
        let index = index.max(self.early_commit_index_from_leader().unwrap_or(0));
        self.early_commit = Some(EarlyCommitPermission { term: self.raft.term(), index });
    }

    /// The last index that the leader of this term has allowed this follower to commit early.
    /// `None` if that leader has allowed no early commit.
    pub(super) fn early_commit_index_from_leader(&self) -> Option<Index> {
        self.early_commit.filter(|it| it.term == self.raft.term()).map(|it| it.index)
    }

    /// The index up to which this follower may commit early, if it has not committed that far yet.
    pub(super) fn pending_early_commit_index(&self) -> Option<Index> {
        self.early_commit_index_from_leader().filter(|index| *index > self.raft.commit())
    }

    /// Commits the entries that both the leader and this follower have synced, without waiting for
    /// the leader's commit (rule R93).
    pub(super) fn commit_early(&mut self) {
        let Some(index) = self.pending_early_commit_index() else { return };
        if self.writer.has_lost_directory() {
            return;
        }

        let now = self.now;
        self.call_core(|raft, out| raft.commit_announced(now, index, out));
        if self.raft.commit() == index {
            self.stats.on_notice(index);
        }
    }
}
