//! Why a request fails, and why an entry cannot be applied yet.

use crate::values::{UnavailableReason, Version};

/// The effect of an entry depends on the value of this key version, which cannot be read. Other
/// members may be able to read it, so this member must wait for the value's repair to stay
/// consistent with them (rule R61).
#[derive(Clone, Debug)]
pub struct BlockedOnValue(pub Version, pub UnavailableReason);

/// Why a write has no outcome.
#[derive(Clone, Debug)]
pub enum ApplyError {
    /// The write's client gets this error.
    Client(Error),
    /// The write has changed nothing, and must be applied again.
    Blocked(BlockedOnValue),
}

impl From<Error> for ApplyError {
    fn from(error: Error) -> ApplyError {
        ApplyError::Client(error)
    }
}

impl From<BlockedOnValue> for ApplyError {
    fn from(blocked: BlockedOnValue) -> ApplyError {
        ApplyError::Blocked(blocked)
    }
}

impl ApplyError {
    /// The client's error for a request that ran on a read-only view of the state. No other member
    /// runs that request, so an unreadable value only fails the request.
    pub fn into_read_error(self) -> Error {
        match self {
            ApplyError::Client(error) => error,
            ApplyError::Blocked(BlockedOnValue(_, unavailable)) => unavailable.into(),
        }
    }
}

impl Error {
    /// Converts an error that occurred while building the response of a write that has taken
    /// effect. The client must not mistake the error for a refusal and repeat the write.
    #[must_use]
    pub const fn for_applied_write(self) -> Error {
        match self {
            Error::ReadsTooMuch => Error::ResponseTooLarge,
            _ => Error::ResponseUnreadable,
        }
    }
}

impl From<UnavailableReason> for Error {
    fn from(unavailable: UnavailableReason) -> Error {
        match unavailable {
            UnavailableReason::Repairing => Error::Repairing,
            UnavailableReason::Lost => Error::Unreadable,
        }
    }
}

