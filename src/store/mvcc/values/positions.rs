//! Tells a state where the log has written its entries. The log and the state advance on different
//! threads, and either may be ahead.

use std::collections::BTreeMap;
use std::sync::Mutex;

use laconic_raft::{Entry, Index, Term};
use laconic_util::lock::locked;

use super::location::ValueLocation;

/// Where the commands of new entries begin. An entry is forgotten once its values have locations.
#[derive(Debug, Default)]
pub struct LogPositions(Mutex<BTreeMap<Index, (Term, ValueLocation)>>);

impl LogPositions {
    /// Records that `entries` follow `after`, and that their commands begin at `locations`.
    pub fn note(
        &self,
        after: Index,
        entries: &[Entry],
        locations: impl Iterator<Item = ValueLocation>,
    ) {
        let mut known = locked(&self.0);
        for (index, (entry, location)) in (after + 1..).zip(entries.iter().zip(locations)) {
            known.insert(index, (entry.term, location));
        }
    }

    /// Where the command of an entry begins; `None` if the log has not written it yet. The term
    /// matters, because the files may still have an entry at that index which was overwritten.
    pub fn find(&self, index: Index, term: Term) -> Option<ValueLocation> {
        let (written_term, location) = *locked(&self.0).get(&index)?;
        (written_term == term).then_some(location)
    }

    /// Forgets the entries before `index`.
    pub fn forget_before(&self, index: Index) {
        let mut known = locked(&self.0);
        while let Some(first) = known.first_entry()
            && *first.key() < index
        {
            first.remove();
        }
    }

    /// Forgets all entries, because a snapshot has replaced the log.
    pub fn clear(&self) {
        locked(&self.0).clear();
    }
}
