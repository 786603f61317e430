//! The watchers of one stream.
//!
//! A watcher is only a position in the history, and the stream pulls its next response when the
//! client has room for it. So a slow client costs no memory, and nothing can overtake an event.

use std::collections::BTreeMap;

use prost::Message;

use crate::api::{Event, ResponseHeader, WatchCreateRequest, WatchResponse, filter};
use crate::state::{Change, Keys, Revision, in_range};

/// The ID in a response that concerns no single watcher.
pub const NO_WATCH: i64 = -1;
/// A response takes no further revision once it is this large. One revision is never split, unless
/// the client asked for fragments.
const RESPONSE_BYTES: usize = 256 << 10;
/// The most revisions in one response, as in etcd.
const RESPONSE_REVISIONS: usize = 1_000;

#[derive(Debug)]
struct Watcher {
    request: WatchCreateRequest,
    /// The first revision that it has not seen.
    next: Revision,
    /// The compacted revision at its creation. Nothing before it may be sent.
    compacted: Revision,
    /// Whether it got events since the last tick.
    is_active: bool,
    owes_progress: bool,
}

/// The watchers of one stream.
#[derive(Debug)]
pub struct Watchers {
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
    /// No watchers yet. Fragments have at most `fragment_bytes`, or one event.
    pub fn new(fragment_bytes: usize) -> Watchers {
        Watchers {
            watchers: BTreeMap::new(),
            next_id: 0,
            served: 0,
            owes_progress: false,
            fragment_bytes,
        }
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
        self.watchers.insert(
            id,
            Watcher { request, next, compacted, is_active: false, owes_progress: false },
        );
        WatchResponse { created: true, ..response(id, keys.revision()) }
    }

    /// Cancels a watcher. An unknown ID gets no response.
    pub fn cancel(&mut self, keys: &Keys, id: i64) -> Option<WatchResponse> {
        self.watchers.remove(&id)?;
        Some(WatchResponse { canceled: true, ..response(id, keys.revision()) })
    }

    /// Asks for a progress notification. It follows all events up to the current revision.
    pub fn request_progress(&mut self) {
        self.owes_progress = true;
    }

    /// Schedules a notification for each idle watcher that asked for periodic ones.
    pub fn tick(&mut self) {
        for watcher in self.watchers.values_mut() {
            watcher.owes_progress =
                !std::mem::take(&mut watcher.is_active) && watcher.request.progress_notify;
        }
    }

    /// The next response, in fragments if its watcher asked for them. Empty: all are up to date.
    pub fn poll(&mut self, keys: &Keys) -> Vec<WatchResponse> {
        use std::ops::Bound::{Excluded, Included, Unbounded};
        for part in [(Excluded(self.served), Unbounded), (Unbounded, Included(self.served))] {
            let mut watchers = self.watchers.range_mut(part).map(|(_, watcher)| watcher);
            let found =
                watchers.find_map(|watcher| Some((watcher.poll(keys)?, watcher.request.fragment)));
            if let Some((response, may_split)) = found {
                self.served = response.watch_id;
                if response.canceled {
                    self.watchers.remove(&response.watch_id);
                }
                return if may_split {
                    fragments(response, self.fragment_bytes)
                } else {
                    vec![response]
                };
            }
        }
        // A client resumes after the notified revision, so that must not precede a watcher's start.
        let has_started = |watcher: &Watcher| watcher.next == keys.revision() + 1;
        let is_due =
            std::mem::take(&mut self.owes_progress) && self.watchers.values().all(has_started);
        Vec::from_iter(is_due.then(|| response(NO_WATCH, keys.revision())))
    }
}

impl Watcher {
    fn poll(&mut self, keys: &Keys) -> Option<WatchResponse> {
        let id = self.request.watch_id;
        let oldest = self.compacted.max(keys.history_from());
        if self.next < oldest {
            return Some(WatchResponse {
                canceled: true,
                compact_revision: keys.compacted(),
                ..response(id, 0)
            });
        }
        let (mut events, mut bytes, mut revisions) = (Vec::new(), 0, 0);
        let first = self.next;
        self.next = first.max(keys.revision() + 1);
        for (revision, changes) in keys.history(first) {
            if bytes >= RESPONSE_BYTES || revisions == RESPONSE_REVISIONS {
                self.next = revision;
                break;
            }
            let before = events.len();
            events
                .extend(changes.iter().filter_map(|change| self.event(change, revision > oldest)));
            bytes += events[before..].iter().map(Event::encoded_len).sum::<usize>();
            revisions += usize::from(events.len() > before);
        }
        self.is_active |= !events.is_empty();
        let notifies = std::mem::take(&mut self.owes_progress) && self.next == keys.revision() + 1;
        // Some clients resume after the header's revision, so it never exceeds what was delivered.
        (notifies || !events.is_empty())
            .then(|| WatchResponse { events, ..response(id, self.next - 1) })
    }

    fn event(&self, change: &Change, has_previous: bool) -> Option<Event> {
        let (request, is_delete) = (&self.request, change.new.version == 0);
        let excluded_by = if is_delete { filter::NO_DELETE } else { filter::NO_PUT };
        let is_wanted = in_range(&change.new.key, &request.key, &request.range_end)
            && !request.filters.contains(&excluded_by);
        // A transaction can delete a key and create it again.
        let has_previous = has_previous && change.new.version != 1;
        let previous = change.old.as_deref().filter(|_| request.prev_kv && has_previous);
        is_wanted.then(|| Event {
            is_delete,
            kv: Some((*change.new).clone()),
            prev_kv: previous.cloned(),
        })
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
