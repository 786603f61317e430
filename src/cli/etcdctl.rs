//! The program under the name `etcdctl`: the commands that backup jobs run inside a member's pod.

use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::{Parser, Subcommand, ValueEnum};
use laconic_admin::backup;
use laconic_common::client::Client;

use super::endpoints::{Endpoints, parse_period};
use super::failure::{ExitStatus, Failure};
use super::live::credentials;
use super::output::print;

const DEFAULT_ENDPOINT: &str = "127.0.0.1:2379";

/// Laconic's etcdctl for backup jobs. For all other commands, use etcd's own
#[derive(Parser)]
#[command(name = "etcdctl", mut_args = |flag: clap::Arg| flag.global(true))]
pub struct Etcdctl {
    #[command(subcommand)]
    command: Command,
    /// Wait this long for a member that is starting
    #[arg(long, value_name = "TIME", default_value = "2s", value_parser = parse_period)]
    dial_timeout: Duration,
    /// Ignored: a call fails after two minutes of silence
    #[arg(long, value_name = "TIME")]
    command_timeout: Option<String>,
    /// The format of `snapshot status`
    #[arg(long, short, value_name = "FORMAT", default_value = "simple")]
    write_out: Format,
    #[command(flatten)]
    endpoints: Endpoints,
}

#[derive(Clone, Copy, ValueEnum)]
enum Format {
    #[value(alias = "table")]
    Simple,
    Json,
}

#[derive(Subcommand)]
enum Command {
    /// Save or check a backup
    #[command(subcommand)]
    Snapshot(Snapshot),
    /// Check the members
    #[command(subcommand)]
    Endpoint(Endpoint),
    /// Print the version
    Version,
}

#[derive(Subcommand)]
enum Snapshot {
    /// Save a backup, and check it
    Save { file: PathBuf },
    /// Check a backup, and print its revision, its keys and its size
    Status { file: PathBuf },
    /// Use laconic-restore instead
    Restore {
        #[arg(allow_hyphen_values = true)]
        _arguments: Vec<String>,
    },
}

#[derive(Subcommand)]
enum Endpoint {
    /// Fail unless each endpoint has a quorum and no alarm
    Health,
}

impl Etcdctl {
    pub fn run(mut self) -> Result<ExitStatus, Failure> {
        if self.endpoints.endpoints.is_empty() {
            self.endpoints.endpoints.push(DEFAULT_ENDPOINT.to_owned());
        }
        match &self.command {
            Command::Snapshot(Snapshot::Save { file }) => {
                backup::save(self.clients()?, file)?;
                print(&format!("Snapshot saved at {}\n", file.display()))?;
            }
            Command::Snapshot(Snapshot::Status { file }) => print(&self.status_of(file)?)?,
            Command::Snapshot(Snapshot::Restore { .. }) => {
                return Err(Failure::input("run `laconic-restore FILE MACHINE...` on a node"));
            }
            Command::Endpoint(Endpoint::Health) => {
                for (endpoint, mut client) in self.endpoints.endpoints.iter().zip(self.clients()?) {
                    backup::check_health(&mut client)?;
                    print(&format!("{endpoint} is healthy\n"))?;
                }
            }
            Command::Version => {
                print(concat!("etcdctl of Laconic ", env!("CARGO_PKG_VERSION"), "\n"))?;
            }
        }
        Ok(ExitStatus::Good)
    }

    fn clients(&self) -> Result<Vec<Client>, Failure> {
        let credentials = credentials(&self.endpoints)?;
        let client =
            |endpoint: &String| Ok(Client::new(endpoint, &credentials, self.dial_timeout)?);
        self.endpoints.endpoints.iter().map(client).collect()
    }

    fn status_of(&self, file: &Path) -> Result<String, Failure> {
        let state = backup::read(file)?;
        let revision = state.keys.revision();
        let keys = state.keys.count();
        let bytes = file.metadata().map_err(|error| Failure::io(file, error))?.len();
        Ok(match self.write_out {
            Format::Simple => {
                let noun = if keys == 1 { "key" } else { "keys" };
                format!("revision {revision}, {keys} {noun}, {bytes} bytes\n")
            }
            Format::Json => {
                let status =
                    serde_json::json!({"revision": revision, "totalKey": keys, "totalSize": bytes});
                format!("{status}\n")
            }
        })
    }
}
