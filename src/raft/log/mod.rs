//! The replicated log in memory.

pub(crate) mod configuration;

use std::sync::Arc;

use self::configuration::Configuration;
use crate::message::{Hint, Position};
use crate::types::{Entry, Index, Term};

/// Most bytes that an encoding may add to an entry's command: a term of 20 digits, brackets,
/// commas, and a word for the empty command.
pub const ENTRY_FRAMING_BYTES: usize = 28;

/// The longest run of empty entries that an encoding may write as a count. The count then fits into
/// [`ENTRY_FRAMING_BYTES`]. An append with compacted entries has at most this many.
pub const MAX_IN_ROW: usize = 9_999;

/// The log, with entries from index 1 on. Compaction, here called *cleaning* (rule R37), empties
/// obsolete entries at its front. A run of empty entries of one term is then stored as one *row*.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Log {
    entries: Vec<Entry>,
    /// For each entry, the encoded size of the log up to and including that entry. Used to limit
    /// the size of an append (rule R19).
    bytes_through: Vec<u64>,
    /// The last index of each row, which is a run of compacted entries that is stored as one. These
    /// rows come first in `entries`.
    compacted_row_ends: Vec<Index>,
    /// The configuration entries that compaction has kept, each with its index.
    configurations: Vec<(Index, Configuration)>,
}

impl Log {
    /// Reserves memory for `rows` entries or runs of compacted entries.
    pub fn make_room(&mut self, rows: usize) {
        self.entries.reserve(rows);
        self.bytes_through.reserve(rows);
        self.compacted_row_ends.reserve(rows);
    }

    /// Appends a run of compacted entries (a row) to a log that is fully compacted. `entry` fills
    /// all indices after the previous row, up to `through`.
    pub fn push_row(&mut self, through: Index, entry: Entry) {
        assert_eq!(
            self.entries.len(),
            self.compacted_row_ends.len(),
            "a row follows an uncleaned entry"
        );
        self.record_configuration(through, &entry);
        self.add(entry);
        self.compacted_row_ends.push(through);
    }

    /// Index of the last entry; 0 if there is none.
    pub fn last_index(&self) -> Index {
        self.cleaned_through() + (self.entries.len() - self.compacted_row_ends.len()) as Index
    }

    /// The last index that compaction has processed, or 0 if the log was never compacted.
    pub fn cleaned_through(&self) -> Index {
        self.compacted_row_ends.last().copied().unwrap_or(0)
    }

    /// Position of the last entry. Votes compare it (§5.4.1).
    pub fn last(&self) -> Position {
        let index = self.last_index();
        Position { term: self.term_at(index).unwrap_or(0), index }
    }

    /// Term at `index`: 0 at index 0, `None` beyond the end.
    pub fn term_at(&self, index: Index) -> Option<Term> {
        match index {
            0 => Some(0),
            _ => self.entry(index).map(|entry| entry.term),
        }
    }

    /// Position of the entry at `index`, which must be in the log or 0.
    pub fn position(&self, index: Index) -> Position {
        Position { term: self.term_at(index).unwrap_or(0), index }
    }

    /// The position in `entries` of `index`, which must be at least 1.
    fn offset_of(&self, index: Index) -> usize {
        match index.checked_sub(self.cleaned_through() + 1) {
            Some(further) => self.compacted_row_ends.len() + further as usize,
            None => self.compacted_row_ends.partition_point(|through| *through < index),
        }
    }

    /// The entry at `index`.
    pub fn entry(&self, index: Index) -> Option<&Entry> {
        if index == 0 { None } else { self.entries.get(self.offset_of(index)) }
    }

    /// Whether the log holds `position`.
    pub fn holds(&self, position: Position) -> bool {
        self.term_at(position.index) == Some(position.term)
    }

    /// Entries `first..=last`. Messages share them without copying.
    pub fn range(&self, first: Index, last: Index) -> Arc<[Entry]> {
        if first > last {
            return Arc::default();
        }
        if first <= self.cleaned_through() {
            return (first..=last).filter_map(|index| self.entry(index)).cloned().collect();
        }
        Arc::from(&self.entries[self.offset_of(first)..=self.offset_of(last)])
    }

    /// Upper bound of the encoded bytes of entries `first..=last`.
    pub fn encoded_bytes(&self, first: Index, last: Index) -> u64 {
        self.encoded_bytes_through(last) - self.encoded_bytes_through(first - 1)
            + self.partial_compacted_run_bytes(first)
    }

