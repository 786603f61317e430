//! Watches and their events.

use std::ops::Deref;
use std::sync::{Arc, OnceLock};

use prost::bytes::{Buf, BufMut, Bytes};
use prost::encoding::{DecodeContext, WireType};
use prost::{DecodeError, Message};

use super::kv::{KeyValue, ResponseHeader};

#[derive(Clone, PartialEq, Message)]
pub struct Event {
    #[prost(bool, tag = "1")]
    pub is_delete: bool,
    #[prost(message, optional, tag = "2")]
    pub kv: Option<KeyValue>,
    #[prost(message, optional, tag = "3")]
    pub prev_kv: Option<KeyValue>,
}

/// An [`Event`] that several watchers may get. Clones share it and its encoding.
#[derive(Clone, Debug, Default)]
pub struct SharedEvent(Arc<EventWithEncoding>);

#[derive(Debug, Default)]
struct EventWithEncoding {
    event: Event,
    length: usize,
    bytes: OnceLock<Vec<u8>>,
}

impl SharedEvent {
    /// Encodes the event and caches the bytes for all watchers. For a single watcher, the cache
    /// would only be one more copy.
    pub(crate) fn encode_once(&self) {
        self.0.bytes.get_or_init(|| self.0.event.encode_to_vec());
    }
}

impl From<Event> for SharedEvent {
    fn from(event: Event) -> SharedEvent {
        let length = event.encoded_len();
        SharedEvent(Arc::new(EventWithEncoding { event, length, bytes: OnceLock::new() }))
    }
}

impl Deref for SharedEvent {
    type Target = Event;

    fn deref(&self) -> &Event {
        &self.0.event
    }
}

impl PartialEq for SharedEvent {
    fn eq(&self, other: &SharedEvent) -> bool {
        self.0.event == other.0.event
    }
}

impl Message for SharedEvent {
    fn encode_raw(&self, out: &mut impl BufMut) {
        match self.0.bytes.get() {
            Some(bytes) => out.put_slice(bytes),
            None => self.0.event.encode_raw(out),
        }
    }

    fn merge_field(
        &mut self,
        tag: u32,
        wire_type: WireType,
        input: &mut impl Buf,
        context: DecodeContext,
    ) -> Result<(), DecodeError> {
        let mut event = self.0.event.clone();
        event.merge_field(tag, wire_type, input, context)?;
        *self = event.into();
        Ok(())
    }

    fn encoded_len(&self) -> usize {
        self.0.length
    }

    fn clear(&mut self) {
        *self = SharedEvent::default();
    }
}

#[derive(Clone, PartialEq, Message)]
pub struct WatchRequest {
    #[prost(message, optional, tag = "1")]
    pub create: Option<WatchCreateRequest>,
    #[prost(message, optional, tag = "2")]
    pub cancel: Option<WatchCancelRequest>,
    #[prost(message, optional, tag = "3")]
    pub progress: Option<()>,
}

#[derive(Clone, PartialEq, Message)]
pub struct WatchCreateRequest {
    #[prost(bytes = "bytes", tag = "1")]
    pub key: Bytes,
    #[prost(bytes = "bytes", tag = "2")]
    pub range_end: Bytes,
    #[prost(int64, tag = "3")]
    pub start_revision: i64,
    #[prost(bool, tag = "4")]
    pub progress_notify: bool,
    #[prost(int32, repeated, tag = "5")]
    pub filters: Vec<i32>,
    #[prost(bool, tag = "6")]
    pub prev_kv: bool,
    #[prost(int64, tag = "7")]
    pub watch_id: i64,
    #[prost(bool, tag = "8")]
    pub fragment: bool,
}

#[derive(Clone, PartialEq, Message)]
pub struct WatchCancelRequest {
    #[prost(int64, tag = "1")]
    pub watch_id: i64,
}

#[derive(Clone, PartialEq, Message)]
pub struct WatchResponse {
    #[prost(message, optional, tag = "1")]
    pub header: Option<ResponseHeader>,
    #[prost(int64, tag = "2")]
    pub watch_id: i64,
    #[prost(bool, tag = "3")]
    pub created: bool,
    #[prost(bool, tag = "4")]
    pub canceled: bool,
    #[prost(int64, tag = "5")]
    pub compact_revision: i64,
    #[prost(string, tag = "6")]
    pub cancel_reason: String,
    #[prost(bool, tag = "7")]
    pub fragment: bool,
    #[prost(message, repeated, tag = "11")]
    pub events: Vec<SharedEvent>,
}

/// Values in `WatchCreateRequest::filters`.
pub mod filter {
    pub const NO_PUT: i32 = 0;
    pub const NO_DELETE: i32 = 1;
}
