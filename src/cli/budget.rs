//! `laconic budget`: the messages of a run or a served cluster, their minimum, and what to change.

mod arguments;
mod diff;
mod experiments;
mod runs;
#[cfg(feature = "serve")]
mod served;
mod show;
mod throughput;

use std::path::{Path, PathBuf};

use laconic_budget::chart_names;
use laconic_sim::directory::files_of_a_run;

use super::failure::{ExitStatus, Failure};
use super::output::{check_files, complain};
use super::saved_run::{SavedRun, is_scenario};
use arguments::BudgetCommand;
use runs::RunBudget;
use show::{chart_of, show};

pub use arguments::BudgetArguments;
pub(super) use arguments::{DifferenceForm, Format};
pub(super) use diff::Side;
pub(super) use experiments::{Plan, Results};
pub(super) use runs::analyse;
pub(super) use throughput::Throughput;

/// Analyses the runs.
pub fn run(arguments: &BudgetArguments) -> Result<ExitStatus, Failure> {
    if let Some(BudgetCommand::Diff(arguments)) = &arguments.command {
        let runs = [arguments.before.clone(), arguments.after.clone()];
        check_beside_runs(arguments.form.output.as_deref().as_slice(), &runs)?;
        return diff::run(arguments);
    }
    check_outputs(arguments)?;
    let is_live = arguments.runs.is_empty() || arguments.history.prometheus.is_some();
    #[cfg(feature = "serve")]
    if is_live || arguments.runs.iter().any(|run| served::is_stored(run)) {
        return served::run(arguments);
    }
    if arguments.endpoints.is_chosen(!is_live)? {
        return Err(super::serve::not_built());
    }
    arguments.refuse_observing()?;
    if arguments.past.is_given() {
        return Err(Failure::input(
            "--since and --until are for a served cluster, and its directories",
        ));
    }
    if arguments.heartbeat_interval.is_some() || arguments.election_timeout.is_some() {
        return Err(Failure::input("etcd's timers are for a served cluster; for a run, use --set"));
    }
    let known = Vec::from_iter(chart_names().map(|(name, _)| name));
    let chart = chart_of(arguments, &known, arguments.runs.len())?;
    // Checks all directories first: verifying the first run takes long, and a missing later one
    // should not be noticed only then.
    for directory in arguments.runs.iter().skip(1).filter(|run| !is_scenario(run)) {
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
    let inputs = Vec::from_iter(arguments.runs.iter().cloned().chain(arguments.scenario.file()));
    check_beside_runs(&outputs, &inputs)
}

/// Checks that the files `outputs` can be written, and are none of `runs` or their files.
pub(super) fn check_beside_runs(outputs: &[&Path], runs: &[PathBuf]) -> Result<(), Failure> {
    // An unreadable directory is reported later, when the run is read.
    let files = runs.iter().flat_map(|run| files_of_a_run(run).unwrap_or_default());
    check_files(outputs, &Vec::from_iter(files.chain(runs.iter().cloned())))
}
