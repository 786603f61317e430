//! Decides when a member takes a snapshot for its own disk, and follows it until it is saved.
//!
//! Saving writes a *state file*: all keys and the locations of their values, but not the values. A
//! snapshot shortens the next start, and is the only thing that frees disk space
//! ([`crate::values`]). Its cost grows with the number of keys. So a snapshot is due only when it
//! gains about as much as it costs, and the bytes that a put causes do not depend on the size of
//! the store.

use laconic_raft::{Entry, Index, Micros};

use crate::disk::{LogGrowth, SaveJob, SaveResult, SnapshotPurpose};
use crate::error::Error;
use crate::node::settings::Settings;
use crate::snapshot::Snapshot;
use crate::state::{Keys, Revision, State};
use crate::values::{Generation, RemovalResult};

/// A state file that exceeds the new entries by at most this much is still cheap.
const CHEAP_SNAPSHOT_BYTES: u64 = 1 << 20;
/// The size of one lease in a state file.
const LEASE_BYTES: u64 = 20;
/// The disk space that a data directory may use beyond a multiple of the store's size, in minimal
/// segments. The reserve file and the log's last segment take up to 28 of them (rule R65).
const SLACK_SEGMENTS: u64 = 32;
/// The time between two automatic garbage collections. It doubles after each that fails, up to
/// `LONGEST_PAUSE`.
const SHORTEST_PAUSE: Micros = Micros::from_seconds(1);
const LONGEST_PAUSE: Micros = Micros::from_seconds(300);

/// The stages of saving a snapshot, in order. Only one snapshot is being saved at a time.
#[derive(Debug)]
enum SaveState {
    /// No snapshot exists. The next is taken when it is due, between two apply jobs.
    None,
    /// The snapshot is taken, but the log is not synced up to its index. The state file will point
    /// to values in the log, so it must not reach the disk before they do (rule R60).
    WaitingForSync(Box<SaveJob>),
    /// The caller is saving the snapshot, and removing the files that it replaces.
    Saving(SnapshotPurpose),
}

/// A request for a snapshot that frees space.
#[derive(Clone, Copy, Debug)]
struct GcRequest {
    purpose: SnapshotPurpose,
    /// The snapshot must free what was compacted up to here. Later compactions do not delay it.
    compacted: Revision,
}

/// Identifies a state by its index and the generation of its files.
type StateFingerprint = (Index, Option<Generation>);

fn fingerprint_of(state: &State) -> StateFingerprint {
    (state.index, state.keys.generation())
}

/// Schedules this member's own snapshots, and tracks the one that is being saved.
#[derive(Debug)]
pub struct Snapshotter {
    save_state: SaveState,
    /// The entries that were applied since the last snapshot was taken.
    log_growth: LogGrowth,
    /// The state's running total of values without a location, when the last snapshot was taken.
    memory_only_bytes: u64,
    gc_request: Option<GcRequest>,
    /// Whether repaired values wait for a garbage collection to write them to disk.
    is_storing_repair: bool,
    /// The state at the last garbage collection, unless that has failed. Another collection of the
    /// same state would achieve nothing.
    last_cleaned_state: Option<StateFingerprint>,
    /// No requested snapshot is taken before this time.
    paused_until: Micros,
    /// The pause after the next failure.
    next_pause: Micros,
    /// The result of the last defragmentation.
    defragmentation_result: Result<(), Error>,
}

/// Whether the compaction at `revision` has ended, and no later one is still being swept.
///
/// A compaction drops versions from memory in steps (`state/keys/compaction.rs`). A snapshot keeps
/// the file of every version that is still there, so an earlier one would not free them.
fn is_swept(keys: &Keys, revision: Revision) -> bool {
    keys.history_from() >= revision && !keys.needs_sweep()
}

