//! `laconic serve`.

use clap::Args;

use super::failure::{ExitStatus, Failure};

/// Run one member of a cluster with etcd's v3 API
#[derive(Args)]
#[command(disable_help_flag = cfg!(feature = "serve"), after_help = "\
Example:
  laconic serve --name m1 --data-dir /var/lib/laconic")]
pub struct ServeArguments {
    /// etcd's flags; `laconic serve --help` lists them
    #[arg(allow_hyphen_values = true)]
    flags: Vec<String>,
}

pub(super) fn not_built() -> Failure {
    Failure::input("built without the server: build without --no-default-features")
}

#[cfg(not(feature = "serve"))]
pub fn run(_: &ServeArguments) -> Result<ExitStatus, Failure> {
    Err(not_built())
}

#[cfg(feature = "serve")]
pub fn run(arguments: &ServeArguments) -> Result<ExitStatus, Failure> {
    Ok(laconic_server::serve(&arguments.flags).map(|()| ExitStatus::Good)?)
}
