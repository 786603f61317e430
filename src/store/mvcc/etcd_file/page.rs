//! The layout of a bbolt file. All its numbers are little-endian.
//!
//! Pages 0 and 1 are *meta* pages, and the valid one with the higher transaction counts. It points
//! to a B+ tree whose values are *buckets*: further trees. A *node* of a tree is a header, a table
//! of elements, and their keys and values. It takes as many consecutive pages as it needs.

use std::io::{self, ErrorKind};

/// A node's page number (8 bytes), kind (2), number of elements (2) and further pages (4).
pub const HEADER_BYTES: usize = 16;
/// The size of an element. In a branch, it has the key's offset from the element (4 bytes), the
/// key's size (4), and the child's page (8). In a leaf, it has flags, the key's offset, the key's
/// size, and the size of the value behind the key (4 each).
pub const ELEMENT_BYTES: usize = 16;

pub const BRANCH: u16 = 0x01;
pub const LEAF: u16 = 0x02;
pub const META: u16 = 0x04;
pub const FREE_LIST: u16 = 0x10;
/// The flag of a value that is a bucket: its root page (8 bytes) and a counter (8). With root 0,
/// its only leaf follows.
pub const BUCKET: u32 = 0x01;
pub const BUCKET_BYTES: usize = 16;

/// A meta page has this behind its header: a magic number, and the format's version.
pub const MAGIC: [u8; 8] = [0xed, 0xda, 0x0c, 0xed, 2, 0, 0, 0];
pub const META_BYTES: usize = 64;

pub fn corruption_error(what: impl std::fmt::Display) -> io::Error {
    io::Error::new(ErrorKind::InvalidData, format!("the snapshot is damaged: {what}"))
}

/// The number in the `size` bytes from `at` on.
pub fn read_integer(bytes: &[u8], at: usize, size: usize) -> io::Result<u64> {
    let digits = bytes.get(at..at + size).ok_or_else(|| corruption_error("a page is too short"))?;
    Ok(digits.iter().rev().fold(0, |sum, digit| sum << 8 | u64::from(*digit)))
}

/// FNV-1a.
fn checksum(bytes: &[u8]) -> u64 {
    let step = |sum: u64, byte: &u8| (sum ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3);
    bytes.iter().fold(0xcbf2_9ce4_8422_2325, step)
}

/// The content of a meta page.
#[derive(Clone, Copy, Debug, Default)]
pub struct Meta {
    pub page_bytes: u64,
    pub root: u64,
    pub free_list: u64,
    /// The number of pages in use.
    pub pages: u64,
    pub transaction: u64,
}

impl Meta {
    pub fn encode(self) -> Vec<u8> {
        // The page size shares its 8 bytes with flags, and the root is followed by a counter.
        let words = [self.page_bytes, self.root, 0, self.free_list, self.pages, self.transaction];
        let bytes = [&MAGIC, words.map(u64::to_le_bytes).as_flattened()].concat();
        [&bytes[..], &checksum(&bytes).to_le_bytes()].concat()
    }

    /// Decodes a meta page. Returns `None` if the page was not written completely.
    pub fn decode(bytes: &[u8; META_BYTES]) -> Option<Meta> {
        let word = |at| read_integer(bytes, at, 8).ok();
        let meta = Meta {
            page_bytes: read_integer(bytes, 8, 4).ok()?,
            root: word(16)?,
            free_list: word(32)?,
            pages: word(40)?,
            transaction: word(48)?,
        };
        let is_valid = bytes.starts_with(&MAGIC) && word(56)? == checksum(&bytes[..56]);
        (is_valid && (512..=1 << 20).contains(&meta.page_bytes)).then_some(meta)
    }
}
