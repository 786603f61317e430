//! The command line of the program `laconic`.
//!
//! Each subcommand has a `run` function, and the doc comments of its flags are its help.

mod backup;
mod budget;
mod calibrate;
mod campaign;
mod cluster;
mod compare;
mod console;
mod demo;
mod doctor;
mod endpoints;
#[cfg(feature = "serve")]
mod etcdctl;
mod failure;
mod help;
mod import;
mod lab;
mod lexicon;
mod limit;
mod list;
#[cfg(feature = "serve")]
mod live;
mod manual;
mod members;
mod moving;
mod names;
mod output;
mod overrides;
mod period;
mod postmortem;
mod profiles;
mod records;
mod saved_run;
mod serve;
mod shard;
mod sim;
mod subject;
mod top;
mod trace;
mod tune;
mod watch;
mod whatif;

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::error::ErrorKind;
use clap::{Args, CommandFactory, FromArgMatches, Parser, Subcommand};
use laconic_util::interrupt;

pub use failure::{ExitStatus, Failure};

#[derive(Parser)]
#[command(
    name = "laconic",
    version = concat!(env!("CARGO_PKG_VERSION"), " (commit ", env!("LACONIC_COMMIT"), ")"),
    about = "A Raft key-value store that counts and explains every message that it sends",
    after_help = "\
Examples:
  laconic sim simple-2 --out run             simulate a run, and save it
  laconic budget run                         its message-count report
  laconic trace run -o trace.json            its trace, for ui.perfetto.dev
  laconic budget run --save-profile my.toml  the report's advice as settings
  laconic sim simple-2 --profile my.toml     try those settings
  laconic cluster data                       serve three members on loopback
  laconic doctor --endpoints localhost:2379  what is wrong with them, and why

To improve settings, begin with `budget --save-profile`, and check the result
with `budget diff`. `whatif` tries a single change, `compare` measures profiles
on many seeds, and `tune` searches for changes that no report suggests.

Members and `sim --real` serve metrics for Prometheus. docs/guides/grafana.md
says how to see them in Grafana.

Exit status: 0 success, 1 a check failed, 2 bad input or usage, 3 only a budget
exceeded, 4 the environment failed (port, child, disk), 130 interrupted."
)]
struct Arguments {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    Sim(sim::SimArguments),
    Demo(demo::DemoArguments),
    Cluster(cluster::ClusterArguments),
    Serve(serve::ServeArguments),
    Move(moving::MoveArguments),
    Backup(backup::BackupArguments),
    Limit(limit::LimitArguments),
    Doctor(doctor::DoctorArguments),
    Console(console::ConsoleArguments),
    Budget(Box<budget::BudgetArguments>),
    Import(import::ImportArguments),
    Lexicon(lexicon::LexiconArguments),
    Records(records::RecordsArguments),
    Trace(trace::TraceArguments),
    Postmortem(postmortem::PostmortemArguments),
    Watch(watch::WatchArguments),
    Top(top::TopArguments),
    Calibrate(calibrate::CalibrateArguments),
    Profiles(profiles::ProfilesArguments),
    List(list::ListArguments),
    Compare(compare::CompareArguments),
    Tune(tune::TuneArguments),
    Campaign(campaign::CampaignArguments),
    Whatif(whatif::WhatifArguments),
    Lab(lab::LabArguments),
    Completions(manual::CompletionsArguments),
    Man(manual::ManArguments),
    Members(members::MembersArguments),
    HandOver(members::HandOverArguments),
    Replica(ReplicaArguments),
}

