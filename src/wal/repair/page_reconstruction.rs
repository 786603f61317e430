//! Restores a segment's bad page from its parity, in memory (rule R78).
//!
//! A parity page does not say how much of the segment it covers, and a checksum does not say which
//! page is bad. But there are few possibilities for both. Each is tried on the first unreadable
//! batch, and counts only if that batch's checksum confirms it.

use std::ops::Range;

use crate::batch::{self, ALIGNED_BYTES, MIN_BYTES};
use crate::locator::ErrorLocator;
use crate::pages::is_zero;
use crate::parity::{self, Parity};
use crate::segment::{self, HEADER_BYTES, Header};

/// The unbroken run of batches at the front of a segment.
#[derive(Debug)]
pub struct BatchChain {
    id: u64,
    page: usize,
    /// The number and the checksum of its last batch, which may be in the previous segment.
    pub number: u64,
    checksum: u64,
    /// The byte range of the last batch. It is empty if this segment has no batch.
    pub last: Range<usize>,
    /// The offset of the batch before the last one, or else of the last one.
    previous_start: usize,
    /// The parity of the segment up to the end of the last batch.
    pub parity: Parity,
}

impl BatchChain {
    /// Follows the batches of `segment` as long as they are intact.
    pub fn of(header: &Header, segment: &[u8]) -> BatchChain {
        let (first, checksum) = header.first;
        let mut chain = BatchChain {
            id: header.id,
            page: header.parity_page_bytes,
            number: first - 1,
            checksum,
            last: header.first_batch()..header.first_batch(),
            previous_start: header.first_batch(),
            parity: Parity::of_header(&segment[..HEADER_BYTES], header.parity_page_bytes),
        };
        chain.follow(segment);
        chain
    }

    fn next_length(&self, segment: &[u8]) -> Option<usize> {
        batch::length_of_next(&segment[self.last.end..], self.id, self.number + 1, self.checksum)
    }

    fn follow(&mut self, segment: &[u8]) {
        while let Some(length) = self.next_length(segment) {
            self.previous_start = self.last.start;
            self.last = self.last.end..self.last.end + length;
            let batch = &segment[self.last.clone()];
            self.number += 1;
            self.checksum = batch::checksum(batch);
            self.parity.add(self.last.start, batch);
        }
    }

    /// The parity before the last batch.
    pub fn earlier_parity(&self, segment: &[u8]) -> Parity {
        self.parity.with(segment, self.last.clone())
    }

    /// Whether the parity page of the last batch still has its content from before that batch. A
    /// kill between the two writes leaves it so.
    pub fn lacks_last_parity(&self, segment: &[u8]) -> bool {
        let before_two = self.parity.with(segment, self.previous_start..self.last.end);
        !self.last.is_empty() && before_two.is_stored_for(self.number, segment)
    }

    /// Sets both parity pages of `segment`, which ends with this chain.
    pub fn store_parity(&self, segment: &mut [u8]) {
        self.parity.store_for(self.number, segment);
        self.earlier_parity(segment).store_for(self.number + 1, segment);
    }

    /// Whether the last batch closes the segment.
    pub fn is_closed(&self, segment: &[u8]) -> bool {
        let last = batch::decode_any(&segment[self.last.clone()], self.id);
        last.is_some_and(|(batch, _)| batch.closes_segment)
    }

    /// The last intact batch after the gap that ends this chain, if there is one.
    pub fn last_batch_after_gap(&self, segment: &[u8]) -> Option<Range<usize>> {
        let places = (self.last.end..used_bytes(segment, self.page)).step_by(ALIGNED_BYTES);
        let at = places
            .rev()
            .find(|at| batch::is_valid_at_or_after(&segment[*at..], self.id, self.number + 1));
        at.map(|at| at..at + batch::stated_length(&segment[at..]))
    }

    /// Restores as many batches behind this chain as it can, and follows them.
    pub fn restore(&mut self, segment: &mut [u8]) {
        while self.restore_next(segment) {
            self.follow(segment);
        }
    }

