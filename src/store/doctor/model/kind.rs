//! The kinds of trouble.

use laconic_history::ResourceKind;
use serde::{Deserialize, Serialize};
use strum::{Display, EnumIter, EnumMessage, EnumString};

/// A kind of trouble. A variant's name in snake case is a stable interface, and its doc comment is
/// printed as the trouble's headline.
#[derive(
    Clone,
    Copy,
    Debug,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Serialize,
    Deserialize,
    Display,
    EnumIter,
    EnumMessage,
    EnumString,
)]
#[serde(rename_all = "snake_case")]
#[strum(serialize_all = "snake_case", ascii_case_insensitive)]
pub enum Kind {
    /// A member is missing
    MissingMember,
    /// A member crashed
    Crash,
    /// A member cannot start
    FailedStart,
    /// A member was restarted
    Restart,
    /// The majority was lost
    LostMajority,
    /// No member leads
    NoLeader,
    /// The cluster is split
    SplitCluster,
    /// All clients fell silent
    SilentClients,
    /// A member was paused
    PausedProcess,
    /// A member is at its CPU limit
    ThrottledProcess,
    /// The machine lacks CPU
    StarvedProcess,
    /// A member swaps
    SwappingProcess,
    /// A member is busy
    BusyMember,
    /// Applying is slow
    SlowApply,
    /// The leader's disk is slow
    SlowLeaderDisk,
    /// A follower's disk is slow
    SlowFollowerDisk,
    /// A disk is slow
    SlowDisk,
    /// Disk reads are slow
    SlowDiskReads,
    /// The network was cut
    Partition,
    /// A link keeps breaking
    FlappingLink,
    /// Members cannot connect
    PeerUnreachable,
    /// Large packets are dropped
    MtuMismatch,
    /// A link loses packets
    LossyLink,
    /// A link is full
    SaturatedLink,
    /// A member is distant
    DistantMember,
    /// A client is distant
    DistantClient,
    /// The link to a client loses packets
    LossyClientLink,
    /// Idle connections are cut
    IdleTimeout,
    /// A follower does not catch up
    LaggingMember,
    /// The leadership was moved
    Transfer,
    /// A pause changed the leader
    Pause,
    /// A stalled disk changed the leader
    StalledDisk,
    /// The leader changed
    Unknown,
    /// The quota is full
    QuotaFull,
    /// A disk is full
    DiskFull,
    /// An old alarm refuses puts
    AlarmNotDisarmed,
    /// A limit refuses writes
    PrefixLimited,
    /// The quota fills up
    QuotaFilling,
    /// A disk fills up
    DiskFilling,
    /// Memory runs out
    MemoryFull,
    /// The store refuses requests as corrupt
    CorruptCluster,
    /// Files are damaged
    DamagedFiles,
    /// A data directory is gone
    LostFolder,
    /// A move closed the store
    ClosedForMove,
    /// Many keys were deleted
    MassDeletion,
    /// A member was removed
    MemberRemoved,
    /// An endpoint is dead
    DeadEndpoint,
    /// Only local clients can connect
    OnlyLocal,
    /// A connection has no free stream
    StreamsUsedUp,
    /// Reads are expensive
    HugeRange,
    /// A write was very large
    HugeWrite,
    /// A client floods the cluster
    FloodingClient,
    /// A key is rewritten all the time
    HotKey,
    /// A client writes much
    HeavyWriter,
    /// Writers contend
    WriteConflicts,
    /// Retries no longer succeed
    FailingRetries,
    /// Watchers get very many events
    WatchFanOut,
    /// A client keeps logging in
    LoginStorm,
    /// A client keeps connecting
    ConnectionChurn,
    /// A client keeps creating watchers
    WatchChurn,
    /// Watchers pile up
    WatcherLeak,
    /// Connections pile up
    ConnectionLeak,
    /// There are many watchers
    ManyWatchers,
    /// There are many connections
    ManyConnections,
    /// Leases pile up
    LeaseLeak,
    /// Leases outlive their time
    OverdueLeases,
    /// Many wait for a lock
    LockQueue,
    /// A lock is not released
    StuckLock,
    /// Many keys expired at once
    MassExpiry,
    /// Leases expired
    LeaseExpired,
    /// A watcher reads too slowly
    SlowWatcher,
    /// Watch events are late
    LateWatchEvents,
    /// A client reads too slowly
    SlowReader,
    /// Clients know more than the store
    FutureRevision,
    /// A certificate expires soon
    CertificateExpiring,
    /// A certificate has expired
    CertificateExpired,
    /// The failover goal cannot be met
    ImpossibleGoal,
    /// The members' settings differ
    UnequalSettings,
    /// The batch wait delays writes
    LongBatchWait,
    /// Requests wait at an admission gate
    AdmissionGate,
    /// A clock is off
    ClockSkew,
    /// Requests are too large
    RequestTooLarge,
    /// A client asks for compacted revisions
    CompactedRevision,
    /// A client's deadline is too short
    ShortDeadline,
    /// Logins fail
    WrongPassword,
    /// A token is invalid
    InvalidToken,
    /// A client has no credentials
    NoCredentials,
    /// Too many requests have no user
    ManyWithoutUser,
    /// A permission is missing
    PermissionDenied,
    /// TLS handshakes fail
    TlsRejected,
    /// The peer port rejects calls
    PeerRejected,
    /// Clients use a learner
    RequestsAtLearner,
    /// An API is not served
    UnservedApi,
    /// A client keeps making a mistake
    BadRequests,
    /// Requests fail
    FailingRequests,
    /// Requests are slow
    SlowRequests,
    /// The log has unexplained messages
    UnknownMessages,
    /// The cause is unknown
    Unexplained,
}

