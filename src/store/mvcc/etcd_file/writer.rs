//! Writes the trees of a bbolt file from front to back. It keeps one node of each level.

use std::io;

use super::page::{BRANCH, BUCKET, ELEMENT_BYTES, FREE_LIST, HEADER_BYTES, LEAF, META, Meta};

pub const PAGE_BYTES: usize = 4_096;
/// The fewest elements in a node. bbolt panics when it removes a key below a branch with fewer
/// children.
const MIN_ELEMENTS: usize = 2;

/// A key and its value. The value in a branch is the child's page number.
pub type Pair = (Vec<u8>, Vec<u8>);

/// The pairs of one level that are not yet written.
#[derive(Default)]
struct Level {
    pairs: Vec<Pair>,
    bytes: usize,
}

impl Level {
    /// How many of the first pairs make a full node, if any do. A node takes further pages until
    /// little of them is unused, so the file is no larger than etcd's own (rule R76).
    fn full_node(&self) -> Option<usize> {
        // Keep some pairs back, so that the level's last node also gets the minimum number of
        // elements.
        let count = self.pairs.len().checked_sub(MIN_ELEMENTS).filter(|it| *it >= MIN_ELEMENTS)?;
        let staying = &self.pairs[count..];
        let used = HEADER_BYTES + self.bytes - staying.iter().map(size_of).sum::<usize>();
        let size = used.next_multiple_of(PAGE_BYTES);
        let has_no_room = used + size_of(&staying[0]) > size;
        let wastes_little = size - used <= size / 16;
        (has_no_room && wastes_little).then_some(count)
    }
}

fn size_of((key, value): &Pair) -> usize {
    ELEMENT_BYTES + key.len() + value.len()
}

pub struct Writer<'a> {
    out: &'a mut dyn FnMut(&[u8]) -> io::Result<()>,
    pages: u64,
    /// The unfinished tree, leaves first.
    levels: Vec<Level>,
    /// The bbolt flags for the values of the unfinished tree.
    flags: u32,
    buckets: Vec<Pair>,
}

impl<'a> Writer<'a> {
    /// Starts a file. Its first pages describe its end, so `meta` must come from a trial run.
    pub fn new(meta: Meta, out: &'a mut dyn FnMut(&[u8]) -> io::Result<()>) -> io::Result<Self> {
        let mut writer =
            Writer { out, pages: 0, levels: Vec::new(), flags: 0, buckets: Vec::new() };
        for transaction in 0..2 {
            writer.write(META, 0, &Meta { transaction, ..meta }.encode())?;
        }
        writer.write(FREE_LIST, 0, &[])?;
        Ok(writer)
    }

    /// Adds a bucket. Its `pairs` must be sorted by key.
    pub fn bucket(
        &mut self,
        name: &str,
        pairs: impl IntoIterator<Item = io::Result<Pair>>,
    ) -> io::Result<()> {
        for pair in pairs {
            self.push(0, pair?)?;
        }
        let root = self.close_tree()?;
        self.buckets.push((name.into(), [root.to_le_bytes(), [0; 8]].concat()));
        Ok(())
    }

    /// Ends the file, and returns the content that its meta pages must have.
    pub fn finish(mut self) -> io::Result<Meta> {
        let mut buckets = std::mem::take(&mut self.buckets);
        buckets.sort();
        self.flags = BUCKET;
        for pair in buckets {
            self.push(0, pair)?;
        }
        let root = self.close_tree()?;
        let page_bytes = PAGE_BYTES as u64;
        Ok(Meta { page_bytes, root, free_list: 2, pages: self.pages, transaction: 0 })
    }

    fn push(&mut self, height: usize, pair: Pair) -> io::Result<()> {
        if self.levels.len() == height {
            self.levels.push(Level::default());
        }
        let level = &mut self.levels[height];
        level.bytes += size_of(&pair);
        level.pairs.push(pair);
        let Some(count) = level.full_node() else { return Ok(()) };
        let full = Vec::from_iter(level.pairs.drain(..count));
        level.bytes = level.pairs.iter().map(size_of).sum();
        self.push_to_parent(height, full)
    }

    fn push_to_parent(&mut self, height: usize, mut pairs: Vec<Pair>) -> io::Result<()> {
        let page = self.node(height, &pairs)?;
        self.push(height + 1, (pairs.swap_remove(0).0, page.to_le_bytes().into()))
    }

    /// Writes the last node of each level. Returns the page of the root.
    fn close_tree(&mut self) -> io::Result<u64> {
        let mut height = 0;
        while height + 1 < self.levels.len() {
            let pairs = std::mem::take(&mut self.levels[height].pairs);
            self.push_to_parent(height, pairs)?;
            height += 1;
        }
        let root = std::mem::take(&mut self.levels).pop().unwrap_or_default();
        self.node(height, &root.pairs)
    }

    fn node(&mut self, height: usize, pairs: &[Pair]) -> io::Result<u64> {
        let mut table = Vec::new();
        let mut data = Vec::new();
        for (place, (key, value)) in pairs.iter().enumerate() {
            let offset = ((pairs.len() - place) * ELEMENT_BYTES + data.len()) as u32;
            data.extend_from_slice(key);
            if height == 0 {
                let fields = [self.flags, offset, key.len() as u32, value.len() as u32];
                table.extend(fields.map(u32::to_le_bytes).as_flattened());
                data.extend_from_slice(value);
            } else {
                table.extend([offset, key.len() as u32].map(u32::to_le_bytes).as_flattened());
                table.extend_from_slice(value);
            }
        }
        table.append(&mut data);
        self.write(if height == 0 { LEAF } else { BRANCH }, pairs.len() as u16, &table)
    }

    /// Writes one node, and returns the number of its first page.
    fn write(&mut self, kind: u16, count: u16, body: &[u8]) -> io::Result<u64> {
        let first = self.pages;
        let pages = (HEADER_BYTES + body.len()).div_ceil(PAGE_BYTES);
        let counts = [kind, count].map(u16::to_le_bytes);
        let further = pages as u32 - 1;
        let mut bytes =
            [&first.to_le_bytes(), counts.as_flattened(), &further.to_le_bytes(), body].concat();
        bytes.resize(pages * PAGE_BYTES, 0);
        self.pages += pages as u64;
        (self.out)(&bytes)?;
        Ok(first)
    }
}
