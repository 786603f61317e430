//! The budget of a served cluster.

use laconic_budget::report::LimitRow;
use laconic_budget::{Chart, page};
use laconic_console::report_page;
use laconic_store_budget::{CHARTS, EtcdCosts, advised_profile, brief, chart, diff, document};
use laconic_util::blocks::Block;

use super::arguments::{BudgetArguments, DiffArguments};
use super::show::{Budget, chart_of, show, status};
use crate::cli::failure::{ExitStatus, Failure};
pub use crate::cli::live::is_stored;
use crate::cli::live::{self, Source, observed, remembered, stored};
use crate::cli::saved_run::SavedRun;

impl Budget for live::Budget {
    fn json(&self) -> serde_json::Result<String> {
        match &self.report.etcd {
            Some(costs) => serde_json::to_string(costs),
            None => serde_json::to_string(&self.report),
        }
    }

    fn brief(&self, ending: &[Block]) -> Vec<Block> {
        self.report.etcd.as_ref().map_or_else(|| brief(&self.report, ending), EtcdCosts::document)
    }

    fn document(&self) -> Vec<Block> {
        self.report.etcd.as_ref().map_or_else(|| document(&self.report), EtcdCosts::document)
    }

    fn chart(&self, name: &str) -> Option<Chart> {
        chart(&self.report, name)
    }

    fn page(all: &[Self]) -> Result<String, Failure> {
        Ok(report_page(all.iter().map(|one| (&one.report, &one.evidence))))
    }

    fn flaws(&self) -> (bool, bool) {
        (!self.report.problems.is_empty(), false)
    }

    fn limits(&self) -> &[LimitRow] {
        &self.report.limits
    }

    fn advises_settings(&self) -> bool {
        self.report.findings.iter().any(|finding| finding.goals.is_some())
    }

    fn profile(&self) -> Result<String, Failure> {
        if self.report.etcd.is_some() {
            return Err(Failure::input(
                "--save-profile: the cluster is etcd, which has no profiles",
            ));
        }
        Ok(advised_profile(&self.report))
    }

    fn use_of_profile(&self, name: &str) -> String {
        format!(
            "Restart the members with `--profile {name}`. Flags override a profile, so remove \
             those that its comments name."
        )
    }
}

pub fn run(arguments: &BudgetArguments) -> Result<ExitStatus, Failure> {
    let BudgetArguments { runs, endpoints, period, past, out, verify, .. } = arguments;
    let metrics_urls = &arguments.metrics.metrics_urls;
    if arguments.model {
        return Err(Failure::input("--model is for imported runs: use --verify"));
    }
    let chart = chart_of(arguments, &CHARTS)?;
    let budgets = if past.is_given() {
        vec![remembered(&Source::open(endpoints, metrics_urls, runs)?, *past, *verify)?]
    } else if runs.is_empty() {
        vec![observed(endpoints, metrics_urls, *period, out.as_deref(), *verify)?]
    } else {
        runs.iter().map(|run| stored(run, *verify)).collect::<Result<_, _>>()?
    };
    show(arguments, chart, &budgets)
}

pub fn run_diff(arguments: &DiffArguments) -> Result<ExitStatus, Failure> {
    for folder in [&arguments.before, &arguments.after] {
        if !is_stored(folder) && SavedRun::open(folder).is_ok() {
            let words = "is a simulated run, which cannot be compared with a served cluster";
            return Err(Failure::input_at(folder, words));
        }
    }
    let reports = [stored(&arguments.before, false)?, stored(&arguments.after, false)?];
    if reports.iter().any(|one| one.report.etcd.is_some()) {
        return Err(Failure::input("evidence about etcd has no messages to compare"));
    }
    let difference = diff(&reports[0].report, &reports[1].report);
    let blocks = difference.document();
    arguments.form.show(&blocks, &difference, || Ok(page("Two budgets", &[], &blocks)))?;
    Ok(status(&reports))
}
