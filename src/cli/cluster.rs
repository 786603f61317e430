//! `laconic cluster`: three `laconic serve` processes on this machine.

use std::fs::{self, File};
use std::io::{self, Read};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use clap::{Args, value_parser};
use laconic_util::text_file::shell_word;
use laconic_util::{interrupt, private};
use laconic_wal::Folder;
use serde_json::json;

use super::failure::{ExitStatus, Failure};
use super::output::{complain, print};

const MEMBERS: u16 = 3;
const RESTART_AFTER: Duration = Duration::from_secs(3);
/// A member needs up to 6 s to answer its last requests and to transfer leadership.
const STOP_TIMEOUT: Duration = Duration::from_secs(8);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Run three durable members with etcd's v3 API on this machine
#[derive(Args)]
#[command(after_help = "\
The members listen on loopback. Ctrl-C stops them, and the same command
continues with their data. A killed member is restarted after 3 seconds.

Examples:
  laconic cluster data
  laconic cluster data --port 12379 -- --auto-compaction-retention 1h")]
pub struct ClusterArguments {
    /// The folder for the members' data and logs
    #[arg(value_name = "DIR")]
    folder: PathBuf,
    /// The first of six consecutive ports [default: 2379, or the one that DIR was created with]
    #[arg(long, value_parser = value_parser!(u16).range(1..=65_530))]
    port: Option<u16>,
    /// The members' goals: default, flash, regions, or a TOML file
    #[arg(long, value_name = "NAME")]
    profile: Option<String>,
    /// More flags of `laconic serve`, for every member
    #[arg(last = true)]
    flags: Vec<String>,
}

struct Member {
    name: String,
    command: Command,
    child: Option<Child>,
    /// When to start it, if it is not running.
    start_at: Option<Instant>,
    /// Ends with the member's first output, and returns whether that announced its readiness.
    ready: Option<JoinHandle<bool>>,
    is_ready: bool,
}

fn address(port: u16) -> String {
    format!("127.0.0.1:{port}")
}

/// Copies all black boxes before a restart replaces one. Returns the copy's path for a shell.
fn copy_boxes(folder: &Path) -> io::Result<String> {
    let copy = folder.join("crash");
    fs::create_dir_all(&copy)?;
    for entry in fs::read_dir(folder.join("boxes"))? {
        let entry = entry?;
        if entry.file_type()?.is_file() {
            fs::copy(entry.path(), copy.join(entry.file_name()))?;
        }
    }
    Ok(shell_word(&copy.to_string_lossy()))
}

impl Member {
    fn new(arguments: &ClusterArguments, port: u16, rank: u16) -> io::Result<Member> {
        let (folder, name) = (&arguments.folder, format!("m{}", rank + 1));
        let peer_url = |rank| format!("http://{}", address(port + 2 * rank + 1));
        let all: Vec<String> =
            (0..MEMBERS).map(|rank| format!("m{}={}", rank + 1, peer_url(rank))).collect();
        let log =
            File::options().create(true).append(true).open(folder.join(format!("{name}.log")))?;
        let mut command = Command::new(std::env::current_exe()?);
        command.arg0("laconic").args([
            "serve",
            "--supervised",
            "--name",
            &name,
            "--initial-cluster",
            &all.join(","),
        ]);
        command.args([
            "--listen-peer-urls",
            &peer_url(rank),
            "--initial-advertise-peer-urls",
            &peer_url(rank),
        ]);
        command.arg(format!("--listen-client-urls=http://{}", address(port + 2 * rank)));
        command
            .arg("--data-dir")
            .arg(folder.join(&name))
            .arg("--black-box")
            .arg(folder.join("boxes"));
        command.args(arguments.profile.iter().map(|name| format!("--profile={name}")));
        // Ctrl-C must reach only this process, which then stops the members by closing their input.
        command
            .args(&arguments.flags)
            .process_group(0)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(log);
        for (variable, _) in
            std::env::vars_os().filter(|(name, _)| name.as_encoded_bytes().starts_with(b"ETCD_"))
        {
            command.env_remove(variable);
        }
        Ok(Member {
            name,
            command,
            child: None,
            start_at: Some(Instant::now()),
            ready: None,
            is_ready: false,
        })
    }

