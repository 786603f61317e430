//! `laconic whatif`: a virtual run once more with changes, from its start or from a moment on.

use std::path::{Path, PathBuf};

use clap::Args;
use laconic_model::run_info::ChangedSetting;
use laconic_raft::{Micros, Tuning};
use laconic_records::archive::RunRecords;
use laconic_sim::virtual_time::Retuning;
use laconic_tune::{Experiment, fork};
use laconic_util::blocks::Block;
use laconic_util::terminal::text;
use laconic_util::words::value;
use serde_json::{Value, json};

use super::budget::{DifferenceForm, Side, check_beside_runs};
use super::failure::{ExitStatus, Failure};
use super::output::print_styled;
use super::overrides::{Overrides, hint_for, keys, parse_override};
use super::saved_run::{is_scenario, read_facts};
use super::subject::{ScenarioFlags, Subject};
use super::trace::parse_moment;

/// Repeat a simulated run with a change, and show the difference
#[derive(Args)]
#[command(after_help = "\
Examples:
  laconic whatif simple-2 --set members=7
  laconic sim simple-2 --seed 1 --out run
  laconic whatif run --at 12.5s --set linger_us=2000
  laconic whatif run --at 12.5 --set fan_out=chain --set lag_most_entries=128 \\
    --format html -o whatif.html

The run is done twice in virtual time, without and with the changes. The output
is the difference, as in laconic budget diff.

With --at, all live replicas get the new settings at that time. Up to it, both
runs must match the saved records. The HTML page shows both space-time diagrams
from that time on. Both runs use the minimums of the original settings.

Exit status: 0 success; 1 if the changes make a check fail; 2 bad input or
usage, or a run that cannot be repeated.")]
pub struct WhatifArguments {
    /// The directory of a virtual run from `laconic sim ... --out`, or a scenario
    run: PathBuf,
    /// When to change the settings, such as 12.5s or 500ms [default: from the start]
    #[arg(long, value_name = "T", value_parser = parse_moment)]
    at: Option<Micros>,
    /// A change as in `laconic sim --set`; with --at, only of a setting; can be given several times
    #[arg(long, required = true, value_name = "KEY=VALUE", value_parser = parse_override)]
    set: Vec<(String, Value)>,
    #[command(flatten)]
    scenario: ScenarioFlags,
    #[command(flatten)]
    form: DifferenceForm,
}

/// Does both runs, and shows their difference.
pub fn run(arguments: &WhatifArguments) -> Result<ExitStatus, Failure> {
    let WhatifArguments { run, at, set, scenario, form } = arguments;
    let inputs = Vec::from_iter(scenario.file().into_iter().chain([run.clone()]));
    check_beside_runs(form.output.as_deref().as_slice(), &inputs)?;
    let original = Subject::of(run, scenario)?;
    let overrides = Overrides::new(set);
    if at.is_some() {
        check_only_settings(&overrides)?;
    }
    let changed = original.with(&overrides)?;

    let sides = if let Some(at) = *at {
        let retuning = Retuning { at, tuning: changed.experiment.tuning };
        let scratch = is_scenario(run).then(|| original.save()).transpose()?;
        let directory = scratch.as_ref().map_or(run.as_path(), |it| it.path());
        forked(arguments, &original.experiment, directory, &retuning)?
    } else {
        let side = |subject: &Subject| Side::read(subject.save()?.path()).map(|(side, _)| side);
        [side(&original)?, side(&changed)?]
    };

    if form.is_for_terminal() {
        let title = format!("{}, and {}", run.display(), describe_changes(arguments));
        let words = "Before: the original run. After: the same run with these changes.";
        print_styled(&text(&[Block::Heading(title), Block::Paragraph(words.to_owned())]))?;
    }
    let mut difference = Side::difference(&sides);
    difference.forked_at_us = at.map(|at| at.0);
    form.emit(sides, &difference)?;
    Ok(if difference.fails_only_after() { ExitStatus::CheckFailed } else { ExitStatus::Good })
}

/// Repeats the run of `experiment` that is saved in `directory`, without and with the `retuning`.
fn forked(
    arguments: &WhatifArguments,
    experiment: &Experiment,
    directory: &Path,
    retuning: &Retuning,
) -> Result<[Side; 2], Failure> {
    let (_, facts) = read_facts(directory, &mut Vec::new())?;
    if retuning.at >= facts.ended_at {
        let [at, end] = [retuning.at, facts.ended_at].map(Micros::as_seconds);
        let run = arguments.run.display();
        return Err(Failure::input(format!("--at {at:.3}: {run} ended at {end:.3} s")));
    }

    let mut kept = RunRecords::open(directory).map_err(Failure::input)?;
    let forked = fork(experiment, facts.seed, retuning, kept.by_ref());
    let [mut without, mut with] = forked.map_err(|error| match kept.problems().first() {
        // Report unreadable records as damage, not as a difference.
        Some(problem) => {
            Failure::input(format!("{problem}: only a run with complete records can be repeated"))
        }
        None => Failure::input_at(directory, error),
    })?;

    let changes = describe_changes(arguments);
    with.run.profile = format!("{}, {changes}", facts.profile);
    with.run.command = format!("{}, {changes}", facts.command());
    with.run.settings = ChangedSetting::all_of(&retuning.tuning);
    without.run.command = facts.command();
    without.run.profile = facts.profile;
    let scenario = experiment.scenario.to_json();
    Ok([without, with].map(|report| Side::of_run(report, &scenario)))
}

/// A scenario cannot change in the middle of its run.
fn check_only_settings(overrides: &Overrides) -> Result<(), Failure> {
    let Some((name, _)) = overrides.scenario.first() else {
        return Ok(());
    };
    let mut hint = hint_for(name, &keys(&json!(Tuning::default())));
    if hint.is_empty() {
        hint = "; to change the scenario, leave out --at".to_owned();
    }
    Err(Failure::input(format!("--set: no setting is called {name}{hint}")))
}

/// What changes and when, in words.
fn describe_changes(arguments: &WhatifArguments) -> String {
    let each = arguments.set.iter().map(|(name, new)| format!("{name} = {}", value(new)));
    let each = Vec::from_iter(each).join(", ");
    match arguments.at {
        Some(at) => format!("from {} s on {each}", at.as_seconds()),
        None => format!("from the start {each}"),
    }
}
