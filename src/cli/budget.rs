//! `laconic budget`: the messages of a run or a served cluster, their minimum, and what to change.

mod arguments;
mod experiments;
mod runs;
#[cfg(feature = "serve")]
mod served;
mod show;
mod throughput;

use std::path::{Path, PathBuf};

use laconic_budget::{chart_names, diff};
use laconic_sim::directory::files_of_a_run;

use super::failure::{ExitStatus, Failure};
use super::output::{check_files, complain};
use super::saved_run::SavedRun;
use arguments::{BudgetCommand, DiffArguments};
use runs::RunBudget;
use show::{chart_of, show, status};

pub use arguments::BudgetArguments;
pub(super) use arguments::{DiffFormat, DifferenceForm};
pub(super) use experiments::{Plan, Results};
pub(super) use runs::{analyse, experiment_of};
pub(super) use throughput::Throughput;

/// Analyses the runs.
pub fn run(arguments: &BudgetArguments) -> Result<ExitStatus, Failure> {
    if let Some(BudgetCommand::Diff(arguments)) = &arguments.command {
        return run_diff(arguments);
    }
    check_outputs(arguments)?;
    let is_live = arguments.endpoints.is_chosen(!arguments.runs.is_empty())?;
    #[cfg(feature = "serve")]
    if is_live || arguments.runs.iter().any(|run| served::is_stored(run)) {
        return served::run(arguments);
    }
    if is_live {
        return Err(super::serve::not_built());
    }
    if arguments.past.is_given() {
        return Err(Failure::input(
            "--since and --until are for a served cluster, and its directories",
        ));
    }
    if arguments.what_if.is_given() {
        return Err(Failure::input(
            "--set and etcd's timers are for a served cluster; for a run, use `laconic sim --set`",
        ));
    }
    let known = Vec::from_iter(chart_names().map(|(name, _)| name));
    let chart = chart_of(arguments, &known, arguments.runs.len())?;
    // Checks all directories first: verifying the first run takes long, and a missing later one
    // should not be noticed only then.
    for directory in arguments.runs.iter().skip(1) {
        SavedRun::open(directory)?;
    }
    let budgets = arguments.runs.iter().map(|directory| RunBudget::of(directory, arguments));
    show(arguments, chart, &budgets.collect::<Result<Vec<_>, _>>()?)
}

/// Checks the report's file and the profile's before any work is done.
fn check_outputs(arguments: &BudgetArguments) -> Result<(), Failure> {
    if arguments.save_profile.is_some() && arguments.runs.len() > 1 {
        return Err(Failure::input("--save-profile needs a single run"));
    }
    let output = arguments.output.as_deref();
    if let Some(path) = output.filter(|path| path.extension().is_some_and(|end| end == "toml")) {
        let words = "-o writes the report; to write the advice as a profile, use --save-profile";
        complain(format!("{}: {words}", path.display()));
    }
    let outputs = Vec::from_iter(output.into_iter().chain(arguments.save_profile.as_deref()));
    check_beside_runs(&outputs, &arguments.runs)
}

/// Checks that the files `outputs` can be written, and belong to none of `runs`.
pub(super) fn check_beside_runs(outputs: &[&Path], runs: &[PathBuf]) -> Result<(), Failure> {
    // An unreadable directory is reported later, when the run is read.
    let files = runs.iter().flat_map(|run| files_of_a_run(run).unwrap_or_default());
    check_files(outputs, &files.collect::<Vec<_>>())
}

fn run_diff(arguments: &DiffArguments) -> Result<ExitStatus, Failure> {
    let runs = [arguments.before.clone(), arguments.after.clone()];
    check_beside_runs(arguments.form.output.as_deref().as_slice(), &runs)?;
    #[cfg(feature = "serve")]
    if runs.iter().any(|run| served::is_stored(run)) {
        return served::run_diff(arguments);
    }
    let budgets = [RunBudget::plain(&arguments.before)?, RunBudget::plain(&arguments.after)?];
    let reports = budgets.each_ref().map(|budget| budget.report.clone());
    let mut difference = diff(&reports[0], &reports[1]);
    if let Some((before, after)) = budgets[0].throughput.zip(budgets[1].throughput) {
        before.add_change(after, &mut difference);
    }
    arguments.form.emit(&reports, &difference)?;
    Ok(status(&budgets))
}
