//! Reads the trees of a bbolt file in the order of their keys. It keeps one node of each level.

use std::io::{self, Read, Seek, SeekFrom};

use super::page::{
    BRANCH, BUCKET_BYTES, ELEMENT_BYTES, HEADER_BYTES, LEAF, META_BYTES, Meta, corruption_error,
    read_integer,
};

const META_PAGES: u64 = 2;

pub struct Reader<R> {
    input: R,
    meta: Meta,
}

/// A node, and how far it has been read.
struct Node {
    bytes: Vec<u8>,
    next_element: usize,
    /// Where the key and the value of the previous element end.
    previous_element_end: usize,
}

/// The keys and values of one tree.
pub struct Pairs<'a, R> {
    reader: &'a mut Reader<R>,
    path: Vec<Node>,
    /// How many more pages may be read. The limit stops a cycle in a damaged file.
    pages_left: u64,
    last_key: Option<Vec<u8>>,
}

fn read_at(input: &mut (impl Read + Seek), at: u64, bytes: &mut [u8]) -> io::Result<()> {
    input.seek(SeekFrom::Start(at))?;
    input.read_exact(bytes)
}

impl<R: Read + Seek> Reader<R> {
    pub fn open(input: R) -> io::Result<Reader<R>> {
        match Reader::open_truncated(input)? {
            (reader, 0) => Ok(reader),
            _ => Err(corruption_error("it is truncated")),
        }
    }

    /// Opens a file that may be truncated. Also returns how many bytes it lacks.
    pub fn open_truncated(mut input: R) -> io::Result<(Reader<R>, u64)> {
        let length = input.seek(SeekFrom::End(0))?;
        let mut meta_at = |at: u64| {
            let mut bytes = [0; META_BYTES];
            read_at(&mut input, at + HEADER_BYTES as u64, &mut bytes).ok()?;
            Meta::decode(&bytes)
        };
        let first = meta_at(0);
        // If the first meta page is damaged, the page size is unknown, so try each possible size to
        // find the second one.
        let second = match first {
            Some(first) => meta_at(first.page_bytes),
            None => (9..=16).find_map(|power| meta_at(1 << power)),
        };
        let meta = first.into_iter().chain(second).max_by_key(|meta| meta.transaction);
        let meta = meta.ok_or_else(|| corruption_error("it has no valid meta page"))?;
        let pages = meta.pages.min(length / meta.page_bytes);
        let missing = (meta.pages - pages).saturating_mul(meta.page_bytes);
        Ok((Reader { input, meta: Meta { pages, ..meta } }, missing))
    }

    /// The size of all pages, whether they are in use or free.
    pub const fn bytes(&self) -> u64 {
        self.meta.pages * self.meta.page_bytes
    }

    /// The size of the pages that belong to no tree. It reads only the header of each leaf.
    pub fn free_bytes(&mut self) -> io::Result<u64> {
        let buckets = self.tree(self.meta.root, &[])?.map(|pair| read_integer(&pair?.1, 0, 8));
        let mut unread = buckets.collect::<io::Result<Vec<u64>>>()?;
        // A small bucket is stored in its parent, and has no root.
        unread.retain(|root| *root != 0);
        unread.push(self.meta.root);
        let Meta { page_bytes, pages, .. } = self.meta;
        let mut free = pages.saturating_sub(META_PAGES);
        while let Some(page) = unread.pop() {
            let wrong = || corruption_error(format!("page {page} is not a part of its tree"));
            let mut header = [0; HEADER_BYTES];
            read_at(&mut self.input, page.min(pages) * page_bytes, &mut header)?;
            free = free.checked_sub(1 + read_integer(&header, 12, 4)?).ok_or_else(wrong)?;
            if read_integer(&header, 0, 8)? != page || unread.len() as u64 > pages {
                return Err(wrong());
            }
            if read_integer(&header, 8, 2)? as u16 == BRANCH {
                let mut elements = vec![0; read_integer(&header, 10, 2)? as usize * ELEMENT_BYTES];
                self.input.read_exact(&mut elements)?;
                for element in elements.chunks(ELEMENT_BYTES) {
                    unread.push(read_integer(element, 8, 8)?);
                }
            }
        }
        Ok(free * page_bytes)
    }

