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

use crate::api::{Bytes, Event, KeyValue, SharedEvent, WatchCreateRequest, WatchResponse, filter};
use crate::error::Error;
use crate::key_range::KeyRange;
use crate::state::{Change, Keys, Revision, Version, in_range};
use crate::topics::TopicShare;
pub use crate::topics::Topics;
use crate::watch_cache::{EventCache, Selection};
pub use crate::watch_index::{Audience, Subscription, WatchIndex};
use crate::watch_index::{Hit, Listener, Trigger};
use crate::watch_keys::KeyShare;
pub use crate::watch_response::{NO_WATCH, refusal};
use crate::watch_response::{compacted, fragments, response};

/// A response takes no further revision once it is this large. One revision is never split, unless
/// the client asked for fragments.
const RESPONSE_BYTES: usize = 256 << 10;
/// The most revisions in one response, as in etcd.
const RESPONSE_REVISIONS: usize = 1_000;
/// What a response costs towards that size, besides its events.
const HEADER_BYTES: usize = 64;
/// A poll is quick if at most this many watchers have news, and each is at most this many changes
/// behind.
const QUICK_WATCHERS: usize = 256;
const QUICK_CHANGES: usize = 256;

/// The revisions in which a watcher may have events.
#[derive(Clone, Copy, Debug)]
struct Span {
    first: Revision,
    last: Revision,
}

impl Span {
    /// No revisions. A watcher with this span is polled only for its progress notification.
    const EMPTY: Span = Span { first: Revision::MAX, last: 0 };
}

#[derive(Debug)]
struct Watcher {
    request: WatchCreateRequest,
    range: Arc<KeyRange>,
    _shares: (KeyShare, TopicShare),
    /// Its latest trigger in the index.
    trigger: Trigger,
    /// The first revision whose events it may still get.
    next: Revision,
    /// The compacted revision at its creation. Nothing before it may be sent.
    compacted: Revision,
    /// Whether it got events since the last tick.
    is_active: bool,
    /// Whether its periodic progress notification is due.
    owes_progress: bool,
}

/// The watchers of one stream.
pub struct Watchers {
    index: WatchIndex,
    listener: Arc<Listener>,
    /// The fired triggers that are not set again yet.
    hits: Vec<Hit>,
    /// The watchers that may have something to send, by ID.
    due: BTreeMap<i64, Span>,
    watchers: BTreeMap<i64, Watcher>,
    /// The first revision and the ID of each watcher.
    starts: BTreeSet<(Revision, i64)>,
    /// Where the search for a free ID begins.
    next_id: i64,
    /// The watcher that was served last. The next search starts after it, so that a busy watcher
    /// cannot starve the others.
    served: i64,
    /// The revision at the time of an unanswered progress request.
    progress_wanted: Option<Revision>,
    /// Whether the next poll schedules the periodic notifications.
    has_ticked: bool,
    fragment_bytes: usize,
    steps: Cell<u64>,
}

