//! Calls with a stream of requests or of responses. Each runs in a task of its own.

use std::error::Error as _;
use std::future::{Ready, ready};
use std::marker::PhantomData;
use std::pin::Pin;
use std::sync::{Arc, OnceLock, Weak};
use std::task::{Context, Poll};

use hyper::body::Body as _;
use laconic_mvcc::Error;
use prost::Message;
use prost::bytes::Bytes;
use tokio::sync::mpsc;
use tokio_stream::Stream;
use tonic::body::Body;
use tonic::server::StreamingService;
use tonic::{Status, Streaming};

use super::call::{Answer, Call};
use super::codec::decode;
use super::encoding::{self, CostFlag};
use super::meter::CallKind;
use crate::api::answers::{Answers, Room};
use crate::api::context::Api;
use crate::api::outlet::{Delivery, Outlet, SMALL_BYTES};
use crate::tasks::{self, BoxFuture};
use crate::telemetry::metrics::SERIES;

/// Starts a method's handler, and returns the answer with its stream of responses.
pub type Start = fn(Input) -> BoxFuture<Answer>;

/// A call whose streams are not open yet.
pub struct Input {
    pub call: Call,
    pub request: hyper::Request<Body>,
}

type Handler<Q, R, F> = fn(Arc<Api>, Requests<Q>, Responses<R>) -> F;

impl Input {
    /// Passes the streams to `handler`. It is dropped when the client leaves.
    pub fn pass_to<Q, R, F>(self, handler: Handler<Q, R, F>) -> BoxFuture<Answer>
    where
        Q: Message + Default + 'static,
        R: Message + 'static,
        F: Future<Output = Result<(), Error>> + Send + 'static,
    {
        let Input { call, request } = self;
        let mut framing = call.framing();
        let uses_gzip = call.uses_gzip();
        Box::pin(async move {
            let costly = CostFlag::default();
            let outlet = Arc::<Outlet>::default();
            let service =
                Service { call, handler, costly: costly.clone(), outlet: Arc::downgrade(&outlet) };
            let mut answer = framing.streaming(service, request).await;
            if !answer.body().is_end_stream() {
                answer.extensions_mut().insert(Delivery {
                    outlet,
                    for_member: None,
                    for_connection: None,
                });
            }
            if uses_gzip { answer.map(|body| encoding::aside(body, costly)) } else { answer }
        })
    }
}

/// Why a request could not be read. The stream ends with this status.
type ReadFailure = Arc<OnceLock<Status>>;

/// The requests of a stream.
pub struct Requests<Q> {
    messages: Streaming<Bytes>,
    failure: ReadFailure,
    request: PhantomData<fn() -> Q>,
}

impl<Q: Message + Default> Requests<Q> {
    /// The next request; `None` once the client has stopped sending, or has sent a bad one.
    pub async fn next(&mut self) -> Option<Q> {
        if self.has_failed() {
            return None;
        }
        let request = match self.messages.message().await {
            Ok(message) => decode(message?),
            // Only a broken connection or a cancellation has a source. Neither needs an answer.
            Err(status) if status.source().is_some() => return None,
            Err(status) => Err(status),
        };
        match request {
            Ok(request) => Some(request),
            Err(status) => {
                self.failure.get_or_init(|| status);
                None
            }
        }
    }

    /// Whether a request was too large or could not be decoded. The handler must then return.
    pub fn has_failed(&self) -> bool {
        self.failure.get().is_some()
    }
}

/// Responses that share one write to the connection.
struct Batch<R> {
    responses: Vec<Result<R, Status>>,
    /// Their encoded size.
    bytes: usize,
    /// Their room among the member's unsent answers, unless they are small.
    room: Option<Box<Room>>,
}

/// The responses of a stream.
pub struct Responses<R> {
    batches: mpsc::Sender<Batch<R>>,
    answers: Arc<Answers>,
    outlet: Weak<Outlet>,
}

impl<R: Message> Responses<R> {
    /// Sends a response when the client has room for it.
    pub async fn send(&self, response: R) -> Result<(), Error> {
        self.send_all(vec![response], None).await
    }

    /// Sends several responses in one write to the connection, when the client has room.
    /// The caller may have `reserved` room before it has built them.
    pub async fn send_all(
        &self,
        responses: Vec<R>,
        reserved: Option<Box<Room>>,
    ) -> Result<(), Error> {
        let bytes = responses.iter().map(Message::encoded_len).sum();
        SERIES.client_bytes_sent.increment(bytes as u64);
        let mut room = reserved.filter(|_| bytes >= SMALL_BYTES);
        if room.is_none() && bytes >= SMALL_BYTES {
            room = Some(Box::pin(self.answers.room_for_stream(bytes as u64)).await.into());
        }
        if let Some(room) = &mut room {
            room.ticket.set_cost(bytes as u64);
            room.send_through(self.outlet.clone());
        }
        let batch = Batch { responses: responses.into_iter().map(Ok).collect(), bytes, room };
        self.batches.send(batch).await.map_err(|_| Error::Stopped)
    }
}

