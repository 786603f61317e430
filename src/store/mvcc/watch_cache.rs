//! Caches the events that a watcher has read last. Watchers of one range are woken together, so the
//! next watcher often wants the same events. The history never changes, so the cache cannot become
//! stale.

use std::ops::RangeInclusive;
use std::sync::{Arc, Mutex};

use prost::Message;

use crate::api::SharedEvent;
use crate::key_range::KeyRange;
use crate::state::Revision;

/// The most bytes of events that are cached. An idle member would hold a larger result for ever.
const MAX_BYTES: usize = 64 << 10;

/// Everything that decides which events a watcher gets.
#[derive(PartialEq)]
pub struct EventQuery {
    pub revisions: RangeInclusive<Revision>,
    /// The events after this revision include the key's previous version. `None` if no event does.
    pub prev_kv_after: Option<Revision>,
    pub filters_puts: bool,
    pub filters_deletions: bool,
    pub range: Arc<KeyRange>,
}

/// The last query, with all its events. A stream bypasses the cache rather than wait for its lock.
#[derive(Default)]
pub struct EventCache(Mutex<Option<(EventQuery, Vec<SharedEvent>)>>);

impl EventCache {
    pub fn get(&self, wanted: &EventQuery) -> Option<Vec<SharedEvent>> {
        let last = self.0.try_lock().ok()?;
        let (_, events) = last.as_ref().filter(|(selection, _)| selection == wanted)?;
        events.iter().for_each(SharedEvent::encode_once);
        Some(events.clone())
    }

    pub fn keep(&self, selection: EventQuery, events: &[SharedEvent]) {
        let bytes: usize = events.iter().map(Message::encoded_len).sum();
        if bytes <= MAX_BYTES
            && let Ok(mut last) = self.0.try_lock()
        {
            *last = Some((selection, events.to_vec()));
        }
    }
}
