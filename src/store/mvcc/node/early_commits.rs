//! Lets a follower answer its clients after one round trip (rule R93). The leader announces its own
//! sync, and the follower commits as soon as it has synced too.

use laconic_raft::{Index, Member, Micros};

use super::Node;
use super::parts::Announced;

/// An announcement can make a follower wait for a sync, so it must save this much beyond that.
const MIN_SAVING: Micros = Micros::from_millis(5);
/// A sync is negligible if a round trip takes this many times as long.
const NEGLIGIBLE_SYNC_FACTOR: u64 = 20;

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

    /// Decides whether this leader announces its syncs in this turn.
    pub(super) fn allow_announcements(&mut self) {
        let is_allowed = self.raft.followers().all(|follower| self.is_distant(follower.member))
            && !self.writer.has_lost_folder()
            && self.raft.may_announce();
        self.leadership.announcements.are_allowed = is_allowed;
    }

    /// Whether `follower` can take announcements, and its link takes longer than its disk.
    fn is_distant(&self, follower: Member) -> bool {
        let Some(sync) = self.leadership.syncs[follower.rank()] else { return false };
        // The round trip includes one sync.
        self.timers.round_trip(follower).is_some_and(|trip| trip >= sync + sync + MIN_SAVING)
    }

    /// Sends the next batch to the member at which its client waits.
    pub(super) fn prefer_origin(&mut self, origin: Member) {
        if !self.leadership.announcements.are_allowed || origin == self.origin.member {
            return;
        }
        let mut others = self.other_voters().iter().filter(|member| *member != origin);
        if !others.any(|other| self.keeps_turn(other, origin)) {
            self.raft.prefer(origin);
        }
    }

    /// Whether `other` keeps its turn to get a batch, although a client waits at `origin`. The
    /// entries then reach `origin` with the announcement, which is one sync later.
    fn keeps_turn(&self, other: Member, origin: Member) -> bool {
        // Without a turn now and then, its failure would go unnoticed.
        if self.timers.is_stale(self.now, other) {
            return true;
        }

        let saves_notice = self.raft.lacks_commit().contains(other);
        let long_trip = Micros(NEGLIGIBLE_SYNC_FACTOR * self.timers.sync().0);
        saves_notice && self.timers.round_trip(origin) >= Some(long_trip)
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
                self.drive(|raft, out| raft.announce(now, follower, index, out));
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
        self.announced = Some(Announced { term: self.raft.term(), index });
    }

    /// The last index that the leader of this term has announced to this follower. `None` if that
    /// leader has not begun to announce.
    pub(super) fn announced_by_leader(&self) -> Option<Index> {
        self.announced.filter(|it| it.term == self.raft.term()).map(|it| it.index)
    }

    /// The announced index, while this follower has not committed that far.
    pub(super) fn open_announcement(&self) -> Option<Index> {
        self.announced_by_leader().filter(|index| *index > self.raft.commit())
    }

    /// Commits the announced entries that this follower has synced.
    pub(super) fn commit_early(&mut self) {
        let Some(index) = self.open_announcement() else { return };
        if self.writer.has_lost_folder() {
            return;
        }

        let now = self.now;
        self.drive(|raft, out| raft.commit_announced(now, index, out));
        if self.raft.commit() == index {
            self.measures.on_notice(index);
        }
    }
}
