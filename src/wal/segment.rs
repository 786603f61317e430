//! A segment: a file of batches, with a header that names their owner.

use laconic_raft::MAX_RANKS;
use laconic_records::Address;
use xxhash_rust::xxh3::xxh3_64;

use super::error::{StoreError, VERSION, VERSION_WITHOUT_PARITY};
use super::owner::Owner;
use super::parity::{self, Parity};

/// Length of a segment's header, in bytes.
pub const HEADER_BYTES: usize = 128;
const MAGIC: &[u8; 8] = b"laconic\n";

/// The content of a segment's header.
#[derive(Clone, Debug)]
pub struct Header {
    /// The store's owner.
    pub owner: Owner,
    /// The store's own random number.
    pub id: u64,
    /// The segment's number, from 1. 0 means that there is none yet.
    pub segment: u64,
    /// The number of the segment's first batch, and the checksum of the batch before that.
    pub first: (u64, u64),
    /// The incarnation in which the member joined with this disk, as in [`laconic_raft::Stored`].
    pub joined_in: u32,
    /// The segment's original size in bytes. 0 means that an earlier version did not record it.
    pub size: u32,
    /// The size of the pages that its parity protects. 0 means that it has no parity.
    pub parity_page_bytes: usize,
}

impl Header {
    /// Whether parity pages follow the header.
    pub const fn has_parity(&self) -> bool {
        self.parity_page_bytes > 0
    }

    /// The offset of the segment's first batch.
    pub const fn first_batch(&self) -> usize {
        first_batch(self.parity_page_bytes)
    }

    /// The parity of the segment before its first batch, if it has parity.
    pub fn parity(&self) -> Option<Parity> {
        self.has_parity().then(|| Parity::of_header(&self.encode(), self.parity_page_bytes))
    }

    /// The bytes of a new segment before its first batch: the header and the parity pages.
    pub fn encode_front(&self) -> Vec<u8> {
        let mut front = self.encode().to_vec();
        front.resize(self.first_batch(), 0);
        if let Some(parity) = self.parity() {
            parity.store_for(0, &mut front);
            parity.store_for(1, &mut front);
        }
        front
    }

    /// The header as bytes.
    pub fn encode(&self) -> [u8; HEADER_BYTES] {
        let mut bytes = [0; HEADER_BYTES];
        let ids = self.owner.ids();
        bytes[..8].copy_from_slice(MAGIC);
        let version = if self.has_parity() { VERSION } else { VERSION_WITHOUT_PARITY };
        bytes[8..12].copy_from_slice(&version.to_le_bytes());
        bytes[12..16].copy_from_slice(&(ids.len() as u32).to_le_bytes());
        bytes[16..24].copy_from_slice(&self.id.to_le_bytes());
        bytes[24..32].copy_from_slice(&self.segment.to_le_bytes());
        for (place, id) in bytes[32..80].as_chunks_mut().0.iter_mut().zip(ids) {
            *place = id.0.to_le_bytes();
        }
        bytes[80..88].copy_from_slice(&self.first.0.to_le_bytes());
        bytes[88..96].copy_from_slice(&self.first.1.to_le_bytes());
        bytes[96..100].copy_from_slice(&self.joined_in.to_le_bytes());
        bytes[100..104].copy_from_slice(&self.size.to_le_bytes());
        bytes[104..112].copy_from_slice(&(self.parity_page_bytes as u64).to_le_bytes());
        let checksum = xxh3_64(&bytes[..HEADER_BYTES - 8]);
        bytes[HEADER_BYTES - 8..].copy_from_slice(&checksum.to_le_bytes());
        bytes
    }

    /// Decodes the header of the segment `name`. Returns `None` if the header is not intact.
    ///
    /// # Errors
    /// If another program or another replica wrote it.
    pub fn decode(
        name: &str,
        content: &[u8],
        expected: &Owner,
    ) -> Result<Option<Header>, StoreError> {
        let word = |at: usize| -> u64 {
            let part = content.get(at..at + 8).and_then(|part| part.try_into().ok());
            part.map_or(0, u64::from_le_bytes)
        };
        let Some(header) = content.get(..HEADER_BYTES) else {
            return Ok(None);
        };
        if !has_intact_header(header) {
            return Ok(None);
        }
        let version = word(8) as u32;
        let count = (word(8) >> 32) as usize;
        if !(1..=VERSION).contains(&version) {
            return Err(StoreError::Version { file: name.to_owned(), found: version });
        }
        let ids = header[32..80].as_chunks().0.iter().take(count.min(MAX_RANKS));
        let ids = ids.map(|id| Address(u16::from_le_bytes(*id))).collect();
        let found = Owner::from_ids(ids);
        if !found.is_still(expected) {
            let file = name.to_owned();
            let expected = expected.clone();
            return Err(StoreError::Foreign { file, found, expected });
        }
        let first = (word(80), word(88));
        let joined_in = word(96) as u32;
        let id = word(16);
        let segment = word(24);
        let size = (word(96) >> 32) as u32;
        let page = word(104) as usize;
        Ok(Some(Header {
            owner: found,
            id,
            segment,
            first,
            joined_in,
            size,
            parity_page_bytes: page,
        }))
    }
}

/// The offset of the first batch in a segment whose header records this `page`.
pub const fn first_batch(page: usize) -> usize {
    if page > 0 { parity::both_pages(page).end } else { HEADER_BYTES }
}

/// Whether `content` begins with an undamaged header.
pub fn has_intact_header(content: &[u8]) -> bool {
    let Some(header) = content.get(..HEADER_BYTES) else { return false };
    let (fields, checksum) = header.split_at(HEADER_BYTES - 8);
    fields.starts_with(MAGIC) && checksum == xxh3_64(fields).to_le_bytes()
}

/// Whether the parity pages in `content` include no batch.
pub fn has_initial_parity(content: &[u8], page: usize) -> bool {
    let Some(header) = content.get(..HEADER_BYTES) else { return false };
    let parity = Parity::of_header(header, page);
    parity.is_stored_for(0, content) && parity.is_stored_for(1, content)
}

/// The store's ID and the segment's number, if `content` begins with an undamaged header.
pub fn id_and_number(content: &[u8]) -> Option<(u64, u64)> {
    let word = |at: usize| content[at..].first_chunk().copied().map(u64::from_le_bytes);
    if has_intact_header(content) { word(16).zip(word(24)) } else { None }
}
