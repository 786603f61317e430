//! The watchers of one stream.
//!
//! A watcher is only a position in the history, and the stream pulls its next response when the
//! client has room for it. So a slow client costs no memory, and nothing can overtake an event.
//! The [`WatchIndex`] tells a stream which of its watchers have events, and from which revision on.
//! The history then finds the events of one range without reading those of the others.

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound::{Excluded, Unbounded};
use std::sync::Arc;

use prost::Message;

use crate::api::{Bytes, WatchCreateRequest, WatchResponse};
use crate::error::Error;
use crate::key_range::KeyRange;
use crate::state::{Keys, Revision, in_range};
pub use crate::topics::Topics;
use crate::watch_index::{FiredTrigger, Listener};
pub use crate::watch_index::{Subscription, WatchIndex, WatchInterest};
pub use crate::watch_response::{NO_WATCH, create_failed};
use crate::watch_response::{fragments, response};
pub use crate::watcher::{HasMemory, PollError};
use crate::watcher::{PollContext, RESPONSE_BYTES, RevisionRange, WaitPolicy, Watcher};

/// The bytes that a response counts towards the size limit of a poll, besides its events.
const HEADER_BYTES: u64 = 64;
/// A poll is quick if at most this many watchers have new events, and each is at most this many
/// changes behind.
const MAX_QUICK_POLL_WATCHERS: usize = 256;
const MAX_QUICK_POLL_CHANGES: usize = 256;

/// Why [`Watchers`] has refused or ended a watcher. The text is the response's `cancel_reason`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum WatchError {
    /// The range has no keys.
    #[error("mvcc: watcher range is empty")]
    EmptyRange,
    /// The keys of all watchers would take too much memory.
    #[error("too many watchers with long keys")]
    TooManyLongKeys,
    /// The stream already has a watcher with this ID.
    #[error("mvcc: duplicate watch ID provided on the WatchStream")]
    DuplicateId,
    /// The watcher's next events cannot be read.
    #[error("{0}")]
    Failed(Error),
}

/// The watchers of one stream.
pub struct Watchers {
    index: WatchIndex,
    listener: Arc<Listener>,
    /// The fired triggers that are not set again yet.
    fired_triggers: Vec<FiredTrigger>,
    /// The watchers that may have events to send, by ID, each with the revisions to search.
    unsynced: BTreeMap<i64, RevisionRange>,
    watchers: BTreeMap<i64, Watcher>,
    /// The first revision and the ID of each watcher.
    start_revisions: BTreeSet<(Revision, i64)>,
    /// Where the search for a free ID begins.
    next_id: i64,
    /// The watcher that was served last. The next search starts after it, so that a busy watcher
    /// cannot starve the others.
    last_served_id: i64,
    /// The revision at the time of an unanswered progress request.
    progress_requested_at: Option<Revision>,
    /// Whether the next poll schedules the periodic notifications.
    is_progress_tick_due: bool,
    fragment_bytes: usize,
    steps: Cell<u64>,
    errors: Vec<WatchError>,
}

impl Watchers {
    /// No watchers yet. Fragments have at most `fragment_bytes`, or one event. `wake` is called
    /// when an idle stream should be polled again.
    pub fn new(
        index: &WatchIndex,
        fragment_bytes: usize,
        wake: impl Fn() + Send + Sync + 'static,
    ) -> Watchers {
        Watchers {
            index: index.clone(),
            listener: Listener::new(wake),
            fired_triggers: Vec::new(),
            unsynced: BTreeMap::new(),
            watchers: BTreeMap::new(),
            start_revisions: BTreeSet::new(),
            next_id: 0,
            last_served_id: 0,
            progress_requested_at: None,
            is_progress_tick_due: false,
            fragment_bytes,
            steps: Cell::new(0),
            errors: Vec::new(),
        }
    }

    /// How many items of the history this stream's polls have visited: see [`Keys::history_of`].
    pub fn steps(&self) -> u64 {
        self.steps.get()
    }

    /// The number of watchers.
    pub fn count(&self) -> usize {
        self.watchers.len()
    }

    /// How many watchers have events that no poll has returned yet.
    pub fn unsynced_count(&self) -> usize {
        self.unsynced.len()
    }

    /// The causes of the responses with a `cancel_reason` since the last call.
    pub fn take_errors(&mut self) -> Vec<WatchError> {
        std::mem::take(&mut self.errors)
    }

    fn refusal_response(&mut self, keys: &Keys, error: WatchError) -> WatchResponse {
        self.errors.push(error);
        create_failed(keys, &error.to_string())
    }

