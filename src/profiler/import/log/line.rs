//! What a line of a message log says.

use laconic_raft::{Index, Member, Micros};
use laconic_records::{Address, AnswerKind, ClientRequest, OperationKind, Record, Text};

use crate::message::SeenMessage;

/// A client's request, as its client saw it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Request {
    /// When it was sent.
    pub at: Micros,
    /// The client.
    pub client: Address,
    /// The client's name for it.
    pub mid: Text,
    /// What it asks for.
    pub operation: OperationKind,
    /// The key that it reads or writes.
    pub key: Text,
    /// The value written, or the value read.
    pub value: Option<Text>,
    /// The replica that it was sent to; `None` if separate events in the log describe its handling.
    pub to: Option<Member>,
    /// When it was answered, and how.
    pub answer: Option<(Micros, AnswerKind)>,
    /// The replica that answered; `None` if it is the one that was asked.
    pub by: Option<Member>,
    /// The leader that the answer named.
    pub leader: Option<Member>,
    /// Of a put: its entry, if it was seen in an append.
    pub entry: Option<Entry>,
}

impl Request {
    /// A request of a saved run. The replicas' records describe its handling.
    pub fn of_client(request: &ClientRequest) -> Request {
        Request {
            at: request.invoked_at(),
            client: request.client,
            mid: request.mid.clone(),
            operation: request.operation,
            key: request.key.clone(),
            value: request.value.clone(),
            to: None,
            answer: request.answered(),
            by: None,
            leader: None,
            entry: None,
        }
    }
}

/// A put's entry in the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    /// Its index.
    pub index: Index,
    /// The replicas that received it, each once, in time order.
    pub got: Vec<(Micros, Member)>,
}

impl Entry {
    /// How many had got it at `at`.
    pub fn holders(&self, at: Micros) -> usize {
        self.got.iter().filter(|(when, _)| *when <= at).count()
    }
}

/// A line of a message log.
#[derive(Clone, Debug)]
pub enum Line {
    /// A message.
    Message(SeenMessage),
    /// A client's request.
    Request(Request),
    /// Anything else: a fault, or a change of a replica's state.
    Fact(Record),
}

/// The messages among `lines`, each with its place.
pub(crate) fn messages(lines: &[Line]) -> impl Iterator<Item = (usize, &SeenMessage)> {
    lines.iter().enumerate().filter_map(|(place, line)| match line {
        Line::Message(message) => Some((place, message)),
        _ => None,
    })
}

impl Line {
    /// When it happened.
    pub fn at(&self) -> Micros {
        match self {
            Line::Message(message) => message.at,
            Line::Request(request) => request.at,
            Line::Fact(record) => record.at,
        }
    }

    /// The same line, with times counted from `start` on.
    pub fn since(mut self, start: Micros) -> Line {
        let shift = |at: &mut Micros| *at = at.since(start);
        match &mut self {
            Line::Message(message) => {
                shift(&mut message.at);
                message.ended_at.iter_mut().for_each(shift);
            }
            Line::Request(request) => {
                shift(&mut request.at);
                request.answer.iter_mut().for_each(|(at, _)| shift(at));
            }
            Line::Fact(record) => shift(&mut record.at),
        }
        self
    }
}
