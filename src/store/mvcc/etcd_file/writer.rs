//! Writes the trees of a bbolt file from front to back. It keeps one node of each level.

use std::io;

use super::page::{BRANCH, BUCKET, ELEMENT_BYTES, FREE_LIST, HEADER_BYTES, LEAF, META, Meta};

/// The size of a page in the files that Laconic writes.
pub const PAGE_BYTES: usize = 4_096;
/// The fewest elements in a node. bbolt panics when it removes a key below a branch with fewer
/// children.
const MIN_ELEMENTS: usize = 2;

/// A key and its value. The value in a branch is the child's page number.
pub type Pair = (Vec<u8>, Vec<u8>);

/// The sizes of a pair.
#[derive(Clone, Copy)]
struct Element {
    key_bytes: usize,
    value_bytes: usize,
}

impl Element {
    const fn data_bytes(&self) -> usize {
        self.key_bytes + self.value_bytes
    }

    const fn bytes(&self) -> usize {
        ELEMENT_BYTES + self.data_bytes()
    }
}

/// The pairs of one level that are not yet written.
#[derive(Default)]
struct Level {
    elements: Vec<Element>,
    /// Their keys and values, one after the other.
    data: Vec<u8>,
}

impl Level {
    /// How many of the first pairs make a full node, if any do. A node takes further pages until
    /// little of them is unused, so the file is no larger than etcd's own (rule R76).
    fn full_node(&self) -> Option<usize> {
        // Keep some pairs back, so that the level's last node also gets the minimum number of
        // elements.
        let all = self.elements.len();
        let count = all.checked_sub(MIN_ELEMENTS).filter(|it| *it >= MIN_ELEMENTS)?;
        let staying = &self.elements[count..];
        let bytes = all * ELEMENT_BYTES + self.data.len();
        let used = HEADER_BYTES + bytes - staying.iter().map(Element::bytes).sum::<usize>();
        let size = used.next_multiple_of(PAGE_BYTES);
        let has_no_room = used + staying[0].bytes() > size;
        let wastes_little = size - used <= size / 16;
        (has_no_room && wastes_little).then_some(count)
    }

    /// Moves the first `count` pairs to the `body` of a leaf, whose values get these `flags`.
    fn drain_to_leaf(&mut self, count: usize, flags: u32, body: &mut Vec<u8>) {
        let mut data_bytes = 0;
        for (place, element) in self.elements.drain(..count).enumerate() {
            let offset = (count - place) * ELEMENT_BYTES + data_bytes;
            let sizes = [offset, element.key_bytes, element.value_bytes].map(|it| it as u32);
            body.extend(flags.to_le_bytes());
            body.extend_from_slice(sizes.map(u32::to_le_bytes).as_flattened());
            data_bytes += element.data_bytes();
        }
        body.extend_from_slice(&self.data[..data_bytes]);
        self.data.drain(..data_bytes);
    }

    /// Moves the first `count` pairs to the `body` of a branch, whose table has the values.
    fn drain_to_branch(&mut self, count: usize, body: &mut Vec<u8>) {
        let (mut keys, mut data_bytes) = (Vec::new(), 0);
        for (place, element) in self.elements.drain(..count).enumerate() {
            let pair = &self.data[data_bytes..][..element.data_bytes()];
            let (key, child) = pair.split_at(element.key_bytes);
            let offset = (count - place) * ELEMENT_BYTES + keys.len();
            body.extend([offset, key.len()].map(|it| (it as u32).to_le_bytes()).as_flattened());
            body.extend_from_slice(child);
            keys.extend_from_slice(key);
            data_bytes += pair.len();
        }
        body.append(&mut keys);
        self.data.drain(..data_bytes);
    }
}

pub struct Writer<'a> {
    out: &'a mut dyn FnMut(&[u8]) -> io::Result<()>,
    pages: u64,
    /// The unfinished tree, leaves first.
    levels: Vec<Level>,
    /// The bbolt flags for the values of the unfinished tree.
    flags: u32,
    buckets: Vec<Pair>,
    /// The next node. It begins with room for its header.
    node: Vec<u8>,
}

