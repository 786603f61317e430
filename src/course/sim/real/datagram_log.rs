//! Logs a foreign program's datagrams, so that its messages can be explained.

use std::fs::File;
use std::io::{BufWriter, Write};
use std::path::Path;

use laconic_raft::{Member, Micros};
use laconic_records::Fate;
use laconic_records::archive::{RecordFileError, datagram};

/// The size limit of the log. A program that floods the network only repeats itself.
const MAX_BYTES: usize = 256 << 20;

/// The file that datagrams are written to.
#[derive(Default)]
pub(super) struct DatagramLog {
    file: Option<BufWriter<File>>,
    written: usize,
}

impl DatagramLog {
    /// In the run's `directory`.
    pub fn create(directory: &Path) -> Result<DatagramLog, RecordFileError> {
        let path = directory.join(datagram::FILE);
        let file = File::create(&path).map_err(|source| RecordFileError::Io { path, source })?;
        Ok(DatagramLog { file: Some(BufWriter::with_capacity(1 << 18, file)), written: 0 })
    }

    /// Logs a datagram from `from`, or from a client. Logging stops at the size limit or after an
    /// error; the run continues.
    pub fn keep(&mut self, at: Micros, from: Option<Member>, to: &[(Member, Fate)], bytes: &[u8]) {
        let Some(file) = &mut self.file else {
            return;
        };
        let line = datagram::line(at, from, to, bytes);
        self.written += line.len();
        if self.written > MAX_BYTES || file.write_all(line.as_bytes()).is_err() {
            self.file = None;
        }
    }

    /// Writes out what is buffered.
    pub fn flush(&mut self) {
        if let Some(file) = &mut self.file {
            // The reader of the file reports missing data.
            let _ = file.flush();
        }
    }
}
