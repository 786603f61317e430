//! The apply job in progress, and what one job passes on to the next.

use std::sync::Arc;

use laconic_raft::{Entry, Micros};

use crate::apply::{Applied, ApplyJob, Digests};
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
    until: Micros,
    /// Whether the entry then does without the value.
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
    running: Option<RunningJob>,
    blocked: Option<BlockedEntry>,
    /// A running job has these, and leaves none here.
    digests: Digests,
    release: Option<HistoryRelease>,
    /// This member's latest request to raise the corruption alarm.
    alarm_request: Option<RequestId>,
}

impl Applier {
    pub const fn is_busy(&self) -> bool {
        self.running.is_some()
    }

    /// Whether a job has stopped before the next entry, and no other has begun since.
    pub const fn is_blocked(&self) -> bool {
        self.blocked.is_some()
    }

    /// Whether a job may begin.
    pub fn is_ready(&self, now: Micros) -> bool {
        !self.is_busy() && self.blocked.as_ref().is_none_or(|blocked| now >= blocked.until)
    }

    /// When a job is due even without new entries: to try a blocked one again, or to free history.
    pub fn deadline(&self) -> Micros {
        match (&self.blocked, self.release) {
            (Some(blocked), _) => blocked.until,
            (None, Some(release)) if !self.is_busy() => release.at,
            _ => Micros::NEVER,
        }
    }

    /// The next entry needs the value of `version`. It waits `until` then, or for a repair.
    pub fn block(&mut self, version: Version, until: Micros) {
        self.blocked = Some(BlockedEntry { version, until, skips_lost_value: false });
    }

    pub fn is_blocked_by(&self, version: &Version) -> bool {
        self.blocked.as_ref().is_some_and(|blocked| blocked.version.digest() == version.digest())
    }

    /// Lets the next job try the blocked entry at once, if there is one.
    pub const fn retry_blocked(&mut self) {
        if let Some(blocked) = &mut self.blocked {
            blocked.until = Micros(0);
        }
    }

    /// Lets the next job apply the blocked entry without its value.
    pub fn skip_lost_values(&mut self) {
        self.blocked.as_mut().expect("an entry is blocked").skips_lost_value = true;
        self.retry_blocked();
    }

    /// Makes a job for the `entries` that follow `state`, at the member `me`.
    pub fn begin(
        &mut self,
        now: Micros,
        me: Origin,
        state: State,
        entries: Arc<[Entry]>,
    ) -> ApplyJob {
        assert!(!self.is_busy(), "two apply jobs are in progress");
        self.running = Some(RunningJob { is_obsolete: false });
        let release = self.release.take_if(|release| now >= release.at);
        let digests = std::mem::take(&mut self.digests);
        let job = ApplyJob::new(state, entries, release.map(|release| release.revision));
        let job = job.for_clients(me, digests);
        let skips_lost_value = self.blocked.take().is_some_and(|blocked| blocked.skips_lost_value);
        if skips_lost_value { job.skipping_lost_values() } else { job }
    }

    /// Ends the running job. Returns its result, unless that is obsolete.
    pub fn end(&mut self, mut applied: Applied) -> Option<Applied> {
        let running = self.running.take().expect("only a job that has begun can end");
        if running.is_obsolete {
            return None;
        }
        self.digests = std::mem::take(&mut applied.digests);
        Some(applied)
    }

    /// Plans to free the history that `keys` has compacted, unless an earlier plan is waiting.
    pub fn plan_release(&mut self, now: Micros, keys: &Keys) {
        if self.release.is_none() && keys.history_from() < keys.compacted() {
            self.release = Some(HistoryRelease {
                at: now + HISTORY_RELEASE_DELAY,
                revision: keys.compacted(),
            });
        }
    }

    /// A leader's snapshot has replaced the state, so nothing about the old one applies any more.
    pub fn on_install(&mut self) {
        self.digests = Digests::default();
        self.release = None;
        self.blocked = None;
        // The job cannot be stopped, so the next one still waits for it.
        if let Some(running) = &mut self.running {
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