    fn restore_next(&self, segment: &mut [u8]) -> bool {
        let at = self.last.end;
        let stated_end = segment.len().min(at + batch::stated_length(&segment[at..]));
        let mut parity = self.parity.clone();
        let mut summed = at;
        for end in self.possible_ends(segment, stated_end) {
            parity.add(summed, &segment[summed..end]);
            summed = end;
            for number in [0, 1] {
                let error = parity.with(segment, parity::page_of(number, self.page));
                if is_zero(error.bytes()) {
                    continue;
                }
                for part in self.suspect_ranges(segment, stated_end, &error) {
                    if self.corrects(segment, part, &error) {
                        return true;
                    }
                }
            }
        }
        false
    }

    /// Where the part of `segment` that a parity page covers may end, in order. A torn write may
    /// follow that part, and may have ruined its last page.
    fn possible_ends(&self, segment: &[u8], stated_end: usize) -> Vec<usize> {
        let at = self.last.end;
        let mut ends = vec![used_bytes(segment, self.page), stated_end];
        ends.extend([at + 1, at + MIN_BYTES, stated_end].map(|it| it.next_multiple_of(self.page)));
        ends.extend(
            self.last_batch_after_gap(segment).into_iter().flat_map(|last| [last.start, last.end]),
        );
        ends.retain(|end| (at + 1..=segment.len()).contains(end));
        ends.sort_unstable();
        ends.dedup();
        ends
    }

    /// The parts of the next batch that may contain the `error` that the parity shows.
    fn suspect_ranges(
        &self,
        segment: &[u8],
        stated_end: usize,
        error: &Parity,
    ) -> Vec<Range<usize>> {
        let at = self.last.end;
        let page_from = |begin: usize| begin..segment.len().min(begin + self.page);
        let second_page = (at + 1).next_multiple_of(self.page);
        let mut suspects = vec![at..second_page, page_from(at), page_from(second_page)];
        let mut later = (second_page + self.page..stated_end).step_by(self.page).map(page_from);
        let Some(last_page) = later.next_back() else { return suspects };
        suspects.push(last_page);
        // A checksum of a large batch for each of its pages would take minutes. The locator's sum
        // rules out nearly all of them.
        let lacking = ErrorLocator::sum_difference(&segment[at + MIN_BYTES..stated_end]);
        suspects.extend(later.filter(|part| {
            let found = ErrorLocator::of(&segment[part.clone()]).sum();
            let corrected = ErrorLocator::of(error.with(segment, part.clone()).bytes()).sum();
            corrected.wrapping_sub(found) == lacking
        }));
        suspects
    }

    /// XORs `error` into `part` if that makes the next batch valid, and returns whether it did. No
    /// other bytes are changed.
    fn corrects(&self, segment: &mut [u8], part: Range<usize>, error: &Parity) -> bool {
        error.apply(segment, part.clone());
        let length = self.next_length(segment);
        let confirmed = self.last.end + length.unwrap_or(0);
        error.apply(segment, confirmed.clamp(part.start, part.end)..part.end);
        length.is_some()
    }
}

/// The end of the last page that is not all zeros.
fn used_bytes(segment: &[u8], page: usize) -> usize {
    let pages = segment.chunks(page).rposition(|one| !is_zero(one)).map_or(0, |last| last + 1);
    segment.len().min(pages * page)
}

/// Where the last batch of `segment` begins, going by the lengths that the batches state.
fn last_batch_start(segment: &[u8], first: usize) -> usize {
    let next = |at: &usize| {
        let end = at + batch::stated_length(&segment[*at..]).max(MIN_BYTES);
        segment.get(end..end + MIN_BYTES).filter(|start| !is_zero(start)).map(|_| end)
    };
    std::iter::successors(Some(first), next).last().unwrap_or(first)
}

/// Restores the damaged header of `segment`, if its parity can. Returns whether it has.
pub fn restore_header(segment: &mut [u8], page: usize) -> bool {
    let first = parity::both_pages(page).end;
    if segment.len() <= first {
        return false;
    }
    let header = Parity::of_header(&segment[..HEADER_BYTES], page);
    // After a kill, no parity page may include the last batch.
    for end in [segment.len(), last_batch_start(segment, first)] {
        let found = header.with(segment, first..end);
        for number in [0, 1] {
            let error = found.with(segment, parity::page_of(number, page));
            error.apply(segment, 0..HEADER_BYTES);
            if segment::has_intact_header(segment) {
                return true;
            }
            error.apply(segment, 0..HEADER_BYTES);
        }
    }
    false
}
