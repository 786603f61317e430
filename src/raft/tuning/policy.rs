//! The three policies in which the core's callers differ: transport, catch-up and membership. The
//! course's replica uses the first variant of each, and the store the second
//! ([`Raft::manage`](crate::Raft::manage)). No other combination is tested, so there are only two
//! constructors.

/// How messages travel between members.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Transport {
    /// Single messages can be lost or reordered. The leader sends a follower one append at a time,
    /// and resends it after a timeout (rules R16 and R28).
    Datagrams,
    /// A connection delivers the messages in order, or breaks. Each entry is sent once, within a
    /// flow-control window (rules R52 to R54).
    Streams,
}

/// How a follower gets what the leader has dropped from its log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum CatchUp {
    /// The log keeps the entries that still matter, and those are sent as usual (rule R37).
    CompactedLog,
    /// The log keeps no compacted entries, and the caller sends a snapshot (rules R45 and R46).
    Snapshots,
}

/// Who decides which members the cluster has.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Membership {
    /// The Raft core decides: members send the leader requests to join or to remove a member, and
    /// the leader carries them out without asking its caller (rules R40 and R41). A cluster has at
    /// least two voters.
    ByCore,
    /// The application that calls the Raft core decides, and tells the leader which member to add,
    /// promote or remove. A cluster may have a single voter.
    ByCaller,
}

/// The caller's choice of transport, catch-up method and membership management.
#[derive(Clone, Copy, Debug, Hash)]
pub struct Policies {
    transport: Transport,
    catch_up: CatchUp,
    membership: Membership,
}

impl Policies {
    /// For a caller that only passes datagrams and commands.
    pub const SELF_CONTAINED: Policies = Policies {
        transport: Transport::Datagrams,
        catch_up: CatchUp::CompactedLog,
        membership: Membership::ByCore,
    };

    /// For a caller with connections, snapshots and its own list of members.
    pub const MANAGED: Policies = Policies {
        transport: Transport::Streams,
        catch_up: CatchUp::Snapshots,
        membership: Membership::ByCaller,
    };

    pub const fn has_streams(self) -> bool {
        matches!(self.transport, Transport::Streams)
    }

    pub const fn has_snapshots(self) -> bool {
        matches!(self.catch_up, CatchUp::Snapshots)
    }

    pub const fn caller_decides_members(self) -> bool {
        matches!(self.membership, Membership::ByCaller)
    }
}
