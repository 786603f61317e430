//! Applies committed entries to a copy of the state. The caller may do this on another thread, so
//! that a large transaction or compaction does not delay the core.

use std::collections::VecDeque;
use std::sync::Arc;

use laconic_raft::{Configuration, Entry, Index, Member};
use prost::Message;

use crate::api::Bytes;
use crate::command::{Command, Write};
use crate::error::Error;
use crate::measure::Heavy;
use crate::state::{Outcome, Revision, State};
use crate::values::Source;

/// How many recent digests are kept to compare with those of other members.
const DIGESTS: usize = 4_096;
/// A write is heavy if it is this large, or changes this many keys. A compaction always is.
const HEAVY_BYTES: u64 = 256 << 10;
const HEAVY_KEYS: u64 = 1_000;

/// A job frees this many compacted versions, and two more for each version that it adds.
const TIDY_STEPS: usize = 1_000;
/// A quick job has at most this many entries, of this size together.
const QUICK_ENTRIES: usize = 128;
const QUICK_BYTES: usize = 256 << 10;

/// Entries to apply.
#[derive(Debug)]
pub struct ApplyJob {
    pub(crate) state: State,
    pub(crate) entries: Arc<[Entry]>,
    /// The digests of the states before `state`, newest first.
    pub(crate) digests: VecDeque<u64>,
    /// The history before this revision can be freed.
    pub(crate) release: Revision,
    /// This member's rank and incarnation. Only its own clients need results.
    pub(crate) origin: Option<(u32, u32)>,
}

/// The result of an [`ApplyJob`].
#[derive(Debug)]
pub struct Applied {
    pub(crate) state: State,
    pub(crate) digests: VecDeque<u64>,
    /// The index, request number and result of each of this member's own commands.
    pub(crate) results: Vec<(Index, u64, Result<Outcome, Error>)>,
    /// The leases that were granted or deleted.
    pub(crate) leases: Vec<i64>,
    /// Whether this member's state differs from another's, or an entry could not be read.
    pub(crate) has_diverged: bool,
    /// The last heavy write.
    pub(crate) heavy: Option<Heavy>,
}

/// Why a member cannot go on: an entry depends on a value that it cannot read (rule R61).
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct Unreadable(String);

/// Whether a write of a few bytes can concern many keys.
fn is_wide(write: &Write) -> bool {
    match write {
        Write::Keys(op) => op.request.iter().any(|it| it.has_wide_read() || it.has_wide_delete()),
        _ => true,
    }
}

/// An entry with its command, if it has one. That has no write if it cannot be read.
pub(crate) fn decode(entry: &Entry) -> (Source, Option<Command>) {
    // The values are slices of the entry. So they cost no copy, and show where the log has them.
    let command = Bytes::from_owner(entry.command.clone());
    let is_command = !command.is_empty() && Configuration::decode(&command).is_none();
    let decoded = is_command.then(|| Command::decode(command.clone()).unwrap_or_default());
    (Source { index: 0, term: entry.term, command }, decoded)
}

impl ApplyJob {
    /// Applies the entries, and frees some of what is compacted.
    ///
    /// # Errors
    /// See [`Unreadable`].
    pub fn run(self) -> Result<Applied, Unreadable> {
        let entries = self.entries.clone();
        self.finish(entries.iter().map(decode))
    }

    /// The same if that is surely quicker than passing the job to another thread.
    ///
    /// # Errors
    /// Otherwise the job itself.
    pub fn run_if_quick(self: Box<Self>) -> Result<Result<Applied, Unreadable>, Box<ApplyJob>> {
        let bytes: usize = self.entries.iter().map(|entry| entry.command.len()).sum();
        let is_large = self.entries.len() > QUICK_ENTRIES || bytes > QUICK_BYTES;
        if is_large || self.state.keys.is_untidy() || self.release > 0 {
            return Err(self);
        }
        let decoded = Vec::from_iter(self.entries.iter().map(decode));
        if decoded.iter().flat_map(|(_, command)| command).flat_map(|it| &it.write).any(is_wide) {
            return Err(self);
        }
        Ok(self.finish(decoded.into_iter()))
    }

    fn finish(
        self,
        entries: impl Iterator<Item = (Source, Option<Command>)>,
    ) -> Result<Applied, Unreadable> {
        let (release, changes) = (self.release, self.state.keys.changes());
        let mut applied = self.apply(entries)?;
        let State { keys, index, .. } = &mut applied.state;
        keys.release_history(release);
        keys.tidy(TIDY_STEPS + 2 * (keys.changes() - changes));
        keys.values.settle(*index);
        Ok(applied)
    }

    fn apply(
        self,
        entries: impl Iterator<Item = (Source, Option<Command>)>,
    ) -> Result<Applied, Unreadable> {
        let ApplyJob { mut state, mut digests, origin, .. } = self;
        let (mut results, mut leases, mut has_diverged) = (Vec::new(), Vec::new(), false);
        let mut heavy = None;
        for (source, command) in entries {
            digests.truncate(DIGESTS - 1);
            digests.push_front(state.keys.digest());
            state.index += 1;
            let Some(mut command) = command else { continue };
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
            let bytes = source.command.len() as u64;
            let result = state.change(write, Source { index: state.index, ..source }, is_own);
            if result == Err(Error::Unreadable) {
                let failure = state.keys.vault().and_then(|vault| vault.take_failure());
                return Err(Unreadable(failure.unwrap_or_else(|| Error::Unreadable.to_string())));
            }
            results
                .extend(is_own.then(|| (state.index, command.request, result.and_then(|it| it))));
            let keys = count.abs_diff(state.keys.count()) as u64;
            if is_compaction || keys >= HEAVY_KEYS || bytes >= HEAVY_BYTES {
                let (index, origin) = (state.index, Member(command.origin as u8));
                let key = Bytes::copy_from_slice(&key);
                heavy = Some(Heavy { index, origin, operation, key, keys, bytes });
            }
        }
        Ok(Applied { state, digests, results, leases, has_diverged, heavy })
    }
}

/// The state after `entries`, which follow `state`. It frees nothing, so the member's own state can
/// go on beside it.
///
/// # Errors
/// See [`Unreadable`].
pub fn replay(state: State, entries: Arc<[Entry]>) -> Result<State, Unreadable> {
    let (digests, decoded) = (VecDeque::new(), entries.iter().map(decode));
    let job = ApplyJob { state, entries: Arc::default(), digests, release: -1, origin: None };
    job.apply(decoded).map(|applied| applied.state)
}
