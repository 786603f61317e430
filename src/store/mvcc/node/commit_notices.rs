//! Tells followers about new commits: at once if a client or a watcher waits at the follower, and
//! otherwise with a later message (rule R75).

use laconic_raft::{Member, Micros};

use super::Node;
use super::parts::LONGEST_NOTICE_DELAY;
use crate::frame::Body;
use crate::state::RANKS;
use crate::watch::WatchInterest;

impl Node {
    /// A leader sends each commit to each healthy follower within this time.
    pub const LONGEST_NOTICE_DELAY: Micros = LONGEST_NOTICE_DELAY;

    /// Tells this member which keys its clients watch. Call this before each [`Node::turn`], and
    /// run a turn soon after a watcher is created.
    pub fn set_watch_interest(&mut self, interest: WatchInterest) {
        self.stats.on_watchers_woken(interest.last_woken_revision);
        self.subscription.set_wanted(self.now, interest.topics);
    }

    /// A client asks for a progress notification. Returns whether this member hears of every change
    /// at once. Otherwise it must [`Node::read_for_watch`] first.
    pub fn on_progress_request(&mut self, now: Micros) -> bool {
        self.now = now;
        // The other follower may have committed early, and so be ahead of the leader and of all its
        // commit notices (rule R93).
        if self.early_commit_index_from_leader().is_some() {
            return false;
        }

        self.subscription.on_progress_request(now, self.raft.commit());
        self.subscription.is_subscribed_to_all(self.raft.term())
    }

    /// Sends the leader the key ranges that this follower's clients watch, unless the leader knows
    /// them.
    pub(super) fn send_watched_topics(&mut self) {
        // A learner gets each commit anyway.
        if self.raft.is_leader() || !self.raft.may_vote() {
            return;
        }
        let Some(leader) = self.raft.trusted_leader() else { return };

        if let Some(topics) = self.subscription.take_topics_to_send(self.now, self.raft.term()) {
            self.send(leader, Body::WatchedTopics(topics));
        }
    }

    /// Records a leader's new commits, and sends the notices that are due.
    pub(super) fn send_commit_notices(&mut self) {
        if !self.raft.is_leader() {
            return;
        }

        let now = self.now;
        self.record_commits();
        self.send_early_commit_indexes();
        self.mark_followers_behind_commit();

        for follower in self.raft.lacks_commit().iter() {
            if now >= self.notice_due_at(follower) {
                self.call_core(|raft, out| raft.send_commit(now, follower, out));
                self.probe_excluded_follower(follower);
            }
        }
        self.mark_followers_behind_commit();
    }

    fn record_commits(&mut self) {
        let commit = self.raft.commit();
        let mut writes = 0;
        while let Some((index, write)) = self.leadership.proposals.pop_committed(commit) {
            // The write's client waits at the member that proposed it, so that member must learn of
            // the commit at once.
            self.leadership.commit_notices.expedite(write.origin, index);
            self.stats.on_write_committed(self.now, &self.raft, write);
            writes += 1;
        }

        self.leadership.leader_search.on_writes(self.now, writes);
        let is_idle = self.leadership.proposals.is_idle();
        self.leadership.commit_notices.on_commit(self.now, commit, writes, is_idle);
    }

    fn mark_followers_behind_commit(&mut self) {
        let behind = self.raft.lacks_commit();
        for member in (0..RANKS as u8).map(Member) {
            self.leadership.commit_notices.set_behind(self.now, member, behind.contains(member));
        }
    }

    /// When `follower`, which lacks a commit, must get a notice.
    pub(super) fn notice_due_at(&self, follower: Member) -> Micros {
        // A follower that may commit early needs a notice only if its own disk is slow.
        let known = self.raft.commit_sent_to(follower).max(self.raft.announced_to(follower));
        self.leadership.commit_notices.due_at(follower, known)
    }
}
