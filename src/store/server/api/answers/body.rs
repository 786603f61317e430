//! The body of an HTTP response. Its chunks tell their outlet how far the connection has sent them.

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

use super::outlet::{Next, Outlet, Parcel, Queued};
use crate::connections::keep_alive::Serving;
use crate::security::guests::{GuestCall, Unsent};

pub type Answer = hyper::Response<AnswerBody>;

/// Makes the last frame of a body, if that body needs one, from the result of its call.
pub type Ending = fn(Result<(), Status>) -> Option<Result<Frame<Bytes>, Status>>;

/// The connection's end of an outlet. Dropping it stops the call.
pub struct Outflow(Arc<Outlet>);

impl Outflow {
    pub const fn new(outlet: Arc<Outlet>) -> Outflow {
        Outflow(outlet)
    }

    /// Waits for the first response, or for the error that ends the call before it has one.
    pub async fn until_started(&self) -> Result<(), Status> {
        poll_fn(|context| self.0.poll_start(context)).await
    }

    /// The size of the responses that are ready.
    pub fn queued_bytes(&self) -> usize {
        self.0.queued_bytes()
    }

    pub const fn into_body(self, ending: Ending) -> AnswerBody {
        AnswerBody { source: Source::Outlet(self, ending), guest: None, serving: None }
    }
}

impl Drop for Outflow {
    fn drop(&mut self) {
        self.0.close();
    }
}

pub struct AnswerBody {
    source: Source,
    guest: Option<Arc<GuestCall>>,
    serving: Option<Serving>,
}

enum Source {
    /// A page, an error or a small response.
    Plain(Body),
    Outlet(Outflow, Ending),
}

impl From<Body> for AnswerBody {
    fn from(body: Body) -> AnswerBody {
        AnswerBody { source: Source::Plain(body), guest: None, serving: None }
    }
}

/// An empty body.
impl Default for AnswerBody {
    fn default() -> AnswerBody {
        Body::empty().into()
    }
}

impl AnswerBody {
    /// Keeps a call without a user open, and counts its bytes, until the client has them.
    pub fn count_for(&mut self, guest: Arc<GuestCall>) {
        self.guest = Some(guest);
    }

    /// Keeps a connection of HTTP/1 from counting as idle until it has taken this whole body.
    pub fn keep(&mut self, serving: Serving) {
        self.serving = Some(serving);
    }

    fn chunk(&self, parcel: Parcel, origin: Option<Origin>) -> Chunk {
        let _of_guest = self.guest.as_ref().map(|guest| guest.count_unsent(parcel.bytes()));
        Chunk(Box::new(Sending { parcel, sent_of_piece: 0, origin, _of_guest }))
    }
}

impl hyper::body::Body for AnswerBody {
    type Data = Chunk;
    type Error = Status;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context,
    ) -> Poll<Option<Result<Frame<Chunk>, Status>>> {
        let plain = match &mut self.source {
            Source::Plain(body) => ready!(Pin::new(body).poll_frame(context)),
            Source::Outlet(Outflow(outlet), ending) => match ready!(outlet.poll_next(context)) {
                Next::Data(Queued { parcel, is_counted }) => {
                    let origin =
                        Origin { outlet: outlet.clone(), is_counted, taken_at: Instant::now() };
                    return Poll::Ready(Some(Ok(Frame::data(self.chunk(parcel, Some(origin))))));
                }
                Next::End(result) => {
                    let last = ending(result);
                    self.source = Source::Plain(Body::empty());
                    last
                }
                Next::Reset => Some(Err(Status::unavailable("the client has stopped reading"))),
            },
        };

        Poll::Ready(plain).map_ok(|frame| frame.map_data(|bytes| self.chunk(bytes.into(), None)))
    }

    fn is_end_stream(&self) -> bool {
        matches!(&self.source, Source::Plain(body) if body.is_end_stream())
    }

    fn size_hint(&self) -> SizeHint {
        match &self.source {
            Source::Plain(body) => body.size_hint(),
            Source::Outlet(..) => SizeHint::default(),
        }
    }
}

/// Bytes that the connection has taken. The box keeps h2's frames small.
pub struct Chunk(Box<Sending>);

struct Sending {
    parcel: Parcel,
    /// How much of the parcel's first piece has left.
    sent_of_piece: usize,
    origin: Option<Origin>,
    _of_guest: Option<Unsent>,
}

/// The outlet that a chunk has come from.
struct Origin {
    outlet: Arc<Outlet>,
    is_counted: bool,
    taken_at: Instant,
}

impl Sending {
    fn free_piece(&mut self) {
        let bytes = self.parcel.take_piece().len();
        if let Some(origin) = self.origin.as_ref().filter(|origin| origin.is_counted) {
            origin.outlet.on_freed(bytes);
        }
    }
}

impl Drop for Sending {
    fn drop(&mut self) {
        while self.parcel.bytes() > 0 {
            self.free_piece();
        }
    }
}

impl Buf for Chunk {
    fn remaining(&self) -> usize {
        self.0.parcel.bytes() - self.0.sent_of_piece
    }

    fn chunk(&self) -> &[u8] {
        &self.0.parcel.first[self.0.sent_of_piece..]
    }

    /// hyper puts the next buffer into the same write. So this fills all `slices` that it can, or
    /// the end of an HTTP chunk would follow the first piece.
    fn chunks_vectored<'a>(&'a self, slices: &mut [IoSlice<'a>]) -> usize {
        let rest = self.0.parcel.rest.iter().map(|piece| &piece[..]);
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

        if let Some(Origin { outlet, taken_at, .. }) = &self.0.origin {
            let now = Instant::now();
            outlet.on_progress(now, count);
            if count == self.remaining() {
                outlet.reader.on_sent(now, *taken_at);
            }
        }

        let sending = &mut self.0;
        sending.sent_of_piece += count;
        while sending.parcel.bytes() > 0 && sending.sent_of_piece >= sending.parcel.first.len() {
            sending.sent_of_piece -= sending.parcel.first.len();
            sending.free_piece();
        }
    }
}