    /// The encoded size of all entries up to `index`. A run of compacted entries is stored as one,
    /// and its whole size counts from its first index on.
    fn encoded_bytes_through(&self, index: Index) -> u64 {
        if index == 0 { 0 } else { self.bytes_through[self.offset_of(index)] }
    }

    /// The extra encoded bytes for a run of compacted entries that may start before `first`.
    fn partial_compacted_run_bytes(&self, first: Index) -> u64 {
        if first <= self.cleaned_through() { ENTRY_FRAMING_BYTES as u64 } else { 0 }
    }

    /// The last index up to `last` for which `holds` is true, or 0. `holds` must be true for a
    /// prefix of the indices.
    fn last_index_where(&self, last: Index, holds: impl Fn(Index) -> bool) -> Index {
        let mut low = 0;
        let mut high = last;
        while low < high {
            let middle = high - (high - low) / 2;
            if holds(middle) { low = middle } else { high = middle - 1 }
        }
        low
    }

    /// The largest index up to `last` such that the entries from `first` to it fit in `max_bytes`.
    /// The result is at least `first`, so that a single large entry passes.
    pub fn cut(&self, first: Index, last: Index, max_bytes: u64) -> Index {
        let is_cleaned = first <= self.cleaned_through();
        let last = if is_cleaned { last.min(first + MAX_IN_ROW as Index - 1) } else { last };
        if self.encoded_bytes(first, last) <= max_bytes {
            return last;
        }
        let limit = (self.encoded_bytes_through(first - 1) + max_bytes)
            .saturating_sub(self.partial_compacted_run_bytes(first));
        self.last_index_where(last, |index| self.encoded_bytes_through(index) <= limit).max(first)
    }

    /// The first index of the longest range that ends at `last` and respects both limits. The range
    /// contains at least `last`.
    pub fn back_from(&self, last: Index, max_entries: u64, max_bytes: u64) -> Index {
        let least = self.encoded_bytes_through(last).saturating_sub(max_bytes);
        // The entries before the range must take at least `least` bytes.
        let fits = self.last_index_where(last, |index| self.encoded_bytes_through(index) < least);
        let before = if least == 0 { 0 } else { fits + 1 };
        (before + 1).max((last + 1).saturating_sub(max_entries)).min(last)
    }

    /// Adds an entry.
    pub fn push(&mut self, entry: Entry) {
        self.record_configuration(self.last_index() + 1, &entry);
        self.add(entry);
    }

    /// Remembers the entry at `index` if it is a configuration.
    fn record_configuration(&mut self, index: Index, entry: &Entry) {
        let found = Configuration::decode(&entry.command);
        self.configurations.extend(found.map(|found| (index, found)));
    }

    /// The latest configuration up to `last`, with its index. `None` means that the initial members
    /// apply.
    pub fn configuration(&self, last: Index) -> Option<&(Index, Configuration)> {
        self.configurations.iter().rfind(|(index, _)| *index <= last)
    }

    /// The latest configuration, committed or not. `None` means that the initial members apply.
    pub fn members(&self) -> Option<&Configuration> {
        self.configurations.last().map(|(_, members)| members)
    }

    fn add(&mut self, entry: Entry) {
        let bytes = (entry.command.len() + ENTRY_FRAMING_BYTES) as u64;
        let before = self.bytes_through.last().copied().unwrap_or(0);
        self.bytes_through.push(before + bytes);
        self.entries.push(entry);
    }

    /// Drops the entries from `first` on. This happens only at a conflict of terms (rule R12), so
    /// it never drops a cleaned entry.
    ///
    /// # Panics
    /// If `first` is cleaned, and therefore committed.
    pub fn truncate_from(&mut self, first: Index) {
        // The log begins at 1, so dropping from 0 means the same.
        let first = first.max(1);
        assert!(first > self.cleaned_through(), "the committed entry {first} is dropped");
        let left = self.offset_of(first);
        self.entries.truncate(left);
        self.bytes_through.truncate(left);
        self.configurations.retain(|(index, _)| *index < first);
    }

