//! `laconic lexicon`: how a program writes Raft's messages.

use std::path::PathBuf;

use clap::{Args, Subcommand};

use super::failure::{ExitStatus, Failure};
use super::import::course::suggest_for;
use super::output::print;

/// Describe which JSON fields carry Raft's messages in another course replica
#[derive(Args)]
pub struct LexiconArguments {
    #[command(subcommand)]
    command: LexiconCommand,
}

#[derive(Subcommand)]
enum LexiconCommand {
    Suggest(SuggestArguments),
}

/// Infer a lexicon from a run's datagrams, and print it for editing
#[derive(Args)]
#[command(after_help = "\
Example:
  laconic sim simple-2 --real --replica ./4730kvstore --out run
  laconic lexicon suggest run > mine.toml
  laconic import run --lexicon mine.toml -o corrected")]
struct SuggestArguments {
    /// The directory of a run with --replica
    run: PathBuf,
}

/// Prints the suggested lexicon.
pub fn run(arguments: &LexiconArguments) -> Result<ExitStatus, Failure> {
    let LexiconCommand::Suggest(SuggestArguments { run }) = &arguments.command;
    print(&suggest_for(run)?.toml())?;
    Ok(ExitStatus::Good)
}
