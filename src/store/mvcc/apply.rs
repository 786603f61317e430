//! Applies committed entries to a copy of the state. The caller may do this on another thread, so
//! that a large transaction or compaction does not delay the core.

use std::collections::VecDeque;
use std::sync::Arc;

use laconic_raft::{Configuration, Entry, Index, Member};
use prost::Message;

use crate::api::Bytes;
use crate::command::{Command, Origin, RequestId, Write};
use crate::error::{ApplyError, BlockedOnValue, Error};
use crate::measure::ExpensiveWrite;
use crate::state::{ClientLocation, LostValuePolicy, Outcome, Revision, State};
use crate::values::{SourceEntry, Version};

/// How many recent digests are kept to compare with those of other members.
const MAX_DIGESTS: usize = 4_096;
/// A write is expensive if it is this large, or changes this many keys. A compaction always is.
const EXPENSIVE_BYTES: u64 = 256 << 10;
const EXPENSIVE_KEYS: u64 = 1_000;
/// How many compacted versions a job frees at least.
const MIN_SWEEP_STEPS: usize = 1_000;
/// A job is quick enough for the core's thread if it has at most this many entries, with at most
/// this many bytes in total.
const MAX_INLINE_ENTRIES: usize = 128;
const MAX_INLINE_BYTES: usize = 256 << 10;

/// The digests of the latest states. Each command carries its proposer's digest, and a comparison
/// detects diverged members (rule R51).
#[derive(Debug, Default)]
pub(crate) struct Digests {
    /// The digests at consecutive log indices, newest first.
    latest: VecDeque<u64>,
    newest_index: Index,
    /// Whether a key version's digest was computed without its value, which was lost. An earlier
    /// run of this member may have had the value, so the commands of that run can carry other
    /// digests.
    has_lost_value: bool,
}

impl Digests {
    fn push(&mut self, state: &State) {
        // An entry that waited for the repair of a value is applied again at the same index.
        if !self.latest.is_empty() && state.index == self.newest_index {
            return;
        }
        let follows = self.latest.is_empty() || state.index == self.newest_index + 1;
        assert!(follows, "the digests skip an index");
        self.latest.truncate(MAX_DIGESTS - 1);
        self.latest.push_front(state.keys.digest());
        self.newest_index = state.index;
    }

    /// Whether the member that proposed `command` had other keys than this member at the same
    /// index. Returns false if that index is too old to compare.
    fn conflicts_with(&self, command: &Command, me: Option<Origin>) -> bool {
        let is_own_rank = me.is_some_and(|me| command.origin == u32::from(me.member.0));
        if is_own_rank && self.has_lost_value {
            return false;
        }
        let Some(age) = self.newest_index.checked_sub(command.seen_index) else { return false };
        self.latest.get(age as usize).is_some_and(|own| *own != command.seen_digest)
    }
}

/// A decoded log entry.
#[derive(Debug)]
#[expect(clippy::large_enum_variant, reason = "nearly all are writes, and a box would slow them")]
enum DecodedEntry {
    /// A Raft-internal entry: a leader's no-op or a configuration. Applying it only advances the
    /// index.
    Internal,
    /// A command that this version cannot read. Other members may apply it.
    Unknown,
    /// A write, with the command that contained it and the log entry that its values point into.
    Write(Write, Command, SourceEntry),
}

impl DecodedEntry {
    /// Decodes the `entry` at `index`.
    fn of(index: Index, entry: &Entry) -> DecodedEntry {
        if entry.command.is_empty() || Configuration::decode(&entry.command).is_some() {
            return DecodedEntry::Internal;
        }
        // The values become slices of the entry. So they cost no copy, and their location in the
        // log file can be derived.
        let bytes = Bytes::from_owner(entry.command.clone());
        let Ok(mut command) = Command::decode(bytes.clone()) else { return DecodedEntry::Unknown };
        let Some(write) = command.write.take() else { return DecodedEntry::Unknown };
        DecodedEntry::Write(write, command, SourceEntry { index, term: entry.term, command: bytes })
    }

    /// Whether checking the permissions of the entry's caller takes little time in `state`.
    fn is_quick_to_authorize(&self, state: &State) -> bool {
        let DecodedEntry::Write(write, command, _) = self else { return true };
        state.authorize_if_quick(command.caller.as_deref(), write.permission()).is_some()
    }

    /// Whether the entry can concern many keys or wait for the disk, although it has few bytes.
    fn may_be_slow(&self) -> bool {
        match self {
            DecodedEntry::Write(Write::Keys(op), ..) => {
                op.request.as_ref().is_some_and(|request| {
                    request.has_wide_read() || request.has_wide_delete() || request.needs_values()
                })
            }
            DecodedEntry::Write(..) => true,
            DecodedEntry::Internal | DecodedEntry::Unknown => false,
        }
    }
}

