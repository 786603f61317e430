//! Messages over time, in bounded memory however long the run is, or its clock says it is.

use laconic_raft::{Cause, Micros};

/// Messages by the cause that they are charged to, in the order of [`Cause::ALL`].
pub type ByCause = [u64; Cause::ALL.len()];

/// Most rows: a second each, up to a day.
const MAX_ROWS: u64 = 86_400;

/// Rows that span a second each or, in a longer run, several.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Seconds {
    /// The messages of each row.
    pub rows: Vec<ByCause>,
    /// How many seconds each row spans.
    pub each: u64,
}

impl Seconds {
    /// Before the first message.
    pub fn new() -> Seconds {
        Seconds { rows: Vec::new(), each: 1 }
    }

    /// Counts messages that were sent at `at`.
    pub fn add(&mut self, at: Micros, cause: Cause, messages: u64) {
        let second = at.0 / 1_000_000;
        while second / self.each >= MAX_ROWS {
            let pairs = self.rows.chunks(2);
            let sum =
                |pair: &[ByCause]| std::array::from_fn(|c| pair.iter().map(|row| row[c]).sum());
            self.rows = pairs.map(sum).collect();
            self.each *= 2;
        }
        let row = (second / self.each) as usize;
        if self.rows.len() <= row {
            self.rows.resize(row + 1, ByCause::default());
        }
        self.rows[row][cause as usize] += messages;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_clock_that_jumps_takes_no_memory_and_loses_no_message() {
        let mut seconds = Seconds::new();
        let at = Micros::from_seconds;
        seconds.add(at(0), Cause::Commit, 1);
        seconds.add(at(MAX_ROWS - 1), Cause::Commit, 2);
        assert_eq!((seconds.rows.len() as u64, seconds.each), (MAX_ROWS, 1));
        for later in [MAX_ROWS, 1_772_625_605, u64::MAX / 1_000_000] {
            seconds.add(at(later), Cause::Replicate, 3);
            assert!(seconds.rows.len() as u64 <= MAX_ROWS);
            assert_eq!((later / seconds.each) as usize + 1, seconds.rows.len());
        }
        let sum = |cause: Cause| seconds.rows.iter().map(|row| row[cause as usize]).sum::<u64>();
        assert_eq!((sum(Cause::Commit), sum(Cause::Replicate)), (3, 9));
    }
}
