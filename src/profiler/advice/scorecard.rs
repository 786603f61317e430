//! The figures by which settings are judged, the rule for their price, and their table.

use std::collections::BTreeMap;
use std::fmt::{self, Display, Formatter};

use laconic_util::blocks::{Block, table};
use laconic_util::words::{number, rough, value};
use serde::Serialize;

/// A figure may get worse by this share.
const TOLERATED_SHARE: f64 = 0.25;
/// Advice uses only this part of what is tolerated, so that it also holds on other seeds.
const CAUTION: f64 = 0.8;

/// A figure that an evaluator predicts. In a simulated run, a latency lasts from a client's first
/// attempt to its `ok`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Measure {
    /// The messages of one run of the scenario.
    Messages,
    /// The messages for each put that was committed and answered.
    MessagesPerCommit,
    /// The messages a second.
    MessagesPerSecond,
    /// The syncs of all logs in a second.
    SyncsPerSecond,
    /// The messages a second without requests.
    IdleMessagesPerSecond,
    /// The answers a second. Only a scenario with closed-loop clients has this figure.
    AnswersPerSecond,
    /// The median latency in the scenario.
    P50LatencyUs,
    /// The 99th percentile of the latency in the scenario.
    P99LatencyUs,
    /// The messages with exact times. Only a scenario that was run with the course's timing has
    /// this figure and the next two.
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
    /// The same in a day. For a simulated run, the cluster is idle and loses 2 % more messages.
    NeedlessElectionsPerDay,
}

impl Measure {
    /// The two kinds of failover.
    pub const FAILOVERS: [Measure; 2] = [Measure::FailoverUs, Measure::SilentFailoverUs];

    /// Its key in JSON.
    pub fn name(self) -> String {
        value(&serde_json::json!(self))
    }

    /// Its name for people.
    pub const fn title(self) -> &'static str {
        match self {
            Measure::Messages => "messages",
            Measure::MessagesPerCommit => "messages per commit",
            Measure::MessagesPerSecond => "messages a second",
            Measure::SyncsPerSecond => "syncs a second",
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
            Measure::NeedlessElectionsPerDay => "needless elections a day",
        }
    }

    /// Its name above a narrow column.
    pub(crate) const fn heading(self) -> &'static str {
        match self {
            Measure::MessagesPerCommit => "msgs/commit",
            Measure::MessagesPerSecond => "msgs/s",
            Measure::AnswersPerSecond => "answers/s",
            Measure::SilentFailoverUs => "silent failover",
            Measure::NeedlessElectionsPerDay => "elections/day",
            _ => self.title(),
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
            Measure::MessagesPerCommit => number(value, 2),
            Measure::AnswersPerSecond | Measure::MessagesPerSecond | Measure::SyncsPerSecond => {
                number(value, usize::from(value < 100.0))
            }
            Measure::IdleMessagesPerSecond | Measure::NeedlessElections => number(value, 1),
            Measure::NeedlessElectionsPerDay => rate_of_elections(value),
            _ => rough(value),
        }
    }

    /// A value that may not have been measured.
    pub fn cell(self, value: Option<f64>) -> String {
        value.map_or("unknown".to_owned(), |value| self.format(value))
    }

    /// By how much the figure gets worse from `before` to `after`. An improvement is negative.
    pub fn worsening(self, before: f64, after: f64) -> f64 {
        if self == Measure::AnswersPerSecond { before - after } else { after - before }
    }

    /// By how much the figure may get worse than `before`; `None` if it is never a price.
    pub fn tolerance(self, before: f64) -> Option<f64> {
        let ignored = match self {
            Measure::Messages
            | Measure::MessagesPerCommit
            | Measure::MessagesPerSecond
            | Measure::SyncsPerSecond
            | Measure::IdleMessagesPerSecond => return None,
            // Such rare events are extrapolated, which can be off by a factor of three.
            Measure::NeedlessElectionsPerDay => return Some((2.5 * before).max(0.5)),
            // Clients that wait a quarter longer get a fifth fewer answers.
            Measure::AnswersPerSecond => return Some(before - before / (1.0 + TOLERATED_SHARE)),
            Measure::FailoverUs | Measure::SilentFailoverUs => 100_000.0,
            Measure::NeedlessElections | Measure::ExactMessages => 1.0,
            Measure::P50LatencyUs | Measure::ExactP50LatencyUs => 50.0,
            _ => 1_000.0,
        };
        Some((before * TOLERATED_SHARE).max(ignored))
    }
}

/// Elections in a day, with no more digits than a prediction can support.
fn rate_of_elections(per_day: f64) -> String {
    let unit = 10_f64.powf(per_day.max(1.0).log10().floor() - 1.0);
    if per_day < 0.005 {
        "0".to_owned()
    } else if per_day < 1.0 {
        number(per_day, 2)
    } else {
        number((per_day / unit).round() * unit, 1)
    }
}

/// The figures of one set of settings. A figure is `None` if it is unknown: a latency if no request
/// was answered, and a failover if one of its runs did not replace the leader.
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
        // An extrapolation needs more room than a measurement.
        let caution =
            if figure == Measure::NeedlessElectionsPerDay { CAUTION / 2.0 } else { CAUTION };
        let is_high = figure.worsening(before, after) > figure.tolerance(before)? * caution;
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
        let mut cells = vec![figure.title().to_owned()];
        cells.extend(columns.iter().map(|(_, card)| figure.cell(card[figure])));
        cells
    };
    let figures = columns.iter().take(1).flat_map(|(_, card)| card.keys());
    table(&head, 1, figures.map(row).collect())
}