/// Whether the data directory plus `kept_bytes` is larger than this `percent` of the store's size
/// plus the allowed overhead.
fn exceeds_size_bound(state: &State, percent: u64, kept_bytes: u64) -> bool {
    let Some(files) = state.keys.files() else { return false };
    let limit = state.size() * percent / 100 + SLACK_SEGMENTS * files.segment_bytes() as u64;
    files.space().directory_bytes() + kept_bytes > limit
}

impl Snapshotter {
    /// Starts after the member has `replayed` these entries behind its state file. They count
    /// towards the next snapshot.
    pub fn new(replayed: LogGrowth) -> Snapshotter {
        Snapshotter {
            save_state: SaveState::None,
            log_growth: replayed,
            memory_only_bytes: 0,
            gc_request: None,
            is_storing_repair: false,
            last_cleaned_state: None,
            paused_until: Micros(0),
            next_pause: SHORTEST_PAUSE + SHORTEST_PAUSE,
            defragmentation_result: Ok(()),
        }
    }

    /// Counts entries that were added to the state.
    pub fn count_applied(&mut self, entries: &[Entry]) {
        self.log_growth.add(entries);
    }

    /// An operator asks for a snapshot that frees all that `keys` has compacted by now.
    pub fn request_defragmentation(&mut self, keys: &Keys) {
        self.gc_request =
            Some(GcRequest { purpose: SnapshotPurpose::Defragment, compacted: keys.compacted() });
        self.paused_until = Micros(0);
    }

    /// Requests a garbage collection that writes the repaired values, and replaces the damaged
    /// files.
    pub fn request_repair(&mut self, keys: &Keys) {
        self.is_storing_repair = true;
        self.request_garbage_collection(keys);
    }

    /// Whether the garbage collection after a repair is still running. It can take several
    /// snapshots.
    pub const fn is_storing_repair(&self) -> bool {
        self.is_storing_repair
    }

    /// Whether a save has failed, so that the next must wait longer than usual.
    pub fn is_backing_off(&self, now: Micros) -> bool {
        self.paused_until > now + SHORTEST_PAUSE
    }

    /// Lets a requested save begin at once, even if the last save has failed.
    pub const fn end_pause(&mut self) {
        self.paused_until = Micros(0);
    }

    /// Requests a garbage collection, unless a snapshot is already requested or being saved.
    fn request_garbage_collection(&mut self, keys: &Keys) {
        if self.gc_request.is_none() && matches!(self.save_state, SaveState::None) {
            self.gc_request = Some(GcRequest {
                purpose: SnapshotPurpose::CollectGarbage,
                compacted: keys.compacted(),
            });
        }
    }

    /// Requests a garbage collection if the data directory is too large for `state`. The size is
    /// measured, so it does not matter how the garbage came about.
    pub fn check_directory(&mut self, state: &State) {
        if self.last_cleaned_state != Some(fingerprint_of(state))
            && exceeds_size_bound(state, 200, 0)
        {
            self.request_garbage_collection(&state.keys);
        }
    }

    /// Records that the data directory has new files which the state may never use. So another
    /// garbage collection can free space, even if the state stays the same.
    pub const fn on_files_added(&mut self) {
        self.last_cleaned_state = None;
    }

    /// The result of the last defragmentation. `None` while one is requested or in progress.
    pub fn defragmentation_result(&self) -> Option<Result<(), Error>> {
        let purposes = [self.gc_request.map(|request| request.purpose), self.purpose()];
        let is_pending = purposes.contains(&Some(SnapshotPurpose::Defragment));
        if is_pending { None } else { Some(self.defragmentation_result) }
    }

    fn purpose(&self) -> Option<SnapshotPurpose> {
        match &self.save_state {
            SaveState::None => None,
            SaveState::WaitingForSync(job) => Some(job.purpose),
            SaveState::Saving(purpose) => Some(*purpose),
        }
    }

    pub const fn is_waiting_for_sync(&self) -> bool {
        matches!(self.save_state, SaveState::WaitingForSync(_))
    }