/// What one poll reads.
#[derive(Clone, Copy)]
struct Reading<'a> {
    keys: &'a Keys,
    /// The last revision that both `keys` and the index have. Nothing later is sent.
    through: Revision,
    patience: Patience,
    steps: &'a Cell<u64>,
    cache: &'a EventCache,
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
            hits: Vec::new(),
            due: BTreeMap::new(),
            watchers: BTreeMap::new(),
            starts: BTreeSet::new(),
            next_id: 0,
            served: 0,
            progress_wanted: None,
            has_ticked: false,
            fragment_bytes,
            steps: Cell::new(0),
        }
    }

    /// How much of the history its polls have looked at: see [`Keys::history_of`].
    pub fn steps(&self) -> u64 {
        self.steps.get()
    }

    /// The number of watchers.
    pub fn count(&self) -> usize {
        self.watchers.len()
    }

    /// How many watchers have events that no poll has returned yet.
    pub fn behind(&self) -> usize {
        self.due.len()
    }

    /// Creates a watcher, and returns the response to send first.
    pub fn create(&mut self, keys: &Keys, mut request: WatchCreateRequest) -> WatchResponse {
        // As in etcd, an empty key stands for the lowest one.
        if request.key.is_empty() {
            request.key = [0].as_slice().into();
        }
        if !in_range(&request.key, &request.key, &request.range_end) {
            return refusal(keys, "mvcc: watcher range is empty");
        }
        let key_bytes = request.key.len() + request.range_end.len();
        let Some(share) = self.index.key_budget().take(key_bytes) else {
            return refusal(keys, "too many watchers with long keys");
        };
        if request.watch_id == 0 {
            request.watch_id = self.free_id();
        } else if self.watchers.contains_key(&request.watch_id) {
            return refusal(keys, "mvcc: duplicate watch ID provided on the WatchStream");
        }
        let id = request.watch_id;
        // As in etcd, a watcher without a start gets what happens after its creation.
        if request.start_revision == 0 {
            request.start_revision = keys.revision() + 1;
        }
        let first = request.start_revision;
        let range = Arc::new(KeyRange::new(&request.key, &request.range_end));
        let trigger = self.index.set(&self.listener, id, &range);
        self.add_due(id, Span { first, last: trigger.after });
        self.starts.insert((first, id));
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
        self.starts.remove(&(watcher.request.start_revision, id));
        self.due.remove(&id);
        Some(WatchResponse { canceled: true, ..response(id, keys.revision()) })
    }

    /// The last revision before the latest start of a watcher.
    pub fn before_latest_start(&self) -> Revision {
        self.starts.last().map_or(0, |(first, _)| first - 1)
    }

    /// The ID, the key and the range's end of each watcher.
    pub fn ranges(&self) -> impl Iterator<Item = (i64, &Bytes, &Bytes)> {
        self.watchers.iter().map(|(id, it)| (*id, &it.request.key, &it.request.range_end))
    }

    /// Asks for a progress notification. It follows all events up to the revision of `keys`.
    pub fn request_progress(&mut self, keys: &Keys) {
        self.progress_wanted = Some(keys.revision());
    }

    /// Schedules a notification for each idle watcher that asked for periodic ones.
    pub const fn tick(&mut self) {
        self.has_ticked = true;
    }

    /// The next responses, in fragments where a watcher asked for them. Empty: all are up to date,
    /// or wait for the index.
    ///
    /// # Errors
    /// [`Error::Repairing`], if the next event has a damaged value. A later call goes on there.
    pub fn poll(&mut self, keys: &Keys) -> Result<Vec<WatchResponse>, Error> {
        let through = self.collect_hits(keys);
        self.respond(keys, through, Patience::WaitForDisk)
    }

    /// The result of [`Watchers::poll`], if it takes little time and memory (rule R62).
    pub fn poll_if_quick(&mut self, keys: &Keys) -> Option<Vec<WatchResponse>> {
        let through = self.collect_hits(keys);
        let ticking = if self.has_ticked { self.watchers.len() } else { 0 };
        // A watcher that is still due catches up, and may read old values from the disk.
        if !self.due.is_empty() || self.hits.len() + ticking > QUICK_WATCHERS {
            return None;
        }
        let oldest = self.hits.iter().map(|hit| hit.first).min();
        let is_far_behind = oldest.is_some_and(|first| keys.changes_since(first) > QUICK_CHANGES);
        if is_far_behind { None } else { self.respond(keys, through, Patience::None).ok() }
    }

    /// Takes the stream's new hits. Returns the last revision that they and `keys` both cover.
    fn collect_hits(&mut self, keys: &Keys) -> Revision {
        // This comes first, so that no hit up to it can be missing.
        let noted = self.index.noted();
        self.hits.append(&mut self.listener.take_hits());
        noted.min(keys.revision())
    }

    fn respond(
        &mut self,
        keys: &Keys,
        through: Revision,
        patience: Patience,
    ) -> Result<Vec<WatchResponse>, Error> {
        self.schedule();
        let mut responses = Vec::new();
        let mut bytes = 0;
        // Each watcher gets at most one response in a call.
        for _ in 0..self.due.len() {
            let Some((id, span)) = self.next_due() else { break };
            let watcher = self.watchers.get_mut(&id).expect("a watcher that is due exists");
            let cache = self.index.event_cache();
            let reading = Reading { keys, through, patience, steps: &self.steps, cache };
            let response = match watcher.poll(reading, span) {
                Ok(response) => response,
                Err(Error::Repairing) if responses.is_empty() => return Err(Error::Repairing),
                Err(Error::Repairing) => break,
                // The other watchers of the stream go on.
                Err(error) => {
                    let cancel_reason = error.to_string();
                    Some(WatchResponse { canceled: true, cancel_reason, ..response(id, through) })
                }
            };
            let may_split = watcher.request.fragment;
            self.served = id;
            if watcher.next > span.last {
                self.due.remove(&id);
            } else {
                self.due.insert(id, Span { first: span.first.max(watcher.next), ..span });
            }
            let Some(response) = response else { continue };
            if response.canceled {
                self.cancel(keys, id);
            }
            bytes += HEADER_BYTES + response.encoded_len();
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
        let has_work_left = !self.due.is_empty() || self.progress_wanted.is_some();
        if responses.is_empty() && has_work_left {
            self.index.wake_after(through, &self.listener);
        }
        Ok(responses)
    }

    /// Makes the watchers due that have a hit or a periodic notification.
    fn schedule(&mut self) {
        for Hit { id, serial, first } in std::mem::take(&mut self.hits) {
            // The watcher may be cancelled, and another may have its ID.
            let watcher = self.watchers.get_mut(&id).filter(|it| it.trigger.serial == serial);
            let Some(watcher) = watcher else { continue };
            watcher.trigger = self.index.set(&self.listener, id, &watcher.range);
            let span = Span { first: first.max(watcher.next), last: watcher.trigger.after };
            self.add_due(id, span);
        }
        if std::mem::take(&mut self.has_ticked) {
            for (id, watcher) in &mut self.watchers {
                watcher.owes_progress = watcher.request.progress_notify && !watcher.is_active;
                watcher.is_active = false;
                if watcher.owes_progress {
                    self.due.entry(*id).or_insert(Span::EMPTY);
                }
            }
        }
    }

    /// Adds a span that ends after all earlier ones of this watcher.
    fn add_due(&mut self, id: i64, later: Span) {
        if later.first <= later.last {
            let span = self.due.entry(id).or_insert(Span::EMPTY);
            span.first = span.first.min(later.first);
            span.last = later.last;
        }
    }

    /// The answer to a progress request, once all events up to `through` are sent.
    fn progress(&mut self, keys: &Keys, through: Revision) -> Option<WatchResponse> {
        // A client resumes after the notified revision, so that must not precede a watcher's start.
        let before_latest_start = self.before_latest_start();
        let wanted = self.progress_wanted?.max(before_latest_start);
        if before_latest_start > keys.revision() {
            // As in etcd, the request then stays unanswered.
            self.progress_wanted = None;
            return None;
        }
        if through < wanted {
            return None;
        }
        self.progress_wanted = None;
        Some(response(NO_WATCH, through))
    }

    /// The watcher whose turn it is.
    fn next_due(&self) -> Option<(i64, Span)> {
        let after_served = self.due.range((Excluded(self.served), Unbounded)).next();
        let (id, span) = after_served.or(self.due.first_key_value())?;
        Some((*id, *span))
    }
}

