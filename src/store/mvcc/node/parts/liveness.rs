//! What the connections say about the other members' processes (rule R91).

use laconic_raft::{Member, MemberSet};

/// A process has probably ended if its machine refuses this member's calls, and the connection on
/// which its frames arrived has closed. Either sign alone also comes from a proxy or a firewall.
#[derive(Debug, Default)]
pub struct Liveness {
    /// The members that have refused a call since the last one that they took.
    refusing_connections: MemberSet,
    /// The members whose frames can arrive.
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

    pub const fn refusing(&self) -> MemberSet {
        self.refusing_connections
    }

    pub fn has_process_ended(&self, member: Member) -> bool {
        self.refusing_connections.contains(member)
            && !self.with_incoming_connection.contains(member)
    }
}