impl<'a> Writer<'a> {
    /// Starts a file. Its first pages describe its end, so `meta` must come from a trial run.
    pub fn new(meta: Meta, out: &'a mut dyn FnMut(&[u8]) -> io::Result<()>) -> io::Result<Self> {
        let (levels, buckets, node) = (Vec::new(), Vec::new(), vec![0; HEADER_BYTES]);
        let mut writer = Writer { out, pages: 0, levels, flags: 0, buckets, node };
        for transaction in 0..2 {
            writer.node.extend(Meta { transaction, ..meta }.encode());
            writer.write_node(META, 0)?;
        }
        writer.write_node(FREE_LIST, 0)?;
        Ok(writer)
    }

    /// Adds a pair to the current bucket, after all smaller keys. `value` appends the value.
    pub fn add(&mut self, key: &[u8], value: impl FnOnce(&mut Vec<u8>)) -> io::Result<()> {
        self.push(0, key, value)
    }

    /// Gives the pairs since the last bucket this `name`.
    pub fn end_bucket(&mut self, name: &str) -> io::Result<()> {
        let root = self.close_tree()?;
        self.buckets.push((name.into(), [root.to_le_bytes(), [0; 8]].concat()));
        Ok(())
    }

    /// Adds these `pairs` in the order of their keys.
    pub fn add_all(&mut self, mut pairs: Vec<Pair>) -> io::Result<()> {
        pairs.sort();
        pairs.iter().try_for_each(|(key, value)| self.add(key, |data| data.extend(value)))
    }

    /// Ends the file, and returns the content that its meta pages must have.
    pub fn finish(mut self) -> io::Result<Meta> {
        let buckets = std::mem::take(&mut self.buckets);
        self.flags = BUCKET;
        self.add_all(buckets)?;
        let root = self.close_tree()?;
        let page_bytes = PAGE_BYTES as u64;
        Ok(Meta { page_bytes, root, free_list: 2, pages: self.pages, transaction: 0 })
    }

    fn level(&mut self, height: usize) -> &mut Level {
        if self.levels.len() == height {
            self.levels.push(Level::default());
        }
        &mut self.levels[height]
    }

    fn push(
        &mut self,
        height: usize,
        key: &[u8],
        value: impl FnOnce(&mut Vec<u8>),
    ) -> io::Result<()> {
        let level = self.level(height);
        level.data.extend_from_slice(key);
        let value_at = level.data.len();
        value(&mut level.data);
        let value_bytes = level.data.len() - value_at;
        level.elements.push(Element { key_bytes: key.len(), value_bytes });

        level.full_node().map_or(Ok(()), |count| self.push_to_parent(height, count))
    }

    fn push_to_parent(&mut self, height: usize, count: usize) -> io::Result<()> {
        let level = &self.levels[height];
        let first_key = level.data[..level.elements[0].key_bytes].to_vec();
        let page = self.write_pairs(height, count)?;
        self.push(height + 1, &first_key, |data| data.extend(page.to_le_bytes()))
    }

    /// Writes the last node of each level. Returns the page of the root.
    fn close_tree(&mut self) -> io::Result<u64> {
        let mut height = 0;
        while height + 1 < self.levels.len() {
            self.push_to_parent(height, self.levels[height].elements.len())?;
            height += 1;
        }
        let count = self.level(height).elements.len();
        let root = self.write_pairs(height, count);
        self.levels.clear();
        root
    }

    /// Writes the first `count` pairs of a level as one node, and returns its page.
    fn write_pairs(&mut self, height: usize, count: usize) -> io::Result<u64> {
        if height == 0 {
            self.levels[height].drain_to_leaf(count, self.flags, &mut self.node);
            self.write_node(LEAF, count as u16)
        } else {
            self.levels[height].drain_to_branch(count, &mut self.node);
            self.write_node(BRANCH, count as u16)
        }
    }

    /// Writes the next node, and returns the number of its first page.
    fn write_node(&mut self, kind: u16, count: u16) -> io::Result<u64> {
        let first = self.pages;
        let pages = self.node.len().div_ceil(PAGE_BYTES);
        self.node[..8].copy_from_slice(&first.to_le_bytes());
        self.node[8..12].copy_from_slice([kind, count].map(u16::to_le_bytes).as_flattened());
        self.node[12..HEADER_BYTES].copy_from_slice(&(pages as u32 - 1).to_le_bytes());
        self.node.resize(pages * PAGE_BYTES, 0);

        (self.out)(&self.node)?;
        self.node.truncate(HEADER_BYTES);
        self.pages += pages as u64;
        Ok(first)
    }
}
