//! Where the replicas of a run serve their metrics, as a file for Prometheus's file-based service
//! discovery.

use std::io::{self, ErrorKind, IsTerminal, Write};
use std::net::{Ipv4Addr, Shutdown, SocketAddr, TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use laconic_raft::Member;
use laconic_util::interrupt;
use serde_json::{Value, json};

use super::options::RealError;
use crate::course::incoming::address_of;

/// The file below `directory` in which `member` says where its metrics endpoint listens.
pub(super) fn address_file(directory: &Path, member: Member) -> PathBuf {
    directory.join(format!("{}.address", address_of(member)))
}

/// The label that names a target's replica for readers of the file. Prometheus drops labels with
/// this prefix after discovery. The replica puts its name into each series itself.
const META_REPLICA: &str = "__meta_laconic_replica";

/// The longest wait for a scraper. Prometheus passes a new target through two stages that each run
/// every five seconds, and then scrapes it within one interval.
const MAX_WAIT: Duration = Duration::from_secs(12);
/// How often the ports are checked for a scraper.
const POLL: Duration = Duration::from_millis(10);

/// A scraper's connection to the port of `member`, made before that replica has started.
pub(super) struct EarlyScrape {
    member: Member,
    call: TcpStream,
}

/// The address of `member` in the discovery file `path`, and the name of its cluster.
fn listed(path: &Path, member: Member) -> Option<(SocketAddr, String)> {
    let text = std::fs::read_to_string(path).ok()?;
    let groups: Vec<Value> = serde_json::from_str(&text).ok()?;
    let id = address_of(member).to_string();
    let group = groups.iter().find(|group| group["labels"][META_REPLICA] == *id)?;

    let address: SocketAddr = group["targets"][0].as_str()?.parse().ok()?;
    let cluster = group["labels"]["cluster"].as_str()?.to_owned();
    (address.ip() == Ipv4Addr::LOCALHOST).then_some((address, cluster))
}

/// The metrics port for `member`: its port in the discovery file `path` if that is free, otherwise
/// 0 (any).
pub(super) fn port(path: &Path, member: Member) -> u16 {
    let free = listed(path, member).filter(|(address, _)| TcpListener::bind(address).is_ok());
    free.map_or(0, |(address, _)| address.port())
}

/// Lists a port for each replica of `cluster` in the discovery file `path`, and waits until a
/// scraper calls a port, or for [`MAX_WAIT`]. Call this before the replicas are launched:
/// Prometheus needs seconds to notice a new target, and would miss the first election.
///
/// Returns the calls that have arrived, for [`pass_on`].
///
/// # Errors
/// If no port is free, the file cannot be written, or the user interrupts.
pub(super) fn announce(
    path: &Path,
    cluster: &str,
    replicas: usize,
    shows_progress: bool,
) -> Result<Vec<EarlyScrape>, RealError> {
    let mut listeners = Vec::new();
    let mut targets = Vec::new();
    for member in (0..replicas as u8).map(Member) {
        let listener = reserve(path, cluster, member).map_err(failed(path))?;
        let address = listener.local_addr().map_err(failed(path))?;
        targets.push(target(&address.to_string(), cluster, member));
        listeners.push((member, listener));
    }
    replace(path, targets)?;

    if shows_progress && io::stderr().is_terminal() {
        let (seconds, file) = (MAX_WAIT.as_secs(), path.display());
        let _ = writeln!(io::stderr(), "waiting up to {seconds} s for Prometheus to read {file}");
    }

    // A scraper learns all ports of a file together, so its first call is enough.
    let began = Instant::now();
    let mut calls = Vec::new();
    while calls.is_empty() && began.elapsed() < MAX_WAIT {
        if interrupt::seen() {
            return Err(RealError::Interrupted);
        }
        std::thread::sleep(POLL);
        for &(member, ref listener) in &listeners {
            let arrived = listener.incoming().map_while(Result::ok);
            calls.extend(arrived.map(|call| EarlyScrape { member, call }));
        }
    }
    Ok(calls)
}

/// Connects each of the `scrapes` with its replica, at the address that the discovery file `path`
/// now lists. A script may scrape as soon as that file exists, and must get its page.
pub(super) fn pass_on(path: &Path, scrapes: Vec<EarlyScrape>) {
    for EarlyScrape { member, call } in scrapes {
        // A missing address or an error closes the call, which its scraper sees.
        let Some((address, _)) = listed(path, member) else { continue };
        std::thread::spawn(move || -> io::Result<()> {
            let replica = TcpStream::connect(address)?;
            std::thread::scope(|scope| {
                scope.spawn(|| copy_to_end(&call, &replica));
                copy_to_end(&replica, &call)
            })
        });
    }
}

fn copy_to_end(mut from: &TcpStream, mut to: &TcpStream) -> io::Result<()> {
    let copied = io::copy(&mut from, &mut to);
    to.shutdown(Shutdown::Write)?;
    copied.map(drop)
}

/// Listens on a port for `member`, without blocking. The port of an earlier run shortens the wait,
/// because Prometheus knows it. But that run must be of the same `cluster`, or Prometheus would
/// store the first samples under the earlier name.
fn reserve(path: &Path, cluster: &str, member: Member) -> io::Result<TcpListener> {
    let earlier = listed(path, member).filter(|(_, name)| name == cluster);
    let listener = match earlier.map(|(address, _)| TcpListener::bind(address)) {
        Some(Ok(listener)) => listener,
        _ => TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?,
    };
    listener.set_nonblocking(true)?;
    Ok(listener)
}

/// Writes the discovery file `path` for the replicas of `cluster` that have said below `directory`
/// where they listen. A replica without an endpoint gets no target.
///
/// # Errors
/// If a file cannot be read or written.
pub(super) fn write(
    path: &Path,
    directory: &Path,
    cluster: &str,
    replicas: usize,
) -> Result<(), RealError> {
    let mut targets: Vec<Value> = Vec::new();
    for member in (0..replicas as u8).map(Member) {
        let file = address_file(directory, member);
        match std::fs::read_to_string(&file) {
            Ok(address) => targets.push(target(address.trim(), cluster, member)),
            Err(error) if error.kind() == ErrorKind::NotFound => {}
            Err(error) => return Err(failed(&file)(error)),
        }
    }
    replace(path, targets)
}

/// One entry of the discovery file.
fn target(address: &str, cluster: &str, member: Member) -> Value {
    json!({
        "targets": [address],
        "labels": {"cluster": cluster, META_REPLICA: address_of(member).to_string()},
    })
}

fn failed(path: &Path) -> impl Fn(io::Error) -> RealError {
    move |source| RealError::Discovery { path: path.to_owned(), source }
}

/// Replaces the discovery file `path`. Readers never see a half-written file.
fn replace(path: &Path, targets: Vec<Value>) -> Result<(), RealError> {
    let mut draft = path.to_owned().into_os_string();
    draft.push(".draft");
    let text = format!("{:#}\n", Value::from(targets));
    std::fs::write(&draft, text).map_err(failed(path))?;
    std::fs::rename(&draft, path).map_err(failed(path))
}

/// Removes the files in which replicas said where they listen, since they no longer do.
pub(super) fn forget(directory: &Path, replicas: usize) {
    for member in (0..replicas as u8).map(Member) {
        // Most runs have no such file.
        let _ = std::fs::remove_file(address_file(directory, member));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_early_scrape_reaches_a_replica_that_had_to_take_another_port() {
        let directory = tempfile::TempDir::new().unwrap();
        let path = directory.path().join("discovery.json");
        let member = Member(0);
        let bind = || TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
        let (announced, replica) = (bind(), bind());
        let scraper = TcpStream::connect(announced.local_addr().unwrap()).unwrap();
        let (call, _) = announced.accept().unwrap();
        drop(announced);

        let address = replica.local_addr().unwrap().to_string();
        replace(&path, vec![target(&address, "short", member)]).unwrap();
        std::thread::spawn(move || replica.accept().unwrap().0.write_all(b"page"));
        pass_on(&path, vec![EarlyScrape { member, call }]);

        assert_eq!(io::read_to_string(scraper).unwrap(), "page");
    }

    #[test]
    fn a_run_keeps_the_ports_that_the_file_names_and_that_are_free() {
        let directory = tempfile::TempDir::new().unwrap();
        let path = directory.path().join("discovery.json");
        let [kept, busy, nameless] = [0, 1, 2].map(Member);
        let bind = || TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
        let (closed, open) = (bind(), bind());
        let [free, taken] = [&closed, &open].map(|one| one.local_addr().unwrap());
        for (member, address) in [(kept, free.to_string()), (busy, taken.to_string())] {
            std::fs::write(address_file(directory.path(), member), address).unwrap();
        }
        std::fs::write(address_file(directory.path(), nameless), "no address").unwrap();
        assert_eq!(port(&path, kept), 0, "there is no file yet");
        write(&path, directory.path(), "short", 4).unwrap();
        drop(closed);
        let ports = [kept, busy, nameless, Member(3)].map(|one| port(&path, one));
        assert_eq!(ports, [free.port(), 0, 0, 0]);
        assert_eq!(reserve(&path, "short", kept).unwrap().local_addr().unwrap(), free);
        std::fs::write(&path, "[{\"labels\": 7}, nonsense").unwrap();
        assert_eq!(port(&path, kept), 0);
    }
}
