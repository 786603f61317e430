//! Calls with a stream of requests or of responses. Each runs in a task of its own.

use std::error::Error as _;
use std::marker::PhantomData;
use std::sync::{Arc, OnceLock, Weak};

use laconic_mvcc::Error;
use prost::Message;
use tokio::sync::mpsc;
use tonic::Status;
use tonic::body::Body;

use super::arriving::Arriving;
use super::batches::{Batch, Batches};
use super::call::{Answer, Call};
use super::codec::{Codec, decode};
use super::messages::Messages;
use super::meter::CallKind;
use crate::api::answers::{Answers, Room};
use crate::api::context::Api;
use crate::api::outlet::{Delivery, Outlet, SMALL_BYTES};
use crate::tasks::{self, BoxFuture};
use crate::telemetry::metrics::SERIES;

/// Starts a method's handler, and returns the answer with its stream of responses.
pub type Start = fn(Input) -> Answer;

/// A call whose streams are not open yet.
pub struct Input {
    pub call: Call,
    pub codec: Codec,
    pub body: Body,
}

type Handler<Q, R, F> = fn(Arc<Api>, Requests<Q>, Responses<R>) -> F;

impl Input {
    /// Passes the streams to `handler`. It is dropped when the client leaves.
    pub fn pass_to<Q, R, F>(self, handler: Handler<Q, R, F>) -> Answer
    where
        Q: Message + Default + 'static,
        R: Message + 'static,
        F: Future<Output = Result<(), Error>> + Send + 'static,
    {
        let Input { call, codec, body } = self;
        let failure = ReadFailure::default();
        let messages = codec.split(Arriving::of_grpc(body, &call), call.max_message_bytes());
        let requests = Requests { messages, failure: failure.clone(), request: PhantomData };
        let outlet = Arc::<Outlet>::default();
        // With room for one batch, a client that does not read stops its handler.
        let (sender, batches) = mpsc::channel(1);
        let responses = Responses {
            codec,
            batches: sender.clone(),
            answers: call.api().answers.clone(),
            outlet: Arc::downgrade(&outlet),
            response: PhantomData,
        };
        let handler = Box::pin(handler(call.api().clone(), requests, responses));
        tasks::spawn(supervise(call, handler, sender, failure));

        let mut answer = codec.answer(Body::new(Batches::new(batches)));
        answer.extensions_mut().insert(Delivery { outlet, for_member: None, for_connection: None });
        answer
    }
}

/// Why a request could not be read. The stream ends with this status.
type ReadFailure = Arc<OnceLock<Status>>;

/// The requests of a stream.
pub struct Requests<Q> {
    messages: Messages<Arriving>,
    failure: ReadFailure,
    request: PhantomData<fn() -> Q>,
}

impl<Q: Message + Default> Requests<Q> {
    /// The next request; `None` once the client has stopped sending, or has sent a bad one.
    pub async fn next(&mut self) -> Option<Q> {
        if self.has_failed() {
            return None;
        }
        let request = match self.messages.next().await {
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
    codec: Codec,
    batches: mpsc::Sender<Result<Batch, Status>>,
    answers: Arc<Answers>,
    outlet: Weak<Outlet>,
    response: PhantomData<fn(R)>,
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
        // Until they are encoded, the responses may share their values with those of other streams.
        let place = self.batches.reserve().await.map_err(|_| Error::Stopped)?;
        let encoded = self.codec.encode(responses, bytes).await;
        place.send(encoded.map(|encoded| Batch { encoded, room }));
        Ok(())
    }
}

/// Runs `handler` until it returns or the stream must end. An error is the stream's last message.
async fn supervise(
    call: Call,
    handler: BoxFuture<Result<(), Error>>,
    batches: mpsc::Sender<Result<Batch, Status>>,
    failure: ReadFailure,
) {
    let served = async {
        let result = tokio::select! {
            biased;
            () = batches.closed() => return Err(Status::cancelled("")),
            result = call.serve(handler) => result,
            error = call.until_leaderless() => Err(error),
            status = call.until_evicted() => return Err(status),
        };
        match failure.get() {
            Some(unreadable) => Err(call.unreadable(unreadable.clone())),
            None => result.map_err(|error| call.status(error, CallKind::Stream)),
        }
    };
    let result = call.meter(CallKind::Stream).run(served).await;
    if let Err(status) = result {
        // This fails if the client has left.
        let _ = batches.send(Err(status)).await;
    }
}
