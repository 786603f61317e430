//! Decides when a leader sends a follower a commit notice (rule R75). Any append carries the commit
//! index, so a notice that can wait is often not needed at all.

use std::sync::Arc;

use laconic_raft::{Index, Member, Micros};

use crate::command::Origin;
use crate::state::{RANKS, State};
use crate::topics::Topics;

/// A follower hears of every commit within this time.
pub const LONGEST_NOTICE_DELAY: Micros = Micros::from_millis(100);
/// Under a steady stream of writes, a commit notice for a watcher waits this long after the last
/// append to its member, because the next append will probably carry the commit index.
const NOTICE_DELAY_UNDER_LOAD: Micros = Micros::from_millis(5);
/// Writes count as a steady stream after this many commits without a pause. A serial client that
/// waits for its own watch events looks the same, so it suffers one short delay in this many
/// writes.
const COMMITS_FOR_STEADY_LOAD: u32 = 16;
/// A stream of writes ends after this much time without a write in flight.
const STEADY_LOAD_IDLE_TIME: Micros = Micros::from_millis(1);
/// If more keys than this have changed, they count as watched without being checked.
const MAX_CHECKED_CHANGES: usize = 128;

/// The key ranges that one incarnation of a follower has reported as watched.
#[derive(Debug)]
struct WatchedTopics {
    incarnation: u32,
    topics: Arc<Topics>,
}

#[derive(Debug, Default)]
struct Follower {
    /// The follower's watched key ranges. `None` until it has reported them. Every commit then
    /// counts as watched.
    watched_topics: Option<WatchedTopics>,
    /// The follower must hear at once of the commits up to here.
    urgent_through: Index,
    /// The follower's watchers may wait for the commits up to here.
    watched_through: Index,
    /// Since when the follower lacks a commit.
    behind_since: Option<Micros>,
    /// When the follower was last sent an append.
    appended_at: Micros,
}

/// Whether writes follow each other so closely that their appends carry the commits.
#[derive(Debug, Default)]
struct SteadyLoadDetector {
    /// The commits since the last pause.
    commits: u32,
    /// Since when no write is in flight; `None` while one is.
    idle_since: Option<Micros>,
}

impl SteadyLoadDetector {
    /// When the writes stop flowing, unless another arrives.
    fn ends_at(&self) -> Micros {
        if self.commits < COMMITS_FOR_STEADY_LOAD {
            return Micros(0);
        }
        self.idle_since.map_or(Micros::NEVER, |since| since + STEADY_LOAD_IDLE_TIME)
    }
}

/// Tracks which followers wait for the leader's commits, and when each needs a commit notice.
#[derive(Debug, Default)]
pub struct CommitNotices {
    followers: [Follower; RANKS],
    steady_load: SteadyLoadDetector,
    /// The commit index at the last call of [`CommitNotices::on_commit`].
    commit: Index,
}

impl CommitNotices {
    /// Records that a frame has arrived from `sender`. If the sender has restarted, its earlier
    /// watched ranges are forgotten.
    pub fn on_frame(&mut self, sender: Origin) {
        let announced = &mut self.followers[sender.member.rank()].watched_topics;
        announced.take_if(|it| it.incarnation != sender.incarnation);
    }

    /// Records that `sender` has watchers for the key ranges in `topics`. Those watchers may have
    /// missed the commits up to `applied`.
    pub fn on_topics(&mut self, sender: Origin, topics: Arc<Topics>, applied: Index) {
        let follower = &mut self.followers[sender.member.rank()];
        follower.watched_topics = Some(WatchedTopics { incarnation: sender.incarnation, topics });
        follower.watched_through = follower.watched_through.max(applied);
    }

    /// A client at `member` waits for the commits up to `index`.
    pub fn expedite(&mut self, member: Member, index: Index) {
        let follower = &mut self.followers[member.rank()];
        follower.urgent_through = follower.urgent_through.max(index);
    }

    fn expedite_all(&mut self, index: Index) {
        (0..RANKS as u8).for_each(|rank| self.expedite(Member(rank), index));
    }

    /// A write has arrived at this leader.
    pub fn on_write(&mut self, now: Micros) {
        let follows_pause =
            self.steady_load.idle_since.take().is_some_and(|at| now > at + STEADY_LOAD_IDLE_TIME);
        if follows_pause {
            self.steady_load.commits = 0;
        }
    }

    /// Records the new commit index. `writes` is how many of the newly committed entries are writes
    /// that this leader appended. `is_idle` means that no other write is in flight.
    pub fn on_commit(&mut self, now: Micros, commit: Index, writes: u64, is_idle: bool) {
        if is_idle {
            self.steady_load.idle_since.get_or_insert(now);
        }
        let entries = commit - std::mem::replace(&mut self.commit, commit);
        if entries == 0 {
            return;
        }
        self.steady_load.commits = self.steady_load.commits.saturating_add(1);
        // Some of the committed entries are not this leader's writes: they are from earlier terms,
        // or change the voters. Clients at any member may wait for those, so notify all followers
        // at once.
        if writes < entries {
            self.expedite_all(commit);
        }
        for follower in self.followers.iter_mut().filter(|it| it.watched_topics.is_none()) {
            follower.watched_through = commit;
        }
    }

    /// Finds the followers whose watchers are affected as the leader's state goes from `old` to
    /// `new`. Only the applied state shows which keys a transaction or the end of a lease has
    /// changed.
    pub fn on_applied(&mut self, old: &State, new: &State) {
        let has_same_rules = Arc::ptr_eq(&old.auth, &new.auth)
            && Arc::ptr_eq(&old.members, &new.members)
            && old.alarms == new.alarms;
        if !has_same_rules {
            self.expedite_all(new.index);
        }
        let first = old.keys.revision() + 1;
        let is_watched = |topics: &Topics| {
            let is_too_much = first < new.keys.history_from()
                || new.keys.changes_since(first) > MAX_CHECKED_CHANGES;
            is_too_much
                || new.keys.history(first).any(|change| topics.matches_key(change.new.key()))
        };
        for follower in &mut self.followers {
            let topics = follower.watched_topics.as_ref().map(|it| &*it.topics);
            if topics.is_some_and(|topics| !topics.is_empty() && is_watched(topics)) {
                follower.watched_through = follower.watched_through.max(new.index);
            }
        }
    }

    /// `member` is sent an append.
    pub const fn on_append(&mut self, now: Micros, member: Member) {
        self.followers[member.rank()].appended_at = now;
    }

    /// Records whether `member` lacks a commit that a notice could bring.
    pub fn set_behind(&mut self, now: Micros, member: Member, is_behind: bool) {
        let since = &mut self.followers[member.rank()].behind_since;
        *since = is_behind.then(|| since.unwrap_or(now));
    }

    /// When `member` must get a notice, if it was sent only the commits up to `known`.
    pub fn due_at(&self, member: Member, known: Index) -> Micros {
        let follower = &self.followers[member.rank()];
        let Some(behind_since) = follower.behind_since else { return Micros::NEVER };
        if known < follower.urgent_through {
            behind_since
        } else if known < follower.watched_through {
            self.steady_load.ends_at().min(follower.appended_at + NOTICE_DELAY_UNDER_LOAD)
        } else {
            behind_since + LONGEST_NOTICE_DELAY
        }
    }
}
