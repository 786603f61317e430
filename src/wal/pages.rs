//! Reads a file page by page from a failing disk, where some pages may be unreadable.

use std::ops::Range;

/// The unit in which a disk fails, and the alignment of direct I/O. No common disk or file system
/// needs more.
pub const PAGE_BYTES: usize = 4_096;

/// The readable content of a file.
#[derive(Clone, Debug, Default)]
pub struct Pages {
    /// The file's content, with zeros in place of the unreadable pages.
    pub content: Vec<u8>,
    /// The offsets of the unreadable pages, in order.
    pub unreadable: Vec<usize>,
}

impl Pages {
    /// The offsets of the pages within `part` that must be rewritten so that the file equals
    /// `wanted`. A page has `page` bytes.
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
