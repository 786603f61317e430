//! Calls with one request and one response.
//!
//! Only [`Input`] knows a method's message types. The rest is compiled once for all methods.

use std::pin::pin;
use std::sync::Arc;

use http_body_util::BodyExt;
use laconic_mvcc::Error;
use prost::Message;
use prost::bytes::Bytes;
use tonic::body::Body;
use tonic::server::ClientStreamingService;
use tonic::{Status, Streaming};

use super::backlog::{Backlog, Reservation};
use super::call::{Answer, Call};
use super::codec::{AnyResponse, decode};
use super::encoding::{self, CostFlag};
use super::meter::{CallKind, Meter};
use super::parts;
use crate::api::context::Api;
use crate::tasks::BoxFuture;
use crate::telemetry::account::Account;
use crate::telemetry::metrics::SERIES;

/// Decodes a method's request, and returns its handler's future.
pub type Start = fn(Input) -> Started;

/// A handler that has not been polled yet, or the reason why its request is malformed.
type Started = Result<BoxFuture<Result<Output, Error>>, Status>;

/// A request that is not decoded yet.
pub struct Input<'a> {
    api: &'a Arc<Api>,
    backlog: &'a Backlog,
    meter: &'a Meter,
    message: Bytes,
}

/// A handler's response.
pub struct Output {
    response: AnyResponse,
    bytes: usize,
    reservation: Option<Reservation>,
}

impl Output {
    fn new(response: impl Message + 'static, reservation: Option<Reservation>) -> Output {
        let bytes = response.encoded_len();
        Output { response: AnyResponse(Box::new(response)), bytes, reservation }
    }
}

impl Input<'_> {
    /// Passes the request to `handler`.
    pub fn pass_to<Q, R, F>(self, handler: fn(Arc<Api>, Q) -> F) -> Started
    where
        Q: Message + Default + 'static,
        R: Message + 'static,
        F: Future<Output = Result<R, Error>> + Send + 'static,
    {
        let request = decode(self.message)?;
        let api = self.api.clone();
        Ok(Box::pin(async move { Ok(Output::new(handler(api, request).await?, None)) }))
    }

    /// Passes the request to a `handler` whose response can be large. That waits for room in the
    /// connection's backlog.
    pub fn pass_to_large<Q, R, F>(
        self,
        handler: fn(Arc<Api>, Q) -> F,
        only_reads: fn(&Q) -> bool,
    ) -> Started
    where
        Q: Message + Default + Clone + 'static,
        R: Message + 'static,
        F: Future<Output = Result<R, Error>> + Send + 'static,
    {
        let request: Q = decode(self.message)?;
        let api = self.api.clone();
        let backlog = self.backlog.clone();
        let is_read = only_reads(&request);
        if is_read {
            self.meter.count_as_read();
        }
        Ok(Box::pin(async move {
            if !is_read {
                let (response, reserved) = backlog.around_write(handler(api, request)).await?;
                return Ok(Output::new(response, reserved));
            }
            let read = || handler(api.clone(), request.clone());
            let (response, reservation) = backlog.fit(read).await?;
            Ok(Output::new(response, reservation))
        }))
    }
}

/// Serves a unary call of the method that `start` begins.
pub async fn serve(
    call: Call,
    start: Start,
    backlog: &Backlog,
    request: hyper::Request<Body>,
) -> Answer {
    let unary = Unary { call: &call, start, backlog };
    // tonic's `unary` would read the request before the call's deadline and its metrics start.
    let service = Service(|requests| unary.answer(requests));
    let mut framing = call.framing();
    // Each layer above would copy this large future.
    let mut answer = Box::pin(framing.client_streaming(service, request)).await;
    if answer.extensions_mut().remove::<Costly>().is_some() {
        answer = answer.map(|body| encoding::aside(body, CostFlag::always()));
    }
    match answer.extensions_mut().remove::<Reservation>() {
        Some(reservation) => keep_until_sent(answer, reservation, call.account().clone()),
        None => answer,
    }
}

/// Marks a response that takes long to encode.
#[derive(Clone)]
struct Costly;

struct Unary<'a> {
    call: &'a Call,
    start: Start,
    backlog: &'a Backlog,
}

type Response = Result<tonic::Response<AnyResponse>, Status>;

impl Unary<'_> {
    async fn answer(&self, requests: Streaming<Bytes>) -> Response {
        let meter = self.call.meter(CallKind::Unary);
        let handled = pin!(async {
            tokio::select! {
                biased;
                output = self.handle(requests, &meter) => output,
                status = self.call.until_evicted() => Err(status),
            }
        });
        let output = meter.run(handled).await.inspect_err(|it| self.call.count_bad_request(it))?;
        SERIES.client_bytes_sent.increment(output.bytes as u64);
        self.call.account().on_answered(output.bytes);
        let mut response = tonic::Response::new(output.response);
        if encoding::is_costly(output.bytes, self.call.uses_gzip()) {
            response.extensions_mut().insert(Costly);
        }
        if let Some(reservation) = output.reservation {
            response.extensions_mut().insert(reservation);
        }
        Ok(response)
    }

    async fn handle(
        &self,
        mut requests: Streaming<Bytes>,
        meter: &Meter,
    ) -> Result<Output, Status> {
        let message = requests.message().await.map_err(|cause| self.call.unreadable(cause))?;
        let message = message.ok_or_else(|| Status::internal("the request is missing"))?;
        let api = self.call.api();
        if parts::are_too_many(self.call.path(), &message, api.flags.max_txn_ops) {
            return Err(self.call.status(Error::TooManyOps, CallKind::Unary));
        }
        // The body ends first, so that a call that never ends holds only its bytes.
        requests.trailers().await?;
        let handler = (self.start)(Input { api, backlog: self.backlog, meter, message })?;
        self.call.serve(handler).await.map_err(|error| self.call.status(error, CallKind::Unary))
    }
}

/// A closure as the service that tonic calls.
struct Service<A>(A);

impl<A, F> ClientStreamingService<Bytes> for Service<A>
where
    A: Fn(Streaming<Bytes>) -> F,
    F: Future<Output = Response>,
{
    type Response = AnyResponse;
    type Future = F;

    fn call(&mut self, request: tonic::Request<Streaming<Bytes>>) -> F {
        (self.0)(request.into_inner())
    }
}

/// A part of a large response. The connection drops it when it has sent its last byte.
struct Unsent {
    bytes: Bytes,
    _reservation: Reservation,
    _account: Arc<Account>,
}

impl AsRef<[u8]> for Unsent {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

/// Keeps the room in the backlog reserved, and the account open, until the client has the answer.
fn keep_until_sent(answer: Answer, reservation: Reservation, account: Arc<Account>) -> Answer {
    let attach = move |bytes| {
        let unsent = Unsent { bytes, _reservation: reservation.clone(), _account: account.clone() };
        Bytes::from_owner(unsent)
    };
    answer.map(|body| Body::new(body.map_frame(move |frame| frame.map_data(&attach))))
}
