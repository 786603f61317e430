//! The reruns behind the advice, the first screen and the curves of a report.

use laconic_budget::BudgetReport;
use laconic_budget::first_screen::FirstScreen;
use laconic_budget::html::Additions;
use laconic_model::limits::Limits;
use laconic_tune::{
    AcceptedPrice, Advice, Curve, Detail, Experiment, Judge, advise, curves, first_screen,
    measure_findings, propose_findings, verification,
};
use laconic_util::blocks::{Block, heading};

use super::throughput::Throughput;
use crate::cli::output::progress_bar;

/// About as many reruns as a search takes.
const USUAL_RERUNS: u64 = 2_000;

/// Which experiments a report needs. None of these choices but `accepted` changes the advice.
#[derive(Clone, Copy)]
pub struct Plan {
    /// Whether better settings are searched.
    pub searches: bool,
    pub accepted: AcceptedPrice,
    pub verified: Verified,
    /// Whether the report is a page, which has a first screen and curves.
    pub is_page: bool,
}

/// On which seeds each finding's estimate is compared with its measured saving.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Verified {
    Not,
    OnUsualSeeds,
    OnAllSeeds,
}

/// What the experiments have shown.
#[derive(Default)]
pub struct Results {
    pub advice: Option<Advice>,
    first_screen: Option<FirstScreen>,
    curves: Vec<Curve>,
}

impl Plan {
    /// The plan for the page of `laconic sim --report`.
    pub const PAGE: Plan = Plan {
        searches: true,
        accepted: AcceptedPrice::Low,
        verified: Verified::Not,
        is_page: true,
    };

    /// Repeats `subject`, and puts the measured savings into its `report`. `limits` are those of
    /// the run's profile.
    pub fn run(
        self,
        report: &mut BudgetReport,
        mut subject: Experiment,
        limits: Limits,
    ) -> Results {
        // For closed-loop clients, `requests` is only a limit. Messages can be compared only if all
        // settings get the same work, which is the work of the user's run.
        if subject.scenario.clients.is_some()
            && let Some(verdict) = report.run.verdict.as_ref().filter(|verdict| verdict.passed)
        {
            let sent = report.run.puts + report.run.reads + verdict.unanswered;
            let scenario = &mut subject.scenario;
            scenario.requests = scenario.requests.min(sent);
        }

        // The number of runs depends on their results, so the bar grows if it has to.
        let bar = progress_bar(USUAL_RERUNS, "{bar:30} {pos} reruns");
        let shown = bar.clone();
        let judge = Judge::new(subject, limits).reporting(move || {
            shown.inc(1);
            shown.set_length(USUAL_RERUNS.max(shown.position() * 11 / 10));
        });

        let results = self.run_with(report, &judge);
        bar.finish_and_clear();
        results
    }

    fn run_with(self, report: &mut BudgetReport, judge: &Judge) -> Results {
        propose_findings(report, judge.base());
        let advice = if self.searches {
            advise(report, judge, self.accepted)
        } else {
            Advice::without_search(&judge.quick())
        };

        let for_findings = match self.verified {
            Verified::Not => judge.quick(),
            Verified::OnUsualSeeds => judge.usual(),
            Verified::OnAllSeeds => judge.clone(),
        };
        if self.verified != Verified::Not {
            let verified = verification(&report.findings, advice.settings(), &for_findings);
            report.verification = Some(verified);
        }
        measure_findings(report, &for_findings);

        let mut results = Results::default();
        if self.is_page && self.searches {
            let recommended = advice.settings().unwrap_or(judge.base());
            results.first_screen = Some(first_screen(report, judge, &advice));
            results.curves = curves(judge, recommended, 2 * report.trade_off.one_way_us);
        }
        Results { advice: Some(advice), ..results }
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
        let own = || laconic_budget::overview::of_run(report);
        let mut first = self.first_screen.clone().unwrap_or_else(own);
        if let Some(throughput) = throughput {
            // Such clients leave the cluster no idle time that is worth a big figure.
            first.figures.pop();
            first.figures.push(throughput.big_figure());
        }

        let (flat, drawn): (Vec<&Curve>, Vec<&Curve>) =
            self.curves.iter().partition(|curve| curve.is_flat());
        Additions {
            first: Some(first),
            above_curves: if drawn.is_empty() { Vec::new() } else { above_curves(&flat) },
            curves: drawn.into_iter().map(Curve::chart).collect(),
            advice: self.advice.iter().flat_map(Advice::section).collect(),
            last,
        }
    }
}

fn above_curves(flat: &[&Curve]) -> Vec<Block> {
    let mut words = "Each curve changes one setting, and keeps the others at their recommended \
                     values. Timers that depend on the changed one move with it."
        .to_owned();
    if !flat.is_empty() {
        let titles = Vec::from_iter(flat.iter().map(|curve| curve.axis.title));
        words += &format!(" Flat curves are left out: {}.", titles.join(", "));
    }
    vec![heading("What each setting does"), Block::Paragraph(words)]
}
