//! Counts by name, in a fixed amount of memory.

use std::collections::{BTreeMap, HashMap};

use serde::{Deserialize, Serialize};

use super::prefix::{MAX_NAME_BYTES, contains, printable};
use super::tally::Tally;

pub const MAX_ROWS: usize = 1_024;

/// The exact counts of one name since its row was made.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Row {
    /// Distinguishes the row from an earlier one with this name.
    pub serial: u64,
    pub tally: Tally,
}

pub type Rows = BTreeMap<String, Row>;

/// When it is full, it drops the half of its rows that was least busy recently. Their counts stay
/// in the total, and in the rows of shorter prefixes.
#[derive(Debug, Default)]
pub struct Table {
    /// Each row with its recent weight.
    rows: HashMap<Box<[u8]>, (u64, Row)>,
    serial: u64,
}

impl Table {
    pub fn add(&mut self, name: &[u8], weight: u64, tally: &Tally) {
        let name = &name[..name.len().min(MAX_NAME_BYTES)];
        if let Some((recent, row)) = self.rows.get_mut(name) {
            *recent += weight;
            return row.tally.add(tally);
        }
        if self.rows.len() >= MAX_ROWS {
            self.make_room();
        }
        self.serial += 1;
        self.rows.insert(name.into(), (weight, Row { serial: self.serial, tally: *tally }));
    }

    fn make_room(&mut self) {
        // A prefix is older and at least as busy as the longer ones in it, so it outlives them.
        let rank = |(recent, row): &(u64, Row)| (*recent, !row.serial);
        let mut ranks = Vec::from_iter(self.rows.values().map(rank));
        let middle = *ranks.select_nth_unstable(MAX_ROWS / 2).1;
        self.rows.retain(|_, row| rank(row) >= middle);
        self.rows.values_mut().for_each(|(recent, _)| *recent -= recent.div_ceil(8));
    }

    pub fn rows(&self) -> Rows {
        self.rows.iter().map(|(name, (_, row))| (printable(name), *row)).collect()
    }
}

/// What was added to `rows` after `before`.
pub fn since(rows: &mut Rows, before: &Rows) {
    rows.retain(|name, row| {
        if let Some(old) = before.get(name).filter(|old| old.serial == row.serial) {
            row.tally = row.tally.without(&old.tally);
        }
        row.tally != Tally::default()
    });
}

/// The longest prefixes that matter, each without the listed ones inside it.
pub fn longest(
    rows: BTreeMap<String, Tally>,
    matters: impl Fn(&Tally) -> bool,
) -> Vec<(String, Tally)> {
    let mut found: Vec<(String, Tally)> = Vec::new();
    // A prefix sorts before the longer ones in it.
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
