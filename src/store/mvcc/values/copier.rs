//! Writes files of copies: values one after another, without framing. The versions have their
//! lengths and checksums.
//!
//! Saving a snapshot copies the values that are in no log entry, and those in files that are mostly
//! garbage. A snapshot from the leader and a restored backup arrive as copies too.

use std::io;
use std::sync::Arc;

use laconic_wal::Files;

use super::files::ValueFiles;
use super::location::{FileId, ValueLocation};
use super::version::Version;

/// The size of a file of copied values, in minimal segments.
const COPY_FILE_SEGMENTS: usize = 16;
/// Values are collected into writes of this size.
const WRITE_BYTES: usize = 256 << 10;

/// A file of copies that is not synced yet.
struct UnsyncedFile {
    id: FileId,
    /// How many bytes have been written to the file.
    written_bytes: usize,
    /// The bytes that are not written to the file yet.
    buffer: Vec<u8>,
    /// The versions that will point into this file once it is synced.
    moves: Vec<(Version, ValueLocation)>,
}

impl UnsyncedFile {
    const fn new(id: FileId) -> UnsyncedFile {
        UnsyncedFile { id, written_bytes: 0, buffer: Vec::new(), moves: Vec::new() }
    }

    const fn bytes(&self) -> usize {
        self.written_bytes + self.buffer.len()
    }

    fn write_buffer(&mut self, directory: &mut dyn Files) -> io::Result<()> {
        let name = self.id.name();
        if self.written_bytes == 0 {
            directory.create(&name, 0)?;
        }
        directory.write(&name, self.written_bytes, &self.buffer)?;
        self.written_bytes += self.buffer.len();
        self.buffer.clear();
        Ok(())
    }
}

/// Copies values into new files. If the copier is dropped, it deletes the file that it has not
/// finished.
pub struct ValueCopier {
    files: Arc<ValueFiles>,
    directory: Box<dyn Files>,
    current_file: Option<UnsyncedFile>,
    synced_files: Vec<FileId>,
}

impl ValueCopier {
    pub fn new(files: &Arc<ValueFiles>) -> io::Result<ValueCopier> {
        let directory = files.volume().files()?;
        Ok(ValueCopier {
            files: files.clone(),
            directory,
            current_file: None,
            synced_files: Vec::new(),
        })
    }

    /// Adds the `value` that these `versions` share. They point to the copy when its file is
    /// finished.
    pub fn add<'a>(
        &mut self,
        versions: impl IntoIterator<Item = &'a Version>,
        value: &[u8],
    ) -> io::Result<()> {
        let file = match &mut self.current_file {
            Some(file) => file,
            None => self.current_file.insert(UnsyncedFile::new(self.files.next_copy_file()?)),
        };
        let location = ValueLocation::new(file.id, file.bytes());
        file.moves.extend(versions.into_iter().map(|version| (version.clone(), location)));
        file.buffer.extend(value);
        if file.bytes() >= COPY_FILE_SEGMENTS * self.files.segment_bytes() {
            self.finish_file()
        } else if file.buffer.len() >= WRITE_BYTES {
            file.write_buffer(&mut *self.directory)
        } else {
            Ok(())
        }
    }

    /// Syncs the file in progress. Only then do its versions point to it, so that no state file
    /// can name a copy that a power loss would destroy (rule R60).
    pub fn finish_file(&mut self) -> io::Result<()> {
        let Some(file) = &mut self.current_file else { return Ok(()) };
        file.write_buffer(&mut *self.directory)?;
        self.directory.sync(&file.id.name())?;
        self.directory.sync_folder()?;
        // Open the file before any version points to it. If it was deleted from outside, this
        // fails, and the versions keep their old locations (rule R89).
        self.files.get_or_open(file.id)?;
        for (version, location) in &file.moves {
            version.move_to(*location);
        }
        self.files.space().count_added(file.written_bytes as u64);
        self.synced_files.push(file.id);
        self.current_file = None;
        Ok(())
    }

    /// The files that are synced.
    pub fn synced_files(&self) -> &[FileId] {
        &self.synced_files
    }

    /// Deletes the finished files too. The versions that point to them must not be used any more.
    pub fn discard(self) {
        for file in &self.synced_files {
            // After a failure the file is unused, so the next snapshot or start deletes it.
            let _ = self.files.remove(*file);
        }
    }
}

impl Drop for ValueCopier {
    fn drop(&mut self) {
        // Delete the unfinished file. The copying may have failed for lack of disk space, which the
        // log needs too.
        if let Some(file) = &self.current_file {
            let _ = self.files.remove(file.id);
        }
    }
}
