//! The types of the course's interface: requests and answers (interface §1 and §2).

use laconic_records::{Address, OperationKind, Outcome, Text};

/// What a client asks of the store.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Operation {
    /// Asks for the value of a key; `""` if it was never put.
    Get {
        /// The key to look up.
        key: Text,
    },
    /// Gives a key a value.
    Put {
        /// The key to write.
        key: Text,
        /// The key's new value.
        value: Text,
    },
}

impl Operation {
    /// Whether it is a get or a put.
    pub const fn kind(&self) -> OperationKind {
        match self {
            Operation::Get { .. } => OperationKind::Get,
            Operation::Put { .. } => OperationKind::Put,
        }
    }
}

/// A client's request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Request {
    /// The client's ID.
    pub client: Address,
    /// The leader that the client believes in, or [`Address::UNKNOWN`].
    pub leader: Address,
    /// The client's name for this request. A repeated request gets a new one.
    pub mid: Text,
    /// What is asked.
    pub operation: Operation,
}

/// An answer to a client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Answer {
    /// The client's ID.
    pub client: Address,
    /// The request's MID.
    pub mid: Text,
    /// How it ended.
    pub outcome: Outcome,
}
