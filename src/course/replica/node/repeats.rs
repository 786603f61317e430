//! Handles a put that a client sends again (rule R42).

use laconic_raft::Entry;
use laconic_records::{Address, Outcome, Sink};

use super::held::Pending;
use super::{Replica, StepContext};
use crate::interface::Operation;
use crate::kv::Command;

impl Replica {
    /// Whether this exact put is in the log, or was truncated here but may survive elsewhere. Its
    /// client is answered when the outcome is known.
    pub(super) fn is_asked_again(
        &mut self,
        client: Address,
        mid: &str,
        operation: &Operation,
    ) -> bool {
        let Operation::Put { key, value } = operation else {
            return false;
        };
        let command = Command::put(client, mid, key, value).encode();
        if self.is_taken(&command) {
            return true;
        }
        // A leader's puts of its current term are all in its log.
        let oldest = self.pending.first_key_value().map(|((_, term), _)| *term);
        let may_come_back = !self.raft.is_leader() || oldest != Some(self.raft.term());
        let is_it = |one: &Pending| (one.client, &*one.mid) == (client, mid);
        may_come_back && self.pending.values().any(is_it)
    }

    /// Whether `command` is in the log. If so, its client is answered again.
    pub(super) fn is_taken(&mut self, command: &[u8]) -> bool {
        let found = self.taken.find(self.raft.log(), command);
        found.into_iter().for_each(|index| self.taken.on_asked_again(index));
        found.is_some()
    }

    /// Answers a client that has asked again for a put that has taken effect.
    pub(super) fn answer_again(&mut self, context: &mut StepContext<'_, impl Sink>) {
        let Some(index) = self.taken.next_asked_again() else {
            return;
        };
        let Some(Entry { term, command }) = self.raft.log().entry(index).cloned() else {
            return;
        };
        if let Some(command) = Command::decode(&command)
            && let Some(client) = command.client()
        {
            let (mid, place) = (command.mid().into(), Some((index, term)));
            self.answer(client, mid, Outcome::Ok(None), place, context);
        }
    }
}
