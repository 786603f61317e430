//! Decides when a member takes a snapshot for its own disk, and follows it until it is saved.
//!
//! Saving writes a *state file*: all keys and the places of their values, but not the values. It
//! shortens the next start, and it is the only thing that frees disk space ([`crate::values`]).
//! Its cost grows with the number of keys. So a snapshot is due only when it gains about as much
//! as it costs, and the bytes that a put causes do not depend on the size of the store.

use laconic_raft::{Entry, Index};

use crate::disk::{LogGrowth, SaveResult};
use crate::node::settings::Settings;
use crate::snapshot::Snapshot;
use crate::state::{Keys, Revision, State};

/// A state file that exceeds the new entries by at most this much is still cheap.
const CHEAP_BYTES: u64 = 1 << 20;
/// What a lease takes in a state file.
const LEASE_BYTES: u64 = 20;

/// The life of a snapshot. It goes through these stages in order, and only one exists at a time.
#[derive(Debug)]
enum Stage {
    /// There is none. One is taken when it is due, between two apply jobs.
    None,
    /// It is taken, but the log is not synced up to its index. The state file will point to values
    /// in the log, so it must not reach the disk before they do (rule R60).
    WaitingForSync(Box<Snapshot>),
    /// The caller is saving it, and retiring the files that it replaces.
    Saving,
}

/// The running totals of the keys when the last snapshot was taken.
#[derive(Clone, Copy, Debug, Default)]
struct Totals {
    dropped_bytes: u64,
    unplaced_bytes: u64,
}

/// This member's own snapshots.
#[derive(Debug)]
pub struct Saver {
    stage: Stage,
    /// The entries that were applied since the last snapshot was taken.
    growth: LogGrowth,
    totals: Totals,
    /// Whether an operator or the last save has asked for a snapshot.
    is_requested: bool,
    /// The compacted revision at the operator's last request. That snapshot must free it.
    requested_for: Revision,
}

/// Whether the compaction at `revision` has ended, and no later one is still being swept.
///
/// A compaction drops versions from memory in steps (`state/keys/compaction.rs`). A snapshot keeps
/// the file of every version that is still there, so an earlier one would not free them.
fn is_swept(keys: &Keys, revision: Revision) -> bool {
    keys.history_from() >= revision && !keys.needs_sweep()
}

impl Saver {
    /// Starts after the member has `replayed` these entries behind its state file. They count
    /// towards the next snapshot. Garbage from before that state file does not.
    pub fn new(replayed: LogGrowth) -> Saver {
        Saver {
            stage: Stage::None,
            growth: replayed,
            totals: Totals::default(),
            is_requested: false,
            requested_for: 0,
        }
    }

    /// Counts entries that an apply job is about to add to the state.
    pub fn count(&mut self, entries: &[Entry]) {
        self.growth.add(entries);
    }

    /// Asks for a snapshot that frees all that `keys` has compacted by now.
    pub fn request(&mut self, keys: &Keys) {
        self.is_requested = true;
        self.requested_for = keys.compacted();
    }

    /// Whether a snapshot is requested, or on its way to the disk.
    pub const fn is_pending(&self) -> bool {
        self.is_requested || !matches!(self.stage, Stage::None)
    }

    pub const fn is_waiting_for_sync(&self) -> bool {
        matches!(self.stage, Stage::WaitingForSync(_))
    }

