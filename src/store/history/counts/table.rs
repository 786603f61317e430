//! A table of counters by name, in a fixed amount of memory.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use rustc_hash::FxHashMap;
use serde::{Deserialize, Serialize};

use super::prefix::{MAX_NAME_BYTES, contains, printable};
use super::tally::Tally;

/// The most names that a member counts in one table.
pub const MAX_ROWS: usize = 1_024;

/// The exact counts of one name since its row was made.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Row {
    /// Distinguishes the row from an earlier one with this name.
    pub serial: u64,
    /// The counts.
    pub tally: Tally,
}

/// Rows by their names.
pub type Rows = BTreeMap<String, Row>;

/// A table of counters by name. A full table drops the half of its rows that was least busy
/// recently. The dropped rows' counts stay in the total, and in the rows of shorter prefixes.
#[derive(Debug, Default)]
pub(crate) struct Table {
    rows: FxHashMap<Box<[u8]>, WeightedRow>,
    /// The serial number of the newest row.
    last_serial: u64,
}

#[derive(Debug)]
struct WeightedRow {
    row: Row,
    /// How busy the row was recently.
    weight: u64,
    /// The row's counts at the last call of [`Table::take_recent`].
    last_reported: Tally,
}

impl WeightedRow {
    /// The row's priority for eviction: rows with a higher priority stay. A prefix is older and at
    /// least as busy as the longer prefixes inside it, so it outlives them.
    const fn priority(&self) -> (u64, Reverse<u64>) {
        (self.weight, Reverse(self.row.serial))
    }
}

impl Table {
    pub fn add(&mut self, name: &[u8], tally: &Tally) {
        let weight = tally.weight();
        let name = &name[..name.len().min(MAX_NAME_BYTES)];
        if let Some(known) = self.rows.get_mut(name) {
            known.weight += weight;
            known.row.tally.add_measured(tally);
            return;
        }
        if self.rows.len() >= MAX_ROWS {
            self.make_room();
        }
        self.last_serial += 1;
        let row = Row { serial: self.last_serial, tally: *tally };
        self.rows.insert(name.into(), WeightedRow { row, weight, last_reported: Tally::default() });
    }

    fn make_room(&mut self) {
        let mut priorities = Vec::from_iter(self.rows.values().map(WeightedRow::priority));
        let (_, median, _) = priorities.select_nth_unstable(MAX_ROWS / 2);
        self.rows.retain(|_, row| row.priority() >= *median);
        assert!(self.rows.len() < MAX_ROWS, "serials are unique, so half of the rows must go");
        // Weights decay, or a row that was busy long ago would stay for ever.
        for row in self.rows.values_mut() {
            row.weight -= row.weight.div_ceil(8);
        }
    }

    /// Returns the increase of each row's counters since the last call.
    pub fn take_recent(&mut self) -> impl Iterator<Item = (String, Tally)> {
        let changed = self.rows.iter_mut().filter(|(_, it)| it.last_reported != it.row.tally);
        changed.map(|(name, it)| {
            let before = std::mem::replace(&mut it.last_reported, it.row.tally);
            (printable(name), it.row.tally.without(&before))
        })
    }

    pub fn rows(&self) -> Rows {
        self.rows.iter().map(|(name, weighted)| (printable(name), weighted.row)).collect()
    }
}

/// Reduces `rows` to what was added after `before`.
pub fn since(rows: &mut Rows, before: &Rows) {
    for (name, row) in rows.iter_mut() {
        // A row with another serial was dropped in between, and has started at 0 again.
        if let Some(old) = before.get(name).filter(|old| old.serial == row.serial) {
            row.tally = row.tally.without(&old.tally);
        }
    }
    rows.retain(|_, row| row.tally != Tally::default());
}

/// The longest prefixes whose counters satisfy `matters`. Each result excludes the counts of the
/// listed prefixes inside it.
pub fn longest(
    rows: BTreeMap<String, Tally>,
    matters: impl Fn(&Tally) -> bool,
) -> Vec<(String, Tally)> {
    let mut found: Vec<(String, Tally)> = Vec::new();
    // A prefix sorts before the longer prefixes inside it, so iterating in reverse visits the
    // longer ones first.
    for (name, mut tally) in rows.into_iter().rev() {
        for (_, inner) in found.iter().filter(|(inner, _)| contains(&name, inner)) {
            tally = tally.without(inner);
        }
        if matters(&tally) {
            found.push((name, tally));
        }
    }
    found
}
