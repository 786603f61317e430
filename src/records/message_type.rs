//! The types of messages. The store has more of them than [`Kind`], so it records its own with a
//! kind and a reason that the core never combines.

use laconic_raft::{Cause, Kind, Why};

/// A follower passes writes to the leader.
pub const FORWARD: (Kind, Why) = (Kind::AppendReply, Why::Relay(Cause::Replicate));
/// A follower asks the leader for the commit index, or about a lease.
pub const READ_REQUEST: (Kind, Why) = (Kind::AppendReply, Why::Relay(Cause::Confirm));
/// The leader answers that.
pub const READ_ANSWER: (Kind, Why) = (Kind::AppendReply, Why::Own(Cause::Confirm));
/// The leader sends its whole state.
pub const SNAPSHOT: (Kind, Why) = (Kind::AppendReply, Why::Own(Cause::CatchUp));
/// A member hears another, but cannot answer yet.
pub const ALIVE: (Kind, Why) = (Kind::AppendReply, Why::Own(Cause::Heartbeat));
/// A member asks for copies of what its disk has lost, or sends such copies.
pub const REPAIR: (Kind, Why) = (Kind::AppendReply, Why::Relay(Cause::CatchUp));
/// A follower says which keys its watchers may wait for.
pub const WATCHING: (Kind, Why) = (Kind::AppendReply, Why::Relay(Cause::Commit));
/// The members measure which of them would serve the clients fastest as the leader.
pub const SURVEY: (Kind, Why) = (Kind::AppendReply, Why::Relay(Cause::Heartbeat));
/// The leader says what is committed. On the wire this is an append.
const COMMIT_NOTICE: (Kind, Why) = (Kind::Append, Why::Own(Cause::Commit));

/// The messages that only the store sends.
pub const OF_STORE: [(Kind, Why); 8] =
    [FORWARD, READ_REQUEST, READ_ANSWER, SNAPSHOT, ALIVE, REPAIR, WATCHING, SURVEY];

/// The name of a message's type, for all that people read.
pub fn type_name(kind: Kind, why: Why) -> &'static str {
    match (kind, why) {
        FORWARD => "forward",
        READ_REQUEST => "read_request",
        READ_ANSWER => "read_answer",
        SNAPSHOT => "snapshot",
        ALIVE => "alive",
        REPAIR => "repair",
        WATCHING => "watching",
        SURVEY => "survey",
        COMMIT_NOTICE => "commit_notice",
        _ => kind.name(),
    }
}
