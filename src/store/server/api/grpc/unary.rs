//! Calls with one request and one response.
//!
//! Only [`Input`] knows a method's message types. The rest is compiled once for all methods.

use std::pin::pin;
use std::sync::Arc;

use http_body_util::StreamBody;
use hyper::body::Frame;
use laconic_mvcc::Error;
use prost::Message;
use prost::bytes::Bytes;
use tonic::Status;
use tonic::body::Body;

use super::arriving::Arriving;
use super::backlog::{Backlog, Reservation, Size};
use super::call::{Answer, Call};
use super::codec::{AnyResponse, Codec, decode, trailers};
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

/// A unary call of the method that `start` begins.
pub struct Unary<'a> {
    pub call: &'a Call,
    pub codec: Codec,
    pub start: Start,
    pub backlog: &'a Backlog,
}

impl Unary<'_> {
    /// Reads the request from `body`, and answers it.
    pub async fn serve(&self, body: Body) -> Result<Answer, Status> {
        let output = self.run(body).await.inspect_err(|it| self.call.count_bad_request(it))?;
        SERIES.client_bytes_sent.increment(output.bytes as u64);
        self.call.account().on_answered(output.bytes);
        let encoded = self.codec.encode([output.response], output.bytes).await?;
        let frames = [Ok(Frame::data(encoded)), trailers(Ok(())).map(Frame::trailers)];
        let mut answer = self.codec.answer(Body::new(StreamBody::new(tokio_stream::iter(frames))));
        if let Some(reservation) = output.reservation {
            answer.extensions_mut().insert(reservation.into_delivery(self.call.account().clone()));
        }
        Ok(answer)
    }

    /// Handles the call within its deadline, and counts it in the metrics.
    async fn run(&self, body: Body) -> Result<Output, Status> {
        let meter = self.call.meter(CallKind::Unary);
        let handled = pin!(async {
            tokio::select! {
                biased;
                output = self.handle(body, &meter) => output,
                status = self.call.until_evicted() => Err(status),
            }
        });
        meter.run(handled).await
    }

    async fn handle(&self, body: Body, meter: &Meter) -> Result<Output, Status> {
        let body = Arriving::of_grpc(body, self.call);
        let mut requests = self.codec.split(body, self.call.max_message_bytes());
        let message = requests.single().await.map_err(|cause| self.call.unreadable(cause))?;
        self.call.account().set_request_bytes(message.len() as u64);
        let api = self.call.api();
        if parts::are_too_many(self.call.path(), &message, api.flags.max_txn_ops) {
            return Err(self.call.status(Error::TooManyOps, CallKind::Unary));
        }
        let handler = (self.start)(Input { api, backlog: self.backlog, meter, message })?;
        self.call.serve(handler).await.map_err(|error| self.call.status(error, CallKind::Unary))
    }
}
