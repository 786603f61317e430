//! Calls with one request and one response.
//!
//! Only [`HandlerInput`] knows a method's message types. The rest is compiled once for all methods.

use std::pin::pin;
use std::sync::Arc;

use laconic_mvcc::Error;
use laconic_mvcc::api::{Request, TxnRequest, TxnResponse};
use prost::Message;
use prost::bytes::Bytes;
use tonic::Status;
use tonic::body::Body;

use super::call::Call;
use super::codec::{AnyResponse, Codec, Reply, decode};
use super::meter::CallMeter;
use super::parts;
use super::request_body::MeteredRequestBody;
use crate::api::answers::{CallKind, Reservation, ResponseReceiver, UNCOUNTED_RESPONSE_BYTES};
use crate::api::context::Api;
use crate::tasks::BoxFuture;
use crate::telemetry::metrics::SERIES;

/// Decodes a method's request, and returns its handler's future.
pub type StartHandlerFn = fn(HandlerInput) -> StartResult;

/// A handler that has not been polled yet, or the reason why its request is malformed.
type StartResult = Result<BoxFuture<Result<HandlerOutput, Error>>, Status>;

/// A request that is not decoded yet.
pub struct HandlerInput<'a> {
    api: &'a Arc<Api>,
    reservation: &'a Arc<Reservation>,
    meter: &'a CallMeter,
    message: Bytes,
}

/// A handler's response.
pub struct HandlerOutput {
    response: AnyResponse,
    bytes: usize,
}

impl HandlerOutput {
    fn new(response: impl Message + 'static) -> HandlerOutput {
        let bytes = response.encoded_len();
        HandlerOutput { response: AnyResponse(Box::new(response)), bytes }
    }
}

impl HandlerInput<'_> {
    /// Passes the request to `handler`.
    pub fn pass_to<Q, R, F>(self, handler: fn(Arc<Api>, Q) -> F) -> StartResult
    where
        Q: Message + Default + 'static,
        R: Message + 'static,
        F: Future<Output = Result<R, Error>> + Send + 'static,
    {
        let request = decode(self.message.clone())?;
        self.run(handler, request)
    }

    /// Passes a transaction to `handler`. The metrics count it as a read if it writes nothing.
    pub fn pass_to_txn<F>(self, handler: fn(Arc<Api>, TxnRequest) -> F) -> StartResult
    where
        F: Future<Output = Result<TxnResponse, Error>> + Send + 'static,
    {
        let txn: TxnRequest = decode(self.message.clone())?;
        if !txn.operations().any(Request::has_write) {
            self.meter.count_as_read();
        }
        self.run(handler, txn)
    }

    /// Passes the request to a `handler` that only reads, and that does not know the size of its
    /// response in advance. A response without a memory permit is dropped, and built again when it
    /// has one.
    pub fn retry_with_memory_permit<Q, R, F>(self, handler: fn(Arc<Api>, Q) -> F) -> StartResult
    where
        Q: Message + Default + Clone + 'static,
        R: Message + 'static,
        F: Future<Output = Result<R, Error>> + Send + 'static,
    {
        let request: Q = decode(self.message)?;
        let api = self.api.clone();
        let reservation = self.reservation.clone();
        Ok(Box::pin(async move {
            loop {
                let output = HandlerOutput::new(handler(api.clone(), request.clone()).await?);
                let bytes = output.bytes as u64;
                if reservation.try_reserve(bytes) {
                    return Ok(output);
                }

                drop(output);
                reservation.reserve(bytes).await?;
            }
        }))
    }

    fn run<Q, R, F>(self, handler: fn(Arc<Api>, Q) -> F, request: Q) -> StartResult
    where
        Q: Send + 'static,
        R: Message + 'static,
        F: Future<Output = Result<R, Error>> + Send + 'static,
    {
        let api = self.api.clone();
        Ok(Box::pin(async move { Ok(HandlerOutput::new(handler(api, request).await?)) }))
    }
}

/// A unary call of the method that `start` begins.
pub struct Unary<'a> {
    pub call: &'a Call,
    pub codec: Codec,
    pub start: StartHandlerFn,
    pub reservation: Arc<Reservation>,
}

impl Unary<'_> {
    /// Reads the request from `body`, and answers it.
    pub async fn serve(&self, body: Body) -> Result<Reply, Status> {
        let output = self.run(body).await.inspect_err(|it| self.call.count_bad_request(it))?;
        SERIES.client_bytes_sent.increment(output.bytes as u64);
        self.call.account().on_answered(output.bytes);

        let mut payloads = self.codec.encode([output.response], output.bytes).await?;
        if let [only] = &mut payloads[..]
            && only.bytes() < UNCOUNTED_RESPONSE_BYTES
        {
            return Ok(Reply::Small(only.take_piece()));
        }

        let buffer = self.reservation.open_buffer();
        buffer.keep_open(self.call.account().clone());
        self.reservation.send(payloads, &buffer);
        buffer.end(Ok(()));
        Ok(Reply::Buffered(ResponseReceiver::new(buffer)))
    }

    /// Handles the call within its deadline, and counts it in the metrics.
    async fn run(&self, body: Body) -> Result<HandlerOutput, Status> {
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

    async fn handle(&self, body: Body, meter: &CallMeter) -> Result<HandlerOutput, Status> {
        let body = MeteredRequestBody::of_grpc(body, self.call);
        let mut requests = self.codec.split(body, self.call.max_message_bytes());
        let message =
            requests.single().await.map_err(|cause| self.call.unreadable_request_status(cause))?;
        self.call.account().set_request_bytes(message.len() as u64);
        let api = self.call.api();
        if parts::has_too_many_items(self.call.method().operation, &message, api.flags.max_txn_ops)
        {
            return Err(self.call.status(Error::TooManyOps, CallKind::Unary));
        }

        let handler =
            (self.start)(HandlerInput { api, reservation: &self.reservation, meter, message })?;
        let served = pin!(self.call.serve(handler));
        let output = self.reservation.clone().scope(served).await;
        output.map_err(|error| self.call.status(error, CallKind::Unary))
    }
}
