//! Calls with one request and one response.
//!
//! Only [`Input`] knows a method's message types. The rest is compiled once for all methods.

use std::pin::pin;
use std::sync::Arc;

use laconic_mvcc::Error;
use prost::Message;
use prost::bytes::Bytes;
use tonic::body::Body;
use tonic::server::ClientStreamingService;
use tonic::{Status, Streaming};

use super::arriving::Arriving;
use super::backlog::{Backlog, Reservation, Size};
use super::call::{Answer, Call};
use super::codec::{AnyResponse, decode};
use super::encoding;
use super::meter::{CallKind, Meter};
use super::parts;
use crate::api::context::Api;
use crate::tasks::BoxFuture;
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
    reservation: Option<Box<Reservation>>,
}

impl Output {
    fn new(response: impl Message + 'static, reservation: Option<Box<Reservation>>) -> Output {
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
        size_of: fn(&Q) -> Size,
    ) -> Started
    where
        Q: Message + Default + Clone + 'static,
        R: Message + 'static,
        F: Future<Output = Result<R, Error>> + Send + 'static,
    {
        let request: Q = decode(self.message)?;
        let api = self.api.clone();
        Ok(match size_of(&request) {
            Size::Small => {
                Box::pin(async move { Ok(Output::new(handler(api, request).await?, None)) })
            }
            Size::LargeWrite => {
                let backlog = self.backlog.clone();
                Box::pin(async move {
                    let (response, reserved) = backlog.around_write(handler(api, request)).await?;
                    Ok(Output::new(response, reserved))
                })
            }
            Size::LargeRead => {
                self.meter.count_as_read();
                let backlog = self.backlog.clone();
                Box::pin(async move {
                    let read = || handler(api.clone(), request.clone());
                    let (response, reservation) = backlog.fit(read).await?;
                    Ok(Output::new(response, reservation))
                })
            }
        })
    }
}

/// Serves a unary call of the method that `start` begins.
pub async fn serve(
    call: Call,
    start: Start,
    backlog: &Backlog,
    request: hyper::Request<Body>,
) -> Answer {
    let request = request.map(|body| Arriving::of_grpc(body, &call));
    let unary = Unary { call: &call, start, backlog };
    // tonic's `unary` would read the request before the call's deadline and its metrics start.
    let service = Service(|requests| unary.answer(requests));
    let mut framing = call.framing();
    // Each layer above would copy this large future.
    let mut answer = Box::pin(framing.client_streaming(service, request)).await;
    if answer.extensions_mut().remove::<Costly>().is_some() {
        answer = answer.map(encoding::aside);
    }
    answer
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
            response
                .extensions_mut()
                .insert(reservation.into_delivery(self.call.account().clone()));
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
        self.call.account().set_request_bytes(message.len() as u64);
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
