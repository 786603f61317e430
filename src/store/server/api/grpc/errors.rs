//! The gRPC status of each error. Clients match on etcd's codes and texts.

use laconic_mvcc::Error;
use tonic::{Code, Status};

/// The status that etcd sends for `error`.
pub fn status(error: Error) -> Status {
    let code = match error {
        Error::EmptyKey
        | Error::KeyNotFound
        | Error::ValueProvided
        | Error::LeaseProvided
        | Error::TooManyOps
        | Error::InvalidLimit
        | Error::DuplicateKey
        | Error::InvalidSort
        | Error::TooLarge
        | Error::UserEmpty
        | Error::RoleEmpty
        | Error::AuthFailed
        | Error::PermissionNotGiven
        | Error::InvalidAuthChange
        | Error::OldAuthRevision
        | Error::BadUrls => Code::InvalidArgument,
        Error::Compacted | Error::FutureRevision | Error::TtlTooLarge => Code::OutOfRange,
        Error::NoSpace
        | Error::NoRoomToCleanUp
        | Error::ReadsTooMuch
        | Error::PrefixFull
        | Error::PrefixTooFast
        | Error::ResponseTooLarge
        | Error::TooManyRequests
        | Error::TooManyMembers => Code::ResourceExhausted,
        Error::LeaseNotFound | Error::MemberNotFound | Error::UnknownService => Code::NotFound,
        Error::LeaseExists
        | Error::PeerUrlExists
        | Error::NotEnoughStarted
        | Error::NotLearner
        | Error::LearnerNotReady
        | Error::TooManyLearners
        | Error::NotLeader
        | Error::RootUserMissing
        | Error::RootRoleMissing
        | Error::UserExists
        | Error::UserNotFound
        | Error::RoleExists
        | Error::RoleNotFound
        | Error::RoleNotGranted
        | Error::PermissionNotGranted
        | Error::AuthNotEnabled
        | Error::FilesInUse
        | Error::BackupMayBeStale
        | Error::BadTransferee => Code::FailedPrecondition,
        Error::NotForLearner
        | Error::NoLeader
        | Error::Timeout
        | Error::Repairing
        | Error::Stopped
        | Error::AuthTurnedOn
        | Error::CutOff
        | Error::FilesGone
        | Error::Unhealthy => Code::Unavailable,
        Error::PermissionDenied => Code::PermissionDenied,
        Error::InvalidToken => Code::Unauthenticated,
        Error::StreamIsSorted | Error::StreamIsFiltered => Code::Unimplemented,
        Error::Corrupt | Error::Unreadable | Error::ResponseUnreadable => Code::DataLoss,
        Error::CleanUpFailed => Code::Internal,
        Error::BackupStalled => Code::Aborted,
        Error::SessionNotFound
        | Error::SessionExpired
        | Error::NotElected
        | Error::NoCandidate
        | Error::NoPasswordUser
        | Error::PasswordTooLong
        | Error::CannotSign
        | Error::NoLeaderKey => Code::Unknown,
    };
    Status::new(code, error.to_string())
}

/// The status for a request that could not be read. A message that is too large gets the code and
/// the text of Go's gRPC library, because clients know those.
pub fn unreadable_request(status: Status) -> Status {
    if status.code() != Code::OutOfRange {
        return status;
    }
    let detail = status.message();
    Status::resource_exhausted(format!("grpc: received message larger than max: {detail}"))
}
