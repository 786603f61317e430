//! A replica's data directory, which lets it crash and restart.

use std::hash::{BuildHasher, RandomState};
use std::path::{Path, PathBuf};
use std::thread::{self, JoinHandle};

use laconic_raft::{Micros, Tuning, Unstored};
use laconic_records::{Membership, MonotonicClock};
use laconic_replica::{MAX_RECALLED, Replica};
use laconic_wal::{
    Directory, Opened, Owner, Room, SEGMENT_BYTES, Snapshot, Store, StoreError, Written, set_aside,
};

use super::instruments::Instruments;

/// The log is compacted when it has grown by this many entries, and by as many as the last
/// compaction left (rule R37).
const CLEANED_AFTER: u64 = 10_000;
/// The delay before a failed snapshot is retried.
const SNAPSHOT_AGAIN_AFTER: Micros = Micros::from_seconds(1);
/// The operator is warned when there is room for fewer segments than this, or when less than a
/// tenth of the disk is free.
const FEW_SEGMENTS: u64 = 4;

/// A thread that writes a snapshot and returns it with the result.
type Writing = JoinHandle<(Snapshot, Result<usize, StoreError>)>;

/// Where a replica keeps its data, and what it does if the data is lost.
#[derive(Clone, Copy, Debug)]
pub(super) struct Place<'a> {
    /// The parent of the replica's own directory.
    pub data: &'a Path,
    /// Whether it asks to be readmitted if its directory is empty, damaged or outdated.
    pub joins: bool,
    /// If its directory is outdated, its latest incarnation that another replica knows; otherwise
    /// 0.
    pub superseded: u32,
}

/// The replica's store in its directory.
pub(super) struct Disk {
    store: Store<Directory>,
    /// The snapshot being written in the background.
    writing: Option<Writing>,
    /// A snapshot that could not be written, and when to try again.
    unwritten: Option<(Micros, Snapshot)>,
    /// Whether the operator has been warned that the disk is nearly full.
    is_warned: bool,
}

/// The first incarnation number of a replica that rejoins with a new directory. It must exceed all
/// earlier ones, so it is large and random. If another replica knows a later incarnation, it
/// reports that (rule R43), and this function is called again with that number.
fn first_life(superseded: u32) -> u32 {
    /// Later than the incarnations of earlier versions, which counted from the seconds since 2026.
    const MIN: u32 = 1 << 28;
    let random = RandomState::new().hash_one("incarnation") as u32 % (1 << 24);
    superseded.max(MIN).saturating_add(1 + random)
}

/// The directory of the replica `members.me()` below `data`.
pub(super) fn directory_of(data: &Path, members: &Membership) -> PathBuf {
    data.join(members.address(members.me()).to_string())
}

/// Starts the replica `members.me()` from its directory. With a new directory it may ask to be
/// readmitted (rule R39). Without a `place` it keeps everything in memory.
///
/// # Errors
/// If the directory is in use, another replica's or damaged, or cannot be read or written.
pub(super) fn begin(
    members: Membership,
    tuning: Tuning,
    seed: u64,
    clock: &MonotonicClock,
    place: Option<Place<'_>>,
    instruments: &mut Instruments,
) -> Result<(Replica, Option<Disk>), StoreError> {
    let Some(place) = place else {
        return Ok((Replica::new(members, tuning, seed, clock.now()), None));
    };
    let directory = directory_of(place.data, &members);
    let mut files = Directory::take(&directory)?;
    if place.superseded > 0 {
        set_aside(&mut files)?;
    }
    // We hold the lock, so the directory's previous process has ended and makes no more promises
    // (rule R36).
    let now = clock.now();
    let id = RandomState::new().hash_one(1);
    let joins_in = place.joins.then(|| first_life(place.superseded));
    let open = |files| Store::open(files, &Owner::of(&members), (id, joins_in), SEGMENT_BYTES);
    let (store, opened) = match open(files) {
        Err(error) if error.is_loss() && place.joins => {
            let mut files = Directory::take(&directory)?;
            let aside = set_aside(&mut files)?;
            tracing::warn!("{error}; moved to {aside}: this replica asks the others for the log");
            open(files)?
        }
        opened => opened?,
    };
    let Opened { stored, life: incarnation, torn } = opened;
    if let Some((file, at)) = torn {
        tracing::warn!("{file}: dropped the incomplete write at byte {at}, as after a power loss");
    }
    let mut replica = Replica::restore(members, tuning, seed, now, (stored, incarnation));
    replica.check_disk(incarnation, seed, store.lives());
    replica.tell_begin(now, incarnation, instruments);
    Ok((replica, Some(Disk { store, writing: None, unwritten: None, is_warned: false })))
}