    /// Starts the member when that is due. Returns its failure if it has exited by itself.
    fn supervise(&mut self, folder: &Path) -> io::Result<Option<Failure>> {
        let file = |ending| folder.join(format!("{}.{ending}", self.name));
        if self.start_at.take_if(|at| Instant::now() >= *at).is_some() {
            if self.is_ready {
                match copy_boxes(folder) {
                    Ok(copy) => {
                        complain(format!("{} restarts; see `laconic postmortem {copy}`", self.name))
                    }
                    Err(error) => complain(format!("cannot copy the black boxes: {error}")),
                }
            }
            let child = self.child.insert(self.command.spawn()?);
            self.ready = child
                .stdout
                .take()
                .map(|mut out| thread::spawn(move || out.read_exact(&mut [0]).is_ok()));
            fs::write(file("pid"), format!("{}\n", child.id()))?;
        }
        if let Some(ready) = self.ready.take_if(|ready| ready.is_finished()) {
            self.is_ready |= ready.join().unwrap_or(false);
        }
        let Some(status) = self.child.as_mut().map(Child::try_wait).transpose()?.flatten() else {
            return Ok(None);
        };
        self.child = None;
        let _ = fs::remove_file(file("pid"));
        let log = fs::read_to_string(file("log")).unwrap_or_default();
        // The requests that were waiting at its end are logged after its last word.
        let last = log.lines().rfind(|line| !line.contains(" slow request: "));
        let cause = last.unwrap_or_default().trim_start_matches("laconic: ");
        let line = format!("{}: {cause}", self.name);
        if cause.ends_with("removed from the cluster") {
            self.is_ready = true;
            complain(line);
        } else if status.code().is_none_or(|code| code == 0) {
            complain(format!("{} stopped ({status}); it restarts in {RESTART_AFTER:?}", self.name));
            self.start_at = Some(Instant::now() + RESTART_AFTER);
        } else if status.code() == Some(ExitStatus::BadInput as i32) {
            return Ok(Some(Failure::input(line)));
        } else {
            return Ok(Some(Failure::environment(line)));
        }
        Ok(None)
    }
}

fn stop(members: &mut [Member], folder: &Path) {
    members.iter_mut().flat_map(|member| &mut member.child).for_each(|child| child.stdin = None);
    let began = Instant::now();
    for member in members {
        let Some(child) = &mut member.child else { continue };
        while child.try_wait().is_ok_and(|status| status.is_none()) {
            if began.elapsed() > STOP_TIMEOUT {
                let _ = child.kill();
            }
            thread::sleep(POLL_INTERVAL);
        }
        let _ = fs::remove_file(folder.join(format!("{}.pid", member.name)));
    }
}

/// The first port. The members have stored each other's ports, so it cannot change.
fn first_port(arguments: &ClusterArguments) -> Result<u16, Failure> {
    let file = arguments.folder.join("port");
    let stored = fs::read_to_string(&file).ok().and_then(|text| text.trim().parse().ok());
    let port = arguments.port.or(stored).unwrap_or(2379);
    if let Some(stored) = stored.filter(|stored| *stored != port) {
        return Err(Failure::input(format!(
            "{}: this cluster uses --port {stored}",
            arguments.folder.display()
        )));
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

fn announce(folder: &Path, port: u16) -> Result<(), Failure> {
    let addresses: Vec<String> = (0..MEMBERS).map(|rank| address(port + 2 * rank)).collect();
    let targets = json!([{"targets": addresses, "labels": {"cluster": "local"}}]);
    fs::write(folder.join("targets.json"), targets.to_string())
        .map_err(|error| Failure::io(folder, error))?;
    let (all, first) = (addresses.join(",http://"), &addresses[0]);
    let folder = shell_word(&folder.to_string_lossy());
    print(&format!(
        "The cluster is ready. Ctrl-C stops it.

  connect   etcdctl --endpoints=http://{all} put hello world
  watch     laconic top --discovery {folder}/targets.json
  budget    laconic budget --endpoints {first}
  metrics   http://{first}/metrics
  logs      {folder}/m1.log, m2.log, m3.log
  crashes   laconic postmortem {folder}/boxes, or {folder}/crash after a restart
"
    ))
}

fn supervise(members: &mut [Member], folder: &Path, port: u16) -> Result<ExitStatus, Failure> {
    let mut is_announced = false;
    while !interrupt::seen() {
        for member in members.iter_mut() {
            match member.supervise(folder).map_err(|error| Failure::io(folder, error))? {
                Some(failure) if is_announced => complain(failure.message),
                Some(failure) => return Err(failure),
                None => {}
            }
        }
        if members.iter().all(|member| member.child.is_none() && member.start_at.is_none()) {
            return Err(Failure::environment("all members have stopped"));
        }
        if !is_announced && members.iter().all(|member| member.is_ready) {
            is_announced = true;
            announce(folder, port)?;
        }
        thread::sleep(POLL_INTERVAL);
    }
    Ok(ExitStatus::Good)
}

pub fn run(arguments: &ClusterArguments) -> Result<ExitStatus, Failure> {
    if !cfg!(feature = "serve") {
        return Err(super::serve::not_built());
    }
    let folder = &arguments.folder;
    let _lock = Folder::take(folder).map_err(Failure::environment)?;
    let port = first_port(arguments)?;
    private::restrict(&folder.join("crash"), "box");
    interrupt::watch().map_err(Failure::environment)?;
    let members: io::Result<Vec<Member>> =
        (0..MEMBERS).map(|rank| Member::new(arguments, port, rank)).collect();
    let mut members = members.map_err(|error| Failure::io(folder, error))?;
    let result = supervise(&mut members, folder, port);
    stop(&mut members, folder);
    result
}
