//! `laconic compare`: profiles side by side, or the two engines.

mod engines;
mod profiles;
mod sweep;

use clap::{Args, Subcommand};

use super::failure::{ExitStatus, Failure};

pub use engines::machine;

/// Compare profiles over many simulated runs, or virtual time with real processes
#[derive(Args)]
#[command(after_help = "\
Examples:
  laconic compare profiles course quiet
  laconic compare engines")]
pub struct CompareArguments {
    #[command(subcommand)]
    what: What,
}

#[derive(Subcommand)]
enum What {
    Profiles(profiles::ProfilesArguments),
    Engines(engines::EnginesArguments),
}

/// Compares.
pub fn run(arguments: &CompareArguments) -> Result<ExitStatus, Failure> {
    match &arguments.what {
        What::Profiles(arguments) => profiles::run(arguments),
        What::Engines(arguments) => engines::run(arguments),
    }
}