impl Disk {
    /// Writes and syncs `unstored`.
    ///
    /// # Errors
    /// If the write or sync fails. The disk's content is then unknown, so the replica must exit.
    pub fn store(
        &mut self,
        unstored: &Unstored,
        replica: &Replica,
        clock: &MonotonicClock,
    ) -> Result<Written, StoreError> {
        let began_at = clock.now();
        self.store.set_lives(replica.raft().lives());
        let bytes = self.store.write(unstored)?;
        self.store.sync()?;
        Ok(Written { bytes, took: clock.now().since(began_at) })
    }

    /// Replaces old segments with a snapshot, which a background thread writes. If that fails, the
    /// log keeps growing and the snapshot is retried.
    pub fn clean(&mut self, now: Micros, replica: &mut Replica) {
        match self.writing.take() {
            Some(writing) if !writing.is_finished() => self.writing = Some(writing),
            Some(writing) => {
                let ended = writing.join();
                let (snapshot, written) =
                    ended.unwrap_or_else(|panic| std::panic::resume_unwind(panic));
                if let Err(error) = written.and_then(|_| self.store.retire(&snapshot)) {
                    tracing::warn!("{error}: old segments are kept until a snapshot succeeds");
                    self.unwritten = Some((now + SNAPSHOT_AGAIN_AFTER, snapshot));
                }
            }
            None => self.writing = self.begin_snapshot(now, replica),
        }
    }

    fn begin_snapshot(&mut self, now: Micros, replica: &mut Replica) -> Option<Writing> {
        if self.unwritten.as_ref().is_some_and(|(again_at, _)| now < *again_at) {
            return None;
        }
        let unwritten = self.unwritten.take().map(|(_, snapshot)| snapshot);
        let snapshot = unwritten
            .or_else(|| self.store.snapshot(replica.clean_log(CLEANED_AFTER, MAX_RECALLED)?))?;
        // A snapshot that fills the disk, even briefly, could fail the log's next segment.
        let needed = (snapshot.bytes() + SEGMENT_BYTES) as u64;
        let directory = if self.check_space().is_some_and(|room| room.free < needed) {
            Err(format!("{}: too little disk space", self.store.files().name()))
        } else {
            self.store.files().beside().map_err(|error| error.to_string())
        };
        match directory {
            Ok(mut directory) => Some(thread::spawn(move || {
                let written = snapshot.write(&mut directory);
                (snapshot, written)
            })),
            Err(error) => {
                tracing::warn!("{error}: old segments are kept until a snapshot succeeds");
                self.unwritten = Some((now + SNAPSHOT_AGAIN_AFTER, snapshot));
                None
            }
        }
    }

    /// The disk's free space, if known. Warns once when it gets low.
    pub fn check_space(&mut self) -> Option<Room> {
        // A file system without a limit, such as ramfs, reports the size 0.
        let room = self.store.files().room().ok().filter(|room| room.size > 0)?;
        let least = FEW_SEGMENTS * SEGMENT_BYTES as u64;
        let is_low = room.free < least.max(room.size / 10);
        if is_low && !self.is_warned {
            let (directory, free) = (self.store.files().name(), room.free >> 20);
            tracing::warn!(
                "{directory}: the disk is nearly full: {free} MiB are free. A replica that cannot \
                 write exits"
            );
        }
        self.is_warned = is_low;
        Some(room)
    }
}
