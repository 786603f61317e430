//! Counts the memory of a large request from its first bytes on (rule R87).
//!
//! A client may send thousands of requests side by side. Each would take its whole size in memory
//! before any of them is complete, and so before it reaches the admission gate for its operation.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use hyper::body::Frame;
use laconic_mvcc::Error;
use prost::bytes::Bytes;
use tokio::time::{Instant, Sleep, sleep};
use tonic::Status;
use tonic::body::Body;

use super::call::Call;
use super::errors::status;
use super::messages::CountedBody;
use crate::api::answers::UNCOUNTED_RESPONSE_BYTES;
use crate::api::context::Api;
use crate::member::gate::AdmissionTicket;
use crate::telemetry::account::Account;

/// While memory is short, a request is refused if none of its bytes has arrived for this long.
const BODY_STALL_TIMEOUT: Duration = Duration::from_secs(10);

/// How much of a body in JSON has arrived, and the most that will.
struct JsonSize {
    arrived_bytes: usize,
    max_bytes: usize,
}

/// The body of a call, whose memory is counted by an admission ticket. A unary call keeps the body,
/// and so the ticket, until its work has ended. A stream has a ticket only while a message arrives.
pub struct MeteredRequestBody {
    body: Body,
    api: Arc<Api>,
    account: Arc<Account>,
    /// The size so far of a JSON body. `None` for gRPC, whose prefix has the size.
    json: Option<JsonSize>,
    /// The request's ticket, and the end of the wait for its next bytes.
    ticket: Option<(AdmissionTicket, Pin<Box<Sleep>>)>,
}

impl MeteredRequestBody {
    pub fn of_grpc(body: Body, call: &Call) -> MeteredRequestBody {
        MeteredRequestBody {
            body,
            api: call.api().clone(),
            account: call.account().clone(),
            json: None,
            ticket: None,
        }
    }

    /// A body of which at most `max_bytes` are kept.
    pub fn of_json(body: Body, call: &Call, max_bytes: usize) -> MeteredRequestBody {
        let stated = hyper::body::Body::size_hint(&body).upper();
        let most = stated.map_or(max_bytes, |bytes| max_bytes.min(bytes as usize));
        MeteredRequestBody {
            json: Some(JsonSize { arrived_bytes: 0, max_bytes: most }),
            ..MeteredRequestBody::of_grpc(body, call)
        }
    }

    fn on_data(&mut self, data: &[u8]) {
        if let Some((_, stall)) = &mut self.ticket {
            stall.as_mut().reset(Instant::now() + BODY_STALL_TIMEOUT);
        }
        if let Some(json) = &mut self.json {
            json.arrived_bytes += data.len();
        }
        if let Some(json) = self.json.take_if(|json| json.arrived_bytes >= UNCOUNTED_RESPONSE_BYTES)
        {
            self.count(json.max_bytes);
        }
    }

    /// Whether this partly received request must be refused, to free its memory: it has stalled
    /// while memory is short, or the admission queue is full. The request does not wait for
    /// admission, or a client that stops sending would block others.
    fn is_refused(&mut self, context: &mut Context) -> bool {
        let Some((ticket, stall)) = &mut self.ticket else { return false };
        while stall.as_mut().poll(context).is_ready() {
            if self.api.admission.is_memory_short() {
                return true;
            }
            stall.as_mut().reset(Instant::now() + BODY_STALL_TIMEOUT);
        }
        matches!(ticket.poll_admission(context), Poll::Ready(Err(_)))
    }
}

impl CountedBody for MeteredRequestBody {
    fn count(&mut self, bytes: usize) {
        if bytes >= UNCOUNTED_RESPONSE_BYTES && self.ticket.is_none() {
            let ticket = self.api.admission.request(&self.account, bytes as u64);
            self.ticket = Some((ticket, Box::pin(sleep(BODY_STALL_TIMEOUT))));
        }
    }

    fn release(&mut self) {
        self.ticket = None;
    }
}

impl hyper::body::Body for MeteredRequestBody {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        let frame = Pin::new(&mut self.body).poll_frame(context);
        if let Poll::Ready(Some(Ok(frame))) = &frame
            && let Some(data) = frame.data_ref()
        {
            self.on_data(data);
        }
        if self.is_refused(context) {
            self.account.fail(Error::TooManyRequests.into());
            return Poll::Ready(Some(Err(status(Error::TooManyRequests))));
        }
        frame
    }
}
