//! The members after all entries of the log. After a restart, the last entries are not applied
//! until a leader commits them again, and its election may need the peer URLs that they have.

use std::sync::Arc;

use laconic_mvcc::command::{Command, Write};
use laconic_mvcc::node::Node;
use laconic_mvcc::state::{Members, State};
use laconic_raft::Entry;
use prost::Message;

/// A member's state, and the entries of its log that follow it.
pub struct UnappliedLog {
    state: State,
    entries: Arc<[Entry]>,
}

impl UnappliedLog {
    pub fn of(node: &Node) -> UnappliedLog {
        let state = node.state().clone();
        let log = node.raft().log();
        let entries = log.range(state.index + 1, log.last_index());
        UnappliedLog { state, entries }
    }

    /// The members if all entries commit. This decodes each of them.
    pub fn members(self) -> Arc<Members> {
        let UnappliedLog { mut state, entries } = self;
        for entry in entries.iter() {
            state.index += 1;
            let Ok(Command { write: Some(write), caller, .. }) = Command::decode(&*entry.command)
            else {
                continue;
            };
            if affects_members(&write)
                && state.authorize(caller.as_deref(), write.permission()).is_ok()
            {
                // A change that fails here fails on every member.
                let _ = state.apply(write);
            }
        }
        state.members
    }
}

/// Whether `write` changes the members, or who may change them.
const fn affects_members(write: &Write) -> bool {
    use Write::{AddMember, Auth, PromoteMember, RemoveMember, UpdateMember};
    matches!(write, AddMember(_) | UpdateMember(_) | RemoveMember(_) | PromoteMember(_) | Auth(_))
}
