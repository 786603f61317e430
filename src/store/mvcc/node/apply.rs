//! Applies committed entries to a copy of the state. The caller may do this on another thread, so
//! that a large transaction or compaction does not delay the core.

use std::collections::VecDeque;
use std::sync::Arc;

use laconic_raft::{Configuration, Entry, Index};
use prost::Message;

use crate::command::{Command, Write};
use crate::error::Error;
use crate::state::{Outcome, Revision, State};

/// How many recent digests are kept to compare with those of other members.
const DIGESTS: usize = 4_096;

/// Entries to apply.
#[derive(Debug)]
pub struct ApplyJob {
    pub(super) state: State,
    pub(super) entries: Arc<[Entry]>,
    /// The digests of the states before `state`, newest first.
    pub(super) digests: VecDeque<u64>,
    /// The history before this revision can be freed.
    pub(super) release: Revision,
    /// This member's rank and incarnation. Only its own clients need results.
    pub(super) origin: Option<(u32, u32)>,
}

/// The result of an [`ApplyJob`].
#[derive(Debug)]
pub struct Applied {
    pub(super) state: State,
    pub(super) digests: VecDeque<u64>,
    /// The index, request number and result of each of this member's own commands.
    pub(super) results: Vec<(Index, u64, Result<Outcome, Error>)>,
    /// The leases that were granted or deleted.
    pub(super) leases: Vec<i64>,
    /// Whether this member's state differs from another's, or an entry could not be read.
    pub(super) has_diverged: bool,
}

impl ApplyJob {
    /// Applies the entries.
    pub fn run(self) -> Applied {
        let ApplyJob { mut state, entries, mut digests, release, origin } = self;
        let (mut results, mut leases, mut has_diverged) = (Vec::new(), Vec::new(), false);
        for entry in entries.iter() {
            digests.truncate(DIGESTS - 1);
            digests.push_front(state.keys.digest());
            state.index += 1;
            if entry.command.is_empty() || Configuration::decode(&entry.command).is_some() {
                continue;
            }
            let mut command = Command::decode(&*entry.command).unwrap_or_default();
            let Some(write) = command.write.take() else {
                has_diverged = true;
                continue;
            };
            if !command.is_deep && write.is_deep() {
                continue;
            }
            let age = (state.index - 1).checked_sub(command.seen_index);
            let own = age.and_then(|age| digests.get(age as usize));
            has_diverged |= own.is_some_and(|own| *own != command.seen_digest);
            leases.extend(match &write {
                Write::Grant(request) => Some(request.id),
                Write::Expire(lease) => Some(lease.id),
                Write::Revoke(id) => Some(*id),
                _ => None,
            });
            if origin == Some((command.origin, command.incarnation)) {
                results.push((state.index, command.request, state.apply(write)));
            } else {
                state.apply_unasked(write);
            }
        }
        state.keys.release_history(release);
        Applied { state, digests, results, leases, has_diverged }
    }
}

/// The state after `entries`, which follow `state`.
pub fn replay(state: State, entries: Arc<[Entry]>) -> State {
    ApplyJob { state, entries, digests: VecDeque::new(), release: -1, origin: None }.run().state
}