    /// Whether to take a snapshot of `state`. No timer makes one due, so an idle member takes none.
    pub fn is_due(&self, state: &State, settings: &Settings) -> bool {
        if !matches!(self.stage, Stage::None) {
            return false;
        }
        let keys = &state.keys;
        let state_file_bytes = keys.state_file_bytes() + state.leases.len() as u64 * LEASE_BYTES;

        // The next start would replay too many bytes. Values that wait in memory for a snapshot
        // count too, or small puts with `ignore_value` could fill the memory.
        let unplaced_bytes = keys.values().total_unplaced_bytes() - self.totals.unplaced_bytes;
        let new_bytes = self.growth.bytes + unplaced_bytes;
        let has_large_log = new_bytes >= settings.snapshot_bytes.max(state_file_bytes);

        // The next start would replay too many entries, and a snapshot is cheap.
        let has_many_entries = self.growth.entries >= settings.snapshot_entries.max(1);
        let is_cheap = state_file_bytes <= new_bytes + CHEAP_BYTES;
        let has_long_log = has_many_entries && is_cheap;

        // Compactions have dropped so much that it pays to free it. This is measured as the quota
        // is, which adds a fixed size to each version, so it only estimates the bytes in the files.
        let garbage_bytes = keys.total_dropped_bytes() - self.totals.dropped_bytes;
        let pays_for_state_file = garbage_bytes >= state_file_bytes;
        // Without these two, a small store would save after every compaction, and a large one
        // would go through all its versions to find that hardly any file is half empty.
        let is_large = garbage_bytes >= settings.snapshot_bytes / 2;
        let is_large_share = garbage_bytes >= keys.bytes() / 4;
        let is_worth_freeing = pays_for_state_file && is_large && is_large_share;
        // A compaction ends a second after its entry. While they follow each other faster than
        // that, only the growth of the log makes a snapshot due.
        let has_garbage = is_worth_freeing && is_swept(keys, keys.compacted());

        // An operator has asked for one, or the last save has left garbage behind.
        let has_request = self.is_requested && is_swept(keys, self.requested_for);

        // A state file is named by its index, and 0 stands for none.
        let has_applied_entries = state.index > 0;
        has_applied_entries && (has_large_log || has_long_log || has_garbage || has_request)
    }

    /// Keeps a snapshot that was just taken, until the log is synced up to it.
    pub fn on_taken(&mut self, snapshot: Snapshot) {
        assert!(matches!(self.stage, Stage::None), "two snapshots are on their way to the disk");
        self.count_from(&snapshot.state.keys);
        self.stage = Stage::WaitingForSync(Box::new(snapshot));
    }

    /// Returns the snapshot for saving, once the log is synced up to it. `synced` is the last
    /// synced index, if the term and the vote are synced too.
    pub fn begin_save(&mut self, synced: Option<Index>) -> Option<Box<Snapshot>> {
        let Stage::WaitingForSync(snapshot) = &self.stage else { return None };
        let is_synced = synced.is_some_and(|synced| synced >= snapshot.state.index);
        if !is_synced {
            return None;
        }
        match std::mem::replace(&mut self.stage, Stage::Saving) {
            Stage::WaitingForSync(snapshot) => Some(snapshot),
            Stage::None | Stage::Saving => unreachable!("the stage was just checked"),
        }
    }

    /// The save has ended.
    ///
    /// A failed one is not repeated, and is forgotten: the counts and the request were reset when
    /// the snapshot was taken. So the next one needs a whole new reason.
    pub fn end_save(&mut self, result: SaveResult) {
        assert!(matches!(self.stage, Stage::Saving), "only a save that has begun can end");
        self.stage = Stage::None;
        // One save copies only a limited number of bytes out of half-empty files. It reports more
        // to free only if it has emptied at least one of them.
        if result == SaveResult::MoreToFree {
            self.is_requested = true;
        }
    }

    /// A leader's snapshot with these `keys` has replaced the state and the log. The log's next
    /// write saves it, so it counts as the last snapshot. A save in progress just runs to its end.
    pub fn on_install(&mut self, keys: &Keys) {
        // The new log will never be synced up to a snapshot of the old one.
        if self.is_waiting_for_sync() {
            self.stage = Stage::None;
        }
        self.count_from(keys);
    }

    /// Counts towards the next snapshot from one with these `keys`. That also ends a request.
    fn count_from(&mut self, keys: &Keys) {
        self.growth = LogGrowth::default();
        self.totals = Totals {
            dropped_bytes: keys.total_dropped_bytes(),
            unplaced_bytes: keys.values().total_unplaced_bytes(),
        };
        self.is_requested = false;
    }
}
