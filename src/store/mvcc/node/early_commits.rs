//! Lets a follower answer its clients after one round trip (rule R93). The leader announces its own
//! sync, and the follower commits as soon as it has synced too.

use laconic_raft::{Index, Member};

use super::Node;
use super::parts::ReceivedAnnouncement;
use crate::control::is_worth_announcing;

impl Node {
    /// The last index that any member may have served, as far as this member knows. At a leader,
    /// that can be after the commit index.
    pub fn newest_index(&self) -> Index {
        self.raft.commit().max(self.announced())
    }

    /// The highest index that this leader has announced; 0: none.
    pub const fn announced(&self) -> Index {
        self.leadership.announcements.highest
    }

    /// Decides whether this leader announces its syncs in this turn, and sends third copies.
    pub(super) fn allow_announcements(&mut self) {
        let is_allowed = self.settings.announces
            && self.raft.followers().all(|follower| self.is_distant(follower.member))
            && !self.writer.has_lost_directory()
            && self.raft.may_announce();
        let sends_third_copy =
            is_allowed && self.can_afford_followers(self.leadership.announcements.sends_third_copy);

        self.leadership.announcements.are_allowed = is_allowed;
        self.leadership.announcements.sends_third_copy = sends_third_copy;
        self.raft.set_third_copy(sends_third_copy);
    }

    /// Whether `follower` can take announcements, and its link takes longer than its disk.
    fn is_distant(&self, follower: Member) -> bool {
        let Some(sync) = self.leadership.syncs[follower.rank()] else { return false };
        // The round trip includes one sync.
        let link = self.timers.round_trip(follower).map(|trip| trip.since(sync));
        link.is_some_and(|link| is_worth_announcing(link, sync))
    }

    /// Announces the synced entries that the followers' clients wait for.
    pub(super) fn send_announcements(&mut self) {
        if !self.leadership.announcements.are_allowed || !self.raft.may_announce() {
            return;
        }
        self.check_synced_entries();

        let now = self.now;
        for follower in self.other_voters().iter() {
            let announcements = &mut self.leadership.announcements;
            let index = announcements.awaited_by(follower);
            if index > self.raft.commit().max(self.raft.announced_to(follower)) {
                announcements.highest = announcements.highest.max(index);
                self.call_core(|raft, out| raft.announce(now, follower, index, out));
            }
        }
    }

    /// Finds the entries that may be announced. A commit covers all earlier entries, so the first
    /// one that changes more than keys holds back the rest until the leader has committed it.
    fn check_synced_entries(&mut self) {
        let Some(synced) = self.raft.synced_through() else { return };
        let announcements = &mut self.leadership.announcements;

        for index in announcements.checked.max(self.raft.commit()) + 1..=synced {
            let write = self.leadership.proposals.write_at(index);
            let Some(write) = write.filter(|write| write.changes_only_keys) else { return };
            announcements.checked = index;
            announcements.on_awaited(write.origin, index);
        }
    }

    /// This follower has accepted an append that announces `index`.
    pub(super) fn on_announcement(&mut self, index: Index) {
        let index = index.max(self.announced_by_leader().unwrap_or(0));
        self.announced = Some(ReceivedAnnouncement { term: self.raft.term(), index });
    }

    /// The last index that the leader of this term has announced to this follower. `None` if that
    /// leader has not begun to announce.
    pub(super) fn announced_by_leader(&self) -> Option<Index> {
        self.announced.filter(|it| it.term == self.raft.term()).map(|it| it.index)
    }

    /// The announced index, while this follower has not committed that far.
    pub(super) fn uncommitted_announcement(&self) -> Option<Index> {
        self.announced_by_leader().filter(|index| *index > self.raft.commit())
    }

    /// Commits the announced entries that this follower has synced.
    pub(super) fn commit_early(&mut self) {
        let Some(index) = self.uncommitted_announcement() else { return };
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
