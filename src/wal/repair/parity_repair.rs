//! Repairs a log from its parity before it is opened: restores bad pages, and drops a torn last
//! write (rules R78 and R79). What remains damaged is left to [`super::fragment_scan`].

use std::io;

use super::page_reconstruction::{BatchChain, restore_header};
use super::write_back::write_back;
use crate::flag::Flag;
use crate::names::{SEGMENT, SNAPSHOT};
use crate::pages::{Pages, is_zero};
use crate::segment::{self, Header};
use crate::{Files, Owner, StoreError, aside, is_damage, parity};

/// The repairs that [`repair_from_parity`] has made.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ParityRepairs {
    /// The files that had a bad page, each with the offset of its first damage.
    pub restored: Vec<(String, usize)>,
    /// The file and offset of an incomplete last write, which was dropped.
    pub torn: Option<(String, usize)>,
}

/// How the log ends after a segment's last readable batch, according to the parity.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum SegmentEnd {
    /// The log goes on in the next segment.
    Closed,
    /// No later write was completed.
    Certain,
    /// One more write may have begun. If it was completed, it has lost several pages since.
    Doubtful,
    /// Synced batches may be lost.
    Unknown,
}

impl SegmentEnd {
    fn of(chain: &BatchChain, segment: &[u8]) -> SegmentEnd {
        if chain.is_closed(segment) {
            SegmentEnd::Closed
        } else if chain.last_batch_after_gap(segment).is_some() {
            SegmentEnd::Unknown
        } else if chain.earlier_parity(segment).is_stored_for(chain.number + 1, segment) {
            SegmentEnd::Certain
        } else if chain.parity.is_stored_for(chain.number, segment) {
            SegmentEnd::Doubtful
        } else if chain.lacks_last_parity(segment) && is_zero(&segment[chain.last.end..]) {
            // The last batch was never synced, unless both parity pages are bad.
            SegmentEnd::Doubtful
        } else {
            SegmentEnd::Unknown
        }
    }
}

/// Repairs the segments that the log of `owner` needs.
///
/// # Errors
/// If the files belong to another member, or any I/O error that is no damage.
pub fn repair_from_parity(
    files: &mut dyn Files,
    owner: &Owner,
) -> Result<ParityRepairs, StoreError> {
    let names = files.names().map_err(|source| files.error("", source))?;
    let front = SNAPSHOT.numbers(&names).pop();
    let mut numbers = SEGMENT.numbers(&names);
    numbers.retain(|number| Some(*number) >= front);

    let mut repairs = ParityRepairs::default();
    for name in numbers.into_iter().map(|number| SEGMENT.name(number)) {
        let found = match files.read_pages(&name) {
            Err(error) if is_damage(&error) => continue,
            read => read.map_err(|source| files.error(&name, source))?,
        };
        let mut content = found.content.clone();
        if !segment::has_intact_header(&content)
            && !restore_header(&mut content, files.page_bytes())
        {
            continue;
        }
        let header = Header::decode(&files.path(&name), &content, owner)?;
        let Some(header) = header.filter(Header::has_parity) else { continue };
        content.resize(header.size as usize, 0);
        let done = Segment { name: &name, header, found, content }.repair(files, &mut repairs);
        done.map_err(|source| files.error(&name, source))?;
    }
    Ok(repairs)
}

/// One segment, with its content as it was found and as it will be after the repair.
struct Segment<'a> {
    name: &'a str,
    header: Header,
    found: Pages,
    content: Vec<u8>,
}

impl Segment<'_> {
    fn repair(mut self, files: &mut dyn Files, repairs: &mut ParityRepairs) -> io::Result<()> {
        let mut chain = BatchChain::of(&self.header, &self.content);
        let mut end = SegmentEnd::of(&chain, &self.content);
        let mut has_rest = !is_zero(&self.content[chain.last.end..]);
        if has_rest || matches!(end, SegmentEnd::Doubtful | SegmentEnd::Unknown) {
            chain.restore(&mut self.content);
            end = SegmentEnd::of(&chain, &self.content);
            has_rest = !is_zero(&self.content[chain.last.end..]);
        }
        let damaged_at = self.first_damage();
        // No power loss shortens a file.
        let is_cut_off =
            end == SegmentEnd::Doubtful && self.found.content.len() < self.content.len();
        if end == SegmentEnd::Unknown || is_cut_off {
            return self.store_restored(files, &chain);
        }
        if damaged_at.is_some() || end == SegmentEnd::Doubtful {
            aside::quarantine_copy(files, self.name, &self.found.content)?;
        }
        if end == SegmentEnd::Doubtful {
            // Persist the flag first, because the next step erases the evidence of the possibly
            // lost write.
            Flag::DroppedTornWrite.set(files)?;
        }
        self.store_ending_at(files, &chain)?;
        repairs.restored.extend(damaged_at.map(|at| (files.path(self.name), at)));
        if end == SegmentEnd::Doubtful || (end == SegmentEnd::Certain && has_rest) {
            repairs.torn = Some((files.path(self.name), chain.last.end));
        }
        Ok(())
    }

    /// The first page that was unreadable or missing, or that is restored.
    fn first_damage(&self) -> Option<usize> {
        self.found
            .pages_to_rewrite(&self.content, 0..self.content.len(), self.header.parity_page_bytes)
            .first()
            .copied()
    }

    /// Writes only the pages that are wholly restored. An unreadable page may yet come back.
    fn store_restored(&self, files: &mut dyn Files, chain: &BatchChain) -> io::Result<()> {
        write_back(files, self.name, &self.content, &self.steps_before_last_page(chain))
    }

    /// The restored pages before the last page, grouped into steps that are synced separately.
    /// Parity can restore only one page, so a power loss must not interrupt the writing of two.
    fn steps_before_last_page(&self, chain: &BatchChain) -> Vec<Vec<usize>> {
        let page = self.header.parity_page_bytes;
        let mut restored =
            self.found.pages_to_rewrite(&self.content, 0..chain.last.end / page * page, page);
        restored.retain(|at| !parity::both_pages(page).contains(at));
        restored.into_iter().map(|at| vec![at]).collect()
    }

    /// Restores the file to its content after the fsync of the last batch of `chain`.
    fn store_ending_at(&mut self, files: &mut dyn Files, chain: &BatchChain) -> io::Result<()> {
        let lacks_last_parity = chain.lacks_last_parity(&self.content);
        self.content[chain.last.end..].fill(0);
        chain.store_parity(&mut self.content);

        // In this order, one parity page protects the last page while that is written.
        let page = self.header.parity_page_bytes;
        let mut parts = [
            parity::page_of(chain.number, page),
            chain.last.end / page * page..self.content.len(),
            parity::page_of(chain.number + 1, page),
        ];
        if lacks_last_parity {
            // The other page may be bad, and a power loss must not find both unusable.
            parts.rotate_right(1);
        }
        let mut steps = self.steps_before_last_page(chain);
        steps.extend(parts.map(|part| self.found.pages_to_rewrite(&self.content, part, page)));
        write_back(files, self.name, &self.content, &steps)
    }
}
