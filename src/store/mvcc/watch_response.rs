//! Builds the responses of a watch stream.

use crate::api::{ResponseHeader, WatchResponse};
use crate::state::{Keys, Revision};

/// The ID in a response that concerns no single watcher.
pub const NO_WATCH: i64 = -1;

/// A response without events.
pub fn response(watch_id: i64, revision: Revision) -> WatchResponse {
    let header = Some(ResponseHeader { revision, ..ResponseHeader::default() });
    WatchResponse { header, watch_id, ..WatchResponse::default() }
}

/// The last response to a watcher whose next events are compacted.
pub fn compacted(watch_id: i64, keys: &Keys) -> WatchResponse {
    WatchResponse { canceled: true, compact_revision: keys.compacted(), ..response(watch_id, 0) }
}

/// The response to a create request that fails.
pub fn create_failed(keys: &Keys, reason: &str) -> WatchResponse {
    let cancel_reason = reason.to_owned();
    let empty = response(NO_WATCH, keys.revision());
    WatchResponse { created: true, canceled: true, cancel_reason, ..empty }
}

/// Splits a response into parts of at most `max_bytes`, or one event. All but the last are marked.
pub fn fragments(mut response: WatchResponse, max_bytes: usize) -> Vec<WatchResponse> {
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