    /// Empties the entries up to `through` that are no longer `needed`. All of them must have been
    /// applied (rule R37).
    pub fn clean(&mut self, through: Index, needed: impl Fn(&Entry) -> bool) {
        if through <= self.cleaned_through() || through > self.last_index() {
            return;
        }
        // The current configuration is always kept.
        let in_force = self.configuration(through).map_or(0, |(index, _)| *index);
        self.configurations.retain(|(index, _)| *index >= in_force);
        let rest = self.entries.split_off(self.offset_of(through) + 1);
        let entries = std::mem::take(&mut self.entries);
        let mut ends = std::mem::take(&mut self.compacted_row_ends).into_iter();
        let mut last = 0;
        self.bytes_through.clear();
        for entry in entries {
            last = ends.next().unwrap_or(last + 1);
            let is_needed = !entry.command.is_empty() && (needed(&entry) || last == in_force);
            let is_more = |row: &Entry| row.term == entry.term && row.command.is_empty();
            if !is_needed && self.entries.last().is_some_and(is_more) {
                self.compacted_row_ends.pop();
            } else if is_needed {
                self.add(entry);
            } else {
                self.add(Entry { command: Arc::default(), ..entry });
            }
            self.compacted_row_ends.push(last);
        }
        rest.into_iter().for_each(|entry| self.add(entry));
    }

    /// The compacted front of the log as rows, each with its last index. A row is one entry or a
    /// run of emptied entries.
    pub fn cleaned(&self) -> impl ExactSizeIterator<Item = (Index, &Entry)> {
        self.compacted_row_ends.iter().copied().zip(&self.entries)
    }

    /// The entries up to `last`, each with its index. A run of compacted entries appears once, with
    /// its last index.
    pub fn rows(&self, last: Index) -> impl Iterator<Item = (Index, &Entry)> {
        let further = self.cleaned_through() + 1..=self.last_index();
        let ends = self.compacted_row_ends.iter().copied().chain(further);
        ends.zip(&self.entries).take_while(move |(through, _)| *through <= last)
    }

    /// The hint for a leader whose append after index `refused` does not fit (§5.3).
    pub fn hint_below(&self, refused: Index) -> Hint {
        let last = refused.min(self.last_index());
        let Some(term) = self.term_at(last).filter(|_| last > 0) else {
            return Hint::default();
        };
        let before = self.last_index_where(last, |index| self.term_at(index) < Some(term));
        Hint { term, first: before + 1, last }
    }

    /// The largest index at which this log certainly agrees with the log that gave `hint`: both
    /// hold an entry of the same term there (Log Matching). `None` if the hint shows no such index.
    pub fn agreement(&self, hint: Hint) -> Option<Index> {
        let last = hint.last.min(self.last_index());
        let index = self.last_index_where(last, |index| self.term_at(index) <= Some(hint.term));
        let agrees = index >= hint.first && self.term_at(index) == Some(hint.term);
        (agrees || hint.last == 0).then_some(index)
    }

