//! The body of a stream of responses.
//!
//! tonic's body keeps the buffer of its largest response until the stream ends, so a thousand idle
//! watchers could hold a gigabyte. Here each batch gets a body of its own, which is dropped as soon
//! as it is sent.

use std::pin::Pin;
use std::task::{Context, Poll, ready};

use hyper::body::Frame;
use prost::bytes::Bytes;
use tokio::sync::mpsc;
use tonic::Status;
use tonic::body::Body;
use tonic::codec::{CompressionEncoding, EncodeBody};

use super::codec::{Encode, ResponseCodec};
use super::encoding;
use crate::api::answers::Room;

/// Responses that share one write to the connection.
pub struct Batch<R> {
    pub responses: Vec<R>,
    /// Their encoded size.
    pub bytes: usize,
    /// Their room among the member's unsent answers, unless they are small.
    pub room: Option<Box<Room>>,
}

/// A handler's batches. An error is the last item.
pub type Receiver<R> = mpsc::Receiver<Result<Batch<R>, Status>>;

/// Encodes the batches of one stream, and ends with its status.
pub struct Batches<R> {
    /// `None` once the status is known.
    batches: Option<Receiver<R>>,
    compression: Option<CompressionEncoding>,
    /// What is being sent. The outlet asks for more only when the earlier bytes have left.
    current: Body,
    room: Option<Box<Room>>,
}

impl<R: Encode> Batches<R> {
    pub fn new(batches: Receiver<R>, compression: Option<CompressionEncoding>) -> Batches<R> {
        Batches { batches: Some(batches), compression, current: Body::empty(), room: None }
    }

    fn begin(&mut self, Batch { responses, bytes, room }: Batch<R>) {
        let codec = ResponseCodec::for_batch(responses.len(), bytes);
        let responses = tokio_stream::iter(responses.into_iter().map(Ok));
        // Unlike a server's body, a client's body has no trailers.
        let body = Body::new(EncodeBody::new_client(codec, responses, self.compression, None));
        let is_costly = self.compression.is_some() && encoding::is_costly(bytes, true);
        self.current = if is_costly { encoding::aside(body) } else { body };
        self.room = room;
    }

    fn end(&mut self, error: Option<Status>) {
        let error = tokio_stream::iter(error.map(Err::<R, _>));
        let codec = ResponseCodec::new();
        let trailers = EncodeBody::new_server(codec, error, None, Default::default(), None);
        self.current = Body::new(trailers);
        self.batches = None;
    }
}

impl<R: Encode> hyper::body::Body for Batches<R> {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        loop {
            if let Some(frame) = ready!(Pin::new(&mut self.current).poll_frame(context)) {
                return Poll::Ready(Some(frame));
            }
            self.current = Body::empty();
            self.room = None;
            let Some(batches) = &mut self.batches else { return Poll::Ready(None) };
            match ready!(batches.poll_recv(context)).transpose() {
                Ok(Some(batch)) => self.begin(batch),
                Ok(None) => self.end(None),
                Err(status) => self.end(Some(status)),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::task::Waker;

    use hyper::body::Body as _;

    use super::*;

    #[test]
    fn r64_only_a_large_batch_waits_for_a_thread_of_its_own() {
        let (sender, receiver) = mpsc::channel(2);
        let mut body = Batches::new(receiver, Some(CompressionEncoding::Gzip));
        for bytes in [20, 1 << 20] {
            assert!(
                sender.try_send(Ok(Batch { responses: vec![7_u32], bytes, room: None })).is_ok()
            );
        }
        let mut context = Context::from_waker(Waker::noop());
        let mut is_ready = || Pin::new(&mut body).poll_frame(&mut context).is_ready();
        let threads = encoding::take_free_threads();
        assert_eq!([is_ready(), is_ready()], [true, false]);
        drop(threads);
        assert!(is_ready());
    }
}
