//! `laconic budget diff`: the difference between two runs, captures or served clusters.

use std::path::Path;

use laconic_budget::{BudgetReport, Difference, diff, html_of_difference, markdown, page_below};
use laconic_model::observation::Observation;
use laconic_util::terminal::text;
use serde_json::Value;

use super::arguments::{DiffArguments, DifferenceForm, Format};
use super::runs::RunBudget;
use super::show::{Budget, emit, worst};
use crate::cli::failure::{ExitStatus, Failure};

/// The keys of a scenario that describe the load or the cluster, beyond what a report has.
const CONDITIONS: [&str; 14] = [
    "clients",
    "mix",
    "burst",
    "value_bytes",
    "shared_keys",
    "events",
    "clock_drift_ppm",
    "network.one_way_ms",
    "network.bandwidth_mbit",
    "network.links",
    "network.duplicates",
    "network.delayed",
    "network.delay_max_ms",
    "network.faults",
];

/// One side of a difference.
pub struct Side {
    observation: Observation,
    /// A page shows the whole reports of two runs.
    report: Option<BudgetReport>,
}

impl Side {
    /// The run with this `report`, and with this `scenario` as JSON.
    pub fn of_run(report: BudgetReport, scenario: &Value) -> Side {
        let mut observation = report.observation();
        // A run has no conditions if its scenario is only a guess.
        if !observation.conditions.is_empty() {
            for key in CONDITIONS {
                let value = key.split('.').fold(scenario, |object, part| &object[part]);
                observation.conditions.insert(key.to_owned(), value.clone());
            }
        }
        Side { observation, report: Some(report) }
    }

    /// What is saved in `path`, and the exit status of its own report.
    pub fn read(path: &Path) -> Result<(Side, ExitStatus), Failure> {
        #[cfg(feature = "serve")]
        if crate::cli::live::is_stored(path) {
            let budget = crate::cli::live::stored(path)?;
            let words =
                "has no messages to compare; observe the running etcd with `laconic budget --out`";
            let observation = match &budget.report.etcd {
                Some(costs) => costs.observation().ok_or_else(|| Failure::input_at(path, words))?,
                None => budget.report.observation(),
            };
            let side = Side { observation, report: None };
            return Ok((side, budget.status()));
        }

        let budget = RunBudget::plain(path)?;
        let own_status = budget.status();
        let mut side = Side::of_run(budget.report, &budget.run.json()["scenario"]);
        side.observation.answers_per_second = budget.throughput.map(|it| it.answers_per_second);
        Ok((side, own_status))
    }

    /// What changed from the first side to the second.
    pub fn difference([before, after]: &[Side; 2]) -> Difference {
        diff(&before.observation, &after.observation)
    }
}

impl DifferenceForm {
    /// Whether text is printed for a person.
    pub fn is_for_terminal(&self) -> bool {
        self.format() == Format::Text && self.output.is_none()
    }

    /// Writes the `difference` of these `sides` into the file, or prints it.
    pub fn emit(&self, sides: [Side; 2], difference: &Difference) -> Result<(), Failure> {
        let blocks = difference.document();
        let rendered = match (self.format(), sides.map(|side| side.report)) {
            (Format::Text, _) => Ok(text(&blocks)),
            (Format::Markdown, _) => Ok(markdown(&blocks)),
            (Format::Json, _) => serde_json::to_string(difference).map(|json| json + "\n"),
            (Format::Html, [Some(before), Some(after)]) => {
                Ok(html_of_difference(&[before, after], difference))
            }
            (Format::Html, _) => {
                Ok(page_below("Before and after", difference.first_screen().html(), &blocks))
            }
            (Format::Svg | Format::Csv, _) => {
                return Err(Failure::input("a difference is text, json, markdown or html"));
            }
        };
        let rendered = rendered.map_err(Failure::environment)?;
        emit(&rendered, self.format() == Format::Text, self.output.as_deref(), self.open)
    }
}

/// Compares both sides.
pub fn run(arguments: &DiffArguments) -> Result<ExitStatus, Failure> {
    let DiffArguments { before, after, fail_above, form } = arguments;
    let ((before, first_status), (after, second_status)) =
        (Side::read(before)?, Side::read(after)?);
    let mut statuses = vec![first_status, second_status];

    let sides = [before, after];
    let mut difference = Side::difference(&sides);
    if let Some(allowed) = fail_above {
        if !difference.check(*allowed).passed {
            statuses.push(ExitStatus::BudgetExceeded);
        }
        // A run that loses requests may well send fewer messages.
        if difference.fails_only_after() {
            statuses.push(ExitStatus::CheckFailed);
        }
    }
    form.emit(sides, &difference)?;
    Ok(worst(&statuses))
}
