//! Faults of whole pages, as Ganesan et al. (FAST 2017) and Zheng et al. (FAST 2013) report them.

use std::collections::BTreeSet;
use std::io;
use std::ops::Range;

use super::Disk;
use crate::bad_page::BadPage;

/// The number of the error that a bad block gives.
const EIO: i32 = 5;

impl Disk {
    /// Sets the size of the pages of this empty disk.
    pub fn set_page_bytes(&mut self, bytes: usize) {
        assert!(self.files.is_empty(), "files have been laid out for other pages");
        self.page_bytes = bytes;
    }

    /// The page of the file `name` that has the byte `at`, if there is one.
    fn page_with(&mut self, name: &str, at: usize) -> Option<Range<usize>> {
        let begin = at - at % self.page_bytes;
        let end = self.file(name).ok()?.content.len().min(begin + self.page_bytes);
        (begin < end).then_some(begin..end)
    }

    /// Makes the page with the byte `at` bad, if the file has it.
    pub fn spoil(&mut self, name: &str, at: usize, how: BadPage) {
        let Some(page) = self.page_with(name, at) else { return };
        let mut bytes = vec![0; page.len()];
        if how == BadPage::Garbage {
            bytes.fill_with(|| self.random.below(256) as u8);
        }
        let file = self.file(name).expect("it has that page");
        if how == BadPage::Unreadable {
            file.unreadable.insert(page.start);
        }
        file.content[page].copy_from_slice(&bytes);
    }

    /// Loses all writes to the page with the byte `at` since this disk was `earlier`.
    pub fn make_stale(&mut self, name: &str, at: usize, earlier: &mut Disk) {
        self.spoil(name, at, BadPage::Zeroed);
        let Some(page) = self.page_with(name, at) else { return };
        if let Some(old) = earlier.content(name).ok().and_then(|old| old.get(page.clone())) {
            self.file(name).expect("it has that page").content[page].copy_from_slice(old);
        }
    }

    /// Like [`Disk::crash`], but the pages that were being written may also lose what they had
    /// before.
    pub fn crash_ruining_pages(&mut self) {
        let mut in_flight = BTreeSet::new();
        for (inode, file) in &self.files {
            for (at, before) in file.unsynced.iter().chain(&file.left_out) {
                let pages = (at - at % self.page_bytes..at + before.len()).step_by(self.page_bytes);
                in_flight.extend(pages.map(|page| (*inode, page)));
            }
        }
        self.crash();
        // None of them, a random half, or all.
        let halves = self.random.below(3);
        for (name, inode) in self.names.clone() {
            for (_, page) in in_flight.range((inode, 0)..(inode + 1, 0)) {
                if self.random.below(2) < halves {
                    let how = *self.random.pick(&BadPage::ALL).expect("there are some");
                    self.spoil(&name, *page, how);
                }
            }
        }
    }

    /// Fails if a `part` of a file touches an unreadable page.
    pub(crate) fn check_readable(&mut self, name: &str, part: Range<usize>) -> io::Result<()> {
        let pages = part.start - part.start % self.page_bytes..part.end;
        match self.file(name)?.unreadable.range(pages).next() {
            Some(_) => Err(io::Error::from_raw_os_error(EIO)),
            None => Ok(()),
        }
    }

    /// Prepares a write to a `part` of a file. It cures the unreadable pages that it covers, and
    /// fails at any other, because the kernel must read that first.
    pub(super) fn replace_pages(&mut self, name: &str, part: Range<usize>) -> io::Result<()> {
        let page = self.page_bytes;
        let is_covered = |at: &usize| part.start <= *at && at + page <= part.end;
        self.file(name)?.unreadable.retain(|at| !is_covered(at));
        self.check_readable(name, part)
    }
}
