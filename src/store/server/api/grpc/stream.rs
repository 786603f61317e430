//! Calls with a stream of requests or of responses. Each runs in a task of its own.

use std::error::Error as _;
use std::marker::PhantomData;
use std::sync::{Arc, OnceLock};

use laconic_mvcc::Error;
use prost::Message;
use tonic::Status;
use tonic::body::Body;

use super::call::Call;
use super::codec::{Codec, decode};
use super::messages::Messages;
use super::request_body::MeteredRequestBody;
use crate::api::answers::{CallKind, Reservation, ResponseBuffer, ResponseReceiver};
use crate::api::context::Api;
use crate::tasks::{self, BoxFuture};
use crate::telemetry::metrics::SERIES;

/// Starts a method's handler, and returns its stream of responses.
pub type StartHandlerFn = fn(HandlerInput) -> ResponseReceiver;

/// A call whose streams are not open yet.
pub struct HandlerInput {
    pub call: Call,
    pub codec: Codec,
    pub body: Body,
    pub reservation: Arc<Reservation>,
}

type Handler<Q, R, F> = fn(Arc<Api>, Requests<Q>, Responses<R>) -> F;

impl HandlerInput {
    /// Passes the streams to `handler`. The handler is dropped when the client disconnects.
    pub fn pass_to<Q, R, F>(self, handler: Handler<Q, R, F>) -> ResponseReceiver
    where
        Q: Message + Default + 'static,
        R: Message + 'static,
        F: Future<Output = Result<(), Error>> + Send + 'static,
    {
        let HandlerInput { call, codec, body, reservation } = self;
        let failure = ReadFailure::default();
        let messages =
            codec.split(MeteredRequestBody::of_grpc(body, &call), call.max_message_bytes());
        let requests = Requests { messages, failure: failure.clone(), request: PhantomData };

        let buffer = reservation.open_buffer();
        let responses = Responses {
            codec,
            reservation: reservation.clone(),
            buffer: buffer.clone(),
            response: PhantomData,
        };

        let handler = Box::pin(handler(call.api().clone(), requests, responses));
        tasks::spawn(reservation.scope(supervise(call, handler, buffer.clone(), failure)));
        ResponseReceiver::new(buffer)
    }
}

/// Why a request could not be read. The stream ends with this status.
type ReadFailure = Arc<OnceLock<Status>>;

/// The requests of a stream.
pub struct Requests<Q> {
    messages: Messages<MeteredRequestBody>,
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
            // A status has a source error only if the connection broke or the client cancelled.
            // There is then no client to report it to.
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
    reservation: Arc<Reservation>,
    buffer: Arc<ResponseBuffer>,
    response: PhantomData<fn(R)>,
}

impl<R: Message> Responses<R> {
    /// The memory for the next responses. A handler reserves that memory before it loads large
    /// values.
    pub fn reservation(&self) -> &Reservation {
        &self.reservation
    }

    /// Sends one response, as [`Responses::send_all`] does.
    pub async fn send(&self, response: R) -> Result<(), Error> {
        self.send_all(vec![response]).await
    }

    /// Sends several responses in one write to the connection. Returns when the client has nearly
    /// all of them, so a client that does not read stops the handler before it loads any more.
    pub async fn send_all(&self, responses: Vec<R>) -> Result<(), Error> {
        let bytes = responses.iter().map(Message::encoded_len).sum();
        SERIES.client_bytes_sent.increment(bytes as u64);
        self.reservation.reserve(bytes as u64).await?;

        match self.codec.encode(responses, bytes).await {
            Ok(payloads) => self.reservation.send(payloads, &self.buffer),
            Err(status) => {
                self.buffer.end(Err(status));
                return Err(Error::Stopped);
            }
        }

        self.buffer.until_drained().await;
        if self.buffer.is_closed() { Err(Error::Stopped) } else { Ok(()) }
    }
}

/// Runs `handler` until it returns or the stream must end. An error is the stream's last message.
async fn supervise(
    call: Call,
    handler: BoxFuture<Result<(), Error>>,
    buffer: Arc<ResponseBuffer>,
    failure: ReadFailure,
) {
    let served = async {
        let result = tokio::select! {
            biased;
            () = buffer.until_closed() => return Err(Status::cancelled("")),
            result = call.serve(handler) => result,
            error = call.until_leaderless() => Err(error),
            status = call.until_evicted() => return Err(status),
        };
        match failure.get() {
            Some(unreadable) => Err(call.unreadable_request_status(unreadable.clone())),
            None => result.map_err(|error| call.status(error, CallKind::Stream)),
        }
    };
    buffer.end(call.meter(CallKind::Stream).run(served).await);
}