    /// When a request stops waiting for the end of a pause.
    pub fn deadline(&self, now: Micros) -> Micros {
        let is_paused = self.gc_request.is_some() && now < self.paused_until;
        if is_paused { self.paused_until } else { Micros::NEVER }
    }

    /// Why a snapshot of `state` is due, if one is. An idle member without garbage in its directory
    /// takes none.
    pub fn snapshot_reason(
        &self,
        now: Micros,
        state: &State,
        settings: &Settings,
    ) -> Option<SnapshotPurpose> {
        // No snapshot is taken at index 0, because state files are named by their index, and 0
        // means that there is none.
        if !matches!(self.save_state, SaveState::None) || state.index == 0 {
            return None;
        }

        let keys = &state.keys;
        if let Some(request) = self.gc_request
            && now >= self.paused_until
            && is_swept(keys, request.compacted)
        {
            return Some(request.purpose);
        }

        let state_file_bytes = keys.state_file_bytes() + state.leases.len() as u64 * LEASE_BYTES;

        // The next start would replay too many bytes. Values that wait in memory for a snapshot
        // count too, or small puts with `ignore_value` could fill the memory.
        let memory_only_bytes = keys.values().total_memory_only_bytes() - self.memory_only_bytes;
        let new_bytes = self.log_growth.bytes + memory_only_bytes;
        let has_large_log = new_bytes >= settings.snapshot_bytes.max(state_file_bytes);

        // The next start would replay too many entries, and a snapshot is cheap.
        let has_many_entries = self.log_growth.entries >= settings.snapshot_entries.max(1);
        let is_cheap = state_file_bytes <= new_bytes + CHEAP_SNAPSHOT_BYTES;
        (has_large_log || (has_many_entries && is_cheap)).then_some(SnapshotPurpose::ShortenLog)
    }

    /// Keeps a snapshot that was just taken, until the log is synced up to it.
    pub fn on_taken(&mut self, snapshot: Snapshot, purpose: SnapshotPurpose) {
        assert!(
            matches!(self.save_state, SaveState::None),
            "two snapshots are on their way to the disk"
        );

        self.reset_growth(&snapshot.state.keys);
        if purpose != SnapshotPurpose::ShortenLog {
            self.gc_request = None;
            self.last_cleaned_state = Some(fingerprint_of(&snapshot.state));
        }
        self.save_state = SaveState::WaitingForSync(Box::new(SaveJob { snapshot, purpose }));
    }

    /// Returns the snapshot for saving, once the log is synced up to it. `synced` is the last
    /// synced index, if the term and the vote are synced too.
    pub fn begin_save(&mut self, synced: Option<Index>) -> Option<Box<SaveJob>> {
        let SaveState::WaitingForSync(job) = &self.save_state else { return None };
        let is_synced = synced.is_some_and(|synced| synced >= job.snapshot.state.index);
        if !is_synced {
            return None;
        }

        let saving = SaveState::Saving(job.purpose);
        match std::mem::replace(&mut self.save_state, saving) {
            SaveState::WaitingForSync(job) => Some(job),
            SaveState::None | SaveState::Saving(_) => unreachable!("the stage was just checked"),
        }
    }

    /// The save has ended, and so has the `removal` of its unused files. `state` is the current
    /// one.
    pub fn end_save(
        &mut self,
        now: Micros,
        state: &State,
        result: SaveResult,
        removal: RemovalResult,
    ) {
        let SaveState::Saving(purpose) = std::mem::replace(&mut self.save_state, SaveState::None)
        else {
            unreachable!("only a save that has begun can end")
        };

        // Copying more while the old files stay would only fill the disk.
        if result == SaveResult::MoreToFree && removal != RemovalResult::RetainedByView {
            return self.request_again(
                purpose.max(SnapshotPurpose::CollectGarbage),
                state.keys.history_from(),
            );
        }

        self.is_storing_repair = false;
        if purpose == SnapshotPurpose::Defragment {
            self.defragmentation_result = defragmentation_result(state, result, removal);
        }
        self.pause_after(now, purpose, result);
    }

