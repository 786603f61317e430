//! An error-locating code: it finds one damaged byte in a long buffer, where a checksum only shows
//! that something is wrong.

use std::io;

use super::files::Files;

/// The bits of a locator that hold the plain sum. They distinguish all changes of one byte.
const SUM_BITS: u32 = 16;
/// A locator processes its input in square blocks with this many rows and columns.
const BLOCK_SIDE: usize = 16;

/// A change of one byte.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Correction {
    /// The offset of the byte.
    at: usize,
    /// The bits to flip.
    bits: u8,
}

impl Correction {
    /// The correction that flips this `bit` of the byte at the offset `at`.
    pub(crate) const fn of_bit(at: usize, bit: u32) -> Correction {
        Correction { at, bits: 1 << bit }
    }

    /// Makes the change, or undoes it.
    pub const fn apply(self, bytes: &mut [u8]) {
        bytes[self.at] ^= self.bits;
    }

    /// Writes the corrected byte of `content` into the file `name`, and syncs the file.
    ///
    /// # Errors
    /// Any I/O error.
    pub fn store(self, files: &mut dyn Files, name: &str, content: &[u8]) -> io::Result<()> {
        files.write(name, self.at, &content[self.at..=self.at])?;
        files.sync(name)
    }

    /// This correction for a buffer that has `offset` more bytes at its front.
    pub(crate) const fn moved_by(self, offset: usize) -> Correction {
        Correction { at: self.at + offset, bits: self.bits }
    }
}

/// Fletcher's two sums: of the bytes, and of each byte times its distance from the end. A changed
/// byte changes the second sum by that distance times the change of the first.
#[derive(Clone, Copy, Debug, Default)]
pub struct ErrorLocator {
    sum: u64,
    weighted_sum: u64,
}

impl ErrorLocator {
    /// The locator of `bytes`.
    pub fn of(bytes: &[u8]) -> ErrorLocator {
        let mut locator = ErrorLocator::default();
        locator.add(bytes);
        locator
    }

    /// Adds `bytes` to the end of the input.
    pub fn add(&mut self, bytes: &[u8]) {
        let (blocks, rest) = bytes.as_chunks();
        blocks.iter().for_each(|block| self.add_block(block));
        for byte in rest {
            self.sum = self.sum.wrapping_add(u64::from(*byte));
            self.weighted_sum = self.weighted_sum.wrapping_add(self.sum);
        }
    }

    /// Takes the two sums of each column of `block`. They fit into 16 bits and need no product, so
    /// the compiler can use wide vector instructions.
    fn add_block(&mut self, block: &[u8; BLOCK_SIDE * BLOCK_SIDE]) {
        let mut sums = [0_u16; BLOCK_SIDE];
        let mut weighted_by_row = [0_u16; BLOCK_SIDE];
        for row in block.as_chunks::<BLOCK_SIDE>().0 {
            for column in 0..BLOCK_SIDE {
                sums[column] = sums[column].wrapping_add(row[column].into());
                weighted_by_row[column] = weighted_by_row[column].wrapping_add(sums[column]);
            }
        }
        let mut sum = 0_u32;
        let mut weighted = 0_u32;
        for column in 0..BLOCK_SIDE {
            // A byte's distance from the end is that of its row's first byte, less its column.
            let by_rows = u32::from(weighted_by_row[column]) * BLOCK_SIDE as u32;
            let by_column = u32::from(sums[column]) * column as u32;
            sum = sum.wrapping_add(sums[column].into());
            weighted = weighted.wrapping_add(by_rows.wrapping_sub(by_column));
        }
        let of_earlier = self.sum.wrapping_mul(block.len() as u64);
        self.weighted_sum =
            self.weighted_sum.wrapping_add(of_earlier).wrapping_add(weighted.into());
        self.sum = self.sum.wrapping_add(sum.into());
    }

    /// The stored low bits of the plain sum.
    pub(crate) const fn sum(self) -> u16 {
        self.sum as u16
    }

    /// The difference between the plain sum in the locator at the end of `bytes` and the actual
    /// sum.
    pub(crate) fn sum_difference(bytes: &[u8]) -> u16 {
        let (text, stated) = bytes.split_last_chunk().expect("a locator follows the text");
        (u64::from_le_bytes(*stated) as u16).wrapping_sub(ErrorLocator::of(text).sum())
    }

    /// The locator as the 8 bytes that follow its input.
    pub const fn encode(self) -> [u8; 8] {
        (self.weighted_sum << SUM_BITS | self.sum() as u64).to_le_bytes()
    }

    /// The correction that makes `bytes` agree with the locator at their end, if one damaged byte
    /// explains the difference. Other damage can look the same, so a checksum must confirm the
    /// correction.
    pub fn correction(bytes: &[u8]) -> Option<Correction> {
        let (text, stated) = bytes.split_last_chunk()?;
        let stated = u64::from_le_bytes(*stated);
        let found = ErrorLocator::of(text);
        let change = i64::from((stated as u16).wrapping_sub(found.sum as u16) as i16);
        let weighted_change = (stated >> SUM_BITS).wrapping_sub(found.weighted_sum);
        // The shifts extend the sign of the bits that were stored.
        let weighted_change = ((weighted_change << SUM_BITS) as i64) >> SUM_BITS;
        let distance = usize::try_from(weighted_change.checked_div(change)?).ok()?;
        let at = text.len().checked_sub(distance)?;
        let damaged = *text.get(at)?;
        let right = u8::try_from(i64::from(damaged) + change).ok()?;
        Some(Correction { at, bits: damaged ^ right })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_locator_has_fletchers_sums_also_of_the_largest_bytes() {
        let ErrorLocator { sum, weighted_sum: weighted } = ErrorLocator::of(&[255; 1_000]);
        assert_eq!((sum, weighted), (255 * 1_000, 255 * 1_000 * 1_001 / 2));
    }

    #[test]
    fn r68_a_locator_finds_any_change_of_any_byte() {
        let text = Vec::from_iter((0..700_u32).map(|place| (place * place / 3) as u8));
        let mut locator = ErrorLocator::of(&text[..301]);
        locator.add(&text[301..]);
        let whole = [&text[..], &locator.encode()].concat();
        assert_eq!(ErrorLocator::correction(&whole), None);
        for at in 0..text.len() {
            for bits in [1, 0x80, 0x5A, 0xFF] {
                let damage = Correction { at, bits };
                let mut damaged = whole.clone();
                damage.apply(&mut damaged);
                assert_eq!(ErrorLocator::correction(&damaged), Some(damage));
            }
        }
    }
}
