//! Which runs give each figure, and how.

use std::sync::Arc;

use laconic_advice::{Evaluator, Measure, Quantiles, Scorecard};
use laconic_raft::Tuning;
use laconic_util::words::failed_check;
use serde_json::{Map, Value};

use super::elections;
use super::harm::Harm;
use super::latency::latency;
use super::runs::Judge;
use super::sample::{Sample, mean, mean_of_all};
use super::variants::{Variant, added_loss};

/// The figures that can be a price. Those that need the least work come first, because the first
/// price already rules settings out.
pub const PRICES: [Measure; 12] = [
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
    Measure::NeedlessElectionsPerDay,
];

/// Computes a figure from runs.
pub type Statistic = fn(&[Arc<Sample>]) -> Option<f64>;

/// The variant whose runs give `figure`, and how they give it; `None` unless a single variant does.
pub fn source(figure: Measure) -> Option<(Variant, Statistic)> {
    let messages: Statistic = |runs| Some(mean(runs, |run| run.messages));
    let median: Statistic = |runs| latency(runs, 500);
    let p99: Statistic = |runs| latency(runs, 990);
    let rate: Statistic = |runs| mean_of_all(runs, |run| run.rate);
    let failover: Statistic = |runs| mean_of_all(runs, |run| Some(run.failover?.0 as f64));
    let throughput: Statistic = |runs| Some(mean(runs, |run| run.throughput.unwrap_or(0.0)));
    let per_commit: Statistic = |runs| {
        let puts =
            mean_of_all(runs, |run| Some(run.figures?.puts as f64)).filter(|it| *it > 0.0)?;
        Some(mean_of_all(runs, |run| Some(run.figures?.messages as f64))? / puts)
    };

    Some(match figure {
        Measure::Messages => (Variant::Own, messages),
        Measure::MessagesPerCommit => (Variant::Own, per_commit),
        Measure::MessagesPerSecond => (Variant::Own, rate),
        Measure::IdleMessagesPerSecond => (Variant::Idle, rate),
        Measure::AnswersPerSecond => (Variant::Own, throughput),
        Measure::P50LatencyUs => (Variant::Own, median),
        Measure::P99LatencyUs => (Variant::Own, p99),
        Measure::ExactMessages => (Variant::Exact, messages),
        Measure::ExactP50LatencyUs => (Variant::Exact, median),
        Measure::ExactP99LatencyUs => (Variant::Exact, p99),
        Measure::LossP50LatencyUs => (Variant::Loss, median),
        Measure::LossP99LatencyUs => (Variant::Loss, p99),
        Measure::FailoverUs => (Variant::Crash, failover),
        Measure::SilentFailoverUs => (Variant::Silence, failover),
        Measure::SyncsPerSecond | Measure::NeedlessElections | Measure::NeedlessElectionsPerDay => {
            return None;
        }
    })
}

impl Judge {
    /// Whether the scenarios have this figure.
    pub fn has(&self, figure: Measure) -> bool {
        match source(figure) {
            Some((Variant::Exact, _)) => self.checks_exact_times,
            _ if figure == Measure::AnswersPerSecond => {
                self.scenarios().all(|scenario| scenario.clients.is_some())
            }
            _ => figure != Measure::SyncsPerSecond,
        }
    }

    /// The messages of `tuning`, and each figure that can be their price.
    pub fn all_figures(&self, tuning: &Tuning) -> Scorecard {
        let mut figures =
            [&[Measure::Messages, Measure::IdleMessagesPerSecond], &PRICES[..]].concat();
        figures.retain(|figure| self.has(*figure));
        self.scorecard(tuning, &figures)
    }

    /// What the reruns of `tuning` could not measure, one sentence each.
    pub fn gaps(&self, tuning: &Tuning) -> Vec<String> {
        let gap = |variant, is_gap: fn(&Sample) -> bool, what: &str| {
            let runs = self.samples(tuning, variant);
            let count = runs.iter().filter(|run| is_gap(run)).count();
            (count > 0).then(|| format!("In {count} of {} reruns, {what}.", runs.len()))
        };
        let gaps = [
            gap(Variant::Own, |run| run.lost_faults > 0, "a fault of the scenario found no leader"),
            gap(Variant::Crash, |run| run.failover.is_none(), "no leader followed a crashed one"),
            gap(Variant::Silence, |run| run.failover.is_none(), "no leader followed a silent one"),
        ];
        gaps.into_iter().flatten().collect()
    }

    /// Whether the cluster answers at all, if it is asked.
    fn serves(&self, tuning: &Tuning) -> bool {
        self.scenarios().all(|scenario| scenario.requests == 0)
            || self.runs(tuning).iter().any(|run| !run.waits.is_empty())
    }

    /// The needless elections a day, in the scenario that loses the fewest messages.
    fn elections_per_day(&self, tuning: &Tuning) -> Option<f64> {
        let losses = self.scenarios().map(added_loss).enumerate();
        let (place, _) = losses.min_by(|one, other| one.1.total_cmp(&other.1))?;
        let run = |count| self.run(&[tuning], place..place + 1, Variant::IdleLoss, count);
        elections::per_day(tuning, &self.subjects[place].scenario, self.is_final(), run)
    }
}

impl Evaluator for Judge {
    type Settings = Tuning;

    fn named(&self, tuning: &Tuning) -> Map<String, Value> {
        let named = [
            ("heartbeat_interval_us", tuning.heartbeat_interval_us),
            ("election_timeout_min_us", tuning.election_timeout_min_us),
            ("linger_us", tuning.linger_us),
            ("batch_most_entries", tuning.batch_most_entries),
            ("batch_most_bytes", tuning.batch_most_bytes),
            ("pipeline_window", tuning.pipeline_window),
        ];
        named.into_iter().map(|(name, value)| (name.to_owned(), value.into())).collect()
    }

    fn value(&self, tuning: &Tuning, figure: Measure) -> Option<f64> {
        let needless =
            |variant| mean(&self.samples(tuning, variant), |it| it.needless_elections as f64);
        match figure {
            _ if !self.has(figure) || (figure.is_failover() && !self.serves(tuning)) => None,
            Measure::NeedlessElectionsPerDay => self.elections_per_day(tuning),
            Measure::NeedlessElections => {
                Some([Variant::Own, Variant::Loss, Variant::Idle].into_iter().map(needless).sum())
            }
            _ => source(figure).and_then(|(variant, of)| of(&self.samples(tuning, variant))),
        }
    }

    fn spread(&self, tuning: &Tuning, figure: Measure) -> Option<Quantiles> {
        self.value(tuning, figure)?;
        let (variant, of) = source(figure)?;
        let runs = self.samples(tuning, variant);
        Quantiles::of(runs.chunks(1).filter_map(of)).filter(|_| runs.len() > 1)
    }

    /// Without one of its faults, a run would seem better than it is, so that is a failure too.
    fn failure(&self, tuning: &Tuning) -> Option<String> {
        self.runs(tuning).iter().find_map(|run| {
            let check = run.failed.first().map(|check| failed_check(check).to_owned());
            check.or_else(|| (run.lost_faults > 0).then(|| Harm::LostFault.to_string()))
        })
    }
}
