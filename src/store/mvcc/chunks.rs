//! The framing of snapshots and state files.
//!
//! After a magic line come chunks: a length (4 bytes), a checksum (8 bytes, XXH3 seeded with the
//! previous checksum) and a body. Numbers are little-endian. An empty chunk ends the stream.

use std::io::{self, ErrorKind, Read};

use xxhash_rust::xxh3::xxh3_64_with_seed;

/// A chunk takes no further version once it is this large.
const CHUNK_BYTES: usize = 256 << 10;

pub type Magic = [u8; 16];

pub fn invalid(why: &str) -> io::Error {
    io::Error::new(ErrorKind::InvalidData, why)
}

/// Passes a whole stream to `out`: the chunk `head`, and then `items`, each encoded by `encode`.
pub fn write<T>(
    magic: &Magic,
    head: &[u8],
    mut items: impl Iterator<Item = T>,
    mut encode: impl FnMut(T, &mut Vec<u8>) -> io::Result<()>,
    mut out: impl FnMut(&[u8]) -> io::Result<()>,
) -> io::Result<()> {
    out(magic)?;
    let (mut checksum, mut body) = (0, Vec::new());
    let mut chunk = |body: &[u8]| {
        checksum = xxh3_64_with_seed(body, checksum);
        out(&[&(body.len() as u32).to_le_bytes()[..], &checksum.to_le_bytes(), body].concat())
    };
    chunk(head)?;
    loop {
        body.clear();
        while body.len() < CHUNK_BYTES
            && let Some(item) = items.next()
        {
            encode(item, &mut body)?;
        }
        chunk(&body)?;
        if body.is_empty() {
            return Ok(());
        }
    }
}

/// Reads chunks. Bytes after the last are left unread.
pub struct Chunks<R> {
    input: R,
    checksum: u64,
    pub magic: Vec<u8>,
}

impl<R: Read> Chunks<R> {
    pub fn open(input: R) -> io::Result<Chunks<R>> {
        let mut chunks = Chunks { input, checksum: 0, magic: Vec::new() };
        chunks.magic = chunks.take(size_of::<Magic>())?;
        Ok(chunks)
    }

    fn take(&mut self, length: usize) -> io::Result<Vec<u8>> {
        let mut bytes = Vec::with_capacity(length.min(2 * CHUNK_BYTES));
        self.input.by_ref().take(length as u64).read_to_end(&mut bytes)?;
        if bytes.len() == length { Ok(bytes) } else { Err(invalid("the snapshot is truncated")) }
    }

    /// The next body; `None` at the end.
    pub fn next(&mut self) -> io::Result<Option<Vec<u8>>> {
        let head = self.take(12)?;
        let body = self.take(u32::from_le_bytes([head[0], head[1], head[2], head[3]]) as usize)?;
        self.checksum = xxh3_64_with_seed(&body, self.checksum);
        if head[4..] == self.checksum.to_le_bytes() {
            Ok(Some(body).filter(|body| !body.is_empty()))
        } else {
            Err(invalid("the snapshot is damaged"))
        }
    }
}
