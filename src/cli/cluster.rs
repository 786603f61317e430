//! `laconic cluster`: three `laconic serve` processes on this machine.

mod member;

use std::fs::{self, File};
use std::io;
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::Command;
use std::thread;
use std::time::{Duration, Instant};

use clap::{Args, value_parser};
use laconic_util::text_file::shell_word;
use laconic_util::{interrupt, private};
use laconic_wal::Directory;
use serde_json::json;

use super::failure::{ExitStatus, Failure};
use super::output::{complain, print};
use member::{MemberProcess, POLL_INTERVAL};

const MEMBERS: u16 = 3;
/// A member needs up to 11 s to transfer leadership, to answer its last requests, and to find out
/// whether it must ask for more time.
const STOP_TIMEOUT: Duration = Duration::from_secs(12);

/// Start a served cluster of three members on this machine
#[derive(Args)]
#[command(after_help = "\
The members listen on loopback. Ctrl-C stops them, and the same command
continues with their data. A killed member is restarted after 3 seconds.

Examples:
  laconic cluster data
  laconic cluster data --port 12379 -- --auto-compaction-retention 1h")]
pub struct ClusterArguments {
    /// The directory for the members' data and logs
    #[arg(value_name = "DIR")]
    directory: PathBuf,
    /// The first of six consecutive ports [default: 2379, or the one that DIR was created with]
    #[arg(long, value_parser = value_parser!(u16).range(1..=65_530))]
    port: Option<u16>,
    /// The members' goals: default, flash, regions, or a TOML file
    #[arg(long, value_name = "NAME")]
    profile: Option<String>,
    /// Let each member write a Chrome trace to DIR/traces; `laconic trace DIR` merges them
    #[arg(long)]
    chrome_trace: bool,
    /// More flags of `laconic serve`, for every member
    #[arg(last = true)]
    flags: Vec<String>,
}

fn address(port: u16) -> String {
    format!("127.0.0.1:{port}")
}

/// The member with this `rank`. Each member has two ports: one for clients, then one for peers.
fn member(arguments: &ClusterArguments, first_port: u16, rank: u16) -> io::Result<MemberProcess> {
    let directory = &arguments.directory;
    let name = format!("m{}", rank + 1);
    let client_url = format!("http://{}", address(first_port + 2 * rank));
    let peer_url = |rank| format!("http://{}", address(first_port + 2 * rank + 1));
    let all = Vec::from_iter((0..MEMBERS).map(|rank| format!("m{}={}", rank + 1, peer_url(rank))));

    let mut command = Command::new(std::env::current_exe()?);
    command.arg0("laconic").args(["serve", "--supervised"]);
    command.args(["--name", &name]);
    command.args(["--initial-cluster", &all.join(",")]);
    command.args(["--listen-peer-urls", &peer_url(rank)]);
    command.args(["--initial-advertise-peer-urls", &peer_url(rank)]);
    command.arg(format!("--listen-client-urls={client_url}"));
    command.arg("--data-dir").arg(directory.join(&name));
    command.arg("--black-box").arg(directory.join("boxes"));
    if let Some(profile) = &arguments.profile {
        command.arg(format!("--profile={profile}"));
    }
    if arguments.chrome_trace {
        command.arg("--chrome-trace").arg(directory.join("traces"));
    }
    command.args(&arguments.flags);
    // Variables that are meant for one etcd would apply to all three members.
    for (variable, _) in std::env::vars_os() {
        if variable.as_encoded_bytes().starts_with(b"ETCD_") {
            command.env_remove(variable);
        }
    }
    // Ctrl-C must reach only this process, which then stops the members.
    command.process_group(0);
    let log = directory.join(format!("{name}.log"));
    command.stderr(File::options().create(true).append(true).open(log)?);
    Ok(MemberProcess::new(name, directory, command))
}

fn stop(members: &mut [MemberProcess]) {
    for member in members.iter_mut() {
        member.ask_to_stop();
    }
    let deadline = Instant::now() + STOP_TIMEOUT;
    for member in members {
        member.wait(deadline);
    }
}

