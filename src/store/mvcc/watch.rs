//! The watchers of one stream.
//!
//! A watcher is only a position in the history, and the stream pulls its next response when the
//! client has room for it. So a slow client costs no memory, and nothing can overtake an event.
//! The [`WatchIndex`] tells a stream which of its watchers have events, and in which revisions.

use std::collections::BTreeMap;
use std::ops::Bound::{Excluded, Unbounded};

use prost::Message;

use crate::api::{Event, ResponseHeader, WatchCreateRequest, WatchResponse, filter};
use crate::error::Error;
use crate::state::{Change, Keys, Revision, in_range};
use crate::watch_index::{Due, Owner, Span};
pub use crate::watch_index::{Subscription, WatchIndex};

/// The ID in a response that concerns no single watcher.
pub const NO_WATCH: i64 = -1;
/// A response takes no further revision once it is this large. One revision is never split, unless
/// the client asked for fragments.
const RESPONSE_BYTES: usize = 256 << 10;
/// The most revisions in one response, as in etcd.
const RESPONSE_REVISIONS: usize = 1_000;
/// What a response costs towards that size, besides its events.
const HEADER_BYTES: usize = 64;

#[derive(Debug)]
struct Watcher {
    request: WatchCreateRequest,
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
    /// The stream's number in the index.
    stream: u64,
    /// The watchers that may have something to send.
    due: Due,
    watchers: BTreeMap<i64, Watcher>,
    /// Where the search for a free ID begins.
    next_id: i64,
    /// The watcher that was served last. The next search starts after it, so that a busy watcher
    /// cannot starve the others.
    served: i64,
    /// Whether a progress request is unanswered.
    owes_progress: bool,
    fragment_bytes: usize,
}

fn response(watch_id: i64, revision: Revision) -> WatchResponse {
    let header = Some(ResponseHeader { revision, ..ResponseHeader::default() });
    WatchResponse { header, watch_id, ..WatchResponse::default() }
}

/// The response to a create request that fails.
pub fn refusal(keys: &Keys, reason: &str) -> WatchResponse {
    let cancel_reason = reason.to_owned();
    WatchResponse {
        created: true,
        canceled: true,
        cancel_reason,
        ..response(NO_WATCH, keys.revision())
    }
}

impl Watchers {
    /// No watchers yet. Fragments have at most `fragment_bytes`, or one event. `wake` is called
    /// when an idle stream should be polled again.
    pub fn new(
        index: &WatchIndex,
        fragment_bytes: usize,
        wake: impl Fn() + Send + 'static,
    ) -> Watchers {
        Watchers {
            stream: index.lock().open(Box::new(wake)),
            index: index.clone(),
            due: Due::new(),
            watchers: BTreeMap::new(),
            next_id: 0,
            served: 0,
            owes_progress: false,
            fragment_bytes,
        }
    }

    const fn owner(&self, id: i64) -> Owner {
        Owner { stream: self.stream, id }
    }

    /// The number of watchers.
    pub fn count(&self) -> usize {
        self.watchers.len()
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
        if request.watch_id == 0 {
            request.watch_id = self.free_id();
        } else if self.watchers.contains_key(&request.watch_id) {
            return refusal(keys, "mvcc: duplicate watch ID provided on the WatchStream");
        }
        let id = request.watch_id;
        let watcher = Watcher::new(keys, request);
        let mut index = self.index.lock();
        index.advance(keys);
        index.add(self.owner(id), &watcher.request.key, &watcher.request.range_end);
        // The index notes only later changes. So all earlier ones that it wants must be looked at.
        if watcher.next <= index.through() {
            self.due.insert(id, Span { first: watcher.next, last: index.through() });
        }
        self.watchers.insert(id, watcher);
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
        self.index.lock().remove(self.owner(id), &watcher.request.key);
        self.due.remove(&id);
        Some(WatchResponse { canceled: true, ..response(id, keys.revision()) })
    }

    /// Asks for a progress notification. It follows all events up to the current revision.
    pub fn request_progress(&mut self) {
        self.owes_progress = true;
    }

    /// Schedules a notification for each idle watcher that asked for periodic ones.
    pub fn tick(&mut self) {
        for (id, watcher) in &mut self.watchers {
            watcher.owes_progress = watcher.request.progress_notify && !watcher.is_active;
            watcher.is_active = false;
            if watcher.owes_progress {
                self.due.entry(*id).or_insert(Span::EMPTY);
            }
        }
    }