    /// Decides how long the next requested snapshot waits, after a save with this `result`.
    fn pause_after(&mut self, now: Micros, purpose: SnapshotPurpose, result: SaveResult) {
        let pause = if result == SaveResult::Done {
            self.next_pause = SHORTEST_PAUSE + SHORTEST_PAUSE;
            SHORTEST_PAUSE
        } else {
            self.last_cleaned_state = None;
            let pause = self.next_pause;
            self.next_pause = (pause + pause).min(LONGEST_PAUSE);
            pause
        };

        if purpose == SnapshotPurpose::ShortenLog && result == SaveResult::Done {
            // Never extend the pause here, or frequent snapshots would postpone garbage collection
            // for ever.
            self.paused_until = self.paused_until.min(now + pause);
        } else if self.defragmentation_result().is_some() {
            // Pause only if no defragmentation is in progress, because an operator would be waiting
            // for that.
            self.paused_until = now + pause;
        }
    }

    /// Asks for another snapshot at once.
    fn request_again(&mut self, purpose: SnapshotPurpose, compacted: Revision) {
        let other = self.gc_request.filter(|other| other.purpose >= purpose);
        self.gc_request = Some(other.unwrap_or(GcRequest { purpose, compacted }));
        self.paused_until = Micros(0);
    }

    /// Handles the replacement of this member's state by another member's snapshot with these
    /// `keys`. A snapshot that is being saved just runs to its end.
    pub fn on_snapshot_installed(&mut self, keys: &Keys) {
        // The log may never be synced up to a snapshot of the old state.
        if let SaveState::WaitingForSync(job) = &self.save_state {
            if job.purpose != SnapshotPurpose::ShortenLog {
                self.request_again(job.purpose, keys.history_from());
            }
            self.save_state = SaveState::None;
        }

        self.reset_growth(keys);
    }

    /// Requests a snapshot of a state that has replaced this member's state, and that no write of
    /// the log saves.
    pub fn request_soon(&mut self, keys: &Keys) {
        self.request_again(SnapshotPurpose::CollectGarbage, keys.history_from());
    }

    /// Resets the counters that trigger the next snapshot, after a snapshot with these `keys`.
    fn reset_growth(&mut self, keys: &Keys) {
        self.log_growth = LogGrowth::default();
        self.memory_only_bytes = keys.values().total_memory_only_bytes();
    }
}

/// The result that an operator gets for a defragmentation, from its last snapshot.
fn defragmentation_result(
    state: &State,
    result: SaveResult,
    removal: RemovalResult,
) -> Result<(), Error> {
    match (result, removal) {
        (SaveResult::Failed, _) => Err(Error::CleanUpFailed),
        (_, RemovalResult::RetainedByView) => Err(Error::FilesInUse),
        (_, RemovalResult::Pinned { bytes }) if exceeds_size_bound(state, 120, bytes) => {
            Err(Error::FilesInUse)
        }
        (SaveResult::NoSpace, _) => Err(Error::NoRoomToCleanUp),
        (SaveResult::Done | SaveResult::MoreToFree, _) => Ok(()),
    }
}

#[test]
fn r65_frequent_snapshots_do_not_put_a_clean_up_off() {
    let state = State { index: 1, ..State::new(Default::default()) };
    let mut snapshotter = Snapshotter::new(LogGrowth::default());
    snapshotter.request_garbage_collection(&state.keys);
    snapshotter.save_state = SaveState::Saving(SnapshotPurpose::ShortenLog);
    let now = Micros::from_seconds(5);
    snapshotter.end_save(now, &state, SaveResult::Done, RemovalResult::Done);
    let settings = Settings::new(crate::control::Goals::FAILOVER);
    assert_eq!(
        snapshotter.snapshot_reason(now, &state, &settings),
        Some(SnapshotPurpose::CollectGarbage)
    );
}
