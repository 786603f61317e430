//! `laconic backup`.

use std::num::NonZeroUsize;
use std::path::PathBuf;
use std::time::Duration;

use clap::Args;

use super::endpoints::{Endpoints, parse_period};
#[cfg(feature = "serve")]
use super::failure::{ExitStatus, Failure};

/// Save a backup of a served cluster, check it, and keep the last few
#[derive(Args)]
#[command(after_help = "\
Example:
  laconic backup /var/backups/laconic --endpoints localhost:2379

It uses the first endpoint that has a quorum. It deletes old backups only after
the new one is checked, and never one with a higher revision than the new one.
laconic-backup.timer runs it, and the script laconic-restore restores a backup.")]
pub struct BackupArguments {
    /// The directory for the backups of one cluster
    #[arg(value_name = "DIR")]
    directory: PathBuf,
    /// How many backups stay
    #[arg(long, value_name = "N", default_value = "8")]
    keep: NonZeroUsize,
    /// If no endpoint has a quorum, back up the newest member anyway; it may lack the latest writes
    #[arg(long)]
    allow_stale: bool,
    /// Use the URL and the certificates of the member that runs as this process; 0 means none
    #[arg(long, value_name = "N")]
    pid: Option<u32>,
    /// Wait this long for each member that is starting [default: not at all]
    #[arg(long, value_name = "TIME", value_parser = parse_period)]
    wait: Option<Duration>,
    #[command(flatten)]
    endpoints: Endpoints,
}

#[cfg(feature = "serve")]
pub fn run(arguments: &BackupArguments) -> Result<ExitStatus, Failure> {
    use laconic_admin::backup::{Freshness, rotate};
    use laconic_admin::moving::{Migration, Options, Program};
    use rustix::fs::Mode;
    use rustix::process::umask;

    // A snapshot has all secrets of its store.
    umask(Mode::RWXG | Mode::RWXO);

    // A backup reaches its member in the same way as a move.
    let member = Migration::new(Options {
        target: Program::Laconic,
        // systemd gives 0 for a unit that does not run.
        pid: arguments.pid.filter(|pid| *pid != 0),
        flags: Vec::new(),
        endpoints: arguments.endpoints.endpoints.clone(),
        calls_first_member: false,
        credentials: super::live::credentials(&arguments.endpoints)?,
        startup_timeout: arguments.wait.unwrap_or_default(),
    })?;
    let freshness = if arguments.allow_stale { Freshness::MayBeStale } else { Freshness::Current };
    let saved = rotate(member.clients()?, &arguments.directory, arguments.keep, freshness)?;
    super::output::print(&saved)?;
    Ok(ExitStatus::Good)
}
