//! Decides when a history is written, so that it adds at most 1 % to the member's writes.
//!
//! The bytes that the member writes for other purposes earn an allowance, as in a token bucket. A
//! period without trouble is saved when the allowance suffices, and merged into one slice if the
//! allowance does not suffice for all its seconds. Trouble is often followed by a crash, so it is
//! saved at once, even if the allowance becomes negative. An idle member saves nothing.

use laconic_raft::Micros;

use crate::memory::{CompressedSlice, History};
use crate::slice::Slice;

/// The history may write one byte for every this many bytes that the member writes for other
/// purposes. That is 0.8 %, which leaves a margin below the limit of 1 %.
const MEMBER_BYTES_PER_HISTORY_BYTE: u64 = 125;
/// The size of a page. The kernel writes whole pages, and an append rewrites the last old page too.
const PAGE_BYTES: u64 = 4_096;
const MAX_ALLOWANCE: i64 = 1 << 20;
const MAX_DEBT: i64 = 1 << 20;
/// A period with trouble is saved even if the history has already written more than its share.
/// Each this many bytes of excess delay the next such save by one second.
const DEBT_PER_SECOND: u64 = 16 << 10;
const IDLE_SAVE_INTERVAL: Micros = Micros::from_seconds(5);
const MAX_UNSAVED_SLICES: usize = 30;
/// The file is rewritten from the merged slices before it grows beyond this.
const MAX_FILE_BYTES: u64 = 2 * History::MAX_BYTES as u64;

/// The write that the history file needs.
#[derive(Debug)]
pub enum Save {
    /// These slices follow those in the file.
    Append(Vec<CompressedSlice>),
    /// The whole history replaces the file.
    Rewrite,
}

/// Decides when a history is written.
#[derive(Debug, Default)]
pub struct SaveSchedule {
    unsaved_slices: Vec<Slice>,
    /// The bytes that may be written. The allowance can be negative after trouble was saved.
    allowance_bytes: i64,
    saved_at: Micros,
    /// Whether the member's state has a change that a crash must not lose.
    has_urgent_change: bool,
    /// The size of the file; `None` if it must be rewritten.
    file_bytes: Option<u64>,
}

fn total_bytes(slices: &[CompressedSlice]) -> u64 {
    slices.iter().map(|slice| slice.bytes.len() as u64).sum()
}

const fn bytes_written_by_append(bytes: u64) -> i64 {
    (bytes.next_multiple_of(PAGE_BYTES) + PAGE_BYTES) as i64
}

impl SaveSchedule {
    /// The schedule for a file of this size. `file_bytes` is `None` if there is no intact file.
    pub fn new(file_bytes: Option<u64>) -> SaveSchedule {
        SaveSchedule { file_bytes, ..SaveSchedule::default() }
    }

    /// Records that the member has sent a backup. The backup's time is saved as soon as trouble
    /// would be.
    pub const fn on_backup(&mut self) {
        self.has_urgent_change = true;
    }

    /// Adds the newest slice to the unsaved ones.
    pub fn add(&mut self, slice: Slice) {
        let earned = (slice.spent.bytes_written / MEMBER_BYTES_PER_HISTORY_BYTE) as i64;
        self.allowance_bytes = (self.allowance_bytes + earned).min(MAX_ALLOWANCE);
        if self.unsaved_slices.len() >= MAX_UNSAVED_SLICES {
            self.unsaved_slices = Slice::condense(&self.unsaved_slices);
        }
        self.unsaved_slices.push(slice);
    }

    /// Returns the write that the history file needs now, if any. The caller must then call
    /// [`SaveSchedule::on_saved`].
    pub fn take_due_save(&mut self) -> Option<Save> {
        let newest = self.unsaved_slices.last()?;
        let waited = newest.period.until.since(self.saved_at);
        let is_writing = newest.spent.log_syncs > 0;
        let has_trouble = self.unsaved_slices.iter().any(Slice::is_notable);
        let debt = (-self.allowance_bytes).max(0) as u64;
        let is_worth_credit =
            self.has_urgent_change || (has_trouble && (is_writing || newest.shows_client_impact()));
        let is_urgent = is_worth_credit && waited >= Micros::from_seconds(debt / DEBT_PER_SECOND);
        let credit = if is_urgent { MAX_DEBT } else { 0 };
        let is_due = is_urgent || (is_writing && waited >= IDLE_SAVE_INTERVAL);
        if !is_due || self.allowance_bytes + credit < bytes_written_by_append(1) {
            return None;
        }
        let mut slices = Vec::from_iter(self.unsaved_slices.iter().map(CompressedSlice::of));
        if !is_urgent && bytes_written_by_append(total_bytes(&slices)) > self.allowance_bytes {
            slices =
                Slice::condense(&self.unsaved_slices).iter().map(CompressedSlice::of).collect();
        }
        (bytes_written_by_append(total_bytes(&slices)) <= self.allowance_bytes + credit)
            .then(|| self.begin(slices))
    }

    /// Returns the write that saves the history when the member starts. `marker` is from
    /// [`Slice::start_marker`].
    pub fn save_at_start(&mut self, marker: CompressedSlice) -> Save {
        self.begin(vec![marker])
    }

    /// Returns the write that saves the history when the member stops.
    pub fn save_at_stop(&mut self) -> Save {
        self.begin(self.unsaved_slices.iter().map(CompressedSlice::of).collect())
    }

    fn begin(&mut self, slices: Vec<CompressedSlice>) -> Save {
        self.saved_at = self.unsaved_slices.last().map_or(self.saved_at, |last| last.period.until);
        self.unsaved_slices.clear();
        self.has_urgent_change = false;
        // The header and the framing need some room too.
        let fits = |bytes: u64| bytes + total_bytes(&slices) + (64 << 10) <= MAX_FILE_BYTES;
        if self.file_bytes.is_some_and(fits) { Save::Append(slices) } else { Save::Rewrite }
    }

    /// Records that a save has tried to write this many bytes. `file_bytes` is the file's new size,
    /// or `None` if the save failed.
    pub fn on_saved(&mut self, bytes: u64, file_bytes: Option<u64>) {
        self.allowance_bytes -= bytes_written_by_append(bytes);
        self.file_bytes = file_bytes;
    }
}
