//! Counts a large request from its first bytes on (rule R87).
//!
//! A client may send thousands of requests side by side. Each would take its whole size in memory
//! before any of them is complete, and so before it reaches the gate of its work.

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
use super::messages::PREFIX_BYTES;
use crate::api::context::Api;
use crate::api::outlet::SMALL_BYTES;
use crate::member::gate::Ticket;
use crate::telemetry::account::Account;

/// While memory is short, a request is refused if none of its bytes has arrived for this long.
const STALL: Duration = Duration::from_secs(10);

/// How a body tells its size.
enum Size {
    /// The bytes of a gRPC prefix so far, as a number, and how many they are.
    Prefix(u64, usize),
    /// How much JSON has arrived, and the most that will.
    Json { arrived: usize, most: usize },
    /// The body has its ticket, or needs none.
    Counted,
}

/// The body of a unary call. The call keeps it, and so the ticket, until its work has ended.
pub struct Arriving {
    body: Body,
    api: Arc<Api>,
    account: Arc<Account>,
    max_bytes: usize,
    size: Size,
    /// Its ticket, and the end of the wait for its next bytes.
    counted: Option<(Ticket, Pin<Box<Sleep>>)>,
}

impl Arriving {
    pub fn of_grpc(body: Body, call: &Call) -> Arriving {
        Arriving {
            body,
            api: call.api().clone(),
            account: call.account().clone(),
            max_bytes: call.max_message_bytes(),
            size: Size::Prefix(0, 0),
            counted: None,
        }
    }

    /// A body of which at most `max_bytes` are kept.
    pub fn of_json(body: Body, call: &Call, max_bytes: usize) -> Arriving {
        let stated = hyper::body::Body::size_hint(&body).upper();
        let most = stated.map_or(max_bytes, |bytes| max_bytes.min(bytes as usize));
        Arriving {
            max_bytes,
            size: Size::Json { arrived: 0, most },
            ..Arriving::of_grpc(body, call)
        }
    }

    /// The size of the request, as soon as `data` shows it.
    fn learn_size(&mut self, data: &[u8]) -> Option<usize> {
        match &mut self.size {
            Size::Prefix(number, count) => {
                for byte in data.iter().take(PREFIX_BYTES - *count) {
                    *number = *number << 8 | u64::from(*byte);
                    *count += 1;
                }
                (*count == PREFIX_BYTES).then_some(*number as u32 as usize)
            }
            Size::Json { arrived, most } => {
                *arrived += data.len();
                (*arrived >= SMALL_BYTES).then_some(*most)
            }
            Size::Counted => None,
        }
    }

    fn on_data(&mut self, data: &[u8]) {
        if let Some((_, stall)) = &mut self.counted {
            stall.as_mut().reset(Instant::now() + STALL);
        }
        let Some(bytes) = self.learn_size(data) else { return };
        self.size = Size::Counted;
        // A message that is too large is refused without being read.
        if (SMALL_BYTES..=self.max_bytes).contains(&bytes) {
            let ticket = self.api.admission.request(&self.account, bytes as u64);
            self.counted = Some((ticket, Box::pin(sleep(STALL))));
        }
    }

    /// Whether the unfinished request must give up its memory. It is read without its turn, or a
    /// client that stops sending would block others. So only a full queue refuses its ticket.
    fn is_refused(&mut self, context: &mut Context) -> bool {
        let Some((ticket, stall)) = &mut self.counted else { return false };
        while stall.as_mut().poll(context).is_ready() {
            if self.api.admission.is_memory_short() {
                return true;
            }
            stall.as_mut().reset(Instant::now() + STALL);
        }
        matches!(ticket.poll_turn(context), Poll::Ready(Err(_)))
    }
}

impl hyper::body::Body for Arriving {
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
