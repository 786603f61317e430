//! The objectives of a search, their values in one run and over many, and the weights that combine
//! them.

use laconic_util::nearest::did_you_mean;
use laconic_util::words::limited;
use serde::{Deserialize, Serialize};
use strum::{IntoStaticStr, VariantArray};

/// A figure to minimise.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, VariantArray, IntoStaticStr)]
#[serde(rename_all = "snake_case")]
#[strum(serialize_all = "snake_case")]
pub enum Objective {
    /// Messages between replicas, for each put that took effect and was answered.
    MessagesPerCommit,
    /// The median time from a client's first attempt to its `ok`, in microseconds. It includes
    /// redirects.
    P50LatencyUs,
    /// 99th percentile of the same, in microseconds.
    P99LatencyUs,
    /// Time without a leader, including startup, in microseconds.
    LeaderlessUs,
    /// Checks that the run failed, of those that a replica can pass.
    FailedChecks,
    /// Requests without an answer.
    Unanswered,
    /// Answers to requests that had been answered `ok` before.
    SecondAnswers,
}

/// Unless the user says otherwise, a failed check outweighs everything.
const FAILURE_WEIGHT: f64 = 10.0;

impl Objective {
    /// Every objective, in the order that tables use.
    pub const ALL: &'static [Objective] = Objective::VARIANTS;

    /// The objective's name on the command line and in files.
    pub fn name(self) -> &'static str {
        self.into()
    }

    /// The objective in words.
    pub const fn title(self) -> &'static str {
        match self {
            Objective::MessagesPerCommit => "messages per commit",
            Objective::P50LatencyUs => "median time to ok",
            Objective::P99LatencyUs => "p99 time to ok",
            Objective::LeaderlessUs => "without a leader",
            Objective::FailedChecks => "failed checks",
            Objective::Unanswered => "unanswered",
            Objective::SecondAnswers => "second answers",
        }
    }

    /// Whether it counts undesirable events. A count is weighted per event. Other objectives are
    /// weighted relative to the base profile.
    pub const fn is_count(self) -> bool {
        matches!(self, Objective::FailedChecks | Objective::Unanswered | Objective::SecondAnswers)
    }

    /// Formats a value with its unit.
    pub fn told(self, value: f64) -> String {
        limited(self.name(), value)
    }
}

/// The figures of one run. They are integers, so that they survive the journal exactly.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RunFigures {
    /// Messages that the replicas sent.
    pub messages: u64,
    /// Puts that took effect and were answered.
    pub puts: u64,
    /// Median of how long clients waited for their `ok`, in microseconds; the run's length if none
    /// came, and 0 if nothing was asked.
    pub p50_latency_us: u64,
    /// 99th percentile of the same.
    pub p99_latency_us: u64,
    /// Time without a leader, including startup, in microseconds.
    pub leaderless_us: u64,
    /// Checks that the run failed, of those that a replica can pass.
    pub failed_checks: u64,
    /// Requests without an answer.
    pub unanswered: u64,
    /// Answers to requests that had been answered `ok` before.
    pub second_answers: u64,
}

impl RunFigures {
    /// The value of an objective in this run. Without any put, all messages count as those of one.
    pub fn value(&self, objective: Objective) -> f64 {
        match objective {
            Objective::MessagesPerCommit => self.messages as f64 / self.puts.max(1) as f64,
            Objective::P50LatencyUs => self.p50_latency_us as f64,
            Objective::P99LatencyUs => self.p99_latency_us as f64,
            Objective::LeaderlessUs => self.leaderless_us as f64,
            Objective::FailedChecks => self.failed_checks as f64,
            Objective::Unanswered => self.unanswered as f64,
            Objective::SecondAnswers => self.second_answers as f64,
        }
    }
}

/// The value of `objective` in the runs of several `scenarios`. Counts have the arithmetic mean of
/// the scenarios, and the others have the geometric mean, so that each scenario weighs the same.
fn mean(scenarios: &[Vec<RunFigures>], objective: Objective) -> f64 {
    let means = scenarios.iter().map(|runs| {
        let sum: f64 = runs.iter().map(|run| run.value(objective)).sum();
        sum / runs.len().max(1) as f64
    });
    let count = scenarios.len().max(1) as f64;
    if objective.is_count() {
        means.sum::<f64>() / count
    } else {
        (means.map(|mean| mean.max(1e-3).ln()).sum::<f64>() / count).exp()
    }
}

/// How much each objective counts, in the order of [`Objective::ALL`]. With weight 0 it does not.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct Weights(pub [f64; Objective::ALL.len()]);

impl Weights {
    /// What a search's files have if the user has stated no objective.
    pub(crate) const UNSTATED: Weights = Weights([1.0, 1.0, 0.5, 0.5, FAILURE_WEIGHT, 0.1, 0.1]);

