//! The rows of the heat map: which prefixes were busy when.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use laconic_history::counts::{Tally, contains, table};
use laconic_history::{Evidence, Slice};

use crate::console::grid::Grid;
use crate::console::series::{Series, Unit, rates, slices, total};

const MAX_ROWS: usize = 10;
/// A prefix whose share is less than 1 divided by this number is counted under a shorter prefix.
const MAX_PARTS: u64 = 200;

/// A quantity that the heat map can show.
pub struct Measure {
    pub name: &'static str,
    pub unit: Unit,
    value_of: fn(&Tally) -> u64,
}

pub const MEASURES: [Measure; 5] = [
    Measure { name: "requests", unit: Unit::Rate, value_of: |it| it.requests },
    Measure { name: "commits", unit: Unit::Rate, value_of: |it| it.commits },
    Measure { name: "bytes written", unit: Unit::ByteRate, value_of: |it| it.bytes_written },
    Measure { name: "bytes read", unit: Unit::ByteRate, value_of: |it| it.bytes_returned },
    Measure { name: "watch events", unit: Unit::Rate, value_of: |it| it.events },
];

/// One prefix over time.
pub struct Row {
    pub prefix: String,
    pub rates: Series,
}

/// The amount under `prefix` that is in none of the longer `rows`. `amounts` counts a key in all
/// its prefixes.
fn own_amount(prefix: &str, rows: &[String], amounts: impl Fn(&str) -> u64) -> u64 {
    let inner = rows.iter().filter(|row| contains(prefix, row));
    let nearest = inner.clone().filter(|row| !inner.clone().any(|outer| contains(outer, row)));
    amounts(prefix).saturating_sub(total(nearest.map(|row| amounts(row))))
}

impl Measure {
    /// The longest prefixes that have a notable part, in the order of their keys.
    fn busiest(&self, evidence: &Evidence, grid: Grid) -> Vec<String> {
        let mut sums = BTreeMap::<String, Tally>::new();
        let all = || slices(evidence, grid.period());
        for row in all().flat_map(|slice| &slice.prefixes).filter(|row| !row.what.is_empty()) {
            sums.entry(row.what.clone()).or_default().add(&row.tally);
        }
        let least = (total(all().map(|slice| (self.value_of)(&slice.total))) / MAX_PARTS).max(1);

        let mut rows = table::longest(sums, |tally| (self.value_of)(tally) >= least);
        rows.sort_by_key(|(_, tally)| Reverse((self.value_of)(tally)));
        let mut names = Vec::from_iter(rows.into_iter().take(MAX_ROWS).map(|(name, _)| name));
        names.sort_unstable();
        names
    }

    /// The rows of this measure's heat map. No request is in two of them.
    pub fn rows(&self, evidence: &Evidence, grid: Grid) -> Vec<Row> {
        let names = self.busiest(evidence, grid);
        let amount = |slice: &Slice, name: &str| {
            let row = slice.prefixes.iter().find(|row| row.what == name);
            row.map_or(0, |row| (self.value_of)(&row.tally))
        };
        let row = |prefix: &String| {
            let own = |slice: &Slice| own_amount(prefix, &names, |name| amount(slice, name));
            Row { prefix: prefix.clone(), rates: rates(evidence, grid, own) }
        };
        names.iter().map(row).collect()
    }
}