/// Decodes `entries`, which follow the index `after`, one at a time.
fn decode(after: Index, entries: &[Entry]) -> impl Iterator<Item = DecodedEntry> {
    (after + 1..).zip(entries).map(|(index, entry)| DecodedEntry::of(index, entry))
}

/// Entries to apply.
#[derive(Debug)]
pub struct ApplyJob {
    /// The result so far. Its state is the one before the entries.
    result_so_far: ApplyResult,
    entries: Arc<[Entry]>,
    /// The decoded entries, if [`ApplyJob::can_run_inline`] has needed them.
    decoded: Option<Vec<DecodedEntry>>,
    /// The compacted history before this revision may be freed.
    free_history_before: Option<Revision>,
}

/// The result of one of this member's own writes.
#[derive(Debug)]
pub(crate) struct LocalWriteResult {
    pub index: Index,
    pub request: RequestId,
    pub result: Result<Outcome, Error>,
}

/// The result of an [`ApplyJob`].
#[derive(Debug)]
pub struct ApplyResult {
    pub(crate) state: State,
    pub(crate) digests: Digests,
    /// The identity of this member's process, if it has clients. Results are built only for the
    /// writes of those clients.
    me: Option<Origin>,
    pub(crate) results: Vec<LocalWriteResult>,
    /// The IDs of the leases that may have been granted or deleted.
    pub(crate) changed_leases: Vec<i64>,
    /// Whether this member's state differs from another's, or an entry could not be decoded.
    pub(crate) has_diverged: bool,
    /// The last expensive write.
    pub(crate) last_expensive_write: Option<ExpensiveWrite>,
    /// The key version with a damaged value that the next entry needs. The job has stopped before
    /// that entry.
    pub(crate) blocked_on_value: Option<Version>,
    /// The entries up to this index are applied even if a value that they need cannot be read.
    skips_lost_values_through: Index,
}

impl ApplyJob {
    /// Creates a job for a member without clients, as during startup. `entries` follow `state`.
    pub(crate) fn new(state: State, entries: Arc<[Entry]>, release: Option<Revision>) -> ApplyJob {
        ApplyJob {
            result_so_far: ApplyResult::new(state),
            entries,
            decoded: None,
            free_history_before: release,
        }
    }

    /// Makes the job build results for the clients of `me`, and go on with these `digests`.
    pub(crate) fn for_clients(mut self, me: Origin, digests: Digests) -> ApplyJob {
        self.result_so_far.me = Some(me);
        self.result_so_far.digests = digests;
        self
    }

    /// Makes the job apply its first entry without the damaged value that the entry needs, because
    /// no member has a copy.
    pub(crate) fn skipping_lost_values(mut self) -> ApplyJob {
        self.result_so_far.skips_lost_values_through = self.result_so_far.state.index + 1;
        self
    }

    /// Whether running the job is surely quicker than passing it to another thread. Such a job
    /// never touches the disk (rule R64). This may decode the entries, and keeps the result for
    /// [`ApplyJob::run`].
    pub fn can_run_inline(&mut self) -> bool {
        let state = &self.result_so_far.state;
        let bytes: usize = self.entries.iter().map(|entry| entry.command.len()).sum();
        let is_large = self.entries.len() > MAX_INLINE_ENTRIES || bytes > MAX_INLINE_BYTES;
        let sweeps = state.keys.needs_sweep() || self.free_history_before.is_some();
        if is_large || sweeps {
            return false;
        }
        let decoded = self.decoded.insert(decode(state.index, &self.entries).collect());
        decoded.iter().all(|entry| !entry.may_be_slow() && entry.is_quick_to_authorize(state))
    }

    /// Applies the entries, and frees some compacted versions. Stops before an entry that needs a
    /// damaged value.
    pub fn run(self) -> ApplyResult {
        let ApplyJob { mut result_so_far, entries, decoded, free_history_before: release } = self;
        let first_index = result_so_far.state.index;
        let changes_before = result_so_far.state.keys.history_len();
        match decoded {
            Some(decoded) => result_so_far.apply_all(decoded),
            None => result_so_far.apply_all(decode(first_index, &entries)),
        }

        let State { keys, index, .. } = &mut result_so_far.state;
        if let Some(revision) = release {
            keys.release_history(revision);
        }
        // Freeing one change takes two sweep steps. At this pace, no write load can outrun the
        // freeing of compacted versions.
        let new_changes = keys.history_len() - changes_before;
        keys.sweep(MIN_SWEEP_STEPS + 2 * new_changes);
        keys.values_mut().locate_and_evict(*index);
        keys.assert_consistent();
        result_so_far
    }
}

