//! The body of an HTTP response. Its chunks tell their buffer how far the connection has sent them.

use std::future::poll_fn;
use std::io::IoSlice;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use hyper::body::{Frame, SizeHint};
use prost::bytes::{Buf, Bytes};
use tokio::time::Instant;
use tonic::Status;
use tonic::body::Body;

use super::response_buffer::{NextChunk, Payload, QueuedPayload, ResponseBuffer};
use crate::connections::keep_alive::ActiveRequest;
use crate::security::unauthenticated::{UnauthenticatedCall, UnsentBytes};

pub type HttpResponse = hyper::Response<ResponseBody>;

/// A function that builds the last frame of a body from the result of its call, if the body needs
/// such a frame.
pub type LastFrameFn = fn(Result<(), Status>) -> Option<Result<Frame<Bytes>, Status>>;

/// The connection's handle for taking responses out of a buffer. Dropping it cancels the call.
pub struct ResponseReceiver(Arc<ResponseBuffer>);

impl ResponseReceiver {
    pub const fn new(buffer: Arc<ResponseBuffer>) -> ResponseReceiver {
        ResponseReceiver(buffer)
    }

    /// Waits for the first response, or for the error that ends the call before it has one.
    pub async fn until_started(&self) -> Result<(), Status> {
        poll_fn(|context| self.0.poll_start(context)).await
    }

    /// The size of the responses that are ready.
    pub fn queued_bytes(&self) -> usize {
        self.0.queued_bytes()
    }

    pub const fn into_body(self, ending: LastFrameFn) -> ResponseBody {
        let source = Source::ResponseBuffer(self, ending);
        ResponseBody { source, unauthenticated_call: None, active_request: None }
    }
}

impl Drop for ResponseReceiver {
    fn drop(&mut self) {
        self.0.close();
    }
}

pub struct ResponseBody {
    source: Source,
    unauthenticated_call: Option<Arc<UnauthenticatedCall>>,
    active_request: Option<ActiveRequest>,
}

enum Source {
    /// A page, an error or a small response.
    Plain(Body),
    ResponseBuffer(ResponseReceiver, LastFrameFn),
}

impl From<Body> for ResponseBody {
    fn from(body: Body) -> ResponseBody {
        let source = Source::Plain(body);
        ResponseBody { source, unauthenticated_call: None, active_request: None }
    }
}

/// An empty body.
impl Default for ResponseBody {
    fn default() -> ResponseBody {
        Body::empty().into()
    }
}

impl ResponseBody {
    /// Keeps an unauthenticated call open, and counts its bytes, until the client has received
    /// them.
    pub fn count_for(&mut self, unauthenticated_call: Arc<UnauthenticatedCall>) {
        self.unauthenticated_call = Some(unauthenticated_call);
    }

    /// Keeps a connection of HTTP/1 from counting as idle until it has taken this whole body.
    pub fn keep_active(&mut self, serving: ActiveRequest) {
        self.active_request = Some(serving);
    }

    fn chunk(&self, payload: Payload, origin: Option<ChunkOrigin>) -> Chunk {
        let _unauthenticated_bytes = self
            .unauthenticated_call
            .as_ref()
            .map(|unauthenticated_call| unauthenticated_call.count_unsent(payload.bytes()));
        Chunk(Box::new(InFlightChunk { payload, piece_offset: 0, origin, _unauthenticated_bytes }))
    }
}

impl hyper::body::Body for ResponseBody {
    type Data = Chunk;
    type Error = Status;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context,
    ) -> Poll<Option<Result<Frame<Chunk>, Status>>> {
        let plain = match &mut self.source {
            Source::Plain(body) => ready!(Pin::new(body).poll_frame(context)),
            Source::ResponseBuffer(ResponseReceiver(buffer), ending) => {
                match ready!(buffer.poll_next(context)) {
                    NextChunk::Data(QueuedPayload { payload, is_counted }) => {
                        let taken_at = Instant::now();
                        let origin = ChunkOrigin { buffer: buffer.clone(), is_counted, taken_at };
                        return Poll::Ready(Some(Ok(Frame::data(
                            self.chunk(payload, Some(origin)),
                        ))));
                    }
                    NextChunk::End(result) => {
                        let last = ending(result);
                        self.source = Source::Plain(Body::empty());
                        last
                    }
                    NextChunk::Reset => {
                        Some(Err(Status::unavailable("the client has stopped reading")))
                    }
                }
            }
        };

        Poll::Ready(plain).map_ok(|frame| frame.map_data(|bytes| self.chunk(bytes.into(), None)))
    }

    fn is_end_stream(&self) -> bool {
        matches!(&self.source, Source::Plain(body) if body.is_end_stream())
    }

    fn size_hint(&self) -> SizeHint {
        match &self.source {
            Source::Plain(body) => body.size_hint(),
            Source::ResponseBuffer(..) => SizeHint::default(),
        }
    }
}

/// Bytes that the connection has taken. The box keeps h2's frames small.
pub struct Chunk(Box<InFlightChunk>);

struct InFlightChunk {
    payload: Payload,
    /// How many bytes of the payload's first piece have been sent.
    piece_offset: usize,
    origin: Option<ChunkOrigin>,
    _unauthenticated_bytes: Option<UnsentBytes>,
}

/// The buffer that a chunk has come from.
struct ChunkOrigin {
    buffer: Arc<ResponseBuffer>,
    is_counted: bool,
    taken_at: Instant,
}

impl InFlightChunk {
    fn free_piece(&mut self) {
        let bytes = self.payload.take_piece().len();
        if let Some(origin) = self.origin.as_ref().filter(|origin| origin.is_counted) {
            origin.buffer.on_freed(bytes);
        }
    }
}

impl Drop for InFlightChunk {
    fn drop(&mut self) {
        while self.payload.bytes() > 0 {
            self.free_piece();
        }
    }
}

impl Buf for Chunk {
    fn remaining(&self) -> usize {
        self.0.payload.bytes() - self.0.piece_offset
    }

    fn chunk(&self) -> &[u8] {
        &self.0.payload.first[self.0.piece_offset..]
    }

    /// hyper puts the next buffer into the same write. So fill as many `slices` as possible, or the
    /// end of an HTTP chunk would be sent right after the first piece.
    fn chunks_vectored<'a>(&'a self, slices: &mut [IoSlice<'a>]) -> usize {
        let rest = self.0.payload.rest.iter().map(|piece| &piece[..]);
        let pieces = std::iter::once(self.chunk()).chain(rest).filter(|piece| !piece.is_empty());

        let mut filled = 0;
        for (slice, piece) in slices.iter_mut().zip(pieces) {
            *slice = IoSlice::new(piece);
            filled += 1;
        }
        filled
    }

    fn advance(&mut self, count: usize) {
        assert!(count <= self.remaining(), "the connection has sent more than it has got");
        if count == 0 {
            return;
        }

        if let Some(ChunkOrigin { buffer, taken_at, .. }) = &self.0.origin {
            let now = Instant::now();
            buffer.on_progress(now, count);
            if count == self.remaining() {
                buffer.reader.on_sent(now, *taken_at);
            }
        }

        let sending = &mut self.0;
        sending.piece_offset += count;
        while sending.payload.bytes() > 0 && sending.piece_offset >= sending.payload.first.len() {
            sending.piece_offset -= sending.payload.first.len();
            sending.free_piece();
        }
    }
}
