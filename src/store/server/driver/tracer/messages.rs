//! The spans of messages: of those that carry a traced write, and of a sample of each type.

use laconic_model::message_times::Side;
use laconic_mvcc::frame::TracedWrite;
use laconic_mvcc::node::Node;
use laconic_raft::{Cause, Form, Kind, Member, Micros, Why};
use laconic_records::type_name;
use tracing::Span;

use crate::telemetry::account::name_of;
use crate::telemetry::spans::{Parent, span_below, time_message};

/// A rare message type is sampled at least this often, so that even a report on a short period has
/// a timing for it.
const MAX_SAMPLE_INTERVAL: Micros = Micros::from_seconds(1);

/// A message that this member sends or receives.
#[derive(Clone, Copy)]
pub struct TracedMessage {
    pub side: Side,
    pub kind: Kind,
    pub why: Why,
    pub peer: Member,
}

/// When the next message of one type is sampled: after so many others, or from this time on.
#[derive(Clone, Copy, Default)]
struct NextSample {
    messages_to_skip: u64,
    due_at: Micros,
}

pub struct MessageSampler {
    /// One in this many messages is sampled. `None` if instrumentation is off.
    sample_one_in: Option<u64>,
    /// The next sample for each side, kind, form and cause of a message.
    next_samples: [[[[NextSample; Cause::ALL.len()]; Form::COUNT]; Kind::ALL.len()]; 2],
}

impl MessageSampler {
    pub fn new(sample_one_in: Option<u64>) -> MessageSampler {
        MessageSampler { sample_one_in, next_samples: Default::default() }
    }

    fn should_sample(
        &mut self,
        now: Micros,
        TracedMessage { side, kind, why, .. }: TracedMessage,
    ) -> bool {
        let Some(every) = self.sample_one_in else { return false };
        let of_kind = &mut self.next_samples[side as usize][kind as usize];
        let next = &mut of_kind[why.form() as usize][why.cause() as usize];
        if next.messages_to_skip > 0 && now < next.due_at {
            next.messages_to_skip -= 1;
            return false;
        }
        *next = NextSample { messages_to_skip: every - 1, due_at: now + MAX_SAMPLE_INTERVAL };
        true
    }

    /// Opens the span of a message that carries these `traced` writes. Most messages are not
    /// sampled, and get a disabled span.
    pub fn open(
        &mut self,
        node: &Node,
        now: Micros,
        message: TracedMessage,
        traced: &[TracedWrite],
    ) -> Span {
        let is_sampled = self.should_sample(now, message);
        if !is_sampled && traced.is_empty() {
            return Span::none();
        }
        let parent = traced.iter().find_map(|write| Parent::parse(&write.parent));
        let parent = parent.unwrap_or(Parent::Local);
        let kind = type_name(message.kind, message.why);
        let cause = message.why.cause().name();
        let peer = name_of(&node.state().members, message.peer);
        let span = match message.side {
            Side::Send => span_below!(parent, "send", %kind, %cause, %peer),
            Side::Receive => span_below!(parent, "receive", %kind, %cause, %peer),
        };
        // Time only sampled messages. A large batch has a traced write more often than a small one,
        // so timing those would skew the result.
        if is_sampled {
            time_message(&span, kind, message.side);
        }
        span
    }
}
