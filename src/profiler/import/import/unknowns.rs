//! Notes which numbers the messages of an input leave out.

use std::collections::BTreeSet;

use laconic_raft::{Index, Kind};
use laconic_records::archive::Unknown;

use crate::message::SeenMessage;

/// What the messages so far have left out.
#[derive(Debug, Default)]
pub(super) struct Unknowns {
    found: BTreeSet<Unknown>,
    has_term: bool,
    /// Whether an append may have had entries, and did not say how many.
    has_uncounted_append: bool,
    has_counted_entries: bool,
    /// The highest index that an append is known to have reached.
    sent_through: Option<Index>,
    /// Whether an append began after entries that no earlier append is known to have carried.
    has_gap: bool,
    has_guessed_cause: bool,
}

impl Unknowns {
    pub fn note(&mut self, message: &SeenMessage) {
        self.has_term |= message.term.is_some();
        if message.bytes.is_none() {
            self.found.insert(Unknown::Bytes);
        }
        if message.kind.is_some() && message.index.is_none() {
            self.found.insert(Unknown::Indexes);
        }
        if message.kind == Some(Kind::Append) {
            self.note_append(message);
        }
    }

    fn note_append(&mut self, append: &SeenMessage) {
        self.has_counted_entries |= append.entries > Some(0);
        self.has_gap |= self.sent_through.is_some() && append.index > self.sent_through;
        self.sent_through = self.sent_through.max(append.through().or(append.index));

        if append.has_unknown_entries() {
            self.has_guessed_cause |= append.why.is_none();
            if append.entries.is_none() {
                self.has_uncounted_append = true;
            } else {
                self.found.insert(Unknown::Batches);
            }
        }
    }

    /// Whether the cause of some append was inferred without knowing what it carried.
    pub fn are_causes_guessed(&self) -> bool {
        self.has_guessed_cause && self.all().contains(&Unknown::Batches)
    }

    pub fn all(&self) -> BTreeSet<Unknown> {
        let mut all = self.found.clone();
        // If any message has a term, the others get theirs from it.
        if !self.has_term {
            all.insert(Unknown::Terms);
        }
        // Many encoders leave out a zero. An append without a count was empty if the other appends
        // account for all entries.
        let are_all_counted = self.has_counted_entries && !self.has_gap;
        if self.has_uncounted_append && !are_all_counted {
            all.extend([Unknown::Entries, Unknown::Batches]);
        }
        all
    }
}
