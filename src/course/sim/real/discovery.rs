//! Where the replicas of a run serve their metrics, as a file for Prometheus's file-based service
//! discovery.

use std::io::{self, ErrorKind};
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::path::{Path, PathBuf};

use laconic_raft::Member;
use serde_json::{Value, json};

use super::options::RealError;
use crate::course::incoming::address_of;

/// The file below `folder` in which `member` says where its metrics endpoint listens.
pub(super) fn address_file(folder: &Path, member: Member) -> PathBuf {
    folder.join(format!("{}.address", address_of(member)))
}

/// The label that names a target's replica for readers of the file. Prometheus drops labels with
/// this prefix after discovery. The replica puts its name into each series itself.
const META_REPLICA: &str = "__meta_laconic_replica";

/// The metrics port for `member`: its port in the existing discovery file `path` if that is free,
/// otherwise 0 (any). Prometheus needs seconds to notice a new target and would miss the first
/// elections.
pub(super) fn port(path: &Path, member: Member) -> u16 {
    let text = std::fs::read_to_string(path).unwrap_or_default();
    let groups: Value = serde_json::from_str(&text).unwrap_or_default();
    let id = address_of(member).to_string();
    let mut groups = groups.as_array().into_iter().flatten();
    let group = groups.find(|group| group["labels"][META_REPLICA] == *id);
    let target = group.and_then(|group| group["targets"][0].as_str()?.parse().ok());
    let free = |address: &SocketAddr| {
        address.ip() == Ipv4Addr::LOCALHOST && TcpListener::bind(address).is_ok()
    };
    target.filter(free).map_or(0, |address| address.port())
}

/// Writes the discovery file `path` for the replicas of `cluster` that have said below `folder`
/// where they listen. A replica without an endpoint gets no target. Readers never see a
/// half-written file.
///
/// # Errors
/// If a file cannot be read or written.
pub(super) fn write(
    path: &Path,
    folder: &Path,
    cluster: &str,
    replicas: usize,
) -> Result<(), RealError> {
    let failed = |path: &Path| {
        let path = path.to_owned();
        move |source: io::Error| RealError::Discovery { path, source }
    };
    let mut targets: Vec<Value> = Vec::new();
    for member in (0..replicas as u8).map(Member) {
        let file = address_file(folder, member);
        match std::fs::read_to_string(&file) {
            Ok(address) => targets.push(json!({
                "targets": [address.trim()],
                "labels": {"cluster": cluster, META_REPLICA: address_of(member).to_string()},
            })),
            Err(error) if error.kind() == ErrorKind::NotFound => {}
            Err(error) => return Err(failed(&file)(error)),
        }
    }
    let mut draft = path.to_owned().into_os_string();
    draft.push(".draft");
    let text = format!("{:#}\n", Value::from(targets));
    std::fs::write(&draft, text).map_err(failed(path))?;
    std::fs::rename(&draft, path).map_err(failed(path))
}

/// Removes the files in which replicas said where they listen, since they no longer do.
pub(super) fn forget(folder: &Path, replicas: usize) {
    for member in (0..replicas as u8).map(Member) {
        // Most runs have no such file.
        let _ = std::fs::remove_file(address_file(folder, member));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_run_keeps_the_ports_that_the_file_names_and_that_are_free() {
        let folder = tempfile::TempDir::new().unwrap();
        let path = folder.path().join("discovery.json");
        let [kept, busy, nameless] = [0, 1, 2].map(Member);
        let bind = || TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
        let (closed, open) = (bind(), bind());
        let [free, taken] = [&closed, &open].map(|one| one.local_addr().unwrap());
        for (member, address) in [(kept, free.to_string()), (busy, taken.to_string())] {
            std::fs::write(address_file(folder.path(), member), address).unwrap();
        }
        std::fs::write(address_file(folder.path(), nameless), "no address").unwrap();
        assert_eq!(port(&path, kept), 0, "there is no file yet");
        write(&path, folder.path(), "short", 4).unwrap();
        drop(closed);
        assert_eq!(
            [kept, busy, nameless, Member(3)].map(|one| port(&path, one)),
            [free.port(), 0, 0, 0]
        );
        std::fs::write(&path, "[{\"labels\": 7}, nonsense").unwrap();
        assert_eq!(port(&path, kept), 0);
    }
}
