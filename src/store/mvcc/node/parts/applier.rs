//! The apply job in progress, and what one job passes on to the next.

use std::sync::Arc;

use laconic_raft::{Entry, Micros};

use crate::apply::{Applied, ApplyJob, Digests};
use crate::command::{Origin, RequestId};
use crate::preview::Preview;
use crate::state::{Keys, Revision, State};

/// How long watchers can still read the history that a compaction has dropped.
const HISTORY_GRACE: Micros = Micros::from_seconds(1);
/// A preview applies entries a second time, so it starts only when a job has taken this long.
const PREVIEW_AFTER: Micros = Micros::from_millis(2);

/// A job that the caller is running.
#[derive(Debug)]
struct Running {
    since: Micros,
    /// Set once the job keeps reads waiting (rule R64).
    preview: Option<Preview>,
    /// Whether a leader's snapshot has replaced the state that the job began with.
    is_obsolete: bool,
}

/// A plan to free the history before a compacted revision.
#[derive(Clone, Copy, Debug)]
struct Release {
    at: Micros,
    revision: Revision,
}

/// Keeps track of the apply jobs. Each needs the result of the last, so only one runs at a time.
#[derive(Debug, Default)]
pub struct Applier {
    running: Option<Running>,
    /// A running job has these, and leaves none here.
    digests: Digests,
    release: Option<Release>,
    /// This member's latest request to raise the corruption alarm.
    alarm_request: Option<RequestId>,
}

impl Applier {
    pub const fn is_busy(&self) -> bool {
        self.running.is_some()
    }

    /// When a job is due even without new entries, to free history.
    pub fn deadline(&self) -> Micros {
        match self.release {
            Some(release) if !self.is_busy() => release.at,
            _ => Micros::NEVER,
        }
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
        self.running = Some(Running { since: now, preview: None, is_obsolete: false });
        let release = self.release.take_if(|release| now >= release.at);
        let digests = std::mem::take(&mut self.digests);
        let job = ApplyJob::new(state, entries, release.map(|release| release.revision));
        job.for_clients(me, digests)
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
            self.release = Some(Release { at: now + HISTORY_GRACE, revision: keys.compacted() });
        }
    }

    /// A leader's snapshot has replaced the state, so nothing about the old one applies any more.
    pub fn on_install(&mut self) {
        self.digests = Digests::default();
        self.release = None;
        // The job cannot be stopped, so the next one still waits for it.
        if let Some(running) = &mut self.running {
            running.is_obsolete = true;
            running.preview = None;
        }
    }

    /// When the running job has taken long enough for a preview, unless it has one.
    pub fn preview_due_at(&self) -> Micros {
        match &self.running {
            Some(Running { since, preview: None, .. }) => *since + PREVIEW_AFTER,
            _ => Micros::NEVER,
        }
    }

    /// Keeps `preview` until the running job ends.
    pub fn set_preview(&mut self, preview: Preview) {
        self.running.as_mut().expect("a preview needs a running job").preview = Some(preview);
    }

    pub fn preview_mut(&mut self) -> Option<&mut Preview> {
        self.running.as_mut()?.preview.as_mut()
    }

    pub const fn alarm_request(&self) -> Option<RequestId> {
        self.alarm_request
    }

    pub const fn on_alarm_requested(&mut self, id: RequestId) {
        self.alarm_request = Some(id);
    }
}
