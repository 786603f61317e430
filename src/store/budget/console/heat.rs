//! The rows of the heat map: which prefixes were busy when.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use laconic_history::counts::Tally;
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
fn own_amount(prefix: &str, rows: &[&str], amounts: impl Fn(&str) -> u64) -> u64 {
    let is_within = |inner: &str, outer: &str| inner != outer && inner.starts_with(outer);
    let inner = rows.iter().filter(|row| is_within(row, prefix));
    let nearest = inner.clone().filter(|row| !inner.clone().any(|outer| is_within(row, outer)));
    amounts(prefix).saturating_sub(total(nearest.map(|row| amounts(row))))
}

impl Measure {
    /// The longest prefixes that have a notable part, in the order of their keys.
    fn busiest<'a>(&self, evidence: &'a Evidence, grid: Grid) -> Vec<&'a str> {
        let mut sums = BTreeMap::<&str, u64>::new();
        let all = || slices(evidence, grid.period());
        for row in all().flat_map(|slice| &slice.prefixes).filter(|row| !row.what.is_empty()) {
            let sum = sums.entry(&row.what).or_default();
            *sum = sum.saturating_add((self.value_of)(&row.tally));
        }
        let least = (total(all().map(|slice| (self.value_of)(&slice.total))) / MAX_PARTS).max(1);
        let mut notable = Vec::from_iter(sums.keys().copied().filter(|name| sums[name] >= least));
        notable.sort_by_key(|name| Reverse(name.len()));

        let mut rows = Vec::new();
        let mut own_amounts = BTreeMap::new();
        for prefix in notable {
            let own = own_amount(prefix, &rows, |name| sums[name]);
            if own >= least {
                rows.push(prefix);
                own_amounts.insert(prefix, own);
            }
        }
        rows.sort_by_key(|prefix| Reverse(own_amounts[prefix]));
        rows.truncate(MAX_ROWS);
        rows.sort_unstable();
        rows
    }

    /// The rows of this measure's heat map. No request is in two of them.
    pub fn rows(&self, evidence: &Evidence, grid: Grid) -> Vec<Row> {
        let names = self.busiest(evidence, grid);
        let amount = |slice: &Slice, name: &str| {
            let row = slice.prefixes.iter().find(|row| row.what == name);
            row.map_or(0, |row| (self.value_of)(&row.tally))
        };
        let row = |prefix: &&str| {
            let own = |slice: &Slice| own_amount(prefix, &names, |name| amount(slice, name));
            Row { prefix: (*prefix).to_owned(), rates: rates(evidence, grid, own) }
        };
        names.iter().map(row).collect()
    }
}