/// Run one replica for a simulated run, as 4730kvstore does
#[derive(Args)]
#[command(after_help = "\
Environment (nothing set: no files, only warnings printed, profile course):
  LACONIC_PROFILE    one that `laconic profiles` lists, or a TOML file
  LACONIC_LOG        log filter for stderr: info, laconic=debug; default warn
  LACONIC_OUT        directory for records/ID.bin, this replica's records, and
                     for ID.prom, its last metrics
  LACONIC_BLACK_BOX  directory for ID.box: the last 65,536 records, even if
                     the replica is killed
  LACONIC_DATA       directory for ID/, the replica's persistent state; without
                     it, never restart a replica under the same ID
  LACONIC_JOIN       1: if that directory is empty, damaged or old, fetch the
                     log from the cluster; otherwise it must be up to date
  LACONIC_SPANS      1/100: time one request in 100 and one other step in 100,
                     into LACONIC_OUT's spans/ID.json; 1: time everything
  LACONIC_METRICS_ADDRESS
                     PORT on 127.0.0.1, IP:PORT or HOST:PORT, that serves
                     /metrics, /status and /healthz; port 0 is any free one,
                     then named in ID.address

A replica that cannot persist its state exits with status 4. If an optional
feature fails (port in use, full disk, unknown host), the replica logs one line
and continues without it. An invalid profile, filter, address or number gives
status 2.

Example:
  LACONIC_LOG=info laconic replica --data data 4000 0000 0001 0002")]
struct ReplicaArguments {
    /// Directory for ID/, the replica's persistent state; same as LACONIC_DATA
    #[arg(long, value_name = "DIR")]
    data: Option<PathBuf>,

    /// If that directory is empty, damaged or old, fetch the log from the cluster; same as
    /// LACONIC_JOIN
    #[arg(long)]
    join: bool,

    /// PORT ID OTHER_ID [OTHER_ID ...]: the simulator's UDP port for this replica, IDs of four hex
    /// digits
    #[arg(value_name = "PORT ID OTHERS", allow_hyphen_values = true)]
    arguments: Vec<OsString>,
}

/// Prints what is wrong with the arguments, in one line.
fn refuse(error: &clap::Error) -> ExitCode {
    match error.kind() {
        // These are not errors. If the reader has closed the pipe, nothing is printed.
        ErrorKind::DisplayHelp
        | ErrorKind::DisplayVersion
        | ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand => drop(error.print()),
        _ => output::complain(in_one_line(&error.to_string())),
    }
    ExitCode::from(error.exit_code() as u8)
}

/// Shortens a clap error to its first paragraph and its spelling suggestion.
fn in_one_line(told: &str) -> String {
    let first = told.split("\n\n").next().unwrap_or(told);
    let first = first.strip_prefix("error: ").unwrap_or(first);
    let mut line = first.split_whitespace().collect::<Vec<_>>().join(" ");
    let tips = told.lines().filter_map(|line| line.trim_start().strip_prefix("tip: "));
    if let Some(tip) = tips.into_iter().find(|tip| tip.contains("similar")) {
        line += &format!("; {tip}");
    }
    // The standard library's words for a number with a sign or a fraction.
    line.replace("invalid digit found in string", "must be a whole number without a sign")
}

/// Makes all commands parse a negative number as a value instead of a flag, so that the error names
/// the valid range.
fn with_negative_numbers(command: clap::Command) -> clap::Command {
    let takes = |argument: clap::Arg| {
        let has_value = argument.get_action().takes_values();
        if has_value { argument.allow_negative_numbers(true) } else { argument }
    };
    command.mut_args(takes).mut_subcommands(with_negative_numbers)
}

/// If the program is started under one of these names, it is a replica (interface §1).
const REPLICA_NAMES: [&str; 2] = ["4730kvstore", "3700kvstore"];

