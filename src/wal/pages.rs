//! A file as a failing disk gives it: page by page, and some pages not at all.

use std::io;
use std::ops::Range;

use super::{Files, aside, is_damage};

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
    pub(crate) fn outdated(&self, wanted: &[u8], part: Range<usize>, page: usize) -> Vec<usize> {
        let is_outdated = |at: &usize| {
            let differs = self.content.get(*at..at + page) != Some(&wanted[*at..at + page]);
            differs || self.unreadable.binary_search(at).is_ok()
        };
        part.step_by(page).filter(is_outdated).collect()
    }
}

/// Writes some pages of `content` into the file `name`. Each step has the offsets of its pages, and
/// is synced before the next. That needs no free space, and makes a disk replace a bad block. If
/// the disk cannot, a new file takes the place of the old one.
pub(crate) fn rewrite(
    files: &mut dyn Files,
    name: &str,
    content: &[u8],
    steps: &[Vec<usize>],
) -> io::Result<()> {
    let page = files.page_bytes();
    let written = steps.iter().filter(|step| !step.is_empty()).try_for_each(|step| {
        for &at in step {
            files.write(name, at, &content[at..at + page])?;
        }
        files.sync(name)
    });
    match written {
        Err(error) if is_damage(&error) => aside::replace(files, name, content),
        written => written,
    }
}

/// Whether `bytes` are all zero.
pub(crate) fn is_zero(bytes: &[u8]) -> bool {
    bytes.chunks(PAGE_BYTES).all(|part| part == &[0; PAGE_BYTES][..part.len()])
}
