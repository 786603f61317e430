//! The record files of a real run: where they are, and their records on the run's clock.

use std::path::{Path, PathBuf};

use laconic_records::archive::{FileHeader, RecordFile, RecordFileError, RunRecords};
use laconic_records::{MonotonicClock, Record, SIMULATOR};

use crate::directory::scratch;

/// The directory for the replicas' black boxes, within a run's directory.
pub(super) const BOXES: &str = "boxes";

/// The directory with the records of a run.
pub(super) struct Recordings {
    directory: PathBuf,
    _scratch: Option<tempfile::TempDir>,
}

impl Recordings {
    /// In `out`, or else in a new empty directory. The caller makes sure that `out` holds no other
    /// run ([`crate::directory`]).
    pub fn prepare(out: Option<&Path>) -> Result<Recordings, RecordFileError> {
        let scratch = out.is_none().then(scratch).transpose();
        let scratch =
            scratch.map_err(|source| RecordFileError::Io { path: std::env::temp_dir(), source })?;
        let directory = scratch.as_ref().map(|scratch| scratch.path().to_owned());
        let directory = directory.unwrap_or_else(|| out.unwrap_or(Path::new(".")).to_owned());
        let recordings = Recordings { directory, _scratch: scratch };
        let records = recordings.directory.join("records");
        std::fs::create_dir_all(&records)
            .map_err(|source| RecordFileError::Io { path: records, source })?;
        Ok(recordings)
    }

    /// The directory that replicas get as `LACONIC_OUT`.
    pub fn directory(&self) -> &Path {
        &self.directory
    }

    /// Creates the simulator's own record file.
    pub fn create_simulators(&self, clock: &MonotonicClock) -> Result<RecordFile, RecordFileError> {
        let header = FileHeader { source: SIMULATOR, clock_start_us: clock.start_us() };
        RecordFile::create(&self.directory.join("simulator.bin"), header)
    }

    /// All records in order of time. Time 0 is when the run began; earlier records are at 0. A
    /// replica that wrote no file, for example because it never started, has no records.
    pub fn read(&self) -> Result<Vec<Record>, RecordFileError> {
        Ok(RunRecords::open(&self.directory)?.collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_run_without_a_directory_leaves_nothing() {
        let out = tempfile::tempdir().unwrap();
        drop(Recordings::prepare(Some(out.path())).unwrap());
        assert!(out.path().join("records").exists());
        let recordings = Recordings::prepare(None).unwrap();
        let directory = recordings.directory().to_owned();
        assert!(directory.join("records").exists());
        drop(recordings);
        assert!(!directory.exists());
    }
}