/// Why a client's request failed. After `Timeout` or `Stopped` a write may still take effect.
///
/// Clients recognise an error by its text, so that is exactly etcd's wherever etcd has the error.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[allow(missing_docs, reason = "the text describes each error")]
pub enum Error {
    #[error("etcdserver: key is not provided")]
    EmptyKey,
    #[error("etcdserver: key not found")]
    KeyNotFound,
    #[error("etcdserver: value is provided")]
    ValueProvided,
    #[error("etcdserver: lease is provided")]
    LeaseProvided,
    #[error("etcdserver: too many operations in txn request")]
    TooManyOps,
    #[error("etcdserver: duplicate key given in txn request")]
    DuplicateKey,
    #[error("etcdserver: invalid sort option")]
    InvalidSort,
    #[error("etcdserver: request is too large")]
    TooLarge,
    #[error("etcdserver: given member URLs are invalid")]
    BadUrls,
    #[error("etcdserver: mvcc: required revision has been compacted")]
    Compacted,
    #[error("etcdserver: mvcc: required revision is a future revision")]
    FutureRevision,
    #[error("etcdserver: too large lease TTL")]
    TtlTooLarge,
    #[error("etcdserver: mvcc: database space exceeded")]
    NoSpace,
    #[error("etcdserver: the transaction reads too much: use fewer or smaller ranges")]
    ReadsTooMuch,
    #[error("etcdserver: the transaction took effect, but its response is too large")]
    ResponseTooLarge,
    #[error("etcdserver: too many requests")]
    TooManyRequests,
    #[error("etcdserver: a cluster has at most 9 members")]
    TooManyMembers,
    #[error("etcdserver: requested lease not found")]
    LeaseNotFound,
    #[error("etcdserver: member not found")]
    MemberNotFound,
    #[error("etcdserver: lease already exists")]
    LeaseExists,
    #[error("etcdserver: Peer URLs already exists")]
    PeerUrlExists,
    #[error("etcdserver: re-configuration failed due to not enough started members")]
    NotEnoughStarted,
    #[error("etcdserver: can only promote a learner member")]
    NotLearner,
    #[error("etcdserver: can only promote a learner member which is in sync with leader")]
    LearnerNotReady,
    #[error("etcdserver: too many learner members in cluster")]
    TooManyLearners,
    #[error("etcdserver: not leader")]
    NotLeader,
    #[error("etcdserver: bad leader transferee")]
    BadTransferee,
    #[error("etcdserver: rpc not supported for learner")]
    NotForLearner,
    #[error("etcdserver: no leader")]
    NoLeader,
    #[error("etcdserver: request timed out")]
    Timeout,
    #[error("etcdserver: server stopped")]
    Stopped,
    #[error("etcdserver: unhealthy cluster")]
    Unhealthy,
    #[error("etcdserver: corrupt cluster")]
    Corrupt,
    #[error("etcdserver: requested lease not found")]
    SessionNotFound,
    #[error("mutex: session is expired")]
    SessionExpired,
    #[error("election: not leader")]
    NotElected,
    #[error("election: no leader")]
    NoCandidate,
    #[error("\"leader\" field must be provided")]
    NoLeaderKey,
    #[error("etcdserver: this member cannot read a value from its disk")]
    Unreadable,
    #[error("etcdserver: this member is repairing a damaged value")]
    Repairing,
    #[error("etcdserver: the write took effect, but a value of its response cannot be read")]
    ResponseUnreadable,
    #[error("etcdserver: the disk is too full to clean up: remove other files from it")]
    NoRoomToCleanUp,
    #[error("etcdserver: a backup, a transfer or a long read still needs the old files")]
    FilesInUse,
    #[error("etcdserver: the disk failed during the clean-up: see the member's log")]
    CleanUpFailed,
    #[error("etcdserver: the backup was ended, because its reader has stopped")]
    BackupStalled,
    #[error(
        "laconic: this member cannot confirm that it has the latest writes. Back up another \
         member, or if the others are lost, run `laconic backup --allow-stale DIR`"
    )]
    BackupMayBeStale,
    #[error("etcdserver: root user does not exist")]
    RootUserMissing,
    #[error("etcdserver: root user does not have root role")]
    RootRoleMissing,
    #[error("etcdserver: user name already exists")]
    UserExists,
    #[error("etcdserver: user name is empty")]
    UserEmpty,
    #[error("etcdserver: user name not found")]
    UserNotFound,
    #[error("etcdserver: role name already exists")]
    RoleExists,
    #[error("etcdserver: role name not found")]
    RoleNotFound,
    #[error("etcdserver: role name is empty")]
    RoleEmpty,
    #[error("etcdserver: authentication failed, invalid user ID or password")]
    AuthFailed,
    #[error("etcdserver: permission not given")]
    PermissionNotGiven,
    #[error("etcdserver: permission denied")]
    PermissionDenied,
    #[error("etcdserver: role is not granted to the user")]
    RoleNotGranted,
    #[error("etcdserver: permission is not granted to the role")]
    PermissionNotGranted,
    #[error("etcdserver: authentication is not enabled")]
    AuthNotEnabled,
    #[error("etcdserver: invalid auth token")]
    InvalidToken,
    #[error("etcdserver: invalid auth management")]
    InvalidAuthChange,
    #[error("etcdserver: revision of auth store is old")]
    OldAuthRevision,
    #[error("auth: authentication failed, password was given for no password user")]
    NoPasswordUser,
    #[error("bcrypt: password length exceeds 72 bytes")]
    PasswordTooLong,
    #[error("auth: token signing error")]
    CannotSign,
    #[error("laconic: there can be 64 limits, each for a prefix of 1 to 1,024 bytes")]
    InvalidLimit,
    #[error("laconic: prefix limit exceeded")]
    PrefixFull,
    #[error("laconic: prefix rate exceeded")]
    PrefixTooFast,
    #[error("etcdserver: authentication was turned on; log in and open the stream again")]
    AuthTurnedOn,
    #[error(
        "etcdserver: this member is cut off from its leader or its disk, and has not started the \
         request"
    )]
    CutOff,
    // Released clients recognise this error by its text.
    #[error("etcdserver: this member has lost its data folder, and has not started the request")]
    FilesGone,
    #[error("RangeStream does not support custom sort orders")]
    StreamIsSorted,
    #[error("RangeStream does not support revision filters")]
    StreamIsFiltered,
    #[error("unknown service")]
    UnknownService,
}
