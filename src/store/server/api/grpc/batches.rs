//! The body of a stream of responses.

use std::pin::Pin;
use std::task::{Context, Poll, ready};

use hyper::body::Frame;
use prost::bytes::Bytes;
use tokio::sync::mpsc;
use tonic::Status;

use super::codec;
use crate::api::answers::Room;

/// Responses that share one write to the connection.
pub struct Batch {
    pub encoded: Bytes,
    /// Their room among the member's unsent answers, unless they are small.
    pub room: Option<Box<Room>>,
}

/// Passes on the batches of one stream, and ends with its status.
pub struct Batches {
    /// `None` once the status is sent. An error is the last item.
    batches: Option<mpsc::Receiver<Result<Batch, Status>>>,
    /// The room of the last batch. The outlet asks for more only when that batch has left.
    _room: Option<Box<Room>>,
}

impl Batches {
    pub const fn new(batches: mpsc::Receiver<Result<Batch, Status>>) -> Batches {
        Batches { batches: Some(batches), _room: None }
    }
}

impl hyper::body::Body for Batches {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        self._room = None;
        let Some(batches) = &mut self.batches else { return Poll::Ready(None) };
        let result = match ready!(batches.poll_recv(context)) {
            Some(Ok(Batch { encoded, room })) => {
                self._room = room;
                return Poll::Ready(Some(Ok(Frame::data(encoded))));
            }
            Some(Err(status)) => Err(status),
            None => Ok(()),
        };
        self.batches = None;
        Poll::Ready(Some(codec::trailers(result).map(Frame::trailers)))
    }
}
