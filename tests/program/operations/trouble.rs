//! Networks, clients and operators that trouble a replica.

use std::fs::{self, Permissions};
use std::net::UdpSocket;
use std::os::unix::fs::PermissionsExt;
use std::os::unix::process::CommandExt;
use std::process::Command;

use rustix::process::{Signal, geteuid};
use serde_json::{Value, json};

use super::cluster::{Answer, CLIENT, Cluster};
use crate::workdir::PROGRAM;

/// A put of `x` that can be sent again as it is.
fn put(mid: &str, value: &str) -> Value {
    let (src, leader) = (CLIENT, "FFFF");
    json!({"src": src, "leader": leader, "type": "put", "MID": mid, "key": "x", "value": value})
}

/// Sends the same datagram to every replica until one answers `ok`.
fn send_until_ok(cluster: &mut Cluster, request: &Value) {
    for _ in 0..100 {
        for (rank, replica) in cluster.replicas.iter_mut().enumerate() {
            let mut request = request.clone();
            request["dst"] = json!(format!("{rank:04X}"));
            replica.deliver(request.to_string().as_bytes()).unwrap();
        }
        cluster.carry_for(100);
        let is_ok = |answer: Answer| answer.is_ok && request["MID"] == answer.mid;
        if cluster.answers.drain(..).any(is_ok) {
            return;
        }
    }
    panic!("never served: {request}");
}

#[test]
fn a_put_that_comes_again_is_applied_once_also_after_a_change_of_leader_and_restarts() {
    let mut cluster = Cluster::serving();
    let first = put("first", "1");
    send_until_ok(&mut cluster, &first);
    send_until_ok(&mut cluster, &put("second", "2"));
    send_until_ok(&mut cluster, &first);
    assert_eq!(cluster.get("x"), "2");
    let leader = cluster.leader();
    cluster.end(leader, Signal::KILL);
    send_until_ok(&mut cluster, &first);
    assert_eq!(cluster.get("x"), "2", "another one leads");
    cluster.restart(leader, 3, "");
    for rank in 0..3 {
        cluster.end(rank, Signal::KILL);
    }
    (0..3).for_each(|rank| cluster.restart(rank, 3, ""));
    send_until_ok(&mut cluster, &first);
    assert_eq!(cluster.get("x"), "2", "all have restarted");
}

#[test]
fn a_replica_goes_on_when_the_port_of_its_simulator_opens_again() {
    let mut cluster = Cluster::serving();
    let address = cluster.replicas[1].socket.local_addr().unwrap();
    // Another socket takes its place, and this one is closed.
    cluster.replicas[1].socket = UdpSocket::bind("127.0.0.1:0").unwrap();
    cluster.replicas[1].socket.set_nonblocking(true).unwrap();
    cluster.carry_for(1_000);
    cluster.replicas[1].socket = UdpSocket::bind(address).unwrap();
    cluster.replicas[1].socket.set_nonblocking(true).unwrap();
    cluster.carry_for(1_000);
    cluster.end(0, Signal::KILL);
    cluster.serves();
}

#[cfg(target_os = "linux")]
#[test]
fn commands_reach_a_replica_whose_directory_has_a_long_name() {
    let data = tempfile::tempdir().unwrap();
    let long = data.path().join("a".repeat(120));
    let mut cluster = Cluster::below(data, long);
    let told = cluster.run(&["members"]);
    assert_eq!(String::from_utf8_lossy(&told.stdout).lines().count(), 3, "{told:?}");
}

#[test]
fn a_missing_permission_is_reported() {
    let data = tempfile::tempdir().unwrap();
    let directory = data.path().join("closed");
    fs::create_dir(&directory).unwrap();
    fs::set_permissions(&directory, Permissions::from_mode(0o700)).unwrap();
    fs::set_permissions(data.path(), Permissions::from_mode(0o755)).unwrap();
    let mut command = Command::new(PROGRAM);
    if geteuid().is_root() {
        // Root may open everything, so another user runs a copy that it can reach. If this process
        // wrote the copy, a child of another test could inherit the open file and keep it busy.
        let copy = data.path().join("laconic");
        let copied = Command::new("install").args(["-m", "755", PROGRAM]).arg(&copy).status();
        assert!(copied.unwrap().success());
        command = Command::new(copy);
        command.uid(65_534);
    } else {
        fs::set_permissions(&directory, Permissions::from_mode(0o0)).unwrap();
    }
    let told = command.arg("members").arg(&directory).output().unwrap();
    // Otherwise the directory could not be removed.
    fs::set_permissions(&directory, Permissions::from_mode(0o700)).unwrap();
    let words = String::from_utf8(told.stderr).unwrap();
    assert!(words.contains("closed: Permission denied"), "{words}");
    assert_eq!(told.status.code(), Some(4));
}
