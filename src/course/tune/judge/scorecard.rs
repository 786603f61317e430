//! The figures by which settings are judged, the rule for their price, and their table.

use std::collections::BTreeMap;
use std::fmt::{self, Display, Formatter};

use laconic_raft::Tuning;
use laconic_util::blocks::{Block, table};
use laconic_util::words::{number, percent, time};
use serde::Serialize;
use strum::VariantArray;

use super::lease::tolerated_drift;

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
    /// The answers a second. Only a scenario with closed-loop clients has this figure.
    AnswersPerSecond,
    /// The median latency in the scenario.
    P50LatencyUs,
    /// The 99th percentile of the latency in the scenario.
    P99LatencyUs,
    /// The messages with exact times. Only a scenario without `tests` that was run with the
    /// course's timing has this figure and the next two.
    ExactMessages,
    /// The median latency with exact times.
    ExactP50LatencyUs,
    /// The 99th percentile of the latency with exact times.
    ExactP99LatencyUs,
    /// The median latency with 2 % more loss.
    LossP50LatencyUs,
    /// The 99th percentile of the latency with 2 % more loss.
    LossP99LatencyUs,
    /// The mean time from the leader's crash to the next `ok`.
    FailoverUs,
    /// The mean time from the moment at which the leader freezes to the election of another.
    SilentFailoverUs,
    /// Elections that replace a healthy leader, in one run each of the scenario, the lossy variant
    /// and the idle variant.
    NeedlessElections,
}

impl Measure {
    /// Every figure, in the order of the table.
    pub const ALL: &'static [Measure] = Measure::VARIANTS;

    /// The two kinds of failover.
    pub(crate) const FAILOVERS: [Measure; 2] = [Measure::FailoverUs, Measure::SilentFailoverUs];

    /// The figures that can be a price. Those that need the least work come first, because the
    /// first price already rules settings out.
    pub(super) const PRICES: [Measure; 11] = [
        Measure::AnswersPerSecond,
        Measure::P50LatencyUs,
        Measure::P99LatencyUs,
        Measure::SilentFailoverUs,
        Measure::FailoverUs,
        Measure::ExactMessages,
        Measure::ExactP50LatencyUs,
        Measure::ExactP99LatencyUs,
        Measure::LossP50LatencyUs,
        Measure::LossP99LatencyUs,
        Measure::NeedlessElections,
    ];

    /// Its name for people.
    pub const fn title(self) -> &'static str {
        match self {
            Measure::Messages => "messages",
            Measure::IdleMessagesPerSecond => "idle messages a second",
            Measure::AnswersPerSecond => "answers a second",
            Measure::ExactMessages => "messages with exact times",
            Measure::ExactP50LatencyUs => "median with exact times",
            Measure::ExactP99LatencyUs => "p99 with exact times",
            Measure::SilentFailoverUs => "failover of a silent leader",
            Measure::P50LatencyUs => "median",
            Measure::P99LatencyUs => "p99",
            Measure::LossP50LatencyUs => "median with 2 % loss",
            Measure::LossP99LatencyUs => "p99 with 2 % loss",
            Measure::FailoverUs => "failover",
            Measure::NeedlessElections => "needless elections",
        }
    }

    /// Whether it is one of the two kinds of failover.
    pub const fn is_failover(self) -> bool {
        matches!(self, Measure::FailoverUs | Measure::SilentFailoverUs)
    }

    /// A value with its unit.
    pub fn format(self, value: f64) -> String {
        match self {
            Measure::Messages | Measure::ExactMessages => number(value, 0),
            Measure::AnswersPerSecond => number(value, usize::from(value < 100.0)),
            Measure::IdleMessagesPerSecond | Measure::NeedlessElections => number(value, 1),
            _ => short_time(value),
        }
    }

    /// By how much the figure gets worse from `before` to `after`. An improvement is negative.
    pub fn worsening(self, before: f64, after: f64) -> f64 {
        if self == Measure::AnswersPerSecond { before - after } else { after - before }
    }

    /// By how much the figure may get worse than `before`; `None` if it is never a price.
    pub fn tolerance(self, before: f64) -> Option<f64> {
        let ignored = match self {
            Measure::Messages | Measure::IdleMessagesPerSecond => return None,
            // Clients that wait a quarter longer get a fifth fewer answers.
            Measure::AnswersPerSecond => return Some(before - before / (1.0 + TOLERATED_SHARE)),
            Measure::FailoverUs | Measure::SilentFailoverUs => 100_000.0,
            Measure::NeedlessElections | Measure::ExactMessages => 1.0,
            _ => 1_000.0,
        };
        Some((before * TOLERATED_SHARE).max(ignored))
    }
}

/// A time with at most three digits. More digits would only show chance.
pub fn short_time(us: f64) -> String {
    let step = 10f64.powf(us.max(1.0).log10().floor() - 2.0);
    time((us / step).round() * step)
}

/// The figures that a scenario has, for one set of settings. A figure is `None` if no request was
/// answered, and a failover also if one of its runs did not replace the leader.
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
        let is_high = figure.worsening(before, after) > figure.tolerance(before)? * CAUTION;
        is_high.then_some(Price { figure, before, after, seeds: Seeds::All })
    }

    /// Whether the figure worsens by more than is tolerated, and does not only come close to that.
    pub fn exceeds_tolerance(&self) -> bool {
        Some(self.figure.worsening(self.before, self.after)) > self.figure.tolerance(self.before)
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
    let figures = columns.iter().take(1).flat_map(|(_, card)| card.keys());
    table(&head, 1, figures.map(row).collect())
}

/// What a user must know about a change, although no run shows it. Each item is a sentence.
pub fn warnings(before: &Tuning, after: &Tuning) -> Vec<String> {
    let mut warnings = Vec::new();
    if let Some(drift) = tolerated_drift(after)
        && tolerated_drift(before).is_none_or(|present| drift < 0.99 * present)
    {
        let drift = percent(drift);
        warnings
            .push(format!("Reads use a lease, so the clocks' rates must agree within {drift}."));
    }
    if after.quiet && !before.quiet {
        warnings.push("Only a request to a follower reveals that the leader has failed.".into());
    }
    warnings
}
