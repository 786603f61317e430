//! Infers from the connections whether the other members' processes are alive (rule R91).

use laconic_raft::{Member, MemberSet};

/// Tracks which members' processes have probably ended: the member's machine refuses new
/// connections, and its incoming connection has closed. Either sign alone can also come from a
/// proxy or a firewall.
#[derive(Debug, Default)]
pub struct Liveness {
    /// The members that have refused a connection since they last accepted one.
    refusing_connections: MemberSet,
    /// The members that have an open connection to this member.
    with_incoming_connection: MemberSet,
}

impl Liveness {
    pub fn on_refused(&mut self, member: Member) {
        self.refusing_connections.insert(member);
    }

    pub fn on_connected(&mut self, member: Member) {
        self.refusing_connections.remove(member);
    }

    pub fn on_incoming(&mut self, member: Member, is_open: bool) {
        if is_open {
            self.with_incoming_connection.insert(member);
        } else {
            self.with_incoming_connection.remove(member);
        }
    }

    pub const fn members_refusing_connections(&self) -> MemberSet {
        self.refusing_connections
    }

    pub fn has_process_ended(&self, member: Member) -> bool {
        self.refusing_connections.contains(member)
            && !self.with_incoming_connection.contains(member)
    }
}
