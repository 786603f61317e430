//! `laconic members` and `laconic hand-over`: what is told to replicas that run with a folder.

use std::path::{Path, PathBuf};

use clap::Args;
use laconic_replica::interface::Address;
use laconic_service::{Order, give};

use super::failure::{ExitStatus, Failure};
use super::output;

/// Say who belongs to a cluster that runs, or let a replica go
#[derive(Args)]
#[command(after_help = "\
Asks a replica that runs on this machine with `--data`. Any one of the cluster
will do.

A replica that is let go ends, and the others go on without it: it counts for no
majority any more. One that is dead is let go too. Status 4 if no majority
answers within ten seconds.

Examples:
  laconic members /var/lib/laconic
  laconic members /var/lib/laconic --remove 0003")]
pub struct MembersArguments {
    /// The folder that the replica was given with --data, or its own below that
    #[arg(value_name = "DIR")]
    data: PathBuf,
    /// Let the replica with this ID go
    #[arg(long, value_name = "ID")]
    remove: Option<Address>,
}

/// Let another replica lead
#[derive(Args)]
#[command(after_help = "\
For a replica that runs on this machine with `--data`. Those that do not lead
say who does. A replica that is stopped with SIGTERM hands over by itself.

Example:
  laconic hand-over /var/lib/laconic")]
pub struct HandOverArguments {
    /// The folder that the replica was given with --data, or its own below that
    #[arg(value_name = "DIR")]
    data: PathBuf,
}

/// Runs `laconic members`.
///
/// # Errors
/// If no replica runs there, or it cannot be done.
pub fn run(arguments: &MembersArguments) -> Result<ExitStatus, Failure> {
    send_order(&arguments.data, arguments.remove.map_or(Order::Members, Order::Remove))
}

/// Runs `laconic hand-over`.
///
/// # Errors
/// If no replica runs there, or no other can lead.
pub fn hand_over(arguments: &HandOverArguments) -> Result<ExitStatus, Failure> {
    send_order(&arguments.data, Order::HandOver)
}

fn send_order(data: &Path, order: Order) -> Result<ExitStatus, Failure> {
    let answer = give(data, order).map_err(|error| Failure::environment(error.to_string()))?;
    output::print(&answer)?;
    Ok(ExitStatus::Good)
}