/// The other end of [`Responses`]. tonic takes the responses from it one by one.
struct Unbatched<R> {
    batches: mpsc::Receiver<Batch<R>>,
    current: std::vec::IntoIter<Result<R, Status>>,
    /// The room of `current`. The outlet asks for more only when the earlier responses have left.
    room: Option<Box<Room>>,
    /// Whether `current` takes long to compress. `None` without gzip.
    costly: Option<CostFlag>,
}

// No field is ever pinned.
impl<R> Unpin for Unbatched<R> {}

impl<R> Stream for Unbatched<R> {
    type Item = Result<R, Status>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context) -> Poll<Option<Self::Item>> {
        loop {
            if let Some(response) = self.current.next() {
                return Poll::Ready(Some(response));
            }
            // An idle stream must not keep the memory of its last batch.
            self.current = Vec::new().into_iter();
            self.room = None;
            self.costly.iter().for_each(|costly| costly.set(false));
            let Some(batch) = std::task::ready!(self.batches.poll_recv(context)) else {
                return Poll::Ready(None);
            };
            self.current = batch.responses.into_iter();
            self.room = batch.room;
            if let Some(costly) = &self.costly
                && encoding::is_costly(batch.bytes, true)
            {
                // This poll may run on a thread that serves others. The next one does not.
                costly.set(true);
                context.waker().wake_by_ref();
                return Poll::Pending;
            }
        }
    }
}

/// A handler as the service that tonic calls.
struct Service<Q, R, F> {
    call: Call,
    handler: Handler<Q, R, F>,
    costly: CostFlag,
    outlet: Weak<Outlet>,
}

impl<Q, R, F> StreamingService<Bytes> for Service<Q, R, F>
where
    R: Send + 'static,
    F: Future<Output = Result<(), Error>> + Send + 'static,
{
    type Response = R;
    type ResponseStream = Unbatched<R>;
    type Future = Ready<Result<tonic::Response<Unbatched<R>>, Status>>;

    fn call(&mut self, request: tonic::Request<Streaming<Bytes>>) -> Self::Future {
        let call = self.call.clone();
        let failure = ReadFailure::default();
        let messages = request.into_inner();
        let requests = Requests { messages, failure: failure.clone(), request: PhantomData };
        // With room for one batch, a client that does not read stops its handler.
        let (sender, batches) = mpsc::channel(1);
        let answers = call.api().answers.clone();
        let responses = Responses { batches: sender.clone(), answers, outlet: self.outlet.clone() };
        let handler = (self.handler)(call.api().clone(), requests, responses);
        let handler = Box::pin(handler);
        let watched = sender.clone();
        let client_left = Box::pin(async move { watched.closed().await });
        tasks::spawn(async move {
            if let Err(status) = supervise(&call, handler, client_left, failure).await {
                // This fails if the client has left.
                let _ =
                    sender.send(Batch { responses: vec![Err(status)], bytes: 0, room: None }).await;
            }
        });
        let costly = self.call.uses_gzip().then(|| self.costly.clone());
        let responses = Unbatched { batches, current: Vec::new().into_iter(), room: None, costly };
        ready(Ok(tonic::Response::new(responses)))
    }
}

/// Runs `handler` until it returns or the stream must end. An error is the stream's last message.
async fn supervise(
    call: &Call,
    handler: BoxFuture<Result<(), Error>>,
    client_left: BoxFuture<()>,
    failure: ReadFailure,
) -> Result<(), Status> {
    let served = async {
        let result = tokio::select! {
            biased;
            () = client_left => return Err(Status::cancelled("")),
            result = call.serve(handler) => result,
            error = call.until_leaderless() => Err(error),
            status = call.until_evicted() => return Err(status),
        };
        match failure.get() {
            Some(unreadable) => Err(call.unreadable(unreadable.clone())),
            None => result.map_err(|error| call.status(error, CallKind::Stream)),
        }
    };
    call.meter(CallKind::Stream).run(served).await
}

#[cfg(test)]
mod tests {
    use std::task::Waker;

    use super::*;

    #[test]
    fn r64_only_a_large_batch_waits_for_a_thread_of_its_own() {
        let (sender, batches) = mpsc::channel(2);
        let costly = CostFlag::default();
        let current = Vec::new().into_iter();
        let mut responses =
            Unbatched { batches, current, room: None, costly: Some(costly.clone()) };
        for (name, bytes) in [("large", 1 << 20), ("small", 20)] {
            assert!(
                sender.try_send(Batch { responses: vec![Ok(name)], bytes, room: None }).is_ok()
            );
        }
        let mut poll = || {
            let next = Pin::new(&mut responses).poll_next(&mut Context::from_waker(Waker::noop()));
            (next.map(|response| response.unwrap().unwrap()), costly.get())
        };
        assert_eq!(poll(), (Poll::Pending, true));
        assert_eq!(poll(), (Poll::Ready("large"), true));
        assert_eq!(poll(), (Poll::Ready("small"), false));
    }
}
