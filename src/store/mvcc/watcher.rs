//! One watcher: a position in the history, and the events that follow that position.

use std::cell::Cell;
use std::sync::Arc;

use prost::Message;

use crate::api::{Event, KeyValue, SharedEvent, WatchCreateRequest, WatchResponse, filter};
use crate::error::Error;
use crate::key_range::KeyRange;
use crate::state::{Change, Keys, Revision, Version, returned_bytes};
use crate::topics::TopicRegistration;
use crate::watch_cache::{EventCache, EventQuery};
use crate::watch_index::Trigger;
use crate::watch_keys::KeyBudgetPermit;
use crate::watch_response::{compacted, response};

/// A response takes no further revision once it is this large. One revision is never split, unless
/// the client asked for fragments.
pub const RESPONSE_BYTES: u64 = 256 << 10;
/// The most revisions in one response, as in etcd.
const RESPONSE_REVISIONS: usize = 1_000;

/// A callback that says whether the member has memory for responses with this many bytes
/// (rule R87).
pub type HasMemory<'a> = &'a dyn Fn(u64) -> bool;

/// Why a poll has not returned the next events.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PollError {
    /// The events need room for this many bytes. None of their values was loaded.
    NeedsMemory(u64),
    /// A value could not be read.
    Failed(Error),
}

impl From<Error> for PollError {
    fn from(error: Error) -> PollError {
        PollError::Failed(error)
    }
}

/// The revisions in which a watcher may have events.
#[derive(Clone, Copy, Debug)]
pub struct RevisionRange {
    pub first: Revision,
    pub last: Revision,
}

impl RevisionRange {
    /// No revisions. A watcher with this span is polled only for its progress notification.
    pub const EMPTY: RevisionRange = RevisionRange { first: Revision::MAX, last: 0 };
}

#[derive(Debug)]
pub struct Watcher {
    pub request: WatchCreateRequest,
    pub range: Arc<KeyRange>,
    _guards: (KeyBudgetPermit, TopicRegistration),
    /// The watcher's latest trigger in the index.
    pub trigger: Trigger,
    /// The first revision whose events the watcher may still get.
    pub next_revision: Revision,
    /// The compacted revision when the watcher was created. No earlier event may be sent.
    compacted: Revision,
    /// Whether the watcher got events since the last tick.
    pub is_active: bool,
    /// Whether the watcher's periodic progress notification is due.
    pub is_progress_due: bool,
}

/// The state and the limits that one poll of a watcher uses.
#[derive(Clone, Copy)]
pub struct PollContext<'a> {
    pub keys: &'a Keys,
    /// The last revision that both `keys` and the index have. Nothing later is sent.
    pub through: Revision,
    pub wait_policy: WaitPolicy,
    pub steps: &'a Cell<u64>,
    pub cache: &'a EventCache,
    pub has_memory: HasMemory<'a>,
}

/// Whether a poll may wait for values.
#[derive(Clone, Copy)]
pub enum WaitPolicy {
    /// The poll must not wait. It fails with `Error::Repairing` if a value is neither in memory nor
    /// in the page cache, or if the response would be large.
    NoWait,
    WaitForDisk,
}

/// The versions of one event, whose values are not loaded yet.
struct PlannedEvent<'a> {
    new: &'a Version,
    old: Option<&'a Version>,
}

impl<'a> PlannedEvent<'a> {
    /// The event for `change`, if that event is `wanted`.
    fn of(change: &'a Change, wanted: &EventQuery) -> Option<PlannedEvent<'a>> {
        let numbers = change.new.metadata();
        let is_hidden =
            if numbers.is_deletion() { wanted.filters_deletions } else { wanted.filters_puts };
        if is_hidden {
            return None;
        }

        // A transaction can delete a key and create it again. The new key has no previous version.
        let is_creation = numbers.version == 1;
        let shows_old = wanted.prev_kv_after.is_some_and(|after| change.revision() > after);
        let old = change.old.as_ref().filter(|_| shows_old && !is_creation);
        Some(PlannedEvent { new: &change.new, old })
    }
}

/// The events of one response, before their values are loaded.
#[derive(Default)]
struct ResponsePlan<'a> {
    events: Vec<PlannedEvent<'a>>,
    /// The memory that the events will take.
    bytes: u64,
    /// The first revision that did not fit, if there is one.
    resume_revision: Option<Revision>,
}

impl<'a> ResponsePlan<'a> {
    fn of(changes: impl Iterator<Item = &'a Change>, wanted: &EventQuery) -> ResponsePlan<'a> {
        let mut plan = ResponsePlan::default();
        let mut revisions = 0;
        let mut newest = 0;
        for change in changes {
            let is_new_revision = change.revision() > newest;
            let is_full = plan.bytes >= RESPONSE_BYTES || revisions == RESPONSE_REVISIONS;
            if is_new_revision && is_full {
                plan.resume_revision = Some(change.revision());
                break;
            }

            let Some(event) = PlannedEvent::of(change, wanted) else { continue };
            if is_new_revision {
                newest = change.revision();
                revisions += 1;
            }
            plan.bytes += returned_bytes(event.new) + event.old.map_or(0, returned_bytes);
            plan.events.push(event);
        }
        plan
    }
}

impl PollContext<'_> {
    fn reserve(&self, bytes: u64) -> Result<(), PollError> {
        if (self.has_memory)(bytes) { Ok(()) } else { Err(PollError::NeedsMemory(bytes)) }
    }

