//! A run's report as an [`Observation`].

use std::collections::BTreeMap;

use laconic_model::limits::Spent;
use laconic_model::observation::{Observation, Source, UNKNOWN_CAUSE};
use laconic_raft::Tuning;
use laconic_records::archive::Unknown;
use serde_json::{Value, json};

use super::document::is_simulated_here;
use super::external::{is_external, leaderless_us};
use super::foreign::is_unknown;
use super::report::{BudgetReport, spent};

impl BudgetReport {
    /// What the run has in common with any other source.
    pub fn observation(&self) -> Observation {
        let run = &self.run;
        let commits = (!is_unknown(self, Unknown::Puts)).then_some(run.puts);
        let unanswered = run.verdict.as_ref().map_or(0, |verdict| verdict.unanswered);
        let figure = |name| self.figures.iter().find(|figure| figure.name == name);
        let stored = figure("stored_bytes_per_commit");
        let of_cause = |cause: &&'static str| {
            let rows = self.table.iter().filter(|row| row.cause == *cause);
            (*cause, rows.map(|row| row.count).sum::<u64>() as f64)
        };

        Observation {
            source: match self.program {
                Some(_) => Source::Capture,
                None if is_external(run) => Source::ExternalRun,
                None => Source::Run,
            },
            members: run.replicas,
            seconds: run.duration_us as f64 / 1e6,
            requests: commits.map(|puts| puts + run.reads + unanswered),
            commits,
            conditions: self.conditions(),
            settings: self.settings(),
            messages: run.messages,
            by_cause: self.causes.iter().chain([&UNKNOWN_CAUSE]).map(of_cause).collect(),
            minimum: self.minimum(),
            spent: Spent {
                leaderless_us: leaderless_us(run).map(|us| us as f64),
                ..spent(&self.figures, &self.latency, 0)
            },
            syncs_per_commit: figure("syncs_per_commit").and_then(|figure| figure.value),
            answers_per_second: None,
            other_figures: stored
                .and_then(|it| Some((it.title.to_owned(), it.value?)))
                .into_iter()
                .collect(),
            rates: Vec::new(),
            failed_checks: run.verdict.as_ref().map(|verdict| verdict.failed_checks.clone()),
        }
    }

    /// Only our own simulator knows how a run was set up.
    fn conditions(&self) -> BTreeMap<String, Value> {
        let run = &self.run;
        if !is_simulated_here(run) {
            return BTreeMap::new();
        }
        let known = [
            ("scenario", json!(run.scenario)),
            ("seed", json!(run.seed)),
            ("engine", json!(run.engine)),
            ("timing", json!(run.timing)),
            ("drops", json!(run.drops)),
        ];
        known.map(|(name, value)| (name.to_owned(), value)).into()
    }

    fn settings(&self) -> BTreeMap<String, Value> {
        // The settings of another program are only guesses.
        if self.program.is_some() {
            return BTreeMap::new();
        }
        let mut all: BTreeMap<_, _> =
            serde_json::from_value(json!(Tuning::course())).unwrap_or_default();
        all.extend(self.run.settings.iter().map(|it| (it.setting.clone(), it.run.clone())));
        all
    }
}