    /// The pairs of the bucket `name`; `None` if there is no such bucket.
    pub fn bucket(&mut self, name: &str) -> io::Result<Option<Pairs<'_, R>>> {
        let is_wanted = |pair: &io::Result<(Vec<u8>, _)>| {
            pair.as_ref().map_or(true, |(key, _)| key == name.as_bytes())
        };
        let found = self.tree(self.meta.root, &[])?.find(is_wanted).transpose()?;
        let Some((_, value)) = found else { return Ok(None) };
        self.tree(read_integer(&value, 0, 8)?, value.get(BUCKET_BYTES..).unwrap_or_default())
            .map(Some)
    }

    /// The tree at the page `root`, or in `inline` if that is 0.
    fn tree(&mut self, root: u64, inline: &[u8]) -> io::Result<Pairs<'_, R>> {
        let pages_left = self.meta.pages;
        let mut pairs = Pairs { reader: self, path: Vec::new(), pages_left, last_key: None };
        if root == 0 {
            pairs.path.push(Node {
                bytes: inline.into(),
                next_element: 0,
                previous_element_end: 0,
            });
        } else {
            pairs.descend(root)?;
        }
        Ok(pairs)
    }
}

impl<R: Read + Seek> Pairs<'_, R> {
    fn descend(&mut self, page: u64) -> io::Result<()> {
        let Reader { input, meta: Meta { page_bytes, pages, .. } } = self.reader;
        let wrong = || corruption_error(format!("page {page} is not a part of its tree"));
        let room = pages.checked_sub(page).filter(|room| *room > 0).ok_or_else(wrong)?;
        let mut bytes = vec![0; *page_bytes as usize];
        read_at(input, page * *page_bytes, &mut bytes)?;
        let taken = 1 + read_integer(&bytes, 12, 4)?;
        if read_integer(&bytes, 0, 8)? != page || taken > room.min(self.pages_left) {
            return Err(wrong());
        }
        self.pages_left -= taken;
        bytes.resize((taken * *page_bytes) as usize, 0);
        input.read_exact(&mut bytes[*page_bytes as usize..])?;
        self.path.push(Node { bytes, next_element: 0, previous_element_end: 0 });
        Ok(())
    }

    fn advance(&mut self) -> io::Result<Option<(Vec<u8>, Vec<u8>)>> {
        while let Some(node) = self.path.last_mut() {
            let kind = read_integer(&node.bytes, 8, 2)? as u16;
            let count = read_integer(&node.bytes, 10, 2)?;
            if kind != BRANCH && kind != LEAF {
                return Err(corruption_error("a tree has a page of another kind"));
            }
            if node.next_element == count as usize {
                self.path.pop();
                continue;
            }
            let element = HEADER_BYTES + node.next_element * ELEMENT_BYTES;
            node.next_element += 1;
            let field = |at, size| read_integer(&node.bytes, element + at, size);
            if kind == BRANCH {
                let child = field(8, 8)?;
                self.descend(child)?;
                continue;
            }
            let start = element + field(4, 4)? as usize;
            let key_bytes = field(8, 4)? as usize;
            let end = start + key_bytes + field(12, 4)? as usize;
            // Elements that overlap could make a small file yield any amount of data.
            let pair = node.bytes.get(start..end).filter(|_| start >= node.previous_element_end);
            let (key, value) =
                pair.ok_or_else(|| corruption_error("a leaf is invalid"))?.split_at(key_bytes);
            node.previous_element_end = end;
            if self.last_key.as_deref().is_some_and(|last| last >= key) {
                return Err(corruption_error("its keys are out of order"));
            }
            self.last_key = Some(key.into());
            return Ok(Some((key.into(), value.into())));
        }
        Ok(None)
    }
}

impl<R: Read + Seek> Iterator for Pairs<'_, R> {
    type Item = io::Result<(Vec<u8>, Vec<u8>)>;

    fn next(&mut self) -> Option<Self::Item> {
        let next = self.advance();
        if next.is_err() {
            // Nothing behind the damage can be trusted, so the iteration ends.
            self.path.clear();
        }
        next.transpose()
    }
}
