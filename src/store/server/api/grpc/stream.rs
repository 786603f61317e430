//! Calls with a stream of requests or of responses. Each runs in a task of its own.

use std::error::Error as _;
use std::future::{Ready, ready};
use std::marker::PhantomData;
use std::sync::{Arc, OnceLock, Weak};

use hyper::body::Body as _;
use laconic_mvcc::Error;
use prost::Message;
use prost::bytes::Bytes;
use tokio::sync::mpsc;
use tokio_stream::Empty;
use tonic::body::Body;
use tonic::codec::CompressionEncoding::Gzip;
use tonic::server::StreamingService;
use tonic::{Status, Streaming};

use super::batches::{Batch, Batches};
use super::call::{Answer, Call, ENCODING};
use super::codec::decode;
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
        Box::pin(async move {
            let outlet = Arc::<Outlet>::default();
            // With room for one batch, a client that does not read stops its handler.
            let (sender, batches) = mpsc::channel(1);
            let service = Service { call, handler, sender, outlet: Arc::downgrade(&outlet) };
            let mut answer = framing.streaming(service, request).await;
            if answer.body().is_end_stream() {
                return answer;
            }
            let delivery = Delivery { outlet, for_member: None, for_connection: None };
            answer.extensions_mut().insert(delivery);
            let compression = answer.headers().contains_key(&ENCODING).then_some(Gzip);
            answer.map(|_| Body::new(Batches::new(batches, compression)))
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

/// The responses of a stream.
pub struct Responses<R> {
    batches: mpsc::Sender<Result<Batch<R>, Status>>,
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
        self.batches.send(Ok(Batch { responses, bytes, room })).await.map_err(|_| Error::Stopped)
    }
}

/// A handler as the service that tonic calls. Its responses bypass tonic's body.
struct Service<Q, R, F> {
    call: Call,
    handler: Handler<Q, R, F>,
    sender: mpsc::Sender<Result<Batch<R>, Status>>,
    outlet: Weak<Outlet>,
}

impl<Q, R, F> StreamingService<Bytes> for Service<Q, R, F>
where
    R: Send + 'static,
    F: Future<Output = Result<(), Error>> + Send + 'static,
{
    type Response = R;
    type ResponseStream = Empty<Result<R, Status>>;
    type Future = Ready<Result<tonic::Response<Self::ResponseStream>, Status>>;

    fn call(&mut self, request: tonic::Request<Streaming<Bytes>>) -> Self::Future {
        let call = self.call.clone();
        let failure = ReadFailure::default();
        let messages = request.into_inner();
        let requests = Requests { messages, failure: failure.clone(), request: PhantomData };
        let sender = self.sender.clone();
        let answers = call.api().answers.clone();
        let responses = Responses { batches: sender.clone(), answers, outlet: self.outlet.clone() };
        let handler = (self.handler)(call.api().clone(), requests, responses);
        let handler = Box::pin(handler);
        let watched = sender.clone();
        let client_left = Box::pin(async move { watched.closed().await });
        tasks::spawn(async move {
            if let Err(status) = supervise(&call, handler, client_left, failure).await {
                // This fails if the client has left.
                let _ = sender.send(Err(status)).await;
            }
        });
        ready(Ok(tonic::Response::new(tokio_stream::empty())))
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
