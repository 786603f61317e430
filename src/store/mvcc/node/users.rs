//! Linearizable reads of users and roles alone. They wait only for entries that change users or
//! roles, so the permission check before a lease renewal waits neither for a long deletion nor for
//! an entry that was committed early (rules R50, R71 and R93).

use laconic_raft::{Index, Micros};
use prost::Message;

use super::Node;
use super::action::Action;
use super::clients::RequestOutcome;
use crate::command::{CommandSummary, RequestId};
use crate::frame::ReadResult;

impl Node {
    /// Starts a linearizable read of the users and roles. It ends with an [`Action::ReplyToRead`].
    /// The rest of the state may then still be old.
    pub fn read_users(&mut self, now: Micros) -> RequestId {
        let id = self.read(now);
        self.requests.mark_as_auth_read(id);
        id
    }

    /// Ends the reads of users that wait only for entries without a change of users.
    pub(super) fn finish_auth_reads(&mut self) {
        if !self.requests.has_auth_reads() {
            return;
        }
        let mut through = self.auth_unchanged_through.max(self.state.index);
        while through < self.raft.commit() && !self.changes_users(through + 1) {
            through += 1;
        }
        self.auth_unchanged_through = through;
        for id in self.requests.take_auth_reads(through) {
            if let Some((_, timeline)) = self.finish_request(id, RequestOutcome::Read) {
                self.outbox.push(Action::ReplyToRead(id, Ok(ReadResult::Confirmed), timeline));
            }
        }
    }

    fn changes_users(&self, index: Index) -> bool {
        let entry = self.raft.log().entry(index);
        // A Raft-internal entry does not decode as a command, and changes no users. An entry that a
        // snapshot has replaced is unknown, so assume that it does.
        let summary =
            entry.map(|entry| CommandSummary::decode(&*entry.command).unwrap_or_default());
        summary.is_none_or(|summary| summary.changes_users.is_some())
    }
}
