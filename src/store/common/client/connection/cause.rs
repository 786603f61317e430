//! Why a connection or a call has failed. A member sends its errors as text, and only this file
//! reads that text.

use crate::Failure;
use laconic_history::counts::printable;
use tonic::{Code, Status};

/// Why a connection or a call has failed.
pub type Error = Box<dyn std::error::Error + Send + Sync>;

/// The error that a member has not answered in time.
#[derive(Debug, thiserror::Error)]
#[error("it does not answer")]
pub struct Silence;

/// The causes of an [`Error`] that callers tell apart.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cause {
    /// The member has not answered in time.
    Silence,
    /// The HTTP/2 stream was reset.
    StreamReset,
    /// The member has lost its data directory.
    LostDirectory,
    /// The call needs a user, and has named none.
    NoUser,
    /// The user is unknown, or lacks the permission.
    Denied,
    /// Any other cause.
    Other,
}

impl Cause {
    /// The cause of `error`.
    pub fn of(error: &Error) -> Cause {
        if let Some(refusal) = error.downcast_ref::<Refusal>() {
            refusal.cause
        } else if error.is::<Silence>() {
            Cause::Silence
        } else if error.downcast_ref().is_some_and(h2::Error::is_reset) {
            Cause::StreamReset
        } else {
            Cause::Other
        }
    }

    /// The cause that the error `text` from a member or a proxy names.
    pub fn named_in(text: &str) -> Cause {
        if text.ends_with(&laconic_mvcc::Error::FilesGone.to_string()) {
            Cause::LostDirectory
        } else if text.contains("user name is empty") {
            Cause::NoUser
        } else if text.contains("permission denied") || text.contains("user name not found") {
            Cause::Denied
        } else if text.contains("stream error") {
            Cause::StreamReset
        } else {
            Cause::Other
        }
    }
}

/// The API that defines an [`Error`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Origin {
    /// A member of either product has sent an error with etcd's prefix.
    Etcd,
    /// A member has sent an error with Laconic's own prefix.
    Laconic,
    /// The error names neither API. It may come from the network, a library or a proxy.
    Unknown,
}

impl Origin {
    /// The origin of `error`.
    pub fn of(error: &Error) -> Origin {
        error.downcast_ref::<Refusal>().map_or(Origin::Unknown, |refusal| refusal.origin)
    }
}

/// The error status with which a call has ended.
#[derive(Debug, thiserror::Error)]
#[error("{text}")]
pub(super) struct Refusal {
    code: Code,
    cause: Cause,
    origin: Origin,
    text: String,
}

impl From<Status> for Refusal {
    fn from(status: Status) -> Refusal {
        let text = printable(status.message().as_bytes());
        let origin = match text.split_once(':') {
            Some(("etcdserver", _)) => Origin::Etcd,
            Some(("laconic", _)) => Origin::Laconic,
            _ => Origin::Unknown,
        };
        Refusal { code: status.code(), cause: Cause::named_in(&text), origin, text }
    }
}

/// The gRPC status of `error`; `None` if no call was made.
pub fn code_of(error: &Error) -> Option<Code> {
    error.downcast_ref::<Refusal>().map(|refusal| refusal.code)
}

/// The error that none of the endpoints has led to a cluster.
#[derive(Debug)]
pub struct ClusterNotFound {
    /// The line for the user.
    pub failure: Failure,
    /// Whether some endpoint has not answered in time.
    pub has_silent_endpoint: bool,
    /// Whether the search for Laconic has found a server without Laconic's HTTP pages, which may be
    /// etcd.
    pub may_be_etcd: bool,
}

impl From<Failure> for ClusterNotFound {
    fn from(failure: Failure) -> ClusterNotFound {
        ClusterNotFound { failure, has_silent_endpoint: false, may_be_etcd: false }
    }
}

#[test]
fn a_refusal_has_the_cause_that_its_text_names() {
    use laconic_mvcc::Error::{FilesGone, PermissionDenied, PrefixFull};

    for (text, cause, origin) in [
        (FilesGone.to_string(), Cause::LostDirectory, Origin::Etcd),
        (PrefixFull.to_string(), Cause::Other, Origin::Laconic),
        (PermissionDenied.to_string(), Cause::Denied, Origin::Etcd),
        ("etcdserver: user name is empty".to_owned(), Cause::NoUser, Origin::Etcd),
        ("stream error received: refused".to_owned(), Cause::StreamReset, Origin::Unknown),
        ("no healthy upstream".to_owned(), Cause::Other, Origin::Unknown),
    ] {
        let error: Error = Refusal::from(Status::unavailable(&text)).into();
        assert_eq!((Cause::of(&error), Origin::of(&error)), (cause, origin), "{text}");
        assert_eq!(error.to_string(), text);
    }
}
