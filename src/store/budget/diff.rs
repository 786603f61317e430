//! What changed between two budgets. Their periods differ, so it compares rates.

use std::collections::BTreeMap;

use laconic_budget::Block;
use laconic_budget::blocks::{heading, table};
use laconic_budget::words::number;
use serde::Serialize;

use super::report::Report;

/// Rates per second, before and after, by name.
type Rates = BTreeMap<String, [f64; 2]>;

/// What changed between two budgets.
#[derive(Debug, Serialize)]
pub struct Difference {
    costs: Rates,
    purposes: Rates,
    prefixes: Rates,
    clients: Rates,
}

/// Compares two budgets.
pub fn diff(before: &Report, after: &Report) -> Difference {
    let rates = |rows: fn(&Report) -> Vec<(&str, f64)>| {
        let mut rates = Rates::new();
        for (place, report) in [before, after].into_iter().enumerate() {
            for (name, sum) in rows(report).into_iter().filter(|(_, sum)| *sum > 0.0) {
                rates.entry(name.to_owned()).or_default()[place] = sum / report.seconds;
            }
        }
        rates
    };
    Difference {
        costs: rates(|it| {
            let costs = it.costs.all().into_iter().map(|cost| (cost.name, cost.spent as f64));
            costs.chain([("commits", it.commits as f64)]).collect()
        }),
        purposes: rates(|it| {
            it.purposes.iter().map(|cost| (cost.name, cost.spent as f64)).collect()
        }),
        prefixes: rates(|it| it.prefixes.iter().map(|row| (&*row.name, row.messages)).collect()),
        clients: rates(|it| it.clients.iter().map(|row| (&*row.name, row.messages)).collect()),
    }
}

impl Difference {
    /// The difference as tables.
    pub fn document(&self) -> Vec<Block> {
        let row = |(name, &[before, after]): (&String, &[f64; 2])| {
            let change = if before > 0.0 {
                format!("{:+.0} %", (after / before - 1.0) * 100.0)
            } else {
                "new".into()
            };
            vec![name.clone(), number(before, 1), number(after, 1), change]
        };
        let tables = [
            ("Costs per second", "cost", &self.costs),
            ("Messages per second, by purpose", "purpose", &self.purposes),
            ("Messages per second, by prefix", "prefix", &self.prefixes),
            ("Messages per second, by client", "client", &self.clients),
        ];
        let blocks = tables.map(|(title, first, rates)| {
            [
                heading(title),
                table(&[first, "before", "after", "change"], 1, rates.iter().map(row).collect()),
            ]
        });
        blocks.into_iter().flatten().collect()
    }
}
