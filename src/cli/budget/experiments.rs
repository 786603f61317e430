//! The reruns behind the advice, the frontier and the page of a report.

use std::path::Path;

use laconic_advice::Frontier;
use laconic_budget::html::Additions;
use laconic_budget::{BudgetReport, overview};
use laconic_model::limits::Limits;
use laconic_tune::{
    AcceptedPrice, Advice, Detail, Experiment, Judge, Reruns, advise, first_screen, frontier,
    measure_findings, propose_findings, setting_charts, verification,
};
use laconic_util::blocks::{Block, heading};
use laconic_util::journal::JournalError;
use serde::Serialize;
use serde_json::json;

use super::throughput::Throughput;
use crate::cli::output::growing_bar;

/// About as many reruns as a search takes.
const USUAL_RERUNS: u64 = 2_000;
/// The file in a run's directory that keeps its reruns for the next report.
const RERUNS: &str = "reruns.jsonl";

/// Which experiments a report needs. Of these choices, only `accepted` changes the advice.
#[derive(Clone, Copy)]
pub struct Plan {
    pub accepted: AcceptedPrice,
    /// On how many seeds each finding's estimate is compared with its measured saving, if at all.
    pub verified_seeds: Option<u64>,
    pub extent: Extent,
}

/// How much a report shows. Each has all of the previous one.
#[derive(Clone, Copy, PartialEq, PartialOrd)]
pub enum Extent {
    /// No search for better settings.
    Findings,
    Advice,
    Frontier,
    /// A first screen, and a curve for each setting.
    Page,
}

/// What the experiments have shown. Its fields are keys of a run's JSON.
#[derive(Default, Serialize)]
pub struct Results {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub advice: Option<Advice>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub frontier: Option<Frontier>,
    /// The first screen and the curves, if a page was asked for.
    #[serde(skip)]
    page: Additions,
}

impl Plan {
    /// The plan for the page of `laconic sim --report`.
    pub const PAGE: Plan =
        Plan { accepted: AcceptedPrice::Low, verified_seeds: None, extent: Extent::Page };

    /// Repeats `subject`, and puts the measured savings into its `report`. `limits` are those of
    /// the run's profile. The run's `directory` keeps the reruns.
    pub fn run(
        self,
        report: &mut BudgetReport,
        subject: Experiment,
        limits: Limits,
        directory: Option<&Path>,
    ) -> Results {
        let subject = subject.with_equal_work();
        let reruns = directory.and_then(|it| kept_reruns(it, &subject)).unwrap_or_default();
        let (bar, advance) = growing_bar(USUAL_RERUNS);
        let judge = &Judge::of_all(vec![subject], limits, reruns.reporting(advance));

        propose_findings(report, judge.base());
        let advice = if self.extent >= Extent::Advice {
            advise(&report.findings, judge, self.accepted)
        } else {
            Advice::without_search(&judge.quick())
        };

        if let Some(seeds) = self.verified_seeds {
            let judge = judge.at_most(seeds as usize);
            report.verification = Some(verification(&report.findings, advice.settings(), &judge));
            measure_findings(report, &judge);
        } else {
            measure_findings(report, &judge.quick());
        }

        let mut results = Results::default();
        if self.extent >= Extent::Frontier {
            let round_trip_us = 2 * report.trade_off.one_way_us;
            let frontier = results.frontier.insert(frontier(judge, &advice, round_trip_us));
            if self.extent == Extent::Page {
                let recommended = advice.settings().unwrap_or(judge.base());
                results.page.first = Some(first_screen(report, judge, &advice, frontier));
                let (curves, flat) = setting_charts(judge, recommended, round_trip_us);
                if !curves.is_empty() {
                    results.page.above_curves = above_curves(&flat);
                }
                results.page.curves = curves;
            }
        }
        bar.finish_and_clear();
        Results { advice: Some(advice), ..results }
    }
}

/// The reruns of `subject` that earlier reports of this build have left in `directory`. They only
/// save time, so a directory that cannot keep them is no error.
fn kept_reruns(directory: &Path, subject: &Experiment) -> Option<Reruns> {
    let program = std::env::current_exe().and_then(std::fs::metadata).ok()?;
    let head = json!({
        "reruns_of": subject.scenario.to_json(),
        "precise": subject.precise,
        "program": [json!(program.len()), json!(program.modified().ok()?)],
    });
    let path = directory.join(RERUNS);
    match Reruns::kept_in(&path, &head, true) {
        Err(JournalError::Malformed { .. }) => {
            std::fs::remove_file(&path).ok()?;
            Reruns::kept_in(&path, &head, true).ok()
        }
        opened => opened.ok(),
    }
}

impl Results {
    /// The advice as a part of a text, if a search has given it.
    pub fn searched(&self, detail: Detail) -> Option<Vec<Block>> {
        let advice = self.advice.as_ref().filter(|advice| advice.searched)?;
        Some(advice.document(detail))
    }

    /// What the page of `report` shows besides the report. `last` goes to its end.
    pub fn additions(
        &self,
        report: &BudgetReport,
        throughput: Option<Throughput>,
        last: Vec<Block>,
    ) -> Additions {
        let mut first = self.page.first.clone().unwrap_or_else(|| overview::of_run(report));
        if let Some(throughput) = throughput {
            // Such clients leave the cluster no idle time that is worth a big figure.
            first.figures.pop();
            first.figures.push(throughput.big_figure());
        }

        let advice = self.advice.iter().flat_map(|advice| advice.document(Detail::Page)).collect();
        let (above_curves, curves) = (self.page.above_curves.clone(), self.page.curves.clone());
        Additions { first: Some(first), above_curves, curves, advice, last }
    }
}

/// The text above the curves. The `flat` settings make no difference.
fn above_curves(flat: &[&str]) -> Vec<Block> {
    let mut words = "Each curve changes one setting, and keeps the others at their recommended \
                     values. Timers that depend on the changed one move with it."
        .to_owned();
    if !flat.is_empty() {
        words += &format!(" Flat curves are left out: {}.", flat.join(", "));
    }
    vec![heading("What each setting does"), Block::Paragraph(words)]
}
