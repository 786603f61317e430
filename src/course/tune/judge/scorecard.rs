//! The figures by which settings are judged, the rule for their price, and their table.

use std::collections::BTreeMap;
use std::fmt::{self, Display, Formatter};

use laconic_raft::Tuning;
use laconic_raft::tuning::Reads;
use laconic_util::blocks::{Block, table};
use laconic_util::words::{failed_check, limit, number, time};
use serde::Serialize;
use strum::VariantArray;

/// A figure may get worse by this share.
const TOLERATED_SHARE: f64 = 0.25;
/// Advice uses only this part of what is tolerated, so that it also holds on other seeds.
const CAUTION: f64 = 0.8;

/// A figure that the judge measures. A latency lasts from a client's first attempt to its `ok`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, VariantArray)]
#[serde(rename_all = "snake_case")]
pub enum Measure {
    /// The messages of one run of the scenario.
    Messages,
    /// The messages a second without requests.
    IdleMessagesPerSecond,
    /// The median latency in the scenario.
    P50LatencyUs,
    /// The 99th percentile of the latency in the scenario.
    P99LatencyUs,
    /// The median latency with 2 % more loss.
    LossP50LatencyUs,
    /// The 99th percentile of the latency with 2 % more loss.
    LossP99LatencyUs,
    /// The mean time from the leader's crash to the next `ok`.
    FailoverUs,
    /// Elections that replace a healthy leader, in one run each of the scenario, the lossy variant
    /// and the idle variant.
    NeedlessElections,
}

impl Measure {
    /// Every figure, in the order of the table.
    pub const ALL: &'static [Measure] = Measure::VARIANTS;

    /// Its name for people.
    pub const fn title(self) -> &'static str {
        match self {
            Measure::Messages => "messages",
            Measure::IdleMessagesPerSecond => "idle messages a second",
            Measure::P50LatencyUs => "median",
            Measure::P99LatencyUs => "p99",
            Measure::LossP50LatencyUs => "median with 2 % loss",
            Measure::LossP99LatencyUs => "p99 with 2 % loss",
            Measure::FailoverUs => "failover",
            Measure::NeedlessElections => "needless elections",
        }
    }

    /// A value with its unit.
    pub fn format(self, value: f64) -> String {
        match self {
            Measure::Messages => number(value, 0),
            Measure::IdleMessagesPerSecond | Measure::NeedlessElections => number(value, 1),
            _ => time(value),
        }
    }

    /// By how much the figure may rise from `before`; `None` if it is never a price.
    pub fn tolerance(self, before: f64) -> Option<f64> {
        let ignored = match self {
            Measure::Messages | Measure::IdleMessagesPerSecond => return None,
            Measure::FailoverUs => 100_000.0,
            Measure::NeedlessElections => 1.0,
            _ => 1_000.0,
        };
        Some((before * TOLERATED_SHARE).max(ignored))
    }
}

/// The figures of one set of settings. A figure is `None` if no request was answered.
pub type Scorecard = BTreeMap<Measure, Option<f64>>;

/// The seeds on which a price is paid.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Seeds {
    /// All seeds together.
    All,
    /// Only some groups of seeds.
    Unlucky,
}

/// A figure that a change makes noticeably worse.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub struct Price {
    /// The figure.
    pub figure: Measure,
    /// Its value without the change.
    pub before: f64,
    /// Its value with the change.
    pub after: f64,
    /// The seeds that have these values.
    pub seeds: Seeds,
}

impl Price {
    /// The price of going from `before` to `after`; `None` if the difference is tolerated.
    pub fn of(figure: Measure, before: f64, after: f64) -> Option<Price> {
        let is_high = after - before > figure.tolerance(before)? * CAUTION;
        is_high.then_some(Price { figure, before, after, seeds: Seeds::All })
    }

    /// Whether the figure rises by more than is tolerated, and does not only come close to that.
    pub fn exceeds_tolerance(&self) -> bool {
        Some(self.after - self.before) > self.figure.tolerance(self.before)
    }

    /// All `prices` as part of a sentence.
    pub fn list(prices: &[Price]) -> String {
        Vec::from_iter(prices.iter().map(Price::to_string)).join(", ")
    }
}

impl Display for Price {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let [before, after] = [self.before, self.after].map(|value| self.figure.format(value));
        let seeds = if self.seeds == Seeds::Unlucky { " on unlucky seeds" } else { "" };
        write!(f, "{} {before} → {after}{seeds}", self.figure.title())
    }
}

/// A harm that rules settings out, whatever they save.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Harm {
    /// More runs fail this check.
    Check(&'static str),
    /// More runs exceed this stated limit.
    Limit(&'static str),
    /// Another seed could exceed this stated limit.
    NearLimit(&'static str),
    /// Another seed could have fewer messages than the course demands.
    TooQuiet,
    /// Clients get fewer answers.
    FewerAnswers,
}

impl Display for Harm {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Harm::Check(name) => write!(f, "a run fails ({})", failed_check(name)),
            Harm::Limit(name) => write!(f, "a run exceeds the limit on {}", limit(name)),
            Harm::NearLimit(name) => write!(f, "a run may exceed the limit on {}", limit(name)),
            Harm::TooQuiet => write!(f, "a run may miss the course's minimum"),
            Harm::FewerAnswers => write!(f, "fewer requests are answered"),
        }
    }
}

/// The table that every command prints, with a heading for each column.
pub fn scorecard_table(columns: &[(&'static str, &Scorecard)]) -> Block {
    let mut head = vec![""];
    head.extend(columns.iter().map(|(title, _)| *title));

    let row = |figure: &Measure| {
        let values = columns.iter().map(|(_, card)| card[figure]);
        let mut cells = vec![figure.title().to_owned()];
        cells.extend(values.map(|value| value.map_or("-".into(), |value| figure.format(value))));
        cells
    };
    table(&head, 1, Measure::ALL.iter().map(row).collect())
}

/// What a user must know about a change, although no run shows it. Each item is a sentence.
pub fn warnings(before: &Tuning, after: &Tuning) -> Vec<&'static str> {
    let mut warnings = Vec::new();
    if after.reads == Reads::Lease {
        warnings.push("Reads use a lease, which relies on bounded clock drift.");
    }
    if after.quiet && !before.quiet {
        warnings.push("An idle cluster notices a crash only at the next request.");
    }
    warnings
}
