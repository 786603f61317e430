//! Counts a large request from its first bytes on (rule R87).
//!
//! A client may send thousands of requests side by side. Each would take its whole size in memory
//! before any of them is complete, and so before it reaches the gate of its work.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use hyper::body::Frame;
use prost::bytes::Bytes;
use tonic::Status;
use tonic::body::Body;

use super::call::Call;
use super::errors::status;
use crate::api::context::Api;
use crate::api::outlet::SMALL_BYTES;
use crate::member::gate::Ticket;
use crate::telemetry::account::Account;

/// A message begins with a flag, and its length in four bytes.
const PREFIX_BYTES: usize = 5;

/// The body of a unary call. The call keeps it, and so the ticket, until its work has ended.
pub struct Arriving {
    body: Body,
    api: Arc<Api>,
    account: Arc<Account>,
    max_bytes: usize,
    /// The bytes of the prefix so far, as a number, and how many they are.
    prefix: (u64, usize),
    ticket: Option<Ticket>,
}

impl Arriving {
    pub fn new(body: Body, call: &Call) -> Arriving {
        Arriving {
            body,
            api: call.api().clone(),
            account: call.account().clone(),
            max_bytes: call.max_message_bytes(),
            prefix: (0, 0),
            ticket: None,
        }
    }

    fn read_prefix(&mut self, data: &[u8]) {
        let (number, count) = &mut self.prefix;
        for byte in data.iter().take(PREFIX_BYTES - *count) {
            *number = *number << 8 | u64::from(*byte);
            *count += 1;
        }
        let bytes = *number as u32 as usize;
        // tonic refuses a message that is too large without reading it.
        if *count == PREFIX_BYTES && (SMALL_BYTES..=self.max_bytes).contains(&bytes) {
            self.ticket = Some(self.api.admission.request(&self.account, bytes as u64));
        }
    }
}

impl hyper::body::Body for Arriving {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        // A request is read without its turn, or a client that stops sending would block others.
        // So only a full queue has an effect.
        if let Some(Poll::Ready(Err(error))) = self.ticket.as_mut().map(|it| it.poll_turn(context))
        {
            self.account.fail(error.into());
            return Poll::Ready(Some(Err(status(error))));
        }
        let frame = ready!(Pin::new(&mut self.body).poll_frame(context));
        if self.prefix.1 < PREFIX_BYTES
            && let Some(data) = frame.iter().flatten().find_map(Frame::data_ref)
        {
            self.read_prefix(data);
        }
        Poll::Ready(frame)
    }
}