/// Runs the program with `arguments`, the first of which is its name.
pub fn main(mut arguments: Vec<OsString>) -> ExitCode {
    interrupt::survive_file_size_limit();
    let name = arguments.first().and_then(|name| Path::new(name).file_name());
    if REPLICA_NAMES.iter().any(|replica| name == Some(replica.as_ref())) {
        return laconic_process::run(&arguments[1..]);
    }
    #[cfg(feature = "serve")]
    if name == Some("etcdctl".as_ref()) {
        return match etcdctl::Etcdctl::try_parse_from(arguments) {
            Ok(command) => finish(command.run()),
            Err(error) => refuse(&error),
        };
    }
    // Under etcd's name, an existing unit or manifest needs no change at all.
    if name == Some("etcd".as_ref()) {
        arguments.insert(1, "serve".into());
    }
    let command = help::grouped(with_negative_numbers(Arguments::command()));
    let matched = command.try_get_matches_from(arguments);
    let parsed = match matched.and_then(|matches| Arguments::from_arg_matches(&matches)) {
        Ok(parsed) => parsed,
        Err(error) => {
            return refuse(&error);
        }
    };
    let result = match parsed.command {
        Command::Sim(arguments) => sim::run(&arguments),
        #[cfg(feature = "serve")]
        Command::Demo(arguments) => demo::run(&arguments),
        Command::Cluster(arguments) => cluster::run(&arguments),
        #[cfg(feature = "serve")]
        Command::Serve(arguments) => serve::run(&arguments),
        #[cfg(feature = "serve")]
        Command::Move(arguments) => moving::run(&arguments),
        #[cfg(feature = "serve")]
        Command::Limit(arguments) => limit::run(&arguments),
        #[cfg(feature = "serve")]
        Command::Backup(arguments) => backup::run(&arguments),
        #[cfg(feature = "serve")]
        Command::Doctor(arguments) => doctor::run(&arguments),
        #[cfg(feature = "serve")]
        Command::Console(arguments) => console::run(&arguments),
        Command::Budget(arguments) => budget::run(&arguments),
        Command::Import(arguments) => import::run(&arguments),
        Command::Lexicon(arguments) => lexicon::run(&arguments),
        Command::Records(arguments) => records::run(&arguments),
        Command::Trace(arguments) => trace::run(&arguments),
        Command::Postmortem(arguments) => postmortem::run(&arguments),
        Command::Watch(arguments) => watch::run(&arguments),
        Command::Top(arguments) => top::run(&arguments),
        Command::Calibrate(arguments) => calibrate::run(&arguments),
        Command::Profiles(arguments) => profiles::run(&arguments),
        Command::List(arguments) => list::run(&arguments),
        Command::Compare(arguments) => compare::run(&arguments),
        Command::Tune(arguments) => tune::run(&arguments),
        Command::Campaign(arguments) => campaign::run(&arguments),
        Command::Whatif(arguments) => whatif::run(&arguments),
        Command::Lab(arguments) => lab::run(&arguments),
        Command::Completions(arguments) => manual::complete(Arguments::command(), &arguments),
        Command::Man(arguments) => manual::write_pages(Arguments::command(), &arguments),
        Command::Members(arguments) => members::run(&arguments),
        Command::HandOver(arguments) => members::hand_over(&arguments),
        Command::Replica(arguments) => {
            return laconic_process::run_with_data(
                &arguments.arguments,
                arguments.data,
                arguments.join,
            );
        }
        #[cfg(not(feature = "serve"))]
        _ => Err(serve::not_built()),
    };
    finish(result)
}

fn finish(result: Result<ExitStatus, Failure>) -> ExitCode {
    match result {
        Ok(status) => ExitCode::from(status as u8),
        Err(failure) => {
            output::complain(&failure.message);
            ExitCode::from(failure.status as u8)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_help_lists_every_command_once() {
        let help = help::grouped(Arguments::command()).render_help().to_string();
        let (lists, _) = help.split_once("Options:").unwrap();
        let starts = lists.lines().filter_map(|line| line.strip_prefix("  ")?.split(' ').next());
        let mut listed = Vec::from_iter(starts.filter(|name| !name.is_empty()));
        let program = Arguments::command();
        let mut names = Vec::from_iter(program.get_subcommands().map(clap::Command::get_name));
        listed.sort_unstable();
        names.sort_unstable();
        assert_eq!(listed, names);
    }

    /// clap wraps longer lines, which would break the tables of examples.
    #[test]
    fn every_command_has_a_summary_and_notes_that_fit_80_columns() {
        let mut commands = vec![Arguments::command()];
        while let Some(command) = commands.pop() {
            let notes = command.get_after_help().map(ToString::to_string).unwrap_or_default();
            assert_eq!(notes.lines().find(|line| line.chars().count() > 80), None);
            assert!(command.get_about().is_some(), "{}", command.get_name());
            commands.extend(command.get_subcommands().cloned());
        }
    }
}