    /// Parses `NAME=WEIGHT,...`. Omitted objectives get weight 0, except failed checks, which keep
    /// their default.
    ///
    /// # Errors
    /// If a name is unknown, a weight is out of range, or only counts have a positive weight.
    pub fn parse(text: &str) -> Result<Weights, String> {
        let mut weights = Weights([0.0; Objective::ALL.len()]);
        weights.0[Objective::FailedChecks as usize] = FAILURE_WEIGHT;
        for part in text.split(',') {
            let (name, weight) = part
                .split_once('=')
                .ok_or_else(|| format!("{part:?}: must be NAME=WEIGHT, as in p50_latency_us=1"))?;
            let objective = Objective::ALL.iter().find(|objective| objective.name() == name);
            let objective = objective.ok_or_else(|| unknown(name))?;
            let weight: f64 = weight.parse().unwrap_or(f64::NAN);
            if !(0.0..=1e6).contains(&weight) {
                return Err(format!("{part:?}: the weight must be a number from 0 to 1,000,000"));
            }
            weights.0[*objective as usize] = weight;
        }
        if !weights.objectives().any(|objective| !objective.is_count()) {
            return Err("messages, a latency or leaderless time needs a weight".to_owned());
        }
        Ok(weights)
    }

    /// The objectives that count.
    pub fn objectives(&self) -> impl Iterator<Item = Objective> + '_ {
        Objective::ALL.iter().copied().filter(|objective| self.0[*objective as usize] > 0.0)
    }

    /// The weighted sum for the `runs` of each scenario, relative to those of the `base` except for
    /// counts. Lower is better.
    pub(crate) fn score(&self, runs: &[Vec<RunFigures>], base: &[Vec<RunFigures>]) -> f64 {
        let weighted = |objective: Objective| {
            let unit = if objective.is_count() { 1.0 } else { mean(base, objective) };
            self.0[objective as usize] * mean(runs, objective) / unit
        };
        self.objectives().map(weighted).sum()
    }

    /// Formats the weights for [`Weights::parse`].
    pub fn told(&self) -> String {
        // Failed checks have a default weight, so even their weight 0 must be named.
        let is_named =
            |it: &&Objective| self.0[**it as usize] > 0.0 || **it == Objective::FailedChecks;
        let told = |it: &Objective| format!("{}={}", it.name(), self.0[*it as usize]);
        Vec::from_iter(Objective::ALL.iter().filter(is_named).map(told)).join(",")
    }
}

fn unknown(name: &str) -> String {
    let names: Vec<&str> = Objective::ALL.iter().map(|objective| objective.name()).collect();
    let hint = did_you_mean(name, names.iter().copied());
    let all = if hint.is_empty() { format!("; there are {}", names.join(", ")) } else { hint };
    format!("no objective is called {name:?}{all}")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn run(messages: u64, puts: u64, p50_latency_us: u64, unanswered: u64) -> RunFigures {
        let (p99_latency_us, leaderless_us) = (9_000, 1_000_000);
        let (failed_checks, second_answers) = (0, 0);
        RunFigures {
            messages,
            puts,
            p50_latency_us,
            p99_latency_us,
            leaderless_us,
            failed_checks,
            unanswered,
            second_answers,
        }
    }

    #[test]
    fn scenarios_count_alike_whatever_the_size_of_their_numbers() {
        let quick = vec![run(30, 10, 1_000, 0), run(50, 10, 3_000, 2)];
        let slow = vec![run(900, 100, 8_000, 4)];
        let scenarios = [quick, slow];
        let near = |objective, wanted: f64| {
            let value = mean(&scenarios, objective);
            assert!((value - wanted).abs() < 1e-9, "{objective:?}: {value}");
        };
        near(Objective::MessagesPerCommit, 6.0);
        near(Objective::P50LatencyUs, 4_000.0);
        near(Objective::Unanswered, 2.5);
        near(Objective::FailedChecks, 0.0);
    }

    #[test]
    fn weights_are_read_as_they_are_told_and_bad_ones_refused_with_what_there_is() {
        let weights = Weights::parse("messages_per_commit=1,p99_latency_us=0.25").unwrap();
        assert_eq!(weights.told(), "messages_per_commit=1,p99_latency_us=0.25,failed_checks=10");
        assert_eq!(Weights::parse(&weights.told()), Ok(weights));
        let reckless = Weights::parse("p50_latency_us=1,failed_checks=0").unwrap();
        assert_eq!(Weights::parse(&reckless.told()), Ok(reckless));
        for (text, rule) in [
            (
                "p50_latency=1",
                "no objective is called \"p50_latency\", did you mean p50_latency_us?",
            ),
            ("xyz=1", "there are messages_per_commit, p50_latency_us"),
            ("p50_latency_us", "must be NAME=WEIGHT"),
            ("p50_latency_us=-1", "a number from 0"),
            ("p50_latency_us=nan", "a number from 0"),
            ("unanswered=1", "needs a weight"),
        ] {
            let refused = Weights::parse(text).unwrap_err();
            assert!(refused.contains(rule), "{text}: {refused}");
        }
    }

    #[test]
    fn a_score_is_a_multiple_of_the_base_and_a_count_is_itself() {
        let weights = Weights::parse("messages_per_commit=2,unanswered=0.5").unwrap();
        let base = [vec![run(40, 10, 1_000, 1)]];
        let half = [vec![run(20, 10, 9_000, 3)]];
        assert!((weights.score(&base, &base) - 2.5).abs() < 1e-9);
        assert!((weights.score(&half, &base) - 2.5).abs() < 1e-9);
    }
}
