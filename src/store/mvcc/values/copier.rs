//! Writes values into new files, one after another and without framing.

use std::io;
use std::sync::Arc;

use laconic_wal::Files;

use super::vault::Vault;
use super::version::{FileId, Place, Version};

/// A file of copies is as large as this many of the smallest segments.
const FILE_SEGMENTS: usize = 16;
const WRITE_BYTES: usize = 256 << 10;

pub struct Copier {
    vault: Arc<Vault>,
    files: Box<dyn Files>,
    /// The file in progress, how much of it is written, and what follows.
    file: Option<FileId>,
    written: usize,
    buffer: Vec<u8>,
    /// The versions that move when that file is synced.
    moves: Vec<(Version, Place)>,
    /// The finished files.
    pub finished: Vec<FileId>,
}

impl Copier {
    pub fn new(vault: &Arc<Vault>) -> io::Result<Copier> {
        let (files, (file, written, buffer, moves, finished)) =
            (vault.volume.files()?, Default::default());
        Ok(Copier { vault: vault.clone(), files, file, written, buffer, moves, finished })
    }

    pub fn add(&mut self, version: &Version, value: &[u8]) -> io::Result<()> {
        let file = *self.file.get_or_insert_with(|| self.vault.next_copies());
        let at = self.written + self.buffer.len();
        self.moves.push((version.clone(), Place::new(file, at)));
        self.buffer.extend(value);
        if at + value.len() >= FILE_SEGMENTS * self.vault.segment_bytes {
            self.finish_file()
        } else if self.buffer.len() >= WRITE_BYTES {
            self.write(&file.name())
        } else {
            Ok(())
        }
    }

    fn write(&mut self, name: &str) -> io::Result<()> {
        if self.written == 0 {
            self.files.create(name, 0)?;
        }
        self.files.write(name, self.written, &self.buffer)?;
        self.written += self.buffer.len();
        self.buffer.clear();
        Ok(())
    }

    /// Syncs the file in progress. Only then do its versions point to it (rule R60).
    pub fn finish_file(&mut self) -> io::Result<()> {
        let Some(file) = self.file else { return Ok(()) };
        self.write(&file.name())?;
        self.files.sync(&file.name())?;
        self.files.sync_folder()?;
        self.moves.drain(..).for_each(|(version, place)| version.move_to(place));
        self.finished.push(file);
        (self.file, self.written) = (None, 0);
        Ok(())
    }

    /// Removes the finished files too, because nothing will use them.
    pub fn discard(&mut self) {
        self.finished.drain(..).for_each(|file| drop(self.vault.remove(file)));
    }
}

impl Drop for Copier {
    fn drop(&mut self) {
        // The log may need the space.
        let _ = self.file.map(|file| self.vault.remove(file));
    }
}
