//! Writes a store's batches with their parity, and begins its next segment.

use std::io;
use std::sync::Arc;

use laconic_raft::{Index, Unstored};

use super::batch::{self, Batch};
use super::names::SEGMENT;
use super::segment::{self, Header};
use super::{Files, Store, StoreError, parity, torn};

impl<F: Files> Store<F> {
    /// Writes a batch. It is stored when [`Store::sync`] has returned. Returns its length in bytes.
    ///
    /// # Errors
    /// Any I/O error. Then this store must not be used again.
    pub fn write(&mut self, unstored: &Unstored) -> Result<usize, StoreError> {
        let is_protected = !self.is_unsynced || self.parity.is_none();
        assert!(is_protected, "a power loss could ruin both parity pages (rule R78)");
        self.update_term_file(unstored)?;
        let mut encoded = std::mem::take(&mut self.encoded);
        let mut checksum = self.encode(unstored, false, &mut encoded);
        let is_of_earlier_version = self.header.page != self.page_for_parity();
        if encoded.len() > self.room_in_segment() || is_of_earlier_version {
            self.begin_segment(encoded.len())?;
            checksum = self.encode(unstored, false, &mut encoded);
        }
        let mut written = self.append(&encoded);
        if self.was_deleted(&written) {
            self.begin_segment(encoded.len())?;
            checksum = self.encode(unstored, false, &mut encoded);
            written = self.append(&encoded);
        }
        written?;
        self.is_unsynced = true;
        self.note(unstored);
        let after = unstored.after + unstored.entries.len() as Index;
        self.state = Unstored { after, entries: Arc::default(), ..unstored.clone() };
        self.written_incarnations.clone_from(&self.incarnations);
        let bytes = encoded.len();
        self.last = (self.header.segment, self.end);
        self.encoded = encoded;
        self.before = checksum;
        self.end += bytes;
        self.number += 1;
        Ok(bytes)
    }

    fn append(&mut self, batch: &[u8]) -> Result<(), StoreError> {
        let name = SEGMENT.name(self.header.segment);
        assert!(self.end + batch.len() <= self.size, "a batch ends behind its segment");
        self.files.append(&name, self.end, batch).map_err(|source| self.failed(&name, source))?;
        self.write_parity(&name, batch)
    }

    /// Writes the parity that includes `batch`, the next one of the current segment `name`.
    fn write_parity(&mut self, name: &str, batch: &[u8]) -> Result<(), StoreError> {
        let Some(parity) = &mut self.parity else { return Ok(()) };
        parity.add(self.end, batch);
        let at = parity::page_of(self.number, self.header.page).start;
        self.files.write_page(name, at, parity.bytes()).map_err(|source| self.failed(name, source))
    }

    /// What the header of a new segment states as its page.
    pub(super) fn page_for_parity(&self) -> usize {
        if self.keeps_segments { self.files.page_bytes() } else { 0 }
    }

    /// Whether a write has failed because its segment was deleted, and the log can go on in the
    /// next. The lost entries are still in memory, and the next snapshot or start deals with them.
    fn was_deleted(&self, written: &Result<(), StoreError>) -> bool {
        let Err(StoreError::System { source, .. }) = written else { return false };
        self.keeps_segments && source.kind() == io::ErrorKind::NotFound
    }

    /// Encodes the next batch and returns its checksum. Incarnations are included when they change,
    /// and in each segment's first batch because earlier segments are removed eventually.
    fn encode(&self, unstored: &Unstored, closes: bool, encoded: &mut Vec<u8>) -> u64 {
        let is_first = self.end == self.header.first_batch();
        let is_needed = is_first || (!closes && self.incarnations != self.written_incarnations);
        let incarnations = if closes { &self.written_incarnations } else { &self.incarnations };
        let incarnations = if is_needed { incarnations.clone() } else { Arc::default() };
        let incarnation = self.incarnation;
        let number = self.number;
        let before = self.before;
        let batch = Batch {
            incarnation,
            number,
            before,
            unstored: unstored.clone(),
            incarnations,
            closes,
            extension: self.extension.filter(|_| !closes),
            checksum: 0,
        };
        batch.encode(self.header.id, encoded, |bytes| torn::state_zeros(bytes, self.end))
    }

    /// Syncs the written batches to disk.
    ///
    /// # Errors
    /// Any I/O error. Then this store must not be used again.
    pub fn sync(&mut self) -> Result<(), StoreError> {
        self.is_unsynced = false;
        self.sync_segment(self.header.segment)
    }

    pub(super) fn sync_segment(&mut self, segment: u64) -> Result<(), StoreError> {
        let name = SEGMENT.name(segment);
        self.files.sync(&name).map_err(|source| self.failed(&name, source))
    }

    /// Makes the next segment, with room for a batch of `bytes`, and then closes the current one,
    /// if there is one with room for that.
    pub(super) fn begin_segment(&mut self, bytes: usize) -> Result<(), StoreError> {
        let mut closing = Vec::new();
        let mut first = (self.number, self.before);
        if self.end + batch::CLOSING_BYTES <= self.size {
            first = (self.number + 1, self.encode(&self.state, true, &mut closing));
        }
        let page = self.page_for_parity();
        let besides = segment::first_batch(page) + batch::incarnations_bytes(&self.incarnations);
        let least = besides + bytes + batch::CLOSING_BYTES;
        let size = self.segment_bytes.max(least).next_multiple_of(page.max(1));
        let segment = self.header.segment + 1;
        let header = Header { segment, first, size: size as u32, page, ..self.header.clone() };
        let name = SEGMENT.name(segment);
        let made = self.files.create(&name, size).and_then(|()| {
            self.files.write(&name, 0, &header.encode_front())?;
            self.files.sync(&name)?;
            self.files.sync_folder()
        });
        made.map_err(|source| self.failed(&name, source))?;
        if !closing.is_empty() {
            let closed = self.close_segment(&closing);
            if !self.was_deleted(&closed) {
                closed?;
            }
        }
        (self.number, self.before) = first;
        self.enter_segment(header, size);
        Ok(())
    }

    fn close_segment(&mut self, closing: &[u8]) -> Result<(), StoreError> {
        self.overwrite(self.header.segment, self.end, closing)?;
        self.write_parity(&SEGMENT.name(self.header.segment), closing)?;
        self.sync()
    }

    /// Makes the segment with this `header` and `size` the current one.
    pub(super) fn enter_segment(&mut self, header: Header, size: usize) {
        self.size = size;
        self.end = header.first_batch();
        self.parity = header.parity();
        self.segments.push((header.segment, 0));
        self.header = header;
    }
}