    fn event(&self, planned: &PlannedEvent) -> Result<SharedEvent, Error> {
        let kv = Some(self.load(planned.new)?);
        let prev_kv = match planned.old.map(|old| self.load(old)) {
            // If the previous value is lost, send the event without it. Overwriting a lost value
            // must not cancel the watchers of its key.
            Some(Err(Error::Unreadable)) => None,
            loaded => loaded.transpose()?,
        };
        Ok(Event { is_delete: planned.new.metadata().is_deletion(), kv, prev_kv }.into())
    }

    fn load(&self, version: &Version) -> Result<KeyValue, Error> {
        match self.wait_policy {
            WaitPolicy::NoWait => self.keys.load_if_quick(version).ok_or(Error::Repairing),
            WaitPolicy::WaitForDisk => self.keys.load(version),
        }
    }
}

impl Watcher {
    pub const fn new(
        request: WatchCreateRequest,
        range: Arc<KeyRange>,
        shares: (KeyBudgetPermit, TopicRegistration),
        trigger: Trigger,
        compacted: Revision,
    ) -> Watcher {
        Watcher {
            next_revision: request.start_revision,
            request,
            range,
            _guards: shares,
            trigger,
            compacted,
            is_active: false,
            is_progress_due: false,
        }
    }

    /// The watcher's next response. It has no events outside `span`.
    pub fn poll(
        &mut self,
        reading: PollContext,
        span: RevisionRange,
    ) -> Result<Option<WatchResponse>, PollError> {
        let keys = reading.keys;
        let id = self.request.watch_id;
        let span = RevisionRange { first: span.first.max(self.next_revision), ..span };
        let oldest = self.compacted.max(keys.history_from());
        let may_have_lost_events = span.first <= span.last && span.first < oldest;
        if may_have_lost_events {
            return Ok(Some(compacted(id, keys)));
        }
        let events = match self.take_events(reading, span, oldest) {
            // Report a lost value before the compacted revision as a compaction. The other members
            // have dropped that version, so it cannot be repaired.
            Err(PollError::Failed(Error::Unreadable)) if span.first < keys.compacted() => {
                return Ok(Some(compacted(id, keys)));
            }
            taken => taken?,
        };
        if !events.is_empty() {
            self.is_active = true;
        }
        let is_up_to_date = self.next_revision == reading.through + 1;
        let notifies = self.is_progress_due && is_up_to_date;
        self.is_progress_due = false;
        if events.is_empty() && !notifies {
            return Ok(None);
        }
        // Some clients resume after the header's revision, so it never exceeds what was delivered.
        Ok(Some(WatchResponse { events, ..response(id, self.next_revision - 1) }))
    }

    /// Reads the events in `span` that fit into one response, and moves on behind them. The
    /// versions before the revision `oldest` are compacted.
    fn take_events(
        &mut self,
        reading: PollContext,
        span: RevisionRange,
        oldest: Revision,
    ) -> Result<Vec<SharedEvent>, PollError> {
        let PollContext { keys, through, steps, cache, .. } = reading;
        let WatchCreateRequest { key, range_end, filters, prev_kv, .. } = &self.request;
        let wanted = EventQuery {
            revisions: span.first..=span.last.min(through),
            prev_kv_after: prev_kv.then_some(oldest),
            filters_puts: filters.contains(&filter::NO_PUT),
            filters_deletions: filters.contains(&filter::NO_DELETE),
            range: self.range.clone(),
        };
        // The index has found no further change for this watcher, so it is up to date after these
        // events.
        let up_to_date = self.next_revision.max(through + 1);
        if let Some(events) = cache.get(&wanted) {
            reading.reserve(events.iter().map(|event| event.encoded_len() as u64).sum())?;
            self.next_revision = up_to_date;
            return Ok(events);
        }

        let changes = keys.history_of(key, range_end, wanted.revisions.clone(), steps);
        let plan = ResponsePlan::of(changes, &wanted);
        // One revision can have any size, and copying a large one would delay other clients.
        if plan.bytes > RESPONSE_BYTES && matches!(reading.wait_policy, WaitPolicy::NoWait) {
            return Err(Error::Repairing.into());
        }
        reading.reserve(plan.bytes)?;

        let events = plan.events.iter().map(|planned| reading.event(planned));
        let events = events.collect::<Result<Vec<_>, _>>()?;
        if plan.resume_revision.is_none() {
            cache.keep(wanted, &events);
        }
        self.next_revision = plan.resume_revision.unwrap_or(up_to_date);
        Ok(events)
    }
}
