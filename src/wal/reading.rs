//! Reads a store's snapshot and segments at a start, and distinguishes damage from a torn last
//! batch.

use laconic_raft::Stored;

use super::batch::{self, Batch};
use super::names::{Numbered, SEGMENT, SNAPSHOT};
use super::pages::is_zero;
use super::repair::bit_correction::correct_batch;
use super::segment::{self, Header};
use super::{Files, OnBatch, Store, StoreError, snapshot, state_of, torn};

impl<F: Files> Store<F> {
    /// Whether this start has read a segment without parity.
    pub const fn lacks_parity(&self) -> bool {
        self.lacks_parity
    }

    /// The numbers in the names of files, in order.
    fn numbers(&mut self, kind: Numbered) -> Result<Vec<u64>, StoreError> {
        let names = self.files.names().map_err(|source| self.failed("", source))?;
        Ok(kind.numbers(&names))
    }

    /// The first needed segment, and the snapshot that replaces the earlier ones.
    fn read_snapshot(&mut self) -> Result<(u64, Stored), StoreError> {
        let Some(segment) = self.numbers(SNAPSHOT)?.pop() else {
            return Ok((1, Stored::default()));
        };
        let name = SNAPSHOT.name(segment);
        let content = self.files.read(&name).map_err(|source| self.failed(&name, source))?;
        let file = self.files.path(&name);
        let header = Header::decode(&file, &content, &self.header.owner)?;
        let log = header.and_then(|header| snapshot::decode(&content, header.id));
        let log = log.ok_or(StoreError::Damaged { file, at: segment::HEADER_BYTES })?;
        Ok((segment, Stored::of_cleaned(log)))
    }

    /// Reads the stored state. Also returns the file and the offset of a torn last batch, if there
    /// is one.
    pub(super) fn read(
        &mut self,
        mut on_batch: OnBatch<'_>,
    ) -> Result<(Stored, Option<(String, usize)>), StoreError> {
        let (first, mut stored) = self.read_snapshot()?;
        let segments = self.numbers(SEGMENT)?;
        let segments: Vec<u64> = segments.into_iter().filter(|one| *one >= first).collect();
        if segments.is_empty() && first > 1 {
            let file = self.files.path(&SEGMENT.name(first));
            return Err(StoreError::Missing { file });
        }
        let mut torn = None;
        let mut is_closed = false;
        // The end of the log before a batch that skipped entries. Only a snapshot can hold those.
        let mut gap_after = None;
        for (segment, expected) in segments.iter().zip(first..) {
            let name = SEGMENT.name(expected);
            let path = self.files.path(&name);
            if *segment != expected {
                return Err(StoreError::Missing { file: path });
            }
            let is_last = segments.last() == Some(segment);
            let may_be_new = is_last && !is_closed && (expected > first || first == 1);
            if may_be_new && !self.has_batches(&name)? {
                // A crash interrupted this segment's creation. It is created again when needed.
                break;
            }
            if let Some((file, at)) = torn {
                // Only the last batch can be torn.
                return Err(StoreError::Damaged { file, at });
            }
            let read = self.files.read(&name);
            let mut content = read.map_err(|source| self.failed(&name, source))?;
            self.begin_reading(expected, expected == first, &path, &content)?;
            // This segment may have no batch: the next one can be made during its first sync.
            is_closed = false;
            let mut fits = [0, 1].map(|number| self.has_parity_of(number, &content));
            while let Some((batch, length)) = self.decode_next_batch(&content) {
                let whole_through = gap_after.unwrap_or(stored.log.last_index());
                gap_after = (batch.unstored.after > whole_through).then_some(whole_through);
                stored.take_in(&batch.unstored);
                if let Some(call) = on_batch.as_mut().filter(|_| gap_after.is_none()) {
                    call(&mut stored, (expected, self.end), &batch.unstored);
                }
                is_closed = batch.closes_segment;
                let number = batch.number;
                self.advance_past(batch, &content[self.end..self.end + length]);
                // A check beside the running log reads the parity before the batches that follow.
                let fits = &mut fits[(number % 2) as usize];
                *fits = (*fits && !self.keeps_segments) || self.has_parity_of(number, &content);
            }
            // Check the whole rest, because any part of a torn batch may have reached the disk.
            let is_clean = is_zero(&content[self.end..]);
            if fits.contains(&false) || (!is_clean && !self.is_torn(&mut content)) {
                return Err(StoreError::Damaged { file: path, at: self.end });
            }
            torn = (!is_clean).then_some((path, self.end));
        }
        if is_closed {
            let newest = self.files.path(&SEGMENT.name(self.last_batch_at.0 + 1));
            return Err(StoreError::Missing { file: newest });
        }
        if gap_after.is_some() {
            return Err(StoreError::Missing { file: self.files.path(&SNAPSHOT.name(first)) });
        }
        self.state = state_of(&stored);
        Ok((stored, torn))
    }