    /// Creates a watcher, and returns the response to send first.
    pub fn create(&mut self, keys: &Keys, mut request: WatchCreateRequest) -> WatchResponse {
        // As in etcd, an empty key stands for the lowest one.
        if request.key.is_empty() {
            request.key = [0].as_slice().into();
        }
        if !in_range(&request.key, &request.key, &request.range_end) {
            return self.refusal_response(keys, WatchError::EmptyRange);
        }

        let key_bytes = request.key.len() + request.range_end.len();
        let Some(share) = self.index.key_budget().take(key_bytes) else {
            return self.refusal_response(keys, WatchError::TooManyLongKeys);
        };

        if request.watch_id == 0 {
            request.watch_id = self.free_id();
        } else if self.watchers.contains_key(&request.watch_id) {
            return self.refusal_response(keys, WatchError::DuplicateId);
        }
        let id = request.watch_id;
        // As in etcd, a watcher without a start gets what happens after its creation.
        if request.start_revision == 0 {
            request.start_revision = keys.revision() + 1;
        }
        let first = request.start_revision;

        let range = Arc::new(KeyRange::new(&request.key, &request.range_end));
        let trigger = self.index.set(&self.listener, id, &range);
        self.add_unsynced(id, RevisionRange { first, last: trigger.after_revision });
        self.start_revisions.insert((first, id));
        let shares = (share, self.index.topic_counts().add(&range));
        self.watchers.insert(id, Watcher::new(request, range, shares, trigger, keys.compacted()));
        WatchResponse { created: true, ..response(id, keys.revision()) }
    }

    /// An ID that no watcher has. Clients may choose their own, so some are skipped.
    fn free_id(&mut self) -> i64 {
        while self.watchers.contains_key(&self.next_id) {
            self.next_id += 1;
        }
        let id = self.next_id;
        self.next_id += 1;
        id
    }

    /// Cancels a watcher. An unknown ID gets no response.
    pub fn cancel(&mut self, keys: &Keys, id: i64) -> Option<WatchResponse> {
        let watcher = self.watchers.remove(&id)?;
        self.index.remove(watcher.trigger, &watcher.range);
        self.start_revisions.remove(&(watcher.request.start_revision, id));
        self.unsynced.remove(&id);
        Some(WatchResponse { canceled: true, ..response(id, keys.revision()) })
    }

    /// The last revision before the latest start of a watcher.
    pub fn before_latest_start(&self) -> Revision {
        self.start_revisions.last().map_or(0, |(first, _)| first - 1)
    }

    /// The ID, the key and the range's end of each watcher.
    pub fn ranges(&self) -> impl Iterator<Item = (i64, &Bytes, &Bytes)> {
        self.watchers.iter().map(|(id, it)| (*id, &it.request.key, &it.request.range_end))
    }

    /// Asks for a progress notification. It follows all events up to the revision of `keys`.
    pub fn request_progress(&mut self, keys: &Keys) {
        self.progress_requested_at = Some(keys.revision());
    }

    /// Schedules a notification for each idle watcher that asked for periodic ones.
    pub const fn tick(&mut self) {
        self.is_progress_tick_due = true;
    }

    /// The next responses, in fragments where a watcher asked for them. The result is empty if all
    /// watchers are up to date, or wait for the watch index.
    ///
    /// # Errors
    /// If there is no memory for the next events, or [`Error::Repairing`] if one of their values is
    /// damaged. A later call continues at the same event.
    pub fn poll_within(
        &mut self,
        keys: &Keys,
        has_memory: HasMemory,
    ) -> Result<Vec<WatchResponse>, PollError> {
        let through = self.collect_fired_triggers(keys);
        self.respond(keys, through, WaitPolicy::WaitForDisk, has_memory)
    }

    /// [`Watchers::poll_within`] for a caller that has no bound on its memory.
    ///
    /// # Errors
    /// [`Error::Repairing`], if the next event has a damaged value.
    pub fn poll(&mut self, keys: &Keys) -> Result<Vec<WatchResponse>, PollError> {
        self.poll_within(keys, &|_| true)
    }

    /// The result of [`Watchers::poll_within`], if it takes little time and memory (rule R62).
    pub fn poll_if_quick(
        &mut self,
        keys: &Keys,
        has_memory: HasMemory,
    ) -> Option<Vec<WatchResponse>> {
        let through = self.collect_fired_triggers(keys);

        let ticking = if self.is_progress_tick_due { self.watchers.len() } else { 0 };
        // A watcher with unsent events from earlier polls is catching up, and may read old values
        // from the disk.
        if !self.unsynced.is_empty()
            || self.fired_triggers.len() + ticking > MAX_QUICK_POLL_WATCHERS
        {
            return None;
        }

        let oldest = self.fired_triggers.iter().map(|hit| hit.first_revision).min();
        let is_far_behind =
            oldest.is_some_and(|first| keys.changes_since(first) > MAX_QUICK_POLL_CHANGES);
        if is_far_behind {
            return None;
        }

        self.respond(keys, through, WaitPolicy::NoWait, has_memory).ok()
    }

    /// Takes the stream's newly fired triggers. Returns the last revision that both they and `keys`
    /// cover.
    fn collect_fired_triggers(&mut self, keys: &Keys) -> Revision {
        // Read this revision first, so that no trigger that fired up to it can be missing.
        let noted = self.index.fired_through();
        self.fired_triggers.append(&mut self.listener.take_fired_triggers());
        noted.min(keys.revision())
    }

