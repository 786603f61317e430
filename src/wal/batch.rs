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

use std::ops::Range;
use std::sync::Arc;

use laconic_raft::{Entry, Incarnation, MAX_RANKS, Member, Micros, Unstored};
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// Batches begin at multiples of this.
pub const ALIGNED_BYTES: usize = 8;
/// The length of a batch without entries.
pub const MIN_BYTES: usize = 80;
/// Where a batch states its length.
pub const LENGTH: Range<usize> = 24..28;
/// Where it states its zeros.
pub const ZEROS: Range<usize> = 76..80;
/// The length of a batch that closes its segment.
pub const CLOSING_BYTES: usize = MIN_BYTES + 16;
/// Most bytes that incarnations take.
pub const MAX_INCARNATIONS_BYTES: usize = 16 + 8 * MAX_RANKS;
/// The vote of a replica that has not voted.
const NOBODY: u64 = u64::MAX;

/// The content of one write.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Batch {
    /// How often the replica had started.
    pub incarnation: u32,
    /// Its place among all batches, from 1.
    pub number: u64,
    /// Checksum of the batch before.
    pub before: u64,
    /// What it stores.
    pub unstored: Unstored,
    /// The latest known incarnation of each member. Empty: unchanged.
    pub incarnations: Arc<[Incarnation]>,
    /// Whether it is the last of its segment, and the next one is there.
    pub closes: bool,
    /// Its checksum, when it was read.
    pub checksum: u64,
}

impl Batch {
    /// Replaces `bytes` with the encoded batch and returns its checksum. `finish` may fill in
    /// [`ZEROS`] before the checksum is computed.
    pub fn encode(&self, id: u64, bytes: &mut Vec<u8>, finish: impl FnOnce(&mut [u8])) -> u64 {
        let Unstored { term, voted_for, longest_promise, commit, after, entries } = &self.unstored;
        let incarnations = &self.incarnations;
        let voted = voted_for.map_or(NOBODY, |member| u64::from(member.0));
        bytes.clear();
        bytes.extend([0; 8]);
        [self.number, self.before].iter().for_each(|word| bytes.extend(word.to_le_bytes()));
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
        if self.closes || !incarnations.is_empty() {
            let words = [u64::from(self.closes), incarnations.len() as u64];
            words.iter().for_each(|word| bytes.extend(word.to_le_bytes()));
            for number in
                incarnations.iter().flat_map(|incarnation| [incarnation.number, incarnation.mark])
            {
                bytes.extend(number.to_le_bytes());
            }
        }
        let length = bytes.len() as u32;
        bytes[LENGTH].copy_from_slice(&length.to_le_bytes());
        finish(bytes);
        let checksum = xxh3_64_with_seed(&bytes[8..], id);
        bytes[..8].copy_from_slice(&checksum.to_le_bytes());
        checksum
    }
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

/// The bytes of the batch that `bytes` begin with, if it is whole.
fn whole(bytes: &[u8], id: u64) -> Option<&[u8]> {
    let length = word(bytes, 3) as u32 as usize;
    let batch = bytes.get(..length).filter(|batch| batch.len() >= MIN_BYTES)?;
    (word(batch, 0) == xxh3_64_with_seed(&batch[8..], id)).then_some(batch)
}

/// Whether `bytes` begin with a batch of the store `id` that is whole and has this number or a
/// later one.
pub fn is_later(bytes: &[u8], id: u64, number: u64) -> bool {
    // Check the number first, to avoid most checksums.
    let plausible = number..number + (1 << 32);
    plausible.contains(&word(bytes, 1)) && whole(bytes, id).is_some()
}

/// Decodes the batch at the start of `bytes` and returns it with its length. It must belong to
/// store `id`, have this `number`, and follow the checksum `before`.
pub fn decode(bytes: &[u8], id: u64, number: u64, before: u64) -> Option<(Batch, usize)> {
    let batch =
        whole(bytes, id).filter(|batch| (word(batch, 1), word(batch, 2)) == (number, before))?;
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
    // Up to the multiple of 8 there are zeros.
    let rest = &rest[rest.len() % ALIGNED_BYTES..];
    let unpack = |incarnation: u64| Incarnation {
        number: incarnation as u32,
        mark: (incarnation >> 32) as u32,
    };
    let incarnations =
        (0..word(rest, 1) as usize).map(|member| unpack(word(rest, member + 2))).collect();
    let closes = word(rest, 0) == 1;
    let entries = entries.into();
    let voted_for = (voted != NOBODY).then_some(Member(voted as u8));
    let longest_promise = Micros(promise);
    let unstored = Unstored { term, voted_for, longest_promise, commit, after, entries };
    Some((
        Batch { incarnation, number, before, unstored, incarnations, closes, checksum },
        batch.len(),
    ))
}
