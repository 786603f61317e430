//! The encoding of a batch, the unit of one write. All numbers are little-endian.
//!
//! | bytes | what |
//! | --- | --- |
//! | 0..8 | checksum of all that follows, by the store's ID |
//! | 8..16 | its number, from 1 |
//! | 16..24 | checksum of the batch before; 0 for the first |
//! | 24..28 | its length, this header included |
//! | 28..32 | the replica's incarnation |
//! | 32..72 | term, vote, longest promise, commit index, index before the entries |
//! | 72..76 | the number of entries |
//! | 76..80 | the zeros at the ends of its sectors (see `torn`); 0 in earlier versions |
//! | 80.. | of each entry its term, the length of its command (4 bytes) and the command |
//!
//! An optional trailer follows at a multiple of 8. It has a flag (1 if the log continues in the
//! next segment) and the number of known incarnations. Then comes each member's incarnation number
//! and mark (4 bytes each), by rank.
//!
//! In a log that can be repaired, every batch that does not close its segment has that trailer, and
//! two more parts. While the log lacks entries, the first is the term and index of its loss (rule
//! R67). The last 8 bytes are the [`ErrorLocator`] of all between them and byte 80.

use std::ops::Range;
use std::sync::Arc;

use laconic_raft::message::Position;
use laconic_raft::{Entry, Incarnation, MAX_RANKS, Member, Micros, Unstored};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::locator::ErrorLocator;

/// Batches begin at multiples of this.
pub const ALIGNED_BYTES: usize = 8;
/// The length of a batch without entries.
pub const MIN_BYTES: usize = 80;
/// The bytes in which a batch records its length.
pub const LENGTH_FIELD: Range<usize> = 24..28;
/// The bytes in which a batch records its count of zeros, which detects torn writes.
pub const ZERO_COUNT_FIELD: Range<usize> = 76..80;
/// The length of a batch that closes its segment.
pub const CLOSING_BYTES: usize = MIN_BYTES + 16;
/// The encoding of "no vote".
const NO_VOTE: u64 = u64::MAX;

/// The extra fields of a batch in a repairable log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Extension {
    /// While the log has lost entries, the position that it must reach to recover. See
    /// [`laconic_raft::Loss`].
    pub lost_through: Option<Position>,
}

/// The content of one write.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Batch {
    /// How often the replica had started.
    pub incarnation: u32,
    /// The batch's sequence number, from 1.
    pub number: u64,
    /// The checksum of the previous batch.
    pub previous_checksum: u64,
    /// The Raft state and the entries that the batch stores.
    pub unstored: Unstored,
    /// The latest known incarnation of each member. Empty: unchanged.
    pub incarnations: Arc<[Incarnation]>,
    /// Whether this is the last batch of its segment, which also says that the next segment exists.
    pub closes_segment: bool,
    /// `None` in a closing batch, in a replica's log, and in logs of earlier versions.
    pub extension: Option<Extension>,
    /// The batch's checksum. Set only when the batch was read from a file.
    pub checksum: u64,
}

impl Batch {
    /// Replaces `bytes` with the encoded batch and returns its checksum. `finish` may fill in
    /// [`ZERO_COUNT_FIELD`] before the checksum is computed.
    pub fn encode(&self, id: u64, bytes: &mut Vec<u8>, finish: impl FnOnce(&mut [u8])) -> u64 {
        let Unstored { term, voted_for, longest_promise, commit, after, entries } = &self.unstored;
        let incarnations = &self.incarnations;
        let voted = voted_for.map_or(NO_VOTE, |member| u64::from(member.0));
        bytes.clear();
        bytes.extend([0; 8]);
        [self.number, self.previous_checksum]
            .iter()
            .for_each(|word| bytes.extend(word.to_le_bytes()));
        bytes.extend([0; 4]);
        bytes.extend(self.incarnation.to_le_bytes());
        for word in [*term, voted, longest_promise.0, *commit, *after, entries.len() as u64] {
            bytes.extend(word.to_le_bytes());
        }
        for Entry { term, command } in entries.iter() {
            bytes.extend(term.to_le_bytes());
            bytes.extend((command.len() as u32).to_le_bytes());
            bytes.extend(&command[..]);
        }
        bytes.resize(bytes.len().next_multiple_of(ALIGNED_BYTES), 0);
        if self.closes_segment || !incarnations.is_empty() || self.extension.is_some() {
            let words = [u64::from(self.closes_segment), incarnations.len() as u64];
            words.iter().for_each(|word| bytes.extend(word.to_le_bytes()));
            for number in
                incarnations.iter().flat_map(|incarnation| [incarnation.number, incarnation.mark])
            {
                bytes.extend(number.to_le_bytes());
            }
        }
        if let Some(Extension { lost_through }) = self.extension {
            if let Some(Position { term, index }) = lost_through {
                bytes.extend(term.to_le_bytes());
                bytes.extend(index.to_le_bytes());
            }
            bytes.extend(ErrorLocator::of(&bytes[MIN_BYTES..]).encode());
        }
        let length = bytes.len() as u32;
        bytes[LENGTH_FIELD].copy_from_slice(&length.to_le_bytes());
        finish(bytes);
        let checksum = xxh3_64_with_seed(&bytes[8..], id);
        bytes[..8].copy_from_slice(&checksum.to_le_bytes());
        checksum
    }
}

