//! The framing of snapshots and state files.
//!
//! After a magic line come chunks: a length (4 bytes), a checksum (8 bytes, XXH3 seeded with the
//! previous checksum) and a body. Numbers are little-endian. An empty chunk ends the stream.

use std::io::{self, ErrorKind, Read};

use xxhash_rust::xxh3::xxh3_64_with_seed;

/// A chunk is closed once it has reached this size.
const CHUNK_BYTES: usize = 256 << 10;

pub type Magic = [u8; 16];

pub fn invalid_data_error(why: &str) -> io::Error {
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
    let mut checksum = 0;
    let mut chunk = |body: &[u8]| {
        checksum = xxh3_64_with_seed(body, checksum);
        let length = body.len() as u32;
        out(&[&length.to_le_bytes()[..], &checksum.to_le_bytes(), body].concat())
    };
    chunk(head)?;
    let mut body = Vec::new();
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
pub struct ChunkReader<R> {
    input: R,
    checksum: u64,
    pub magic: Vec<u8>,
}

impl<R: Read> ChunkReader<R> {
    pub fn open(input: R) -> io::Result<ChunkReader<R>> {
        let mut chunks = ChunkReader { input, checksum: 0, magic: Vec::new() };
        chunks.magic = chunks.take(size_of::<Magic>())?;
        Ok(chunks)
    }

    fn take(&mut self, length: usize) -> io::Result<Vec<u8>> {
        // The length may be damaged, so memory is taken only as the bytes arrive.
        let mut bytes = Vec::with_capacity(length.min(2 * CHUNK_BYTES));
        self.input.by_ref().take(length as u64).read_to_end(&mut bytes)?;
        if bytes.len() == length {
            Ok(bytes)
        } else {
            Err(invalid_data_error("the snapshot is truncated"))
        }
    }

    /// Reads the body of the next chunk. Returns `None` at the end of the stream.
    pub fn next(&mut self) -> io::Result<Option<Vec<u8>>> {
        let frame = self.take(size_of::<u32>() + size_of::<u64>())?;
        let (length, checksum) = frame.split_first_chunk().expect("twelve bytes were read");
        let body = self.take(u32::from_le_bytes(*length) as usize)?;
        self.checksum = xxh3_64_with_seed(&body, self.checksum);
        if checksum != self.checksum.to_le_bytes() {
            return Err(invalid_data_error("the snapshot is damaged"));
        }
        Ok(if body.is_empty() { None } else { Some(body) })
    }
}