/// Whether a poll may wait for values.
#[derive(Clone, Copy)]
enum Patience {
    /// A value counts as being repaired if it is not at hand, or would make the response large.
    None,
    WaitForDisk,
}

impl Reading<'_> {
    /// The event for `change`, if it is `wanted`.
    fn event(&self, wanted: &Selection, change: &Change) -> Result<Option<SharedEvent>, Error> {
        let numbers = change.new.numbers();
        let is_delete = numbers.is_deletion();
        let is_hidden = if is_delete { wanted.hides_deletions } else { wanted.hides_puts };
        if is_hidden {
            return Ok(None);
        }
        // A transaction can delete a key and create it again. The new key has no previous version.
        let is_creation = numbers.version == 1;
        let shows_old = wanted.shows_old_after.is_some_and(|after| change.revision() > after);
        let kv = Some(self.load(&change.new)?);
        let prev_kv = match &change.old {
            Some(old) if shows_old && !is_creation => match self.load(old) {
                // Replacing a lost value must not end the watchers of its key.
                Err(Error::Unreadable) => None,
                loaded => Some(loaded?),
            },
            _ => None,
        };
        Ok(Some(Event { is_delete, kv, prev_kv }.into()))
    }

    fn load(&self, version: &Version) -> Result<KeyValue, Error> {
        match self.patience {
            Patience::None => self.keys.load_if_quick(version).ok_or(Error::Repairing),
            Patience::WaitForDisk => self.keys.load(version),
        }
    }
}

