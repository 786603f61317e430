//! The two parity pages of a segment (rule R78).
//!
//! A segment of version 3 has its header in the first page, parity in the next two, and then its
//! batches. The parity is the XOR of the header and the batches, page upon page. Each batch is
//! synced together with the parity that includes it, and the two pages take turns. So:
//!
//! - A write shares its first page with earlier batches. If a power loss ruins that page, the
//!   parity page that was not being written restores it.
//! - After the sync, the newer parity page restores any one page, also of the last batch.
//! - The parity shows where the log ended, so zeros cannot pass for pages that were never written.

use std::ops::Range;

/// The initial byte of a parity page. It is not zero, so that the parity of a short log is not a
/// copy of that log.
const INITIAL_BYTE: u8 = 0x5A;

/// Where both parity pages are, for pages of `page` bytes. The first batch follows them.
pub const fn both_pages(page: usize) -> Range<usize> {
    page..3 * page
}

/// The parity page that is written with the batch `number`.
pub const fn page_of(number: u64, page: usize) -> Range<usize> {
    let begin = page * (1 + (number % 2) as usize);
    begin..begin + page
}

/// XORs `bytes` into the front of `sum`. Doing so again removes them.
pub fn xor(sum: &mut [u8], bytes: &[u8]) {
    // Whole words keep an unoptimised build usable.
    let (sum_words, sum_rest) = sum[..bytes.len()].as_chunks_mut();
    let (words, rest) = bytes.as_chunks();
    for (sum, word) in sum_words.iter_mut().zip(words) {
        *sum = (u128::from_ne_bytes(*sum) ^ u128::from_ne_bytes(*word)).to_ne_bytes();
    }
    for (sum, byte) in sum_rest.iter_mut().zip(rest) {
        *sum ^= byte;
    }
}

/// The XOR of some bytes of a segment, each at its offset within its page.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Parity(Vec<u8>);

impl Parity {
    /// The parity of a segment that has only this `header`.
    pub fn of_header(header: &[u8], page: usize) -> Parity {
        let mut parity = Parity(vec![INITIAL_BYTE; page]);
        parity.add(0, header);
        parity
    }

    /// XORs in the `bytes` at the offset `at`. Doing so again removes them.
    pub fn add(&mut self, at: usize, bytes: &[u8]) {
        let page = self.0.len();
        let column = at % page;
        let (first, rest) = bytes.split_at(bytes.len().min(page - column));
        xor(&mut self.0[column..], first);
        for whole in rest.chunks(page) {
            xor(&mut self.0, whole);
        }
    }

    /// This parity after [`Parity::add`] of a `part` of `segment`.
    #[must_use]
    pub fn with(&self, segment: &[u8], part: Range<usize>) -> Parity {
        let mut changed = self.clone();
        changed.add(part.start, &segment[part]);
        changed
    }

    /// Adds this parity to a `part` of `segment`, which is at most a page long.
    pub fn apply(&self, segment: &mut [u8], part: Range<usize>) {
        let column = part.start % self.0.len();
        let in_first_page = part.len().min(self.0.len() - column);
        let (first, rest) = segment[part].split_at_mut(in_first_page);
        xor(first, &self.0[column..column + in_first_page]);
        xor(rest, &self.0[..rest.len()]);
    }

    /// The content of the parity page.
    pub fn bytes(&self) -> &[u8] {
        &self.0
    }

    /// Whether `segment` has this parity in the page of the batch `number`.
    pub fn is_stored_for(&self, number: u64, segment: &[u8]) -> bool {
        segment.get(page_of(number, self.0.len())) == Some(&self.0)
    }

    /// Puts this parity into the page of the batch `number`.
    pub fn store_for(&self, number: u64, segment: &mut [u8]) {
        segment[page_of(number, self.0.len())].copy_from_slice(&self.0);
    }
}

/// Whether `batch` is the last part of `segment` whose parity was written. The two parity pages
/// differ by exactly that batch, so damage to other batches does not matter here.
pub fn is_newest(segment: &[u8], batch: Range<usize>, page: usize) -> bool {
    let Some(even) = segment.get(page_of(0, page)) else { return false };
    Parity(even.to_vec()).with(segment, batch).is_stored_for(1, segment)
}