/// The first port. The members have stored each other's ports, so it cannot change.
fn first_port(arguments: &ClusterArguments) -> Result<u16, Failure> {
    let file = arguments.directory.join("port");
    let stored = fs::read_to_string(&file).ok().and_then(|text| text.trim().parse().ok());
    let port = arguments.port.or(stored).unwrap_or(2379);
    if let Some(stored) = stored.filter(|stored| *stored != port) {
        let directory = arguments.directory.display();
        return Err(Failure::input(format!("{directory}: this cluster uses --port {stored}")));
    }
    let hint = if stored.is_none() { "; choose others with --port" } else { "" };
    for address in (0..2 * MEMBERS).map(|offset| address(port.saturating_add(offset))) {
        let bound = std::net::TcpListener::bind(&address);
        bound.map_err(|error| Failure::environment(format!("{address}: {error}{hint}")))?;
    }
    if stored.is_none() {
        fs::write(&file, format!("{port}\n")).map_err(|error| Failure::io(&file, error))?;
    }
    Ok(port)
}

fn announce(arguments: &ClusterArguments, port: u16) -> Result<(), Failure> {
    let directory = &arguments.directory;
    let addresses: Vec<String> = (0..MEMBERS).map(|rank| address(port + 2 * rank)).collect();
    let targets = json!([{"targets": addresses, "labels": {"cluster": "local"}}]);
    fs::write(directory.join("targets.json"), targets.to_string())
        .map_err(|error| Failure::io(directory, error))?;
    let all = addresses.join(",http://");
    let first = &addresses[0];
    let directory = shell_word(&directory.to_string_lossy());
    let traces = if arguments.chrome_trace {
        format!(
            "  traces    in {directory}/traces; laconic trace {directory} merges them for \
             Perfetto\n"
        )
    } else {
        String::new()
    };
    print(&format!(
        "The cluster is ready. Ctrl-C stops it.

  connect   etcdctl --endpoints=http://{all} put hello world
  watch     laconic top --endpoints {first}
  budget    laconic budget --endpoints {first}
  metrics   http://{first}/metrics; {directory}/targets.json lists all for Prometheus
  logs      {directory}/m1.log, m2.log, m3.log
  crashes   laconic postmortem {directory}/boxes, or {directory}/crash after a restart
{traces}"
    ))
}

fn supervise(
    members: &mut [MemberProcess],
    arguments: &ClusterArguments,
    port: u16,
) -> Result<ExitStatus, Failure> {
    let directory = &arguments.directory;
    let mut is_announced = false;
    while !interrupt::seen() {
        for member in members.iter_mut() {
            match member.supervise().map_err(|error| Failure::io(directory, error))? {
                Some(failure) if is_announced => complain(failure.message),
                Some(failure) => return Err(failure),
                None => {}
            }
        }
        if members.iter().all(MemberProcess::has_ended) {
            return Err(Failure::environment("all members have stopped"));
        }
        if !is_announced && members.iter().all(MemberProcess::has_started) {
            is_announced = true;
            announce(arguments, port)?;
        }
        thread::sleep(POLL_INTERVAL);
    }
    Ok(ExitStatus::Good)
}

pub fn run(arguments: &ClusterArguments) -> Result<ExitStatus, Failure> {
    if !cfg!(feature = "serve") {
        return Err(super::serve::not_built());
    }
    let directory = &arguments.directory;
    let _lock = Directory::take(directory).map_err(Failure::environment)?;
    let port = first_port(arguments)?;
    private::restrict(&directory.join("crash"), "box");
    interrupt::watch().map_err(Failure::environment)?;
    let members: io::Result<Vec<MemberProcess>> =
        (0..MEMBERS).map(|rank| member(arguments, port, rank)).collect();
    let mut members = members.map_err(|error| Failure::io(directory, error))?;
    let result = supervise(&mut members, arguments, port);
    stop(&mut members);
    result
}