    fn respond(
        &mut self,
        keys: &Keys,
        through: Revision,
        wait_policy: WaitPolicy,
        has_memory: HasMemory,
    ) -> Result<Vec<WatchResponse>, PollError> {
        self.schedule();

        let mut responses = Vec::new();
        let mut bytes = 0;
        // Each watcher gets at most one response in a call.
        for _ in 0..self.unsynced.len() {
            let Some((id, span)) = self.next_unsynced() else { break };
            let watcher = self.watchers.get_mut(&id).expect("a watcher that is due exists");
            let cache = self.index.event_cache();
            let has_memory = &|more| has_memory(bytes + more);
            let reading =
                PollContext { keys, through, wait_policy, steps: &self.steps, cache, has_memory };
            let response = match watcher.poll(reading, span) {
                Ok(response) => response,
                // The other watchers of the stream go on.
                Err(PollError::Failed(error)) if error != Error::Repairing => {
                    self.errors.push(WatchError::Failed(error));
                    let cancel_reason = error.to_string();
                    Some(WatchResponse { canceled: true, cancel_reason, ..response(id, through) })
                }
                Err(obstacle) if responses.is_empty() => return Err(obstacle),
                // Return the responses so far. The next poll starts with this watcher, and reports
                // the error then.
                Err(_) => break,
            };

            let may_split = watcher.request.fragment;
            self.last_served_id = id;
            if watcher.next_revision > span.last {
                self.unsynced.remove(&id);
            } else {
                let first = span.first.max(watcher.next_revision);
                self.unsynced.insert(id, RevisionRange { first, ..span });
            }

            let Some(response) = response else { continue };
            if response.canceled {
                self.cancel(keys, id);
            }
            bytes += HEADER_BYTES + response.encoded_len() as u64;
            if may_split {
                responses.extend(fragments(response, self.fragment_bytes));
            } else {
                responses.push(response);
            }
            if bytes >= RESPONSE_BYTES {
                break;
            }
        }

        if responses.is_empty() {
            responses.extend(self.progress(keys, through));
        }
        let has_work_left = !self.unsynced.is_empty() || self.progress_requested_at.is_some();
        if responses.is_empty() && has_work_left {
            self.index.wake_after(through, &self.listener);
        }
        Ok(responses)
    }

    /// Schedules the watchers whose trigger has fired, or whose periodic progress notification is
    /// due.
    fn schedule(&mut self) {
        for FiredTrigger { id, serial, first_revision } in std::mem::take(&mut self.fired_triggers)
        {
            // Skip a stale trigger. Its watcher may have been cancelled, and a new watcher may have
            // reused the ID.
            let Some(watcher) = self.watchers.get_mut(&id) else { continue };
            if watcher.trigger.serial != serial {
                continue;
            }

            watcher.trigger = self.index.set(&self.listener, id, &watcher.range);
            let span = RevisionRange {
                first: first_revision.max(watcher.next_revision),
                last: watcher.trigger.after_revision,
            };
            self.add_unsynced(id, span);
        }

        if std::mem::take(&mut self.is_progress_tick_due) {
            for (id, watcher) in &mut self.watchers {
                watcher.is_progress_due = watcher.request.progress_notify && !watcher.is_active;
                watcher.is_active = false;
                if watcher.is_progress_due {
                    self.unsynced.entry(*id).or_insert(RevisionRange::EMPTY);
                }
            }
        }
    }

    /// Adds a span that ends after all earlier ones of this watcher.
    fn add_unsynced(&mut self, id: i64, later: RevisionRange) {
        if later.first <= later.last {
            let span = self.unsynced.entry(id).or_insert(RevisionRange::EMPTY);
            span.first = span.first.min(later.first);
            span.last = later.last;
        }
    }

    /// The answer to a progress request, once all events up to `through` are sent.
    fn progress(&mut self, keys: &Keys, through: Revision) -> Option<WatchResponse> {
        // A client resumes after the notified revision, so that must not precede a watcher's start.
        let before_latest_start = self.before_latest_start();
        let wanted = self.progress_requested_at?.max(before_latest_start);
        if before_latest_start > keys.revision() {
            // A watcher starts at a future revision. As in etcd, the progress request then gets no
            // response.
            self.progress_requested_at = None;
            return None;
        }
        if through < wanted {
            return None;
        }

        self.progress_requested_at = None;
        Some(response(NO_WATCH, through))
    }

    /// The watcher whose turn it is.
    fn next_unsynced(&self) -> Option<(i64, RevisionRange)> {
        let after_served = self.unsynced.range((Excluded(self.last_served_id), Unbounded)).next();
        let (id, span) = after_served.or(self.unsynced.first_key_value())?;
        Some((*id, *span))
    }
}

impl Drop for Watchers {
    fn drop(&mut self) {
        for watcher in self.watchers.values() {
            self.index.remove(watcher.trigger, &watcher.range);
        }
    }
}