    /// All entries. Each run of compacted entries appears once.
    pub fn entries(&self) -> &[Entry] {
        &self.entries
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn log(terms: &[Term]) -> Log {
        let mut log = Log::default();
        for term in terms {
            log.push(Entry { term: *term, command: Arc::from([7u8; 10]) });
        }
        log
    }

    #[test]
    fn a_hint_names_the_conflicting_term_and_its_first_index() {
        let hint = log(&[1, 1, 2, 2, 2]).hint_below(4);
        assert_eq!(hint, Hint { term: 2, first: 3, last: 4 });
        assert_eq!(log(&[1, 1]).hint_below(9), Hint { term: 1, first: 1, last: 2 });
        assert_eq!(log(&[]).hint_below(9), Hint::default());
    }

    #[test]
    fn agreement_is_found_where_both_hold_the_same_term() {
        let leader = log(&[1, 1, 1, 3, 3]);
        assert_eq!(leader.agreement(Hint { term: 1, first: 1, last: 2 }), Some(2));
        assert_eq!(leader.agreement(Hint { term: 1, first: 2, last: 5 }), Some(3));
        assert_eq!(leader.agreement(Hint { term: 2, first: 3, last: 5 }), None);
        assert_eq!(leader.agreement(Hint { term: 1, first: 4, last: 5 }), None);
        assert_eq!(leader.agreement(Hint::default()), Some(0));
    }

    #[test]
    fn a_cut_keeps_to_the_bytes_but_lets_one_entry_pass() {
        let log = log(&[1; 10]);
        let each = (10 + ENTRY_FRAMING_BYTES) as u64;
        assert_eq!(log.cut(1, 10, each * 3), 3);
        assert_eq!(log.cut(4, 10, each * 3 + 1), 6);
        assert_eq!(log.cut(4, 10, 1), 4);
        assert_eq!(log.cut(4, 10, 1 << 20), 10);
    }

    #[test]
    fn an_append_that_reaches_back_has_as_many_entries_and_bytes_as_are_allowed() {
        let ten = log(&[1; 10]);
        let each = (10 + ENTRY_FRAMING_BYTES) as u64;
        assert_eq!(ten.back_from(10, 4, 1 << 20), 7);
        assert_eq!(ten.back_from(3, 4, 1 << 20), 1);
        assert_eq!(ten.back_from(10, 100, each * 3), 8);
        assert_eq!(ten.back_from(10, 100, each * 3 - 1), 9);
        assert_eq!(ten.back_from(10, 100, each * 10), 1);
        assert_eq!(ten.back_from(10, 100, 1), 10, "the last one at least");
        assert_eq!(log(&[1]).back_from(1, 1, 0), 1);
    }

    /// Whatever is asked of a log that was cleaned is answered as before, but for what is empty.
    #[test]
    fn a_cleaned_log_has_the_same_terms_and_indexes_in_less_room() {
        let mut whole = Log::default();
        for place in 0..300 {
            whole.push(Entry { term: 1 + place / 70, command: Arc::from([place as u8; 10]) });
        }
        let mut cleaned = whole.clone();
        let needed = |entry: &Entry| entry.command[0].is_multiple_of(9);
        for through in [0, 40, 200, 120, 280, 999] {
            cleaned.clean(through, needed);
        }
        assert_eq!((cleaned.last(), cleaned.cleaned_through()), (whole.last(), 280));
        assert!(cleaned.entries().len() < 120, "{}", cleaned.entries().len());
        for index in 0..=301 {
            assert_eq!(cleaned.term_at(index), whole.term_at(index), "{index}");
            assert_eq!(cleaned.hint_below(index), whole.hint_below(index), "{index}");
            let hint = Hint { term: 1 + index / 90, first: index / 2 + 1, last: index };
            assert_eq!(cleaned.agreement(hint), whole.agreement(hint), "{hint:?}");
        }
        for (first, last) in [(1, 300), (35, 150), (279, 282), (285, 290)] {
            let entries = cleaned.range(first, last);
            assert_eq!(entries.len() as Index, last + 1 - first);
            for (entry, index) in entries.iter().zip(first..) {
                let full = whole.entry(index).unwrap();
                let is_kept = index > 280 || needed(full);
                assert_eq!(entry.command.is_empty(), !is_kept, "{index}");
                assert!(!is_kept || entry == full, "{index}");
            }
            let cut = cleaned.cut(first, last, 500);
            assert!((first..=last).contains(&cut) && cleaned.encoded_bytes(first, cut) <= 500);
        }
        let mut again = Log::default();
        cleaned.cleaned().for_each(|(last, entry)| again.push_row(last, entry.clone()));
        assert_eq!(again.last_index(), 280);
        assert_eq!(again.range(1, 280), cleaned.range(1, 280));
        cleaned.truncate_from(282);
        cleaned.push(Entry { term: 9, command: Arc::default() });
        assert_eq!(cleaned.last(), Position { term: 9, index: 282 });
    }

    #[test]
    fn before_the_first_entry_everyone_agrees() {
        let log = log(&[3]);
        assert_eq!([log.term_at(0), log.term_at(1), log.term_at(2)], [Some(0), Some(3), None]);
        assert!(log.holds(Position { term: 0, index: 0 }));
    }

    #[test]
    fn entries_together_have_the_bytes_of_each() {
        let mut log = Log::default();
        for length in [10, 20, 40] {
            log.push(Entry { term: 1, command: Arc::from(vec![7u8; length]) });
        }
        let each: Vec<u64> = (1..4).map(|index| log.encoded_bytes(index, index)).collect();
        let framing = ENTRY_FRAMING_BYTES as u64;
        assert_eq!(each, [10 + framing, 20 + framing, 40 + framing]);
        assert_eq!(log.encoded_bytes(2, 3), each[1] + each[2]);
        assert_eq!(log.encoded_bytes(1, 3), each.iter().sum::<u64>());
    }
}
