//! A file as a failing disk gives it: page by page, and some pages not at all.

use std::ops::Range;

/// The unit in which a disk fails, and the alignment of direct I/O. No common disk or file system
/// needs more.
pub const PAGE_BYTES: usize = 4_096;

/// What can be read of a file.
#[derive(Clone, Debug, Default)]
pub struct Pages {
    /// Its content, with zeros in place of the unreadable pages.
    pub content: Vec<u8>,
    /// The offsets of those pages, in order.
    pub unreadable: Vec<usize>,
}

impl Pages {
    /// The pages of `page` bytes within `part` that must be written for the file to be `wanted`.
    pub(crate) fn pages_to_rewrite(
        &self,
        wanted: &[u8],
        part: Range<usize>,
        page: usize,
    ) -> Vec<usize> {
        let is_outdated = |at: &usize| {
            let differs = self.content.get(*at..at + page) != Some(&wanted[*at..at + page]);
            differs || self.unreadable.binary_search(at).is_ok()
        };
        part.step_by(page).filter(is_outdated).collect()
    }
}

/// Whether `bytes` are all zero.
pub(crate) fn is_zero(bytes: &[u8]) -> bool {
    bytes.chunks(PAGE_BYTES).all(|part| part == &[0; PAGE_BYTES][..part.len()])
}
