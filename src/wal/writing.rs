//! Writes a store's batches with their parity, and begins its next segment.

use std::io;
use std::sync::Arc;

use laconic_raft::{Index, Unstored};

use super::batch::{self, Batch};
use super::names::SEGMENT;
use super::segment::{self, Header};
use super::{Files, Store, StoreError, parity, torn};

/// Makes the segment with this `header` durable, without any batch.
fn create(files: &mut dyn Files, header: &Header) -> io::Result<()> {
    files.create_synced(&SEGMENT.name(header.segment), header.size as usize, &header.encode_front())
}

fn is_full_disk(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded)
}

impl<F: Files> Store<F> {
    /// Writes a batch. It is stored when [`Store::sync`] has returned. Returns its length in bytes.
    ///
    /// # Errors
    /// Any I/O error. Then this store must not be used again.
    pub fn write(&mut self, unstored: &Unstored) -> Result<usize, StoreError> {
        let is_protected = !self.is_unsynced || self.parity.is_none();
        assert!(is_protected, "a power loss could ruin both parity pages (rule R78)");
        self.update_term_file(unstored)?;

        // A batch's bytes depend on its place in the log, so a new segment needs a new encoding.
        let mut encoded = std::mem::take(&mut self.last_batch_bytes);
        let mut checksum = self.encode(unstored, false, &mut encoded);
        let is_of_earlier_version = self.header.parity_page_bytes != self.page_for_parity();
        let is_full = encoded.len() > self.room_in_segment() || self.prepared_segment.is_some();
        if is_full || is_of_earlier_version {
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
        self.track_last_index(unstored);
        let after = unstored.after + unstored.entries.len() as Index;
        self.state = Unstored { after, entries: Arc::default(), ..unstored.clone() };
        self.written_incarnations.clone_from(&self.incarnations);

        // The next batch follows this one, and contains its checksum.
        let bytes = encoded.len();
        self.last_batch_at = (self.header.segment, self.end);
        self.last_batch_bytes = encoded;
        self.previous_checksum = checksum;
        self.end += bytes;
        self.next_batch_number += 1;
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

        let at = parity::page_of(self.next_batch_number, self.header.parity_page_bytes).start;
        self.files.write_page(name, at, parity.bytes()).map_err(|source| self.failed(name, source))
    }

    /// The page size for the parity of a new segment, or 0 if it gets no parity.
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

        let batch = Batch {
            incarnation: self.incarnation,
            number: self.next_batch_number,
            previous_checksum: self.previous_checksum,
            unstored: unstored.clone(),
            incarnations,
            closes_segment: closes,
            extension: if closes { None } else { self.extension },
            checksum: 0,
        };
        batch.encode(self.header.id, encoded, |bytes| torn::write_zero_count(bytes, self.end))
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

    /// Syncs the last batch, and makes the next segment at the same time. The next write then only
    /// has to close the current segment. On a full disk, that write makes the segment itself.
    ///
    /// # Errors
    /// Any other I/O error. Then this store must not be used again.
    pub fn sync_and_prepare(&mut self) -> Result<(), StoreError> {
        let (next, _) = self.next_segment(0);
        let name = SEGMENT.name(self.header.segment);

        self.is_unsynced = false;
        let synced = self.files.sync_during(&name, &|files| create(files, &next));
        match synced.map_err(|source| self.failed(&name, source))? {
            Ok(()) => self.prepared_segment = Some(next),
            Err(error) if is_full_disk(&error) => {}
            Err(source) => return Err(self.failed(&SEGMENT.name(next.segment), source)),
        }
        Ok(())
    }

    /// Frees the space of a next segment that has no batch yet, also of one from an earlier start.
    ///
    /// # Errors
    /// Any I/O error.
    pub fn remove_prepared(&mut self) -> Result<(), StoreError> {
        self.prepared_segment = None;
        let name = SEGMENT.name(self.header.segment + 1);
        if self.exists(&name)? {
            self.files.remove(&name).map_err(|source| self.failed(&name, source))?;
        }
        Ok(())
    }

    fn exists(&mut self, name: &str) -> Result<bool, StoreError> {
        let names = self.files.names().map_err(|source| self.failed("", source))?;
        Ok(names.iter().any(|other| other == name))
    }

    /// The minimum size of a segment that has room for a batch of `bytes`.
    fn size_for(&self, bytes: usize) -> usize {
        let front = segment::first_batch(self.page_for_parity());
        front + batch::incarnations_bytes(&self.incarnations) + bytes + batch::CLOSING_BYTES
    }

    /// The header of a next segment with room for a batch of `bytes`, and the batch that closes the
    /// current segment. That batch is empty if there is no current segment with room for it.
    fn next_segment(&self, bytes: usize) -> (Header, Vec<u8>) {
        let mut closing = Vec::new();
        let mut first = (self.next_batch_number, self.previous_checksum);
        if self.end + batch::CLOSING_BYTES <= self.size {
            let checksum = self.encode(&self.state, true, &mut closing);
            first = (self.next_batch_number + 1, checksum);
        }

        let page = self.page_for_parity();
        let size = self.segment_bytes.max(self.size_for(bytes)).next_multiple_of(page.max(1));
        let segment = self.header.segment + 1;
        (
            Header {
                segment,
                first,
                size: size as u32,
                parity_page_bytes: page,
                ..self.header.clone()
            },
            closing,
        )
    }

    /// Makes the next segment with room for a batch of `bytes`, unless it is prepared. Then closes
    /// the current segment.
    pub(super) fn begin_segment(&mut self, bytes: usize) -> Result<(), StoreError> {
        let (mut header, closing) = self.next_segment(bytes);
        let name = SEGMENT.name(header.segment);
        let least = self.size_for(bytes);
        let prepared = self.prepared_segment.take();
        match prepared.filter(|it| it.first == header.first && it.size as usize >= least) {
            // Somebody may have deleted the file meanwhile.
            Some(prepared) if self.exists(&name)? => header = prepared,
            _ => create(&mut self.files, &header).map_err(|source| self.failed(&name, source))?,
        }

        // The closing batch announces the next segment, which must be durable by now (rule R44).
        if !closing.is_empty() {
            let closed = self.close_segment(&closing);
            if !self.was_deleted(&closed) {
                closed?;
            }
        }

        (self.next_batch_number, self.previous_checksum) = header.first;
        let size = header.size as usize;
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