/// The bytes that a segment reserves for these `incarnations` in its first batch.
pub fn incarnations_bytes(incarnations: &[Incarnation]) -> usize {
    16 + 8 * incarnations.len().max(MAX_RANKS)
}

/// Where the command of each entry begins in their batch.
pub fn command_offsets(entries: &[Entry]) -> impl Iterator<Item = usize> {
    entries.iter().scan(MIN_BYTES, |at, entry| {
        let begin = *at + size_of::<u64>() + size_of::<u32>();
        *at = begin + entry.command.len();
        Some(begin)
    })
}

/// The number at `place`, in units of 8 bytes.
fn word(bytes: &[u8], place: usize) -> u64 {
    let found = bytes.get(place * 8..place * 8 + 8).and_then(|part| part.try_into().ok());
    found.map_or(0, u64::from_le_bytes)
}

/// The bytes of the batch at the start of `bytes`, if its checksum matches.
pub fn verified_batch(bytes: &[u8], id: u64) -> Option<&[u8]> {
    let batch = bytes.get(..stated_length(bytes)).filter(|batch| batch.len() >= MIN_BYTES)?;
    (word(batch, 0) == xxh3_64_with_seed(&batch[8..], id)).then_some(batch)
}

/// The checksum that the batch at the start of `bytes` records.
pub fn checksum(bytes: &[u8]) -> u64 {
    word(bytes, 0)
}

/// The length of the batch that [`decode`] would return.
pub fn length_of_next(bytes: &[u8], id: u64, number: u64, before: u64) -> Option<usize> {
    if follows(bytes, number, before) { verified_batch(bytes, id).map(<[u8]>::len) } else { None }
}

fn follows(bytes: &[u8], number: u64, before: u64) -> bool {
    word(bytes, 1) == number && word(bytes, 2) == before
}

/// The length that the batch at the start of `bytes` records. It may be damaged.
pub fn stated_length(bytes: &[u8]) -> usize {
    word(bytes, 3) as u32 as usize
}

/// Whether `bytes` begin with an intact batch of the store `id` that has this `number` or a later
/// one.
pub fn is_valid_at_or_after(bytes: &[u8], id: u64, number: u64) -> bool {
    // Check the number first, to avoid most checksums.
    let plausible = number..number + (1 << 32);
    plausible.contains(&word(bytes, 1)) && verified_batch(bytes, id).is_some()
}

/// Decodes the batch at the start of `bytes` and returns it with its length. It must belong to
/// store `id`, have this `number`, and follow the checksum `before`.
pub fn decode(bytes: &[u8], id: u64, number: u64, before: u64) -> Option<(Batch, usize)> {
    if follows(bytes, number, before) { decode_any(bytes, id) } else { None }
}

/// Decodes the batch of store `id` at the start of `bytes`, and returns it with its length.
pub fn decode_any(bytes: &[u8], id: u64) -> Option<(Batch, usize)> {
    let batch = verified_batch(bytes, id)?;
    let number = word(batch, 1);
    let before = word(batch, 2);
    let incarnation = (word(batch, 3) >> 32) as u32;
    let checksum = word(batch, 0);
    let [term, voted, promise, commit, after, count] = std::array::from_fn(|n| word(batch, n + 4));
    let mut rest = &batch[MIN_BYTES..];
    let mut entries = Vec::new();
    for _ in 0..count as u32 {
        let (term, tail) = rest.split_first_chunk()?;
        let (length, tail) = tail.split_first_chunk()?;
        let (command, tail) = tail.split_at_checked(u32::from_le_bytes(*length) as usize)?;
        entries.push(Entry { term: u64::from_le_bytes(*term), command: Arc::from(command) });
        rest = tail;
    }
    // Skip the zeros that pad to a multiple of 8.
    let rest = &rest[rest.len() % ALIGNED_BYTES..];
    let unpack = |incarnation: u64| Incarnation {
        number: incarnation as u32,
        mark: (incarnation >> 32) as u32,
    };
    let extension_at = 2 + (word(rest, 1) as usize).min(rest.len() / 8);
    let incarnations = (2..extension_at).map(|place| unpack(word(rest, place))).collect();
    let lost = Position { term: word(rest, extension_at), index: word(rest, extension_at + 1) };
    let extension = match (rest.len() / 8).saturating_sub(extension_at) {
        0 => None,
        1 => Some(Extension { lost_through: None }),
        _ => Some(Extension { lost_through: Some(lost) }),
    };
    let closes = word(rest, 0) == 1;
    let entries = entries.into();
    let voted_for = (voted != NO_VOTE).then_some(Member(voted as u8));
    let longest_promise = Micros(promise);
    let unstored = Unstored { term, voted_for, longest_promise, commit, after, entries };
    Some((
        Batch {
            incarnation,
            number,
            previous_checksum: before,
            unstored,
            incarnations,
            closes_segment: closes,
            extension,
            checksum,
        },
        batch.len(),
    ))
}
