//! Keeps the encoded answers of one call until the connection takes them.
//!
//! h2 accepts any amount of data, and keeps that data until the client reads. So a buffer gives h2
//! a large piece only when the previous piece has left. The rest stays here, where
//! [`ResponseBuffer::reset`] can free it.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, OnceLock, Weak};
use std::task::{Context, Poll, Waker, ready};
use std::time::Duration;

use prost::bytes::Bytes;
use tokio::sync::Notify;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tonic::Status;

use super::permit::{MemoryPermit, MemoryPool};
use super::reader::{ClientReader, Transport};
use super::registry::{Registration, ScopedRegistry};
use crate::tasks::locked;
use crate::telemetry::account::Account;

pub const PIECE_BYTES: usize = 256 << 10;

/// Whether a call has one response, or a stream of responses.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum CallKind {
    Unary,
    Stream,
}

/// Encoded responses that HTTP/1 must send as one chunk. Each piece has its own allocation, so the
/// memory of a large payload shrinks while the client reads.
#[derive(Default)]
pub struct Payload {
    /// This piece is empty only if the whole payload is. Most payloads have no further piece.
    pub(super) first: Bytes,
    pub(super) rest: VecDeque<Bytes>,
    bytes: usize,
}

impl From<Bytes> for Payload {
    fn from(first: Bytes) -> Payload {
        Payload { bytes: first.len(), first, rest: VecDeque::new() }
    }
}

impl Payload {
    pub fn new(mut encoded: Vec<u8>) -> Payload {
        if encoded.len() <= PIECE_BYTES {
            // The memory permit covers only the length, so free the spare capacity.
            encoded.shrink_to_fit();
            return Bytes::from(encoded).into();
        }

        let mut rest = VecDeque::from_iter(encoded.chunks(PIECE_BYTES).map(Bytes::copy_from_slice));
        let first = rest.pop_front().unwrap_or_default();
        Payload { first, rest, bytes: encoded.len() }
    }

    pub const fn bytes(&self) -> usize {
        self.bytes
    }

    /// Removes the first piece.
    pub fn take_piece(&mut self) -> Bytes {
        self.bytes -= self.first.len();
        std::mem::replace(&mut self.first, self.rest.pop_front().unwrap_or_default())
    }
}

/// A payload on its way through a buffer.
pub struct QueuedPayload {
    pub payload: Payload,
    /// Whether the payload counts towards the buffer's memory permits.
    pub is_counted: bool,
}

/// The next item that a connection takes from a response buffer.
pub enum NextChunk {
    Data(QueuedPayload),
    /// All responses are taken, and the call has this result.
    End(Result<(), Status>),
    Reset,
}

/// The queue of one call's encoded responses on their way to the client.
pub struct ResponseBuffer {
    pub(super) reader: Arc<ClientReader>,
    pub(super) kind: CallKind,
    /// The member's list of the response buffers that hold a memory permit.
    buffers_with_permit: ScopedRegistry<Weak<ResponseBuffer>>,
    state: Mutex<State>,
    drained: Notify,
    closed: CancellationToken,
    account: OnceLock<Arc<Account>>,
}

struct State {
    queue: VecDeque<QueuedPayload>,
    result: Option<Result<(), Status>>,
    /// The memory permits for the unsent bytes, in the order in which those bytes are sent.
    permits: VecDeque<MemoryPermit>,
    /// The bytes with a permit that the connection has taken, and has not yet freed.
    bytes_in_connection: usize,
    registration: Option<Registration<Weak<ResponseBuffer>>>,
    /// When the buffer last made progress, or began to wait for its client.
    last_progress_at: Instant,
    is_closed: bool,
    waker: Option<Waker>,
}

impl State {
    fn wake_connection(&mut self) {
        if let Some(waker) = self.waker.take() {
            waker.wake();
        }
    }

    /// Whether the call may build its next responses. A little may still be unsent, so that the
    /// connection is busy meanwhile.
    fn is_drained(&self) -> bool {
        let unsent: u64 = self.permits.iter().map(MemoryPermit::bytes).sum();
        self.is_closed || (self.queue.len() <= 1 && unsent <= PIECE_BYTES as u64)
    }

    /// Waits until the connection may take something.
    fn poll_ready(&mut self, context: &Context) -> Poll<()> {
        // Even the call's final status waits until the connection has sent the previous piece,
        // because hyper no longer notices a stream reset once the body has ended.
        let has_next = !self.queue.is_empty() || self.result.is_some();
        if self.is_closed || (has_next && self.bytes_in_connection == 0) {
            return Poll::Ready(());
        }
        self.waker = Some(context.waker().clone());
        Poll::Pending
    }

    /// Returns the permits for this many bytes, whose memory has been freed.
    fn release(&mut self, bytes: usize) {
        let mut left = bytes as u64;
        while left > 0 {
            let permit = self.permits.front_mut().expect("counted bytes have a room");
            let freed = left.min(permit.bytes());
            left -= freed;
            permit.resize(permit.bytes() - freed);
            if permit.bytes() == 0 {
                self.permits.pop_front();
            }
        }

        if self.permits.is_empty() {
            self.registration = None;
        }
    }
}

/// The methods that the call's handler uses.
impl ResponseBuffer {
    pub(super) fn new(
        reader: Arc<ClientReader>,
        kind: CallKind,
        holders: ScopedRegistry<Weak<ResponseBuffer>>,
    ) -> Arc<ResponseBuffer> {
        let state = State {
            queue: VecDeque::new(),
            result: None,
            permits: VecDeque::new(),
            bytes_in_connection: 0,
            registration: None,
            last_progress_at: Instant::now(),
            is_closed: false,
            waker: None,
        };
        Arc::new(ResponseBuffer {
            reader,
            kind,
            buffers_with_permit: holders,
            state: Mutex::new(state),
            drained: Notify::new(),
            closed: CancellationToken::new(),
            account: OnceLock::new(),
        })
    }

