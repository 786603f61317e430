//! `laconic members` and `laconic hand-over`: operator commands for replicas with a data directory.

use std::path::{Path, PathBuf};

use clap::Args;
use laconic_process::{AdminCommand, send_admin_command};
use laconic_records::Address;

use super::failure::{ExitStatus, Failure};
use super::output;

/// List or remove the course's replicas, through a replica's data directory
#[derive(Args)]
#[command(after_help = "\
Contacts any one replica that runs on this machine with `--data`. A removed
replica exits and no longer counts towards a majority. A dead replica can be
removed too. The exit status is 4 if no majority answers within ten seconds.

Examples:
  laconic members /var/lib/laconic
  laconic members /var/lib/laconic --remove 0003")]
pub struct MembersArguments {
    /// The replica's --data directory, or its own subdirectory in it
    #[arg(value_name = "DIR")]
    data: PathBuf,
    /// Remove the replica with this ID
    #[arg(long, value_name = "ID")]
    remove: Option<Address>,
}

/// Transfer leadership between the course's replicas, through a data directory
#[derive(Args)]
#[command(after_help = "\
Contacts a replica that runs on this machine with `--data`. A follower only
reports the current leader. A leader also transfers leadership when it is
stopped with SIGTERM.

Example:
  laconic hand-over /var/lib/laconic")]
pub struct HandOverArguments {
    /// The replica's --data directory, or its own subdirectory in it
    #[arg(value_name = "DIR")]
    data: PathBuf,
}

/// Runs `laconic members`.
///
/// # Errors
/// If no replica runs there, or it cannot be done.
pub fn run(arguments: &MembersArguments) -> Result<ExitStatus, Failure> {
    let command = arguments.remove.map_or(AdminCommand::Members, AdminCommand::Remove);
    send_order(&arguments.data, command)
}

/// Runs `laconic hand-over`.
///
/// # Errors
/// If no replica runs there, or no other can lead.
pub fn hand_over(arguments: &HandOverArguments) -> Result<ExitStatus, Failure> {
    send_order(&arguments.data, AdminCommand::HandOver)
}

fn send_order(data: &Path, order: AdminCommand) -> Result<ExitStatus, Failure> {
    let answer =
        send_admin_command(data, order).map_err(|error| Failure::environment(error.to_string()))?;
    output::print(&answer)?;
    Ok(ExitStatus::Good)
}
