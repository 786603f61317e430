//! `laconic import`: messages of other programs, as a run that all other commands read.

mod captures;
pub(super) mod course;
mod directory;
mod etcd;
mod in_order;
mod live;
mod log;
mod raft_text;

use std::path::{Path, PathBuf};

use clap::{Args, Subcommand};
use laconic_budget::{self as budget, BudgetReport};
use laconic_util::terminal;
use laconic_util::text_file::shell_word;

use super::failure::{ExitStatus, Failure};
use super::output::{claim, print, print_styled};
use directory::write_run;

/// Import another program's messages, for the same reports as a simulated run
#[derive(Args)]
#[command(args_conflicts_with_subcommands = true, subcommand_negates_reqs = true)]
#[command(after_help = "\
FILE is a message log in JSON Lines (docs/reference/imports.md), or - for
standard input. It can also be the run directory of another program, which is
then analysed again with a lexicon.

Examples:
  laconic import messages.jsonl -o run
  laconic budget run --format html -o run.html
  laconic records run --as message-log | laconic import - -o again
  laconic import run --lexicon mine.toml -o corrected

Exit status: 0 success, 2 bad input or usage, 4 the environment failed.")]
pub struct ImportArguments {
    /// A message log, or a run's directory with datagrams
    #[arg(value_name = "FILE", required = true)]
    input: Option<PathBuf>,
    /// The run directory to create
    #[arg(long, short = 'o', value_name = "RUN", required = true)]
    out: Option<PathBuf>,
    /// How the program writes its messages, if FILE is a directory (laconic lexicon suggest)
    #[arg(long, value_name = "FILE.toml")]
    lexicon: Option<PathBuf>,
    /// Replace the run in RUN; other files there are kept
    #[arg(long)]
    force: bool,
    #[command(subcommand)]
    program: Option<ProgramArguments>,
}

/// Input formats other than the message log.
#[derive(Subcommand)]
enum ProgramArguments {
    Etcd(etcd::EtcdArguments),
    RaftText(raft_text::RaftTextArguments),
}

/// Makes the run.
pub fn run(arguments: &ImportArguments) -> Result<ExitStatus, Failure> {
    let (out, (json, live)) = match (&arguments.program, &arguments.input, &arguments.out) {
        (Some(ProgramArguments::Etcd(arguments)), ..) => {
            claim(&arguments.out, arguments.force)?;
            (&arguments.out, etcd::import(arguments)?)
        }
        (Some(ProgramArguments::RaftText(arguments)), ..) => {
            claim(&arguments.out, arguments.force)?;
            (&arguments.out, raft_text::import(arguments)?)
        }
        (None, Some(input), Some(out)) => {
            claim(out, arguments.force)?;
            if input.is_dir() {
                course::import(input, arguments.lexicon.as_deref(), out)?;
                return print_summary(out, None);
            } else if arguments.lexicon.is_some() {
                let reason = "--lexicon is for a run's directory: a message log needs none";
                return Err(Failure::input(reason));
            }
            (out, log::import(input, out)?)
        }
        _ => return Err(Failure::input("FILE and --out are needed")),
    };
    write_run(out, &json)?;
    print_summary(out, live.and_then(|live| live.finish(&json)))
}

/// Prints a summary of the budget. Without a `report`, it first analyses the run in `out`.
fn print_summary(out: &Path, report: Option<BudgetReport>) -> Result<ExitStatus, Failure> {
    let report = report.map_or_else(|| super::budget::analyse(out), Ok)?;
    print_styled(&terminal::text(&budget::summary(&report)))?;
    let directory = shell_word(&out.to_string_lossy());
    print(&format!("Written: {} (next: laconic budget {directory})\n", out.display()))?;
    Ok(ExitStatus::Good)
}