    /// Keeps `account` open until all is sent, so that it includes the time of sending.
    pub fn keep_open(&self, account: Arc<Account>) {
        self.account.get_or_init(|| account);
    }

    /// Queues `payloads`. Their `permit`, if they have one, must have exactly their size.
    pub(super) fn push(
        self: &Arc<ResponseBuffer>,
        payloads: Vec<Payload>,
        permit: Option<MemoryPermit>,
    ) {
        let mut state = locked(&self.state);
        // A thread of the handler may still be running after the end.
        if state.is_closed || state.result.is_some() {
            return;
        }

        let is_counted = permit.is_some();
        if is_counted && state.permits.is_empty() {
            state.registration = Some(self.buffers_with_permit.add(Arc::downgrade(self)));
            state.last_progress_at = Instant::now();
        }
        state.permits.extend(permit);
        state
            .queue
            .extend(payloads.into_iter().map(|payload| QueuedPayload { payload, is_counted }));
        state.wake_connection();
    }

    /// Ends the call with `result`, behind the queued responses. Only the first result counts.
    pub fn end(&self, result: Result<(), Status>) {
        let mut state = locked(&self.state);
        state.result.get_or_insert(result);
        state.wake_connection();
    }

    /// Waits until the client has nearly all earlier responses, or the buffer is closed.
    pub async fn until_drained(&self) {
        while !locked(&self.state).is_drained() {
            self.drained.notified().await;
        }
    }

    /// Whether the client has left, or the call has ended or was reset.
    pub fn is_closed(&self) -> bool {
        locked(&self.state).is_closed
    }

    pub async fn until_closed(&self) {
        self.closed.cancelled().await;
    }
}

/// The methods that the connection uses.
impl ResponseBuffer {
    /// Waits for the first response, or for the error that ends the call before it has one.
    pub(super) fn poll_start(&self, context: &Context) -> Poll<Result<(), Status>> {
        let mut state = locked(&self.state);
        ready!(state.poll_ready(context));
        let early_result = state.result.clone().filter(|_| state.queue.is_empty());
        Poll::Ready(early_result.unwrap_or(Ok(())))
    }

    pub(super) fn queued_bytes(&self) -> usize {
        locked(&self.state).queue.iter().map(|queued| queued.payload.bytes()).sum()
    }

    pub(super) fn poll_next(&self, context: &Context) -> Poll<NextChunk> {
        let mut state = locked(&self.state);
        ready!(state.poll_ready(context));
        if state.is_closed {
            return Poll::Ready(NextChunk::Reset);
        }
        let Some(mut next) = state.queue.pop_front() else {
            return Poll::Ready(NextChunk::End(state.result.take().expect("the outlet is ready")));
        };

        // HTTP/1 gets the whole payload, because clients of the gateway parse each chunk by itself.
        if matches!(self.reader.transport, Transport::Http2) && !next.payload.rest.is_empty() {
            let piece = QueuedPayload { payload: next.payload.take_piece().into(), ..next };
            state.queue.push_front(next);
            next = piece;
        }

        if next.is_counted {
            state.bytes_in_connection = next.payload.bytes();
            state.last_progress_at = Instant::now();
        }
        self.wake_call(&state);
        Poll::Ready(NextChunk::Data(next))
    }

    /// The connection has sent this many `bytes`.
    pub(super) fn on_progress(&self, now: Instant, bytes: usize) {
        locked(&self.state).last_progress_at = now;
        self.reader.on_progress(now, bytes);
    }

    /// The connection has freed this many counted `bytes`.
    pub(super) fn on_freed(&self, bytes: usize) {
        let mut state = locked(&self.state);
        state.bytes_in_connection -= bytes;
        state.release(bytes);

        if state.bytes_in_connection == 0 {
            state.wake_connection();
        }
        self.wake_call(&state);
    }

    /// Frees all that is queued, and stops the call.
    pub(super) fn close(&self) {
        let mut state = locked(&self.state);
        state.is_closed = true;
        while let Some(QueuedPayload { payload, is_counted }) = state.queue.pop_front() {
            let counted = if is_counted { payload.bytes() } else { 0 };
            drop(payload);
            state.release(counted);
        }

        state.wake_connection();
        self.wake_call(&state);
        self.closed.cancel();
    }

    fn wake_call(&self, state: &State) {
        if state.is_drained() {
            self.drained.notify_one();
        }
    }
}

/// The methods that the member's ledger of unread responses uses.
impl ResponseBuffer {
    /// How long the client has not read this call's answers, although it could have.
    pub(super) fn stall_duration(&self, now: Instant) -> Duration {
        self.reader.stall_duration(now, locked(&self.state).last_progress_at)
    }

    pub(super) fn bytes_in(&self, pool: MemoryPool) -> u64 {
        let permits = &locked(&self.state).permits;
        permits.iter().filter(|permit| permit.pool == pool).map(MemoryPermit::bytes).sum()
    }

    /// Stops counting the queued responses towards their connection's memory limit.
    pub(super) fn release_from_connection(&self) {
        locked(&self.state).permits.iter_mut().for_each(MemoryPermit::release_from_connection);
    }

    /// Ends the call without its remaining answers.
    pub(super) fn reset(&self) {
        self.close();
        if let Transport::Http1 { close } = &self.reader.transport {
            close.cancel();
        }

        // While the stream's window is closed, hyper keeps one piece and does not notice the reset.
        // Nothing can free that piece, so other connections must not wait for it.
        let mut state = locked(&self.state);
        state.permits.iter_mut().for_each(MemoryPermit::release_from_member);
        state.registration = None;
    }
}
