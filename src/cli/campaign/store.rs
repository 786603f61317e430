//! The store of `laconic serve` as the subject of a campaign.

use std::collections::BTreeMap;

use indicatif::HumanCount;
use laconic_campaign::results::{Found, Tally};
use laconic_campaign::{Shrinker, Subject};
use laconic_raft::Micros;
use laconic_store_sim::{Case, Violation};
use serde::{Deserialize, Serialize};

use super::progress::{Printed, failures};

pub struct Store;

/// How often each kind of event happened in the good runs.
#[derive(Default, Serialize, Deserialize)]
pub struct Sums {
    runs: u64,
    counts: BTreeMap<String, u64>,
}

impl Sums {
    fn add<'a>(&mut self, runs: u64, counts: impl IntoIterator<Item = (&'a str, u64)>) {
        self.runs += runs;
        for (name, count) in counts {
            *self.counts.entry(name.to_owned()).or_default() += count;
        }
    }
}

impl Tally for Sums {
    const SUBJECT: Option<&str> = Some("store");
    const SEEDS_PER_LINE: u64 = 5;

    fn runs(&self) -> u64 {
        self.runs
    }

    fn join(&mut self, other: &Sums) {
        self.add(other.runs, other.counts.iter().map(|(name, count)| (name.as_str(), *count)));
    }
}

impl Subject for Store {
    type Case = Case;
    type Violation = Violation;
    type Tally = Sums;

    const MAX_SHRINKING_RUNS: u64 = 200;
    /// Each story takes megabytes.
    const MAX_SHRUNK: usize = 5;

    fn draw(&self, seed: u64) -> Case {
        Case::draw(seed).with_pairs()
    }

    fn run(&self, case: &Case, sums: &mut Sums) -> Result<(), Violation> {
        case.run().map(|counts| sums.add(1, counts))
    }

    fn describe(violation: &Violation) -> (&str, Option<Micros>, &str) {
        (&violation.kind, Some(violation.at), &violation.detail)
    }

    fn shrink(shrinker: &mut Shrinker<'_, Store>) {
        while shrinker.best.case.simpler().iter().any(|case| shrinker.accepts(case)) {}
    }

    fn size(case: &Case) -> usize {
        case.size()
    }

    fn story(&self, case: &Case, _: &Violation) -> String {
        case.story()
    }
}

impl Printed for Store {
    fn results(found: &Found<Sums>) -> String {
        let row = |(name, count): (&String, &u64)| {
            format!("{:<13}  {name}\n", HumanCount(*count).to_string())
        };
        let table: String = found.tally.counts.iter().map(row).collect();
        let [good, wrong] = [found.tally.runs, found.failures.len() as u64].map(HumanCount);
        format!("{table}{}{good} runs good, {wrong} wrong\n", failures(found))
    }
}
