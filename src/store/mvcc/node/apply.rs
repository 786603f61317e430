//! Applies committed entries to a copy of the state. The caller may do this on another thread, so
//! that a large transaction or compaction does not delay the core.

use std::collections::VecDeque;
use std::sync::Arc;

use laconic_raft::{Configuration, Entry, Index, Member};
use prost::Message;

use crate::command::{Command, Write};
use crate::error::Error;
use crate::measure::Heavy;
use crate::state::{Outcome, Revision, State};

/// How many recent digests are kept to compare with those of other members.
const DIGESTS: usize = 4_096;
/// A write is heavy if it is this large, or changes this many keys. A compaction always is.
const HEAVY_BYTES: u64 = 256 << 10;
const HEAVY_KEYS: u64 = 1_000;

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
    /// The last heavy write.
    pub(super) heavy: Option<Heavy>,
}

impl ApplyJob {
    /// Applies the entries.
    pub fn run(self) -> Applied {
        let ApplyJob { mut state, entries, mut digests, release, origin } = self;
        let (mut results, mut leases, mut has_diverged) = (Vec::new(), Vec::new(), false);
        let mut heavy = None;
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
            let is_own = origin == Some((command.origin, command.incarnation));
            if let Err(denial) = state.permit(command.caller.as_deref(), write.need()) {
                results.extend(is_own.then_some((state.index, command.request, Err(denial))));
                continue;
            }
            leases.extend(match &write {
                Write::Grant(request) => Some(request.id),
                Write::Expire(lease) => Some(lease.id),
                Write::Revoke(id) => Some(*id),
                _ => None,
            });
            let ((operation, key), count) = (write.summary(), state.keys.count());
            let is_compaction = matches!(write, Write::Compact(_));
            if is_own {
                results.push((state.index, command.request, state.apply(write)));
            } else {
                state.apply_unasked(write);
            }
            let (keys, bytes) =
                (count.abs_diff(state.keys.count()) as u64, entry.command.len() as u64);
            if is_compaction || keys >= HEAVY_KEYS || bytes >= HEAVY_BYTES {
                let (index, origin) = (state.index, Member(command.origin as u8));
                heavy = Some(Heavy { index, origin, operation, key, keys, bytes });
            }
        }
        state.keys.release_history(release);
        Applied { state, digests, results, leases, has_diverged, heavy }
    }
}

/// The state after `entries`, which follow `state`.
pub fn replay(state: State, entries: Arc<[Entry]>) -> State {
    ApplyJob { state, entries, digests: VecDeque::new(), release: -1, origin: None }.run().state
}