    /// Whether anything was written into the segment `name` after its creation.
    fn has_batches(&mut self, name: &str) -> Result<bool, StoreError> {
        let read = if self.keeps_segments {
            self.files.read_pages(name).map(|pages| pages.content)
        } else {
            self.files.read(name)
        };
        let content = read.map_err(|source| self.failed(name, source))?;
        let header = Header::decode(name, &content, &self.header.owner).ok().flatten();
        let page = header.map_or(self.page_for_parity(), |header| header.parity_page_bytes);
        Ok(!is_zero(content.get(segment::first_batch(page)..).unwrap_or_default()))
    }

    /// Whether the parity page of the batch `number` fits all that was read, if there is one.
    fn has_parity_of(&self, number: u64, content: &[u8]) -> bool {
        self.parity.as_ref().is_none_or(|parity| parity.is_stored_for(number, content))
    }

    /// Advances the position past `batch`, whose bytes are `encoded`.
    fn advance_past(&mut self, batch: Batch, encoded: &[u8]) {
        self.track_last_index(&batch.unstored);
        if !batch.incarnations.is_empty() {
            self.written_incarnations = batch.incarnations;
        }
        if !batch.closes_segment {
            self.extension = batch.extension;
        }
        if let Some(parity) = &mut self.parity {
            parity.add(self.end, encoded);
        }
        self.incarnation = batch.incarnation;
        self.previous_checksum = batch.checksum;
        self.last_batch_at = (self.header.segment, self.end);
        self.next_batch_number += 1;
        self.end += encoded.len();
        encoded.clone_into(&mut self.last_batch_bytes);
    }

    /// Makes the segment with this `content` the current one, if its header is intact.
    fn begin_reading(
        &mut self,
        segment: u64,
        is_first: bool,
        path: &str,
        content: &[u8],
    ) -> Result<(), StoreError> {
        let header = Header::decode(path, content, &self.header.owner)?;
        let Some(header) = header.filter(|header| header.segment == segment) else {
            return Err(StoreError::Damaged { file: path.to_owned(), at: 0 });
        };
        let made = if header.size == 0 { self.segment_bytes } else { header.size as usize };
        if content.len() < made {
            let file = path.to_owned();
            let found = content.len();
            return Err(StoreError::Shortened { file, found, made });
        }
        if is_first {
            (self.next_batch_number, self.previous_checksum) = header.first;
        }
        let size = if header.has_parity() { made } else { content.len() };
        self.lacks_parity |= !header.has_parity();
        self.enter_segment(header, size);
        Ok(())
    }

    /// Decodes the next batch.
    fn decode_next_batch(&self, content: &[u8]) -> Option<(Batch, usize)> {
        let rest = content.get(self.end..).unwrap_or_default();
        batch::decode(rest, self.header.id, self.next_batch_number, self.previous_checksum)
    }

    /// Whether only a power loss explains the bytes at the current position.
    fn is_torn(&self, content: &mut [u8]) -> bool {
        if self.parity.is_some() {
            // The repair from parity has already dropped any torn write, so only a check that runs
            // concurrently with the log can meet one.
            return !self.keeps_segments && !self.has_later_batch(content);
        }
        let id = self.header.id;
        if self.has_later_batch(content) || !torn::is_torn(content, self.end, id) {
            return false;
        }
        // One flipped bit can look like a tear. A batch that can be corrected must not be dropped.
        !self.keeps_segments || correct_batch(&mut content[self.end..], id).is_none()
    }

    /// Whether a valid batch exists anywhere after the current position.
    fn has_later_batch(&self, content: &[u8]) -> bool {
        let mut places = (self.end..content.len()).step_by(batch::ALIGNED_BYTES);
        places.any(|at| {
            batch::is_valid_at_or_after(&content[at..], self.header.id, self.next_batch_number)
        })
    }
}
