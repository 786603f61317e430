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
use crate::watch_index::Due;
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

/// No revisions.
const NOTHING: (Revision, Revision) = (Revision::MAX, 0);

#[derive(Debug)]
struct Watcher {
    request: WatchCreateRequest,
    /// No earlier revision is for it, or still to be sent.
    next: Revision,
    /// The compacted revision at its creation. Nothing before it may be sent.
    compacted: Revision,
    /// Whether it got events since the last tick.
    is_active: bool,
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
    next_id: i64,
    /// The watcher that was served last. The next search starts after it.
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
        let (index, stream) = (index.clone(), index.lock().open(Box::new(wake)));
        let (due, watchers, next_id, served, owes_progress) = Default::default();
        Watchers { index, stream, due, watchers, next_id, served, owes_progress, fragment_bytes }
    }

    /// The number of watchers.
    pub fn count(&self) -> usize {
        self.watchers.len()
    }

    /// Creates a watcher, and returns the response to send first.
    pub fn create(&mut self, keys: &Keys, mut request: WatchCreateRequest) -> WatchResponse {
        if request.key.is_empty() {
            request.key = [0].as_slice().into();
        }
        if !in_range(&request.key, &request.key, &request.range_end) {
            return refusal(keys, "mvcc: watcher range is empty");
        }
        if request.watch_id == 0 {
            while self.watchers.contains_key(&self.next_id) {
                self.next_id += 1;
            }
            request.watch_id = self.next_id;
            self.next_id += 1;
        } else if self.watchers.contains_key(&request.watch_id) {
            return refusal(keys, "mvcc: duplicate watch ID provided on the WatchStream");
        }
        let (id, compacted) = (request.watch_id, keys.compacted());
        let next =
            if request.start_revision == 0 { keys.revision() + 1 } else { request.start_revision };
        let mut index = self.index.lock();
        index.advance(keys);
        index.add((self.stream, id), &request.key, &request.range_end);
        self.due.extend((next <= index.through).then_some((id, (next, index.through))));
        self.watchers.insert(
            id,
            Watcher { request, next, compacted, is_active: false, owes_progress: false },
        );
        WatchResponse { created: true, ..response(id, keys.revision()) }
    }

    /// Cancels a watcher. An unknown ID gets no response.
    pub fn cancel(&mut self, keys: &Keys, id: i64) -> Option<WatchResponse> {
        let watcher = self.watchers.remove(&id)?;
        self.index.lock().remove((self.stream, id), &watcher.request.key);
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
            watcher.owes_progress =
                !std::mem::take(&mut watcher.is_active) && watcher.request.progress_notify;
            if watcher.owes_progress {
                self.due.entry(*id).or_insert(NOTHING);
            }
        }
    }

    /// The next responses, in fragments where a watcher asked for them. Empty: all are up to date.
    ///
    /// # Errors
    /// If a value cannot be read. The client should go on at another member.
    pub fn poll(&mut self, keys: &Keys) -> Result<Vec<WatchResponse>, Error> {
        let mut index = self.index.lock();
        index.advance(keys);
        for (id, (first, last)) in index.take_due(self.stream) {
            let due = self.due.entry(id).or_insert(NOTHING);
            *due = (due.0.min(first), last);
        }
        if index.through > keys.revision() && !self.due.is_empty() {
            // Another stream has seen newer keys than these.
            index.wake(self.stream);
        }
        drop(index);
        let (mut responses, mut bytes) = (Vec::new(), 0);
        for _ in 0..self.due.len() {
            let after = self.due.range((Excluded(self.served), Unbounded)).next();
            let Some((&id, &due)) = after.or(self.due.first_key_value()) else { break };
            let Some(watcher) = self.watchers.get_mut(&id) else { break };
            let (response, may_split) = (watcher.poll(keys, due)?, watcher.request.fragment);
            self.served = id;
            if watcher.next > due.1 {
                self.due.remove(&id);
            } else {
                self.due.insert(id, (due.0.max(watcher.next), due.1));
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
        // A client resumes after the notified revision, so that must not precede a watcher's start.
        let has_started = |watcher: &Watcher| watcher.next <= keys.revision() + 1;
        if responses.is_empty()
            && std::mem::take(&mut self.owes_progress)
            && self.watchers.values().all(has_started)
        {
            responses.push(response(NO_WATCH, keys.revision()));
        }
        Ok(responses)
    }
}

impl Drop for Watchers {
    fn drop(&mut self) {
        let mut index = self.index.lock();
        for (id, watcher) in &self.watchers {
            index.remove((self.stream, *id), &watcher.request.key);
        }
        index.close(self.stream);
    }
}

impl Watcher {
    /// Its next response. It has no events outside the revisions `first` to `last`.
    fn poll(
        &mut self,
        keys: &Keys,
        (first, last): (Revision, Revision),
    ) -> Result<Option<WatchResponse>, Error> {
        let (id, first) = (self.request.watch_id, first.max(self.next));
        let oldest = self.compacted.max(keys.history_from());
        if first < oldest && first <= last {
            let compact_revision = keys.compacted();
            return Ok(Some(WatchResponse { canceled: true, compact_revision, ..response(id, 0) }));
        }
        let (mut events, mut bytes, mut revisions, mut newest) = (Vec::new(), 0, 0, 0);
        self.next = self.next.max(keys.revision() + 1);
        for change in keys.history(first).take_while(|change| change.new.revision() <= last) {
            let revision = change.new.revision();
            if revision > newest && (bytes >= RESPONSE_BYTES || revisions == RESPONSE_REVISIONS) {
                self.next = revision;
                break;
            }
            if let Some(event) = self.event(keys, change, revision > oldest)? {
                bytes += event.encoded_len();
                revisions += usize::from(std::mem::replace(&mut newest, revision) < revision);
                events.push(event);
            }
        }
        self.is_active |= !events.is_empty();
        let notifies = std::mem::take(&mut self.owes_progress) && self.next == keys.revision() + 1;
        // Some clients resume after the header's revision, so it never exceeds what was delivered.
        Ok((notifies || !events.is_empty())
            .then(|| WatchResponse { events, ..response(id, self.next - 1) }))
    }

    fn event(&self, keys: &Keys, change: &Change, has_old: bool) -> Result<Option<Event>, Error> {
        let (request, Change { new, old }) = (&self.request, change);
        if !in_range(new.key(), &request.key, &request.range_end) {
            return Ok(None);
        }
        let (version, is_delete) = (new.numbers().version, new.numbers().version == 0);
        if request.filters.contains(&if is_delete { filter::NO_DELETE } else { filter::NO_PUT }) {
            return Ok(None);
        }
        // A transaction can delete a key and create it again.
        let old = old.as_ref().filter(|_| request.prev_kv && has_old && version != 1);
        let (kv, prev_kv) = (Some(keys.load(new)?), old.map(|old| keys.load(old)).transpose()?);
        Ok(Some(Event { is_delete, kv, prev_kv }))
    }
}

fn fragments(mut response: WatchResponse, max_bytes: usize) -> Vec<WatchResponse> {
    let (mut parts, mut events, mut bytes) = (Vec::new(), Vec::new(), 0);
    for event in std::mem::take(&mut response.events) {
        let length = prost::encoding::message::encoded_len(1, &event);
        if bytes + length > max_bytes && !events.is_empty() {
            parts.push(WatchResponse {
                events: std::mem::take(&mut events),
                fragment: true,
                ..response.clone()
            });
            bytes = 0;
        }
        bytes += length;
        events.push(event);
    }
    parts.push(WatchResponse { events, ..response });
    parts
}
