//! Distinguishes a write that a power loss has torn from a write that was damaged later (rule R55).
//! A log with parity has better evidence: see `parity_repair`.
//!
//! A batch overwrites zeros. A power loss can leave any of its sectors unwritten, or written only
//! up to some byte. So it can only add zeros at the ends of sectors. Each batch records how many
//! such zeros it has, and a bad batch is torn only if it has more.

use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::batch::{LENGTH_FIELD, MIN_BYTES, ZERO_COUNT_FIELD};
use super::pages::is_zero;

/// The smallest unit that a disk writes.
const SECTOR_BYTES: usize = 512;
/// The checksum comes first, and is not counted because it depends on the count.
const CHECKSUM_BYTES: usize = 8;

/// How many bytes the sector has from offset `at` on.
const fn rest_of_sector(at: usize) -> usize {
    SECTOR_BYTES - at % SECTOR_BYTES
}

/// Counts the zeros at the ends of the sectors of `batch`, which begins at offset `at`. The count
/// has 24 bits.
fn count_zeros(batch: &[u8], at: usize) -> u32 {
    let counted = &batch[CHECKSUM_BYTES..];
    let (first, rest) = counted.split_at(rest_of_sector(at + CHECKSUM_BYTES).min(counted.len()));
    let at_end = |sector: &[u8]| sector.iter().rev().take_while(|byte| **byte == 0).count();
    let count = at_end(first) + rest.chunks(SECTOR_BYTES).map(at_end).sum::<usize>();
    count.min(0xFF_FFFF) as u32
}

/// The field that states `count`. Its last byte is never zero, and has parity bits for the count
/// and the batch's length.
fn field(count: u32, length: usize) -> [u8; 4] {
    let bits = count ^ length as u32;
    let parity = (0..6).fold(0, |parity, group| parity ^ (bits >> (6 * group)) & 0x3F);
    (count | (0x81 | parity << 1) << 24).to_le_bytes()
}

/// Writes the count into `batch`, which will begin at offset `at`.
pub fn write_zero_count(batch: &mut [u8], at: usize) {
    batch[ZERO_COUNT_FIELD].fill(1);
    let field = field(count_zeros(batch, at), batch.len());
    batch[ZERO_COUNT_FIELD].copy_from_slice(&field);
}

/// Whether a power loss can explain that `segment` has no valid batch at offset `at`. `id` is the
/// seed of its checksums.
pub fn is_torn(segment: &[u8], at: usize, id: u64) -> bool {
    let Some(tail) = segment.get(at..).filter(|tail| tail.len() >= MIN_BYTES) else { return false };
    let is_lost_from =
        |place: usize| is_zero(&tail[place..tail.len().min(place + rest_of_sector(at + place))]);
    // A whole header has no zeros in these places. Batches of earlier versions state no count.
    if is_zero(&tail[..CHECKSUM_BYTES])
        || (rest_of_sector(at) > CHECKSUM_BYTES && is_lost_from(CHECKSUM_BYTES - 1))
        || is_lost_from(LENGTH_FIELD.end)
        || tail[ZERO_COUNT_FIELD.end - 1] == 0
    {
        return true;
    }
    let number = |bytes: &[u8]| bytes.iter().rfold(0, |high, low| high << 8 | u32::from(*low));
    let length = number(&tail[LENGTH_FIELD]) as usize;
    let stated = number(&tail[ZERO_COUNT_FIELD][..3]);
    let parts = tail.split_at_checked(length).filter(|_| length >= MIN_BYTES);
    parts.is_some_and(|(batch, after)| {
        let has_lost = count_zeros(batch, at) > stated || has_cut_checksum(batch, at, id);
        batch[ZERO_COUNT_FIELD] == field(stated, length) && is_zero(after) && has_lost
    })
}

/// Whether the checksum ends a sector, and has lost only its last bytes. A complete checksum can
/// end with a zero too, so the bytes before the zeros must be right.
fn has_cut_checksum(batch: &[u8], at: usize, id: u64) -> bool {
    let (found, rest) = batch.split_at(CHECKSUM_BYTES);
    let kept = found.iter().rposition(|byte| *byte != 0).map_or(0, |last| last + 1);
    rest_of_sector(at) == CHECKSUM_BYTES
        && kept < CHECKSUM_BYTES
        && xxh3_64_with_seed(rest, id).to_le_bytes().starts_with(&found[..kept])
}

#[test]
fn r55_a_checksum_can_be_cut_only_at_the_end_of_a_sector() {
    let mut batch = [&xxh3_64_with_seed(b"batch", 7).to_le_bytes()[..], b"batch"].concat();
    let at_end = SECTOR_BYTES - CHECKSUM_BYTES;
    assert!(!has_cut_checksum(&batch, at_end, 7));
    batch[5..CHECKSUM_BYTES].fill(0);
    assert!(has_cut_checksum(&batch, at_end, 7));
    assert!(!has_cut_checksum(&batch, 0, 7));
    batch[0] ^= 1;
    assert!(!has_cut_checksum(&batch, at_end, 7));
}
