//! Parity at the end of a file that is written once, such as a state file (rule R78).
//!
//! The body is padded to whole pages. Then come up to eight parity pages, of which the first
//! covers the pages 0, 8, 16 and so on. So any one page can be restored, and so can eight in a row.
//! The file ends with the checksum of each page of the body, their number, and the checksum of
//! those numbers. Each has 8 bytes, little-endian.

use std::io;

use xxhash_rust::xxh3::xxh3_64;

use super::parity::xor;
use super::repair::write_back::write_back;
use super::{Files, Pages};

const PARITY_PAGES: usize = 8;
const WORD_BYTES: usize = size_of::<u64>();

/// The trailer of a body that is being written.
#[derive(Debug)]
pub struct Trailer {
    page: usize,
    /// The part of the body behind its last whole page.
    rest: Vec<u8>,
    parity: Vec<u8>,
    checksums: Vec<u8>,
}

impl Trailer {
    /// Creates the trailer of an empty body, on a disk with pages of `page` bytes.
    pub const fn new(page: usize) -> Trailer {
        Trailer { page, rest: Vec::new(), parity: Vec::new(), checksums: Vec::new() }
    }

    /// Continues the body with `bytes`.
    pub fn add(&mut self, bytes: &[u8]) {
        self.rest.extend(bytes);
        for page in self.rest.chunks_exact(self.page) {
            let number = self.checksums.len() / WORD_BYTES;
            if number < PARITY_PAGES {
                self.parity.extend(page);
            } else {
                xor(&mut self.parity[number % PARITY_PAGES * self.page..], page);
            }
            self.checksums.extend(xxh3_64(page).to_le_bytes());
        }
        self.rest.drain(..self.rest.len() / self.page * self.page);
    }

    /// The bytes that follow the body.
    pub fn finish(mut self) -> Vec<u8> {
        let padding = vec![0; self.rest.len().next_multiple_of(self.page) - self.rest.len()];
        self.add(&padding);
        let mut table = self.checksums;
        table.extend(((table.len() / WORD_BYTES) as u64).to_le_bytes());
        table.extend(xxh3_64(&table).to_le_bytes());
        [padding, self.parity, table].concat()
    }
}

/// The checksum of each page of the body; `None` if the file does not end with a whole table.
fn checksums(content: &[u8]) -> Option<Vec<u64>> {
    let (front, checksum) = content.split_last_chunk()?;
    let count = usize::try_from(u64::from_le_bytes(*front.last_chunk()?)).ok()?;
    let table_bytes = count.checked_add(1)?.checked_mul(WORD_BYTES)?;
    let table = &front[front.len().checked_sub(table_bytes)?..];
    let words = table.as_chunks().0[..count].iter().copied().map(u64::from_le_bytes);
    (xxh3_64(table) == u64::from_le_bytes(*checksum)).then(|| words.collect())
}

/// Restores the bad pages of the body in `content`. Returns the body's length if it is whole then.
pub fn restore_body(content: &mut [u8], page: usize) -> Option<usize> {
    let checksums = checksums(content)?;
    let (body, parity) = content.split_at_mut_checked(checksums.len() * page)?;
    for (number, checksum) in checksums.into_iter().enumerate() {
        let own = number * page..(number + 1) * page;
        if xxh3_64(&body[own.clone()]) == checksum {
            continue;
        }
        let group = number % PARITY_PAGES;
        let mut error = parity.chunks_exact(page).nth(group)?.to_vec();
        for other in body.chunks(page).skip(group).step_by(PARITY_PAGES) {
            xor(&mut error, other);
        }
        xor(&mut body[own.clone()], &error);
        if xxh3_64(&body[own]) != checksum {
            return None;
        }
    }
    Some(body.len())
}

/// Restores the body of the file `name`, which was `found` damaged. Returns whether that was
/// possible. Otherwise the file stays as it is.
///
/// # Errors
/// Any I/O error.
pub fn restore(files: &mut dyn Files, name: &str, found: &Pages) -> io::Result<bool> {
    let page = files.page_bytes();
    let mut content = found.content.clone();
    let Some(length) = restore_body(&mut content, page) else { return Ok(false) };
    write_back(files, name, &content, &[found.pages_to_rewrite(&content, 0..length, page)])?;
    Ok(true)
}
