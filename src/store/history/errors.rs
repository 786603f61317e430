//! The errors that clients got.

use std::borrow::Cow;

use laconic_mvcc::Error;
use laconic_mvcc::Operation;
use serde::{Deserialize, Serialize};

/// A class of errors that have the same causes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ErrorKind {
    /// The member or the client gave up waiting.
    TimedOut,
    /// The member had no leader, or was starting or stopping.
    Unavailable,
    /// Too many requests were waiting.
    Overloaded,
    /// The client's deadline passed before the request had taken long enough to count as slow.
    ShortDeadline,
    /// The alarm NOSPACE was active.
    NoSpace,
    /// A limit on the key's prefix has refused the request.
    Limited,
    /// The alarm CORRUPT was active.
    Corrupt,
    /// A value could not be read from the disk.
    Damaged,
    /// The request was above a limit on its size.
    TooLarge,
    /// The revision was compacted.
    Compacted,
    /// The revision does not exist yet.
    FutureRevision,
    /// The name or the password was wrong.
    Login,
    /// The token was missing, or no longer valid.
    Token,
    /// The user lacks the permission.
    Denied,
    /// The lease was gone.
    LeaseLost,
    /// The member has all the watchers that it may have.
    TooManyWatchers,
    /// The member has all the connections that it may have.
    TooManyConnections,
    /// Unauthenticated requests already use all the memory that they may have (rule R70).
    TooManyGuests,
    /// A connection failed in its TLS handshake, or had the wrong scheme.
    Tls,
    /// A caller at the peer port does not belong to this cluster.
    Stranger,
    /// A learner got a request that only a voter serves.
    Learner,
    /// The method, or that version of the API, is not served.
    Unserved,
    /// The request is invalid, or asks for a state that already holds.
    Mistake,
    /// Any other error, also one that only a later version knows.
    #[default]
    #[serde(other)]
    Other,
}

impl ErrorKind {
    /// The class of `error`.
    pub const fn of(error: Error) -> ErrorKind {
        use Error::*;
        match error {
            Timeout => ErrorKind::TimedOut,
            NoLeader | CutOff | FilesGone | Stopped => ErrorKind::Unavailable,
            TooManyRequests => ErrorKind::Overloaded,
            NoSpace => ErrorKind::NoSpace,
            PrefixFull | PrefixTooFast => ErrorKind::Limited,
            Corrupt => ErrorKind::Corrupt,
            Unreadable | Repairing | ResponseUnreadable => ErrorKind::Damaged,
            TooLarge | TooManyOps | ReadsTooMuch | ResponseTooLarge => ErrorKind::TooLarge,
            Compacted => ErrorKind::Compacted,
            FutureRevision => ErrorKind::FutureRevision,
            AuthFailed | NoPasswordUser => ErrorKind::Login,
            InvalidToken | OldAuthRevision | UserEmpty | AuthTurnedOn => ErrorKind::Token,
            PermissionDenied => ErrorKind::Denied,
            LeaseNotFound | SessionNotFound | SessionExpired => ErrorKind::LeaseLost,
            NotForLearner => ErrorKind::Learner,
            NoRoomToCleanUp | FilesInUse | CleanUpFailed | BackupStalled | BackupMayBeStale
            | CannotSign | Unhealthy | NotEnoughStarted => ErrorKind::Other,
            _ => ErrorKind::Mistake,
        }
    }

    /// Whether the error only says that the cluster was slow or unavailable. The root cause is then
    /// elsewhere.
    pub const fn is_delay(self) -> bool {
        matches!(self, ErrorKind::TimedOut | ErrorKind::Unavailable | ErrorKind::Overloaded)
    }
}

/// Whether two texts describe the same error. Numbers in them, such as sizes and times, may differ.
pub fn is_same_error(one: &str, other: &str) -> bool {
    let is_kept = |byte: &u8| !byte.is_ascii_digit();
    one.bytes().filter(is_kept).eq(other.bytes().filter(is_kept))
}

/// The `text` of an error without the times that the TLS library adds to each attempt.
pub fn error_without_times(text: &str) -> &str {
    text.split_once(": verification time").map_or(text, |(cause, _)| cause)
}

/// Why one request failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RequestError {
    /// The error's class.
    pub kind: ErrorKind,
    /// The error message that the client received.
    pub text: Cow<'static, str>,
}

impl RequestError {
    /// An error that the store has no [`Error`] for.
    pub fn new(kind: ErrorKind, text: impl Into<Cow<'static, str>>) -> RequestError {
        RequestError { kind, text: text.into() }
    }
}

impl From<Error> for RequestError {
    fn from(error: Error) -> RequestError {
        RequestError::new(ErrorKind::of(error), error.to_string())
    }
}

/// The requests of one client and operation that failed in the same way.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Failures {
    /// The class of their error.
    pub kind: ErrorKind,
    /// The text of the first request's error.
    pub text: String,
    /// The client or the Kubernetes controller. It is empty in the row that collects the requests
    /// for which the table had no room.
    pub who: String,
    /// The requests' operation.
    pub operation: Operation,
    /// The prefix of the first request's key.
    pub what: String,
    /// The number of failed requests.
    pub count: u64,
}

impl Failures {
    /// Beyond this many rows, new rows do not name a client. Beyond twice as many, they have no
    /// error text of their own either.
    const MAX_ROWS: usize = 12;
    /// The error text of a row that collects different errors.
    const VARIOUS: &str = "various errors";

    /// Adds these failures to the matching row of `rows`, or as a new row. No error is left
    /// uncounted, or counted as another.
    pub fn add_to(mut self, rows: &mut Vec<Failures>) {
        if rows.len() >= Failures::MAX_ROWS && self.place_in(rows).is_none() {
            self.who.clear();
        }
        if rows.len() >= 2 * Failures::MAX_ROWS && self.place_in(rows).is_none() {
            Failures::VARIOUS.clone_into(&mut self.text);
        }
        match self.place_in(rows) {
            Some(place) => rows[place].count += self.count,
            None => rows.push(self),
        }
    }

    fn place_in(&self, rows: &[Failures]) -> Option<usize> {
        rows.iter().position(|row| {
            (row.kind, &row.who, &row.operation) == (self.kind, &self.who, &self.operation)
                && is_same_error(&row.text, &self.text)
        })
    }
}
