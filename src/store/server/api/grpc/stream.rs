//! Calls with a stream of requests or of responses. Each runs in a task of its own.

use std::error::Error as _;
use std::marker::PhantomData;
use std::sync::{Arc, OnceLock};

use laconic_mvcc::Error;
use prost::Message;
use tonic::Status;
use tonic::body::Body;

use super::arriving::Arriving;
use super::call::Call;
use super::codec::{Codec, decode};
use super::messages::Messages;
use crate::api::answers::{CallKind, Outflow, Outlet, Reservation};
use crate::api::context::Api;
use crate::tasks::{self, BoxFuture};
use crate::telemetry::metrics::SERIES;

/// Starts a method's handler, and returns its stream of responses.
pub type Start = fn(Input) -> Outflow;

/// A call whose streams are not open yet.
pub struct Input {
    pub call: Call,
    pub codec: Codec,
    pub body: Body,
    pub reservation: Arc<Reservation>,
}

type Handler<Q, R, F> = fn(Arc<Api>, Requests<Q>, Responses<R>) -> F;

impl Input {
    /// Passes the streams to `handler`. It is dropped when the client leaves.
    pub fn pass_to<Q, R, F>(self, handler: Handler<Q, R, F>) -> Outflow
    where
        Q: Message + Default + 'static,
        R: Message + 'static,
        F: Future<Output = Result<(), Error>> + Send + 'static,
    {
        let Input { call, codec, body, reservation } = self;
        let failure = ReadFailure::default();
        let messages = codec.split(Arriving::of_grpc(body, &call), call.max_message_bytes());
        let requests = Requests { messages, failure: failure.clone(), request: PhantomData };

        let outlet = reservation.open_outlet();
        let responses = Responses {
            codec,
            reservation: reservation.clone(),
            outlet: outlet.clone(),
            response: PhantomData,
        };

        let handler = Box::pin(handler(call.api().clone(), requests, responses));
        tasks::spawn(reservation.scope(supervise(call, handler, outlet.clone(), failure)));
        Outflow::new(outlet)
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
    reservation: Arc<Reservation>,
    outlet: Arc<Outlet>,
    response: PhantomData<fn(R)>,
}

impl<R: Message> Responses<R> {
    /// The room for the next responses. A handler reserves that room before it loads large values.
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
            Ok(parcels) => self.reservation.send(parcels, &self.outlet),
            Err(status) => {
                self.outlet.end(Err(status));
                return Err(Error::Stopped);
            }
        }

        self.outlet.until_drained().await;
        if self.outlet.is_closed() { Err(Error::Stopped) } else { Ok(()) }
    }
}

/// Runs `handler` until it returns or the stream must end. An error is the stream's last message.
async fn supervise(
    call: Call,
    handler: BoxFuture<Result<(), Error>>,
    outlet: Arc<Outlet>,
    failure: ReadFailure,
) {
    let served = async {
        let result = tokio::select! {
            biased;
            () = outlet.until_closed() => return Err(Status::cancelled("")),
            result = call.serve(handler) => result,
            error = call.until_leaderless() => Err(error),
            status = call.until_evicted() => return Err(status),
        };
        match failure.get() {
            Some(unreadable) => Err(call.unreadable(unreadable.clone())),
            None => result.map_err(|error| call.status(error, CallKind::Stream)),
        }
    };
    outlet.end(call.meter(CallKind::Stream).run(served).await);
}