impl Drop for Watchers {
    fn drop(&mut self) {
        for watcher in self.watchers.values() {
            self.index.remove(watcher.trigger, &watcher.range);
        }
    }
}

impl Watcher {
    const fn new(
        request: WatchCreateRequest,
        range: Arc<KeyRange>,
        shares: (KeyShare, TopicShare),
        trigger: Trigger,
        compacted: Revision,
    ) -> Watcher {
        Watcher {
            next: request.start_revision,
            request,
            range,
            _shares: shares,
            trigger,
            compacted,
            is_active: false,
            owes_progress: false,
        }
    }

    /// Its next response. It has no events outside `span`.
    fn poll(&mut self, reading: Reading, span: Span) -> Result<Option<WatchResponse>, Error> {
        let keys = reading.keys;
        let id = self.request.watch_id;
        let span = Span { first: span.first.max(self.next), ..span };
        let oldest = self.compacted.max(keys.history_from());
        let may_have_lost_events = span.first <= span.last && span.first < oldest;
        if may_have_lost_events {
            return Ok(Some(compacted(id, keys)));
        }
        let events = match self.take_events(reading, span, oldest) {
            // The other members have dropped what is compacted, so they cannot repair it.
            Err(Error::Unreadable) if span.first < keys.compacted() => {
                return Ok(Some(compacted(id, keys)));
            }
            taken => taken?,
        };
        if !events.is_empty() {
            self.is_active = true;
        }
        let is_up_to_date = self.next == reading.through + 1;
        let notifies = self.owes_progress && is_up_to_date;
        self.owes_progress = false;
        if events.is_empty() && !notifies {
            return Ok(None);
        }
        // Some clients resume after the header's revision, so it never exceeds what was delivered.
        Ok(Some(WatchResponse { events, ..response(id, self.next - 1) }))
    }

    /// Reads the events in `span` that fit into one response, and moves on behind them. The
    /// versions before the revision `oldest` are compacted.
    fn take_events(
        &mut self,
        reading: Reading,
        span: Span,
        oldest: Revision,
    ) -> Result<Vec<SharedEvent>, Error> {
        let Reading { keys, through, steps, cache, .. } = reading;
        let WatchCreateRequest { key, range_end, filters, prev_kv, .. } = &self.request;
        let wanted = Selection {
            revisions: span.first..=span.last.min(through),
            shows_old_after: prev_kv.then_some(oldest),
            hides_puts: filters.contains(&filter::NO_PUT),
            hides_deletions: filters.contains(&filter::NO_DELETE),
            range: self.range.clone(),
        };
        // The index has noted nothing else for it, so it is up to date after these events.
        let up_to_date = self.next.max(through + 1);
        if let Some(events) = cache.get(&wanted) {
            self.next = up_to_date;
            return Ok(events);
        }
        let mut events = Vec::new();
        let mut bytes = 0;
        let mut revisions = 0;
        let mut newest = 0;
        for change in keys.history_of(key, range_end, wanted.revisions.clone(), steps) {
            let is_new_revision = change.revision() > newest;
            let is_full = bytes >= RESPONSE_BYTES || revisions == RESPONSE_REVISIONS;
            if is_new_revision && is_full {
                self.next = change.revision();
                return Ok(events);
            }
            let Some(event) = reading.event(&wanted, change)? else { continue };
            if is_new_revision {
                newest = change.revision();
                revisions += 1;
            }
            bytes += event.encoded_len();
            // One revision can have any size, and only a patient poll has room reserved (rule R87).
            if bytes > RESPONSE_BYTES && matches!(reading.patience, Patience::None) {
                return Err(Error::Repairing);
            }
            events.push(event);
        }
        cache.keep(wanted, &events);
        self.next = up_to_date;
        Ok(events)
    }
}
