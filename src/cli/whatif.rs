//! `laconic whatif`: a kept virtual run once more, with other knobs from a moment on.

use std::path::PathBuf;

use clap::Args;
use laconic_budget::{diff, written};
use laconic_model::run_info::RunInfo;
use laconic_raft::{Micros, Tuning};
use laconic_records::archive::RunRecords;
use laconic_sim::virtual_time::Retuning;
use laconic_tune::{ForkError, Forked, fork};
use laconic_util::blocks::Block;
use laconic_util::terminal::text;
use serde_json::{Value, json};

use super::budget::{DiffFormat, DifferenceForm, check_beside_runs, experiment_of};
use super::failure::{ExitStatus, Failure};
use super::output::print_styled;
use super::overrides::{Overrides, hint_for, keys};
use super::trace::parse_moment;

/// Replay a simulated run with other settings from a given time on
#[derive(Args)]
#[command(after_help = "\
Examples:
  laconic sim simple-2 --seed 1 --out run
  laconic whatif run --at 12.5s --set linger_us=2000
  laconic whatif run --at 12.5 --set fan_out=chain --set lag_most_entries=128 \\
    --format html -o whatif.html

The run is repeated in virtual time with its scenario, seed and settings, and
must match the saved records up to the given time. It is then repeated again,
and all live replicas get the new settings at that time. The output is the
difference, as in laconic budget diff. The HTML page shows both space-time
diagrams from that time on. Both runs use the minimums of the original settings.

Exit status: 0 success; 1 if the new settings make a check fail; 2 bad input or
usage, or a run that cannot be repeated.")]
pub struct WhatifArguments {
    /// The directory of a virtual run from `laconic sim ... --out`
    run: PathBuf,
    /// When to change the settings, in seconds of the run, such as 12.5 or 12.5s
    #[arg(long, value_name = "T", value_parser = parse_moment)]
    at: Micros,
    /// A setting and its value from then on; can be given several times
    #[arg(long, required = true, value_name = "SETTING=VALUE", value_parser = parse_knob)]
    set: Vec<(String, Value)>,
    #[command(flatten)]
    form: DifferenceForm,
}

/// `SETTING=VALUE`: a number, true, false or a word.
fn parse_knob(text: &str) -> Result<(String, Value), String> {
    let (name, value) =
        text.split_once('=').ok_or("must be SETTING=VALUE, as in linger_us=2000")?;
    Ok((name.to_owned(), written(value)))
}

/// Forks the run.
pub fn run(arguments: &WhatifArguments) -> Result<ExitStatus, Failure> {
    let output = arguments.form.output.as_deref();
    check_beside_runs(output.as_slice(), std::slice::from_ref(&arguments.run))?;
    let directory = arguments.run.display();
    let (experiment, facts) = experiment_of(&arguments.run, 1)?;
    if facts.engine != "virtual" {
        let words = "a real run, which cannot be repeated: laconic sim without --real makes one";
        return Err(Failure::input(format!("{directory}: {words}")));
    }
    if arguments.at >= facts.ended_at {
        let at = arguments.at.as_seconds();
        let end = facts.ended_at.as_seconds();
        return Err(Failure::input(format!("--at {at:.3}: {directory} ended at {end:.3} s")));
    }
    let tuning = turned(&facts.profile, &facts.tuning, &arguments.set)?;
    let retuning = Retuning { at: arguments.at, tuning };
    let mut kept = RunRecords::open(&arguments.run).map_err(Failure::input)?;
    let forked = fork(&experiment, facts.seed, &retuning, kept.by_ref());
    let forked = forked.map_err(|error| match (error, kept.problems().first()) {
        // Report unreadable records as damage, not as a difference.
        (ForkError::Differs { .. }, Some(problem)) => {
            Failure::input(format!("{problem}: only a run with complete records can be repeated"))
        }
        (error @ ForkError::Differs { .. }, None) => {
            Failure::input(format!("{directory}: {error}"))
        }
        (error, _) => Failure::environment(error),
    })?;
    let Forked { mut without, mut with } = forked;
    // The difference names the checks.
    let fails = with.failed.iter().any(|name| !without.failed.contains(name));
    without.report.run.profile = facts.profile.clone();
    without.report.run.command = facts.command();
    let from = format!("from {} s on {}", arguments.at.as_seconds(), describe_knobs(arguments));
    with.report.run.profile = format!("{}, {from}", facts.profile);
    with.report.run.command = format!("{}, {from}", facts.command());
    with.report.run.knobs = RunInfo { tuning: retuning.tuning, ..facts }.changed_knobs();
    let reports = [without.report, with.report];
    let mut difference = diff(&reports[0], &reports[1]);
    difference.forked_at_us = Some(arguments.at.0);
    if arguments.form.format() == DiffFormat::Text && arguments.form.output.is_none() {
        print_styled(&text(&heading(arguments)))?;
    }
    arguments.form.emit(&reports, &difference)?;
    Ok(if fails { ExitStatus::CheckFailed } else { ExitStatus::Good })
}

/// The `tuning` of `profile` with the knobs that are set.
fn turned(profile: &str, tuning: &Tuning, set: &[(String, Value)]) -> Result<Tuning, Failure> {
    let overrides = Overrides::new(set);
    if let Some((name, _)) = overrides.scenario.first() {
        let hint = hint_for(name, &keys(&json!(tuning)));
        return Err(Failure::input(format!("--set: no setting is called {name}{hint}")));
    }
    overrides.tuning(profile, tuning)
}

/// The knobs that are set, in words.
fn describe_knobs(arguments: &WhatifArguments) -> String {
    let each = arguments.set.iter().map(|(name, value)| match value {
        Value::String(word) => format!("{name} = {word}"),
        other => format!("{name} = {other}"),
    });
    each.collect::<Vec<_>>().join(", ")
}

fn heading(arguments: &WhatifArguments) -> Vec<Block> {
    let run = arguments.run.display();
    let at = arguments.at.as_seconds();
    vec![
        Block::Heading(format!("{run}, and from {at} s on {}", describe_knobs(arguments))),
        Block::Paragraph(
            "Before: the original run. After: the same run with these settings.".to_owned(),
        ),
    ]
}