impl Kind {
    /// The trouble in a few words.
    pub fn headline(self) -> &'static str {
        self.get_documentation().expect("each kind has a doc comment")
    }

    /// The resource that is full or piles up, if the trouble is of that sort.
    pub const fn resource_kind(self) -> Option<ResourceKind> {
        Some(match self {
            Kind::QuotaFull | Kind::QuotaFilling => ResourceKind::Quota,
            Kind::DiskFull | Kind::DiskFilling => ResourceKind::Disk,
            Kind::MemoryFull => ResourceKind::Memory,
            Kind::WatcherLeak | Kind::ManyWatchers => ResourceKind::Watchers,
            Kind::SlowWatcher | Kind::LateWatchEvents => ResourceKind::UnsentEvents,
            Kind::LeaseLeak | Kind::OverdueLeases => ResourceKind::Leases,
            Kind::LockQueue | Kind::StuckLock => ResourceKind::Waiters,
            Kind::ConnectionLeak | Kind::ManyConnections => ResourceKind::Connections,
            Kind::StreamsUsedUp => ResourceKind::Streams,
            Kind::CertificateExpiring | Kind::CertificateExpired => ResourceKind::Certificate,
            _ => return None,
        })
    }

    /// The kind that represents all kinds of trouble with the same resource. A slow disk stays the
    /// same trouble when its member's role changes.
    pub(crate) const fn family(self) -> Kind {
        match self {
            Kind::SlowFollowerDisk | Kind::SlowDisk => Kind::SlowLeaderDisk,
            kind => kind,
        }
    }

    /// Whether several culprits that have this kind of trouble at the same time most likely have
    /// one cause.
    pub(crate) const fn is_shared(self) -> bool {
        use Kind::*;
        let is_of_machine = matches!(
            self.family(),
            SlowLeaderDisk | SlowDiskReads | SlowApply | DiskFilling | LostFolder | MemoryFull
        );
        let is_of_cpu = matches!(
            self,
            PausedProcess | ThrottledProcess | StarvedProcess | SwappingProcess | BusyMember
        );
        let is_of_clients = matches!(
            self,
            LossyClientLink | DistantClient | LoginStorm | ConnectionChurn | FutureRevision
        );
        let is_of_setup = matches!(self, CertificateExpiring | CertificateExpired | OnlyLocal);
        is_of_machine || is_of_cpu || is_of_clients || is_of_setup
    }
}