impl ApplyResult {
    fn new(state: State) -> ApplyResult {
        ApplyResult {
            state,
            digests: Digests::default(),
            me: None,
            results: Vec::new(),
            changed_leases: Vec::new(),
            has_diverged: false,
            last_expensive_write: None,
            blocked_on_value: None,
            skips_lost_values_through: 0,
        }
    }

    fn apply_all(&mut self, entries: impl IntoIterator<Item = DecodedEntry>) {
        for entry in entries {
            self.digests.push(&self.state);
            self.state.index += 1;
            match entry {
                DecodedEntry::Internal => {}
                DecodedEntry::Unknown => self.has_diverged = true,
                DecodedEntry::Write(write, command, source) => {
                    if let Err(BlockedOnValue(version, _)) = self.apply(write, &command, source) {
                        self.state.index -= 1;
                        self.blocked_on_value = Some(version);
                        return;
                    }
                }
            }
        }
    }

    fn apply(
        &mut self,
        write: Write,
        command: &Command,
        source: SourceEntry,
    ) -> Result<(), BlockedOnValue> {
        assert_eq!(source.index, self.state.index, "an entry is applied at the wrong index");
        // Members of 0.1.3 skipped such an entry, so its replay must skip it too.
        if !command.is_deep && write.is_deeply_nested() {
            return Ok(());
        }
        if self.digests.conflicts_with(command, self.me) {
            self.has_diverged = true;
        }
        let is_own = self.me.is_some_and(|me| command.is_from(me));
        let client = if is_own { ClientLocation::Here } else { ClientLocation::Elsewhere };
        let result = match self.state.authorize(command.caller.as_deref(), write.permission()) {
            Ok(()) => self.apply_authorized(write, command, source, client)?,
            Err(denial) => Err(denial),
        };
        if is_own {
            let index = self.state.index;
            self.results.push(LocalWriteResult { index, request: command.request, result });
        }
        Ok(())
    }

    /// Applies a write, and notes what the member must know about it. Returns the client's result.
    fn apply_authorized(
        &mut self,
        write: Write,
        command: &Command,
        source: SourceEntry,
        client: ClientLocation,
    ) -> Result<Result<Outcome, Error>, BlockedOnValue> {
        if let Some(id) = write.lease_id() {
            self.changed_leases.push(id);
        }
        let (operation, key) = write.summary();
        let is_compaction = matches!(write, Write::Compact(_));
        let bytes = source.command.len() as u64;
        let keys_before = self.state.keys.count();

        let skips_lost_value = self.state.index <= self.skips_lost_values_through;
        let on_loss =
            if skips_lost_value { LostValuePolicy::Proceed } else { LostValuePolicy::Wait };
        let result = match self.state.apply_entry(write, source, client, on_loss) {
            Ok(outcome) => {
                self.digests.has_lost_value |= skips_lost_value;
                Ok(outcome)
            }
            Err(ApplyError::Client(error)) => Err(error),
            Err(ApplyError::Blocked(_)) if skips_lost_value => Err(Error::Unreadable),
            Err(ApplyError::Blocked(blocked)) => return Err(blocked),
        };

        let keys = keys_before.abs_diff(self.state.keys.count()) as u64;
        if is_compaction || keys >= EXPENSIVE_KEYS || bytes >= EXPENSIVE_BYTES {
            self.last_expensive_write = Some(ExpensiveWrite {
                index: self.state.index,
                origin: Member(command.origin as u8),
                operation,
                // Copy the key, because a slice would keep the whole log entry in memory.
                key: Bytes::copy_from_slice(&key),
                changed_keys: keys,
                bytes,
            });
        }
        Ok(result)
    }
}

/// Returns the state after applying `entries`, which follow `state`. Nothing is freed, so the
/// member's own state stays usable. This is used where no other member can supply a damaged value,
/// so entries are applied without such values.
pub fn replay(state: State, entries: Arc<[Entry]>) -> State {
    let decoded = decode(state.index, &entries);
    let mut applied =
        ApplyResult { skips_lost_values_through: Index::MAX, ..ApplyResult::new(state) };
    applied.apply_all(decoded);
    applied.state
}

#[test]
fn r51_a_lost_value_excuses_only_the_members_own_digests() {
    let state = State::new(Default::default());
    let me = Some(Origin { member: Member(1), incarnation: 1 });
    for (origin, has_lost_value, contradicts) in
        [(1, true, false), (1, false, true), (2, true, true), (2, false, true)]
    {
        let mut digests = Digests { has_lost_value, ..Digests::default() };
        digests.push(&state);
        let command = Command { origin, seen_digest: !state.keys.digest(), ..Command::default() };
        assert_eq!(digests.conflicts_with(&command, me), contradicts);
    }
}
