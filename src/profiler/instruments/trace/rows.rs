//! The rows of a trace: their order, and how they are labelled.
//!
//! Perfetto opens a process without a click only if the trace has no other, so all rows are threads
//! of one process. It sorts them by their IDs, and always prints the ID after the name. Only
//! threads can carry several arrows in one slice, so the IDs cannot be avoided. They are therefore
//! the numbers of the rows, and each label ends with a word that says so.

use laconic_raft::Member;

/// The ID of the only process. Its heading is the first row.
pub(super) const HEADING: u32 = 1;
/// The number of the first row of [`Part::Details`].
const FIRST_DETAIL: u32 = 101;

/// The two parts of a trace, from the top.
#[derive(Clone, Copy, Debug)]
pub(super) enum Part {
    /// What can be read at any zoom: leaders, roles, batches and messages.
    Overview,
    /// Single steps, requests and spans.
    Details,
}

/// Where slices are drawn: a thread, in the format's words.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Row(pub u32);

/// The next free row of each part.
#[derive(Debug)]
pub(super) struct Rows {
    overview: u32,
    details: u32,
}

impl Rows {
    pub const fn new() -> Rows {
        Rows { overview: HEADING + 1, details: FIRST_DETAIL }
    }

    /// A new row below the others of `part`. A full overview continues among the details.
    pub const fn add(&mut self, part: Part) -> Row {
        let next = match part {
            Part::Overview if self.overview < FIRST_DETAIL => &mut self.overview,
            Part::Overview | Part::Details => &mut self.details,
        };
        let row = Row(*next);
        *next += 1;
        row
    }
}

/// The name of `member` among `names`, which are by rank. Its ID if it has none.
pub(super) fn name_of(names: &[String], member: Member) -> String {
    names.get(member.rank()).cloned().unwrap_or_else(|| member.to_string())
}

/// The label of the row with this `name`. Perfetto completes it with the row's number.
pub(super) fn label(name: &str) -> String {
    format!("{name} · row")
}
