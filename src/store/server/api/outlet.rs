//! Hands a large answer to its connection piece by piece, so that the member can take it back.
//!
//! h2 accepts any amount of data from a body, and keeps it until the client reads. So an outlet
//! gives h2 a piece only when the previous piece has left. The rest stays here, where
//! [`Outlet::reset`] can free it.

use std::pin::Pin;
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, Waker, ready};
use std::time::Instant;

use hyper::body::{Frame, SizeHint};
use prost::bytes::{Buf, Bytes};
use tokio::sync::oneshot;
use tonic::Status;
use tonic::body::Body;

use crate::tasks::locked;

/// A smaller answer counts towards no bound. The limit on streams bounds the number of those.
pub const SMALL_BYTES: usize = 16 << 10;
const PIECE_BYTES: usize = 256 << 10;

/// Anything that counts an answer's memory or time until it is dropped.
pub type Guard = Arc<dyn Send + Sync>;

/// What the client has not got yet.
struct Unsent {
    body: Body,
    /// The rest of the body's last frame.
    rest: Bytes,
    _guard: Option<Guard>,
}

#[derive(Default)]
struct State {
    /// `None` after a reset.
    unsent: Option<Unsent>,
    /// Since when the connection has not taken the last piece.
    stalled_since: Option<Instant>,
    waker: Option<Waker>,
}

/// The way of one call's answers to its client.
#[derive(Default)]
pub struct Outlet(Mutex<State>);

impl Outlet {
    /// Since when the client has made no progress; `None` if the member is not waiting for it.
    pub fn stalled_since(&self) -> Option<Instant> {
        // The lock is taken while an answer is encoded, which can take seconds.
        self.0.try_lock().ok()?.stalled_since
    }

    /// Frees all that is unsent, and resets the stream.
    pub fn reset(&self) {
        let Ok(mut state) = self.0.try_lock() else { return };
        let State { unsent, waker, .. } = std::mem::take(&mut *state);
        drop(state);
        drop(unsent);
        waker.into_iter().for_each(Waker::wake);
    }
}

/// The extension of a response whose body must go through an outlet.
#[derive(Clone)]
pub struct Delivery {
    pub outlet: Arc<Outlet>,
    /// It is dropped when the answer is sent, or at a reset.
    pub for_member: Option<Guard>,
    /// It is dropped when the connection has dropped the stream, which can be long after a reset.
    pub for_connection: Option<Guard>,
}

/// Leads the body of `answer` through its outlet, if it has a [`Delivery`].
pub fn deliver(mut answer: hyper::Response<Body>) -> hyper::Response<Body> {
    let Some(delivery) = answer.extensions_mut().remove::<Delivery>() else { return answer };
    let Delivery { outlet, for_member, for_connection } = delivery;
    answer.map(|body| {
        locked(&outlet.0).unsent = Some(Unsent { body, rest: Bytes::new(), _guard: for_member });
        Body::new(Pieces { outlet, last_piece: None, _guard: for_connection })
    })
}

/// A part of an answer. The connection drops it when it has written its last byte.
struct Piece {
    bytes: Bytes,
    _dropped: oneshot::Sender<()>,
}

impl AsRef<[u8]> for Piece {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

impl Unsent {
    fn take_piece(&mut self, is_whole_frame: bool) -> Bytes {
        if is_whole_frame && self.rest.len() <= PIECE_BYTES {
            return std::mem::take(&mut self.rest);
        }
        // A slice would keep the whole answer in memory after a reset.
        let piece = Bytes::copy_from_slice(&self.rest[..self.rest.len().min(PIECE_BYTES)]);
        self.rest.advance(piece.len());
        if self.rest.is_empty() {
            self.rest = Bytes::new();
        }
        piece
    }
}

/// The body that the connection sees.
struct Pieces {
    outlet: Arc<Outlet>,
    /// Ends when the connection has dropped the last piece.
    last_piece: Option<oneshot::Receiver<()>>,
    _guard: Option<Guard>,
}

impl hyper::body::Body for Pieces {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        let Pieces { outlet, last_piece, .. } = &mut *self;
        let State { unsent, stalled_since, waker } = &mut *locked(&outlet.0);
        let Some(unsent) = unsent else {
            return Poll::Ready(Some(Err(Status::unavailable("the client has stopped reading"))));
        };
        if last_piece.as_mut().is_some_and(|piece| Pin::new(piece).poll(context).is_pending()) {
            *waker = Some(context.waker().clone());
            return Poll::Pending;
        }
        *last_piece = None;
        *stalled_since = None;

        let is_whole_frame = unsent.rest.is_empty();
        if is_whole_frame {
            let frame = ready!(Pin::new(&mut unsent.body).poll_frame(context));
            let Some(frame) = frame.transpose()? else { return Poll::Ready(None) };
            match frame.into_data() {
                Ok(data) => unsent.rest = data,
                Err(trailers) => return Poll::Ready(Some(Ok(trailers))),
            }
        }
        let mut bytes = unsent.take_piece(is_whole_frame);
        if bytes.len() >= SMALL_BYTES {
            let (dropped, receiver) = oneshot::channel();
            *last_piece = Some(receiver);
            bytes = Bytes::from_owner(Piece { bytes, _dropped: dropped });
        }
        *stalled_since = Some(Instant::now());
        Poll::Ready(Some(Ok(Frame::data(bytes))))
    }

    fn size_hint(&self) -> SizeHint {
        let state = locked(&self.outlet.0);
        let size = |it: &Unsent| Some(it.body.size_hint().exact()? + it.rest.len() as u64);
        state.unsent.as_ref().and_then(size).map_or_else(SizeHint::default, SizeHint::with_exact)
    }
}
