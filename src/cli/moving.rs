//! `laconic move`: the steps of a move between etcd and Laconic.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Subcommand, ValueEnum};

use super::endpoints::{Endpoints, parse_period};

/// Migrate an etcd cluster to a served cluster, or back
#[derive(Args)]
#[command(after_help = "\
The script laconic-move takes all steps on all machines:
  laconic-move to-laconic m1 m2 m3

Examples, on a member's machine:
  laconic move check --pid $(pidof etcd)
  laconic move verify last.db --endpoints localhost:2379

The settings are the ETCD_* variables, or those of the process --pid. Without
--endpoints and --cacert, the member's own URL and certificates are used.

Exit status: 1 a problem was found, 2 bad input, 4 the store does not answer.")]
pub struct MoveArguments {
    #[command(subcommand)]
    step: Step,
}

#[derive(Subcommand)]
enum Step {
    /// Check the running store, the settings and the disk; this changes nothing
    Check(Store),
    /// Print the settings for the new member, as a file of variables
    Settings {
        /// Include the flags after --, and the content of a --config-file
        #[arg(long)]
        merged: bool,
        #[command(flatten)]
        store: Store,
    },
    /// Print the revision of the running member, or of a snapshot
    Revision {
        /// The snapshot
        file: Option<PathBuf>,
        #[command(flatten)]
        store: Store,
    },
    /// Make the store refuse every change of keys and leases
    Close(Store),
    /// Print `closed` or `open`
    Status(Store),
    /// Save the last snapshot of the closed store
    Save {
        /// A new file
        file: PathBuf,
        #[command(flatten)]
        store: Store,
    },
    /// Make a data directory of Laconic from a snapshot, without starting a member
    Restore {
        /// The snapshot
        file: PathBuf,
        /// An empty or new directory
        #[arg(value_name = "DIR")]
        directory: PathBuf,
        #[command(flatten)]
        store: Store,
    },
    /// Compare the running store with a snapshot: revision, keys, leases and users
    Verify {
        /// The snapshot; its directory needs room for another
        file: PathBuf,
        #[command(flatten)]
        store: Store,
    },
    /// Compare the users and roles of a stopped member with a snapshot
    Compare {
        /// The snapshot
        file: PathBuf,
        /// The data directory of the stopped member, of etcd or of Laconic
        #[arg(value_name = "DIR")]
        directory: PathBuf,
        /// The directory of etcd's log, if that is not in DIR
        #[arg(long, value_name = "DIR")]
        wal_dir: Option<PathBuf>,
    },
    /// Move a stopped member's files to another directory, and leave all other files
    Carry {
        /// A data directory of Laconic, of any version
        from: PathBuf,
        /// A directory on the same disk
        to: PathBuf,
    },
    /// Let a closed store serve again
    Open(Store),
}

#[derive(Clone, Copy, ValueEnum)]
enum Target {
    Laconic,
    Etcd,
}

#[derive(Args)]
struct Store {
    /// The program to which the store moves
    #[arg(long, value_name = "PROGRAM", default_value = "laconic")]
    to: Target,
    /// Use the settings of the member that runs as this process, and today's members
    #[arg(long, value_name = "N")]
    pid: Option<u32>,
    /// Call the member with the first name, so that all machines get the same snapshot
    #[arg(long)]
    first: bool,
    /// Wait this long for a store that is starting [default: not at all]
    #[arg(long, value_name = "TIME", value_parser = parse_period)]
    wait: Option<Duration>,
    /// Flags of `laconic serve`, which override the settings
    #[arg(last = true)]
    flags: Vec<String>,
    #[command(flatten)]
    endpoints: Endpoints,
}

#[cfg(feature = "serve")]
pub use served::run;

#[cfg(feature = "serve")]
mod served {
    use laconic_admin::backup;
    use laconic_admin::moving::{
        Migration, Options, Program, Report, compare_stopped, move_member_files,
    };
    use rustix::fs::Mode;
    use rustix::process::umask;

    use crate::cli::failure::{ExitStatus, Failure};
    use crate::cli::live::credentials;
    use crate::cli::moving::{MoveArguments, Step, Store, Target};
    use crate::cli::output::print;

    impl Store {
        fn reach(&self) -> Result<Migration, Failure> {
            // A snapshot has all secrets of its store.
            umask(Mode::RWXG | Mode::RWXO);

            Ok(Migration::new(Options {
                target: match self.to {
                    Target::Laconic => Program::Laconic,
                    Target::Etcd => Program::Etcd,
                },
                pid: self.pid,
                flags: self.flags.clone(),
                endpoints: self.endpoints.endpoints.clone(),
                calls_first_member: self.first,
                credentials: credentials(&self.endpoints)?,
                startup_timeout: self.wait.unwrap_or_default(),
            })?)
        }
    }

    fn show(report: &Report) -> Result<ExitStatus, Failure> {
        print(&report.to_string())?;
        Ok(if report.problems() == 0 { ExitStatus::Good } else { ExitStatus::CheckFailed })
    }

    pub fn run(arguments: &MoveArguments) -> Result<ExitStatus, Failure> {
        let text = match &arguments.step {
            Step::Check(store) => return show(&store.reach()?.check()?),
            Step::Verify { file, store } => return show(&store.reach()?.verify(file)?),
            Step::Compare { file, directory, wal_dir } => {
                return show(&compare_stopped(file, directory, wal_dir.as_deref())?);
            }
            Step::Carry { from, to } => {
                move_member_files(from, to)?;
                String::new()
            }
            Step::Settings { merged, store } => {
                let mut moving = store.reach()?;
                if *merged {
                    moving.merge_settings()?;
                }
                moving.settings()
            }
            Step::Revision { file: None, store } => format!("{}\n", store.reach()?.revision()?),
            Step::Revision { file: Some(file), .. } => {
                format!("{}\n", backup::read(file)?.keys.revision())
            }
            Step::Status(store) => {
                if store.reach()?.is_closed()? { "closed\n" } else { "open\n" }.to_owned()
            }
            Step::Close(store) => {
                store.reach()?.set_closed(true)?;
                "The store is closed. `laconic move open` lets it serve again.\n".to_owned()
            }
            Step::Open(store) => {
                store.reach()?.set_closed(false)?;
                "The store is open.\n".to_owned()
            }
            Step::Save { file, store } => {
                format!("{}: {}\n", file.display(), store.reach()?.save(file)?)
            }
            Step::Restore { file, directory, store } => {
                format!("{}: {}\n", directory.display(), store.reach()?.restore(file, directory)?)
            }
        };
        print(&text)?;
        Ok(ExitStatus::Good)
    }
}
