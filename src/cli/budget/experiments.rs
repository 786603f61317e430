//! The reruns behind the advice and the curves of a report.

use laconic_basis::limits::Limits;
use laconic_budget::html::Additions;
use laconic_budget::{BudgetReport, chart};
use laconic_tune::{
    AcceptedPrice, Advice, Curve, Detail, Effort, Experiment, Judge, USUAL_SEEDS, advise, curves,
};
use laconic_util::blocks::{Block, heading};

use crate::cli::output::progress_bar;

/// The number of seeds, unless the user names another.
pub const SEEDS: u64 = USUAL_SEEDS as u64;

/// Which experiments a report needs.
#[derive(Clone, Copy)]
pub struct Plan {
    pub effort: Effort,
    pub accepted: AcceptedPrice,
    pub has_curves: bool,
}

/// What the experiments have shown.
#[derive(Default)]
pub struct Results {
    pub advice: Option<Advice>,
    curves: Vec<Curve>,
}

impl Plan {
    /// The plan for the page of `laconic sim --report`.
    pub const PAGE: Plan =
        Plan { effort: Effort::Report, accepted: AcceptedPrice::Low, has_curves: true };

    /// Repeats `experiment`, and puts the measured savings into its `report`. `limits` are those of
    /// the run's profile.
    pub fn run(self, report: &mut BudgetReport, experiment: Experiment, limits: Limits) -> Results {
        // The number of runs depends on their results, so the bar grows if it has to.
        let usual_runs = if self.effort == Effort::Search { 2_000 } else { 300 };
        let bar = progress_bar(usual_runs, "{bar:30} {pos} reruns");
        let shown = bar.clone();
        let judge = Judge::new(experiment, limits).reporting(move || {
            shown.inc(1);
            shown.set_length(usual_runs.max(shown.position() * 11 / 10));
        });

        let advice = advise(report, &judge, self.effort, self.accepted);
        let round_trip_us = 2 * report.trade_off.one_way_us;
        let recommended = advice.as_ref().and_then(|advice| advice.recommended.as_ref());
        let recommended = recommended.map_or(judge.base(), |choice| &choice.tuning);
        let curves =
            if self.has_curves { curves(&judge, recommended, round_trip_us) } else { Vec::new() };
        bar.finish_and_clear();
        Results { advice, curves }
    }
}

impl Results {
    /// The advice as a part of a report; empty if nothing was tried.
    pub fn document(&self, detail: Detail) -> Vec<Block> {
        self.advice.iter().flat_map(|advice| advice.document(detail)).collect()
    }

    /// What the page of `report` shows besides the report. `last` goes to its end.
    pub fn additions(&self, report: &BudgetReport, last: Vec<Block>) -> Additions {
        let advice = self.document(Detail::Full);
        if self.curves.is_empty() {
            return Additions { advice, last, ..Additions::default() };
        }

        let (flat, drawn): (Vec<&Curve>, Vec<&Curve>) =
            self.curves.iter().partition(|curve| curve.is_flat());
        let mut words = "Each curve reruns the scenario with other values of one setting, while \
                         the other settings stay. Only the heartbeat interval and its timers \
                         move with the election timeout."
            .to_owned();
        for curve in flat {
            words += &format!(" The {} does not matter here.", curve.axis.title);
        }

        let title = heading("Where the messages go, and what each setting does");
        let charts = chart(report, "causes").into_iter().chain(drawn.into_iter().map(Curve::chart));
        Additions {
            first: vec![title, Block::Paragraph(words)],
            charts: charts.collect(),
            advice,
            last,
        }
    }
}
