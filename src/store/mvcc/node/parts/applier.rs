//! Tracks the apply job in progress, and the state that one job passes on to the next.

use std::sync::Arc;

use laconic_raft::{Entry, Micros};

use crate::apply::{ApplyJob, ApplyResult, Digests};
use crate::command::{Origin, RequestId};
use crate::state::{Keys, Revision, State, Version};

/// How long watchers can still read the history that a compaction has dropped.
const HISTORY_RELEASE_DELAY: Micros = Micros::from_seconds(1);

/// A job that the caller is running.
#[derive(Debug)]
struct RunningJob {
    /// Whether a leader's snapshot has replaced the state that the job began with.
    is_obsolete: bool,
}

/// The next entry needs a value that could not be read (rule R61).
#[derive(Debug)]
struct BlockedEntry {
    version: Version,
    /// When the entry is tried again.
    retry_at: Micros,
    /// Whether the next attempt applies the entry without the lost value.
    skips_lost_value: bool,
}

/// A plan to free the history before a compacted revision.
#[derive(Clone, Copy, Debug)]
struct HistoryRelease {
    at: Micros,
    revision: Revision,
}

/// Keeps track of the apply jobs. Each needs the result of the last, so only one runs at a time.
#[derive(Debug, Default)]
pub struct Applier {
    running_job: Option<RunningJob>,
    blocked_entry: Option<BlockedEntry>,
    /// The recent state digests. A running job takes them, and leaves this field empty.
    digests: Digests,
    history_release: Option<HistoryRelease>,
    /// This member's latest request to raise the corruption alarm.
    alarm_request: Option<RequestId>,
}

impl Applier {
    pub const fn is_busy(&self) -> bool {
        self.running_job.is_some()
    }

    /// Whether a job has stopped before the next entry, and no other has begun since.
    pub const fn is_blocked(&self) -> bool {
        self.blocked_entry.is_some()
    }

    /// Whether a job may begin.
    pub fn is_ready(&self, now: Micros) -> bool {
        !self.is_busy() && self.blocked_entry.as_ref().is_none_or(|blocked| now >= blocked.retry_at)
    }

    /// When a job is due even without new entries: to retry a blocked entry, or to free compacted
    /// history.
    pub fn deadline(&self) -> Micros {
        match (&self.blocked_entry, self.history_release) {
            (Some(blocked), _) => blocked.retry_at,
            (None, Some(release)) if !self.is_busy() => release.at,
            _ => Micros::NEVER,
        }
    }

    /// Blocks the next entry, which needs the unreadable value of `version`, `until` that time or
    /// until the value is repaired.
    pub fn block(&mut self, version: Version, until: Micros) {
        self.blocked_entry =
            Some(BlockedEntry { version, retry_at: until, skips_lost_value: false });
    }

    pub fn is_blocked_by(&self, version: &Version) -> bool {
        self.blocked_entry
            .as_ref()
            .is_some_and(|blocked| blocked.version.digest() == version.digest())
    }

    /// Lets the next job try the blocked entry at once, if there is one.
    pub const fn retry_blocked(&mut self) {
        if let Some(blocked) = &mut self.blocked_entry {
            blocked.retry_at = Micros(0);
        }
    }

    /// Lets the next job apply the blocked entry without its value.
    pub fn skip_lost_values(&mut self) {
        self.blocked_entry.as_mut().expect("an entry is blocked").skips_lost_value = true;
        self.retry_blocked();
    }

    /// Makes a job for the `entries` that follow `state`, at the member `me`.
    pub fn begin_job(
        &mut self,
        now: Micros,
        me: Origin,
        state: State,
        entries: Arc<[Entry]>,
    ) -> ApplyJob {
        assert!(!self.is_busy(), "two apply jobs are in progress");
        self.running_job = Some(RunningJob { is_obsolete: false });
        let release = self.history_release.take_if(|release| now >= release.at);
        let digests = std::mem::take(&mut self.digests);
        let job = ApplyJob::new(state, entries, release.map(|release| release.revision));
        let job = job.for_clients(me, digests);
        let skips_lost_value =
            self.blocked_entry.take().is_some_and(|blocked| blocked.skips_lost_value);
        if skips_lost_value { job.skipping_lost_values() } else { job }
    }

    /// Ends the running job. Returns its result, unless that is obsolete.
    pub fn finish_job(&mut self, mut applied: ApplyResult) -> Option<ApplyResult> {
        let running = self.running_job.take().expect("only a job that has begun can end");
        if running.is_obsolete {
            return None;
        }
        self.digests = std::mem::take(&mut applied.digests);
        Some(applied)
    }

    /// Plans to free the history that `keys` has compacted, unless an earlier plan is waiting.
    pub fn plan_release(&mut self, now: Micros, keys: &Keys) {
        if self.history_release.is_none() && keys.history_from() < keys.compacted() {
            self.history_release = Some(HistoryRelease {
                at: now + HISTORY_RELEASE_DELAY,
                revision: keys.compacted(),
            });
        }
    }

    /// Resets the applier, because a leader's snapshot has replaced the state.
    pub fn on_snapshot_installed(&mut self) {
        self.digests = Digests::default();
        self.history_release = None;
        self.blocked_entry = None;
        // The job cannot be stopped, so the next one still waits for it.
        if let Some(running) = &mut self.running_job {
            running.is_obsolete = true;
        }
    }

    pub const fn alarm_request(&self) -> Option<RequestId> {
        self.alarm_request
    }

    pub const fn on_alarm_requested(&mut self, id: RequestId) {
        self.alarm_request = Some(id);
    }
}