    /// The next responses, in fragments where a watcher asked for them. Empty: all are up to date.
    ///
    /// # Errors
    /// If a value cannot be read. The client should go on at another member.
    pub fn poll(&mut self, keys: &Keys) -> Result<Vec<WatchResponse>, Error> {
        self.collect_due(keys);
        let mut responses = Vec::new();
        let mut bytes = 0;
        // Each watcher gets at most one response in a call.
        for _ in 0..self.due.len() {
            let Some((id, span)) = self.next_due() else { break };
            let watcher = self.watchers.get_mut(&id).expect("a watcher that is due exists");
            let response = watcher.poll(keys, span)?;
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
        if responses.is_empty() && self.owes_progress {
            self.owes_progress = false;
            // A client resumes after the notified revision, so that must not precede a watcher's
            // start. As in etcd, the request then stays unanswered.
            let has_started = |watcher: &Watcher| watcher.next <= keys.revision() + 1;
            if self.watchers.values().all(has_started) {
                responses.push(response(NO_WATCH, keys.revision()));
            }
        }
        Ok(responses)
    }

    /// Takes over what the index has noted for this stream.
    fn collect_due(&mut self, keys: &Keys) {
        let mut index = self.index.lock();
        index.advance(keys);
        for (id, span) in index.take_due(self.stream) {
            self.due.entry(id).or_insert(Span::EMPTY).extend(span);
        }
        // Another stream has seen newer keys than these, so this one must be polled again.
        if index.through() > keys.revision() && !self.due.is_empty() {
            index.wake(self.stream);
        }
    }

    /// The watcher whose turn it is.
    fn next_due(&self) -> Option<(i64, Span)> {
        let after_served = self.due.range((Excluded(self.served), Unbounded)).next();
        let (id, span) = after_served.or(self.due.first_key_value())?;
        Some((*id, *span))
    }
}

impl Drop for Watchers {
    fn drop(&mut self) {
        let mut index = self.index.lock();
        for (id, watcher) in &self.watchers {
            index.remove(self.owner(*id), &watcher.request.key);
        }
        index.close(self.stream);
    }
}

impl Watcher {
    fn new(keys: &Keys, request: WatchCreateRequest) -> Watcher {
        // As in etcd, a watcher without a start gets what happens after its creation.
        let next =
            if request.start_revision == 0 { keys.revision() + 1 } else { request.start_revision };
        let compacted = keys.compacted();
        Watcher { request, next, compacted, is_active: false, owes_progress: false }
    }

    /// Its next response. It has no events outside `span`.
    fn poll(&mut self, keys: &Keys, span: Span) -> Result<Option<WatchResponse>, Error> {
        let id = self.request.watch_id;
        let span = Span { first: span.first.max(self.next), ..span };
        let oldest = self.compacted.max(keys.history_from());
        let may_have_lost_events = span.first <= span.last && span.first < oldest;
        if may_have_lost_events {
            let compact_revision = keys.compacted();
            return Ok(Some(WatchResponse { canceled: true, compact_revision, ..response(id, 0) }));
        }
        let events = self.take_events(keys, span, oldest)?;
        if !events.is_empty() {
            self.is_active = true;
        }
        let is_up_to_date = self.next == keys.revision() + 1;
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
        keys: &Keys,
        span: Span,
        oldest: Revision,
    ) -> Result<Vec<Event>, Error> {
        let mut events = Vec::new();
        let mut bytes = 0;
        let mut revisions = 0;
        let mut newest = 0;
        for change in keys.history(span.first).take_while(|change| change.revision() <= span.last) {
            let is_new_revision = change.revision() > newest;
            let is_full = bytes >= RESPONSE_BYTES || revisions == RESPONSE_REVISIONS;
            if is_new_revision && is_full {
                self.next = change.revision();
                return Ok(events);
            }
            let has_old = change.revision() > oldest;
            let Some(event) = self.event(keys, change, has_old)? else { continue };
            if is_new_revision {
                newest = change.revision();
                revisions += 1;
            }
            bytes += event.encoded_len();
            events.push(event);
        }
        // The index has noted nothing else for it, so it is up to date with all of `keys`.
        self.next = self.next.max(keys.revision() + 1);
        Ok(events)
    }

    /// The event for `change`, if it wants one. `has_old`: the previous version is not compacted.
    fn event(&self, keys: &Keys, change: &Change, has_old: bool) -> Result<Option<Event>, Error> {
        let request = &self.request;
        if !in_range(change.new.key(), &request.key, &request.range_end) {
            return Ok(None);
        }
        let numbers = change.new.numbers();
        let is_delete = numbers.is_deletion();
        let hiding_filter = if is_delete { filter::NO_DELETE } else { filter::NO_PUT };
        if request.filters.contains(&hiding_filter) {
            return Ok(None);
        }
        // A transaction can delete a key and create it again. The new key has no previous version.
        let is_creation = numbers.version == 1;
        let shows_old = request.prev_kv && has_old && !is_creation;
        let kv = Some(keys.load(&change.new)?);
        let prev_kv = match &change.old {
            Some(old) if shows_old => Some(keys.load(old)?),
            _ => None,
        };
        Ok(Some(Event { is_delete, kv, prev_kv }))
    }
}

/// Splits a response into parts of at most `max_bytes`, or one event. All but the last are marked.
fn fragments(mut response: WatchResponse, max_bytes: usize) -> Vec<WatchResponse> {
    let mut parts = Vec::new();
    let mut events = Vec::new();
    let mut bytes = 0;
    for event in std::mem::take(&mut response.events) {
        let length = prost::encoding::message::encoded_len(1, &event);
        if bytes + length > max_bytes && !events.is_empty() {
            let events = std::mem::take(&mut events);
            parts.push(WatchResponse { events, fragment: true, ..response.clone() });
            bytes = 0;
        }
        bytes += length;
        events.push(event);
    }
    parts.push(WatchResponse { events, ..response });
    parts
}
