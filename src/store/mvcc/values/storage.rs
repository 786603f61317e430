//! Reads a state's values from disk. Every value is verified against its checksum (rule R61).

use std::fmt::Display;
use std::io;
use std::sync::Arc;

use super::damage::{DamageTracker, UnavailableReason, Urgency};
use super::files::ValueFiles;
use super::location::{FileId, ValueLocation};
use super::positions::LogPositions;
use super::retention::Generation;
use super::version::Version;
use crate::api::Bytes;

/// A function that fills a buffer from a file location: through the kernel's cache, or from the
/// device.
type ReadFn = fn(&ValueFiles, ValueLocation, &mut [u8]) -> io::Result<()>;

/// One read of several values takes at most this much.
const MAX_RUN_BYTES: u64 = 64 << 10;
/// The largest gap between two values that are read together. The gap is read too, and stays in
/// memory with the values.
const MAX_GAP_BYTES: u64 = 256;

/// How many of `versions` follow each other closely in one file, from `start` on. Also their bytes.
fn run_at(start: ValueLocation, versions: &[&Version]) -> (usize, u64) {
    let mut end = start.offset();
    let mut count = 0;
    for version in versions {
        let Some(location) = version.location().filter(|it| it.file() == start.file()) else {
            break;
        };
        let own_end = location.offset() + version.metadata().value_bytes;
        let is_close = (end..=end + MAX_GAP_BYTES).contains(&location.offset());
        if !is_close || own_end - start.offset() > MAX_RUN_BYTES {
            break;
        }
        end = own_end;
        count += 1;
    }
    (count, end - start.offset())
}

/// The files, log positions and damage records that a state needs to read its values from disk.
#[derive(Clone, Debug)]
pub struct ValueStorage {
    files: Arc<ValueFiles>,
    positions: Arc<LogPositions>,
    damage: Arc<DamageTracker>,
    /// While any clone of the state holds this, the files that it may read are not deleted.
    generation: Arc<Generation>,
}

impl ValueStorage {
    /// Creates the storage for a state that descends from no other.
    pub(super) fn new(files: &Arc<ValueFiles>) -> ValueStorage {
        ValueStorage {
            files: files.clone(),
            positions: Arc::default(),
            damage: Arc::default(),
            generation: files.begin_lineage(),
        }
    }

    pub const fn files(&self) -> &Arc<ValueFiles> {
        &self.files
    }

    /// Where the log must note its writes for this state and its successors.
    pub const fn positions(&self) -> &Arc<LogPositions> {
        &self.positions
    }

    pub fn damage(&self) -> &DamageTracker {
        &self.damage
    }

    pub fn generation(&self) -> Generation {
        *self.generation
    }

    /// The state has dropped versions. Its earlier clones may still read them, so it now belongs
    /// to a later generation than they do.
    pub(super) fn next_generation(&mut self) {
        self.generation = self.files.after_sweep(*self.generation);
    }

    /// Stops retaining files for this state's generation. Returns a handle that retains them until
    /// the caller drops it.
    pub fn untrack(&mut self) -> Arc<Generation> {
        let untracked = Arc::new(*self.generation);
        std::mem::replace(&mut self.generation, untracked)
    }

    /// This state takes the place of one with the storage `earlier`, and goes on with its log.
    pub fn continue_log_of(&mut self, earlier: &ValueStorage) {
        self.positions = earlier.positions.clone();
    }

    /// Reads the value of `version` for a waiting request. A failure starts the value's repair.
    pub fn read(&self, version: &Version) -> Result<Bytes, UnavailableReason> {
        self.read_checked(version, ValueFiles::read)
            .or_else(|finding| self.damage.report(version, finding, Urgency::Awaited))
    }

    /// Reads the values of the first few `versions` with one read, if they are adjacent on disk.
    /// Keys that were written in order are like that. Stops at any failure, which
    /// [`ValueStorage::read`] then finds again.
    pub fn read_run(&self, versions: &[&Version]) -> Vec<Bytes> {
        self.read_run_with(versions, ValueFiles::read)
    }

    fn read_run_with(&self, versions: &[&Version], read: ReadFn) -> Vec<Bytes> {
        let Some(start) = versions.first().and_then(|it| it.location()) else { return Vec::new() };
        let (count, bytes) = run_at(start, versions);
        if count < 2 {
            return Vec::new();
        }
        let mut run = vec![0; bytes as usize];
        if read(&self.files, start, &mut run).is_err() {
            return Vec::new();
        }
        let run = Bytes::from(run);
        let value_of = |version: &&Version| {
            // Garbage collection may have moved the value meanwhile. Then the checksum does not
            // match.
            let first = version.location()?.offset().checked_sub(start.offset())? as usize;
            let value = run.get(first..first + version.metadata().value_bytes as usize)?;
            version.has_value(value).then(|| run.slice_ref(value))
        };
        versions[..count].iter().map_while(value_of).collect()
    }

    /// The value of `version`, if the operating system has it in memory.
    pub fn read_cached(&self, version: &Version) -> Option<Bytes> {
        let mut value = vec![0; version.metadata().value_bytes as usize];
        let is_read = self.files.read_cached(version.location()?, &mut value);
        (is_read && version.has_value(&value)).then(|| value.into())
    }

    /// Reads `versions` from the device, and starts the repair of each that fails. A read of the
    /// device is slow, so neighbours share one.
    pub fn check_all(&self, mut versions: Vec<&Version>) {
        // Garbage collection may move a value at any time, so each location is looked up only once.
        versions.sort_by_cached_key(|version| version.location());
        let mut rest = &versions[..];
        while let Some(first) = rest.first() {
            let sound = self.read_run_with(rest, ValueFiles::read_device).len();
            rest[..sound].iter().for_each(|version| self.damage.on_verified(version));
            if sound == 0 {
                self.check(first);
            }
            rest = &rest[sound.max(1)..];
        }
    }

    fn check(&self, version: &Version) {
        if version.location().is_none() {
            return;
        }
        match self.read_checked(version, ValueFiles::read_device) {
            Ok(_) => self.damage.on_verified(version),
            Err(finding) => self.report(version, finding),
        }
    }

    /// Starts the repair of a value that nobody waits for. See [`DamageTracker::report`].
    pub fn report(&self, version: &Version, finding: Option<(FileId, String)>) {
        // The value itself is not needed here.
        let _ = self.damage.report(version, finding, Urgency::Background);
    }

    /// Describes the failure to read the value at `location`.
    pub fn describe_failure(
        &self,
        location: ValueLocation,
        error: &dyn Display,
    ) -> (FileId, String) {
        let path = self.files.volume().path_of(&location.file().name());
        let offset = location.offset();
        (location.file(), format!("{path}: cannot read the value at byte {offset}: {error}"))
    }

    /// Reads the value of `version` and verifies its checksum. The error is `None` if no file has
    /// the value.
    fn read_checked(
        &self,
        version: &Version,
        read: ReadFn,
    ) -> Result<Bytes, Option<(FileId, String)>> {
        let mut value = vec![0; version.metadata().value_bytes as usize];
        loop {
            let location = version.location().ok_or(None)?;
            let error = match read(&self.files, location, &mut value) {
                Ok(()) if version.has_value(&value) => return Ok(value.into()),
                Ok(()) => "it is damaged".to_owned(),
                Err(error) => error.to_string(),
            };
            // Garbage collection may have moved the value and deleted its old file since the
            // location was read. Then the next attempt finds it.
            let has_moved = version.location() != Some(location);
            if !has_moved {
                return Err(Some(self.describe_failure(location, &error)));
            }
        }
    }
}
