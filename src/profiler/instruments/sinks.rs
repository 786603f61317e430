//! The path of a running member's records: to its record file, its black box and its metrics.

use std::fmt::Display;
use std::fs;
use std::path::Path;

use laconic_records::archive::{FileHeader, RecordFile, RecordFileError};
use laconic_records::{Membership, Record, Sink, Work};
use laconic_util::private;

use crate::recorder::{BlackBox, BoxHeader};

/// A file that a member writes its records to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Output {
    /// `records/ID.bin`, with all records.
    Records,
    /// `ID.box`, with the latest records.
    BlackBox,
}

/// Passes each record to the files and to the metrics `M`. A broken instrument must not stop a
/// member, so a file that fails is reported once and then left out.
pub struct Sinks<M> {
    /// The fold into counters and histograms.
    pub metrics: M,
    records: Option<RecordFile>,
    black_box: Option<BlackBox>,
    lacks_records: bool,
    warn: fn(Output, &dyn Display),
}

impl<M> Sinks<M> {
    /// Creates the files of `members.me()` in the directories that are given. `warn` reports a
    /// failure.
    pub fn open(
        out: Option<&Path>,
        boxes: Option<&Path>,
        members: &Membership,
        clock_start_us: u64,
        metrics: M,
        warn: fn(Output, &dyn Display),
    ) -> Sinks<M> {
        let (source, id) = (members.me(), members.address(members.me()));

        let records = out.and_then(|out| {
            let directory = out.join("records");
            let header = FileHeader { source, clock_start_us };
            let file = match fs::create_dir_all(&directory) {
                Ok(()) => RecordFile::create(&directory.join(format!("{id}.bin")), header),
                Err(source) => Err(RecordFileError::Io { path: directory.clone(), source }),
            };
            private::restrict(&directory, "bin");
            file.inspect_err(|error| warn(Output::Records, error)).ok()
        });

        let black_box = boxes.and_then(|directory| {
            private::restrict(directory, "box");
            let header = BoxHeader { source, replicas: members.count() as u8, clock_start_us };
            let file = BlackBox::create(&directory.join(format!("{id}.box")), header);
            file.inspect_err(|error| warn(Output::BlackBox, error)).ok()
        });

        let lacks_records = out.is_some() && records.is_none();
        Sinks { metrics, records, black_box, lacks_records, warn }
    }

    /// Writes out the buffered records. Returns whether the record file, if wanted, is complete.
    pub fn flush(&mut self) -> bool {
        if let Some(records) = &mut self.records
            && let Err(error) = records.flush()
        {
            (self.warn)(Output::Records, &error);
            self.records = None;
            self.lacks_records = true;
        }
        !self.lacks_records
    }
}

impl<M: Sink> Sink for Sinks<M> {
    fn record(&mut self, record: &Record) {
        self.records.record(record);
        if self.records.as_ref().is_some_and(RecordFile::has_failed) {
            // The flush reports the failure, and drops the file.
            self.flush();
        }

        self.black_box.record(record);
        if let Some(error) = self.black_box.as_mut().and_then(BlackBox::failure) {
            (self.warn)(Output::BlackBox, &error);
            self.black_box = None;
        }

        self.metrics.record(record);
    }

    fn begin(&mut self, work: Work<'_>) {
        self.metrics.begin(work);
    }
}
