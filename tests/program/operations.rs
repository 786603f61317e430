//! Runs the procedures of docs/reference/course-replica.md on real replicas under load. Also
//! tests failures of directories, networks and disks.

use std::fs;

use rustix::process::Signal;

mod cluster;
mod lost;
#[path = "../../benches/load/replica.rs"]
mod replica;
mod trouble;

use cluster::Cluster;

use crate::workdir::copy;

#[test]
fn a_replica_that_is_stopped_comes_back_with_what_it_had() {
    let mut cluster = Cluster::serving();
    for rank in 0..3 {
        assert_eq!(cluster.end(rank, Signal::TERM).code(), Some(0));
        cluster.serves();
        cluster.restart(rank, 3, "");
    }
    for rank in 0..3 {
        cluster.end(rank, Signal::KILL);
    }
    (0..3).for_each(|rank| cluster.restart(rank, 3, ""));
    cluster.serves();
}

#[test]
fn leadership_is_transferred() {
    let mut cluster = Cluster::serving();
    let before = cluster.leader();
    let told = cluster.run(&["hand-over"]);
    let told = String::from_utf8_lossy(&told.stdout).into_owned();
    assert!(told.ends_with(" leads\n") && !told.starts_with(&format!("{before:04X}")), "{told}");
    assert_ne!(cluster.leader(), before);
    cluster.serves();
}

#[test]
fn a_replica_gets_a_new_disk() {
    let mut cluster = Cluster::serving();
    cluster.end(1, Signal::KILL);
    fs::remove_dir_all(cluster.directory(1)).unwrap();
    cluster.restart(1, 3, "--join");
    cluster.joined(1);
    cluster.end(0, Signal::KILL);
    cluster.serves();
}

#[test]
fn a_damaged_directory_is_refused_and_a_copy_of_it_serves() {
    let mut cluster = Cluster::serving();
    cluster.end(2, Signal::TERM);
    let (directory, aside) = (cluster.directory(2), cluster.data.path().join("copy"));
    copy(&directory, &aside);
    let segment = directory.join("log-00000001");
    let mut bytes = fs::read(&segment).unwrap();
    bytes[200] ^= 4;
    fs::write(&segment, bytes).unwrap();
    let told = cluster.refusal(2, 3);
    assert!(told.contains("log-00000001: damaged at byte 128"), "{told}");
    cluster.serves();
    fs::remove_dir_all(&directory).unwrap();
    copy(&aside, &directory);
    fs::remove_dir_all(aside).unwrap();
    cluster.restart(2, 3, "");
    cluster.end(0, Signal::KILL);
    cluster.serves();
}

#[test]
fn a_cluster_gets_a_member_and_lets_another_go() {
    let mut cluster = Cluster::serving();
    for rank in 0..3 {
        assert_eq!(cluster.end(rank, Signal::TERM).code(), Some(0));
        cluster.restart(rank, 4, "");
        cluster.serves();
    }
    let new = cluster.start(3, 4, "--join");
    cluster.replicas.push(new);
    cluster.joined(3);
    let leader = cluster.leader();
    let id = format!("{leader:04X}");
    let told = cluster.run(&["members", "--remove", &id]);
    assert!(told.status.success(), "{told:?}");
    assert_eq!(cluster.ended(leader).code(), Some(0), "it ends by itself");
    let left = String::from_utf8(told.stdout).unwrap();
    assert!(left.lines().count() == 3 && !left.contains(&id), "{left}");
    cluster.serves();
    let told = cluster.refusal(leader, 4);
    assert!(told.contains("was removed from the cluster"), "{told}");
    // Two of the three that are left are a majority. Of four they would be none.
    let other = (0..3).find(|rank| *rank != leader).unwrap();
    cluster.end(other, Signal::KILL);
    cluster.serves();
    let told = cluster.refusal(other, 3);
    assert!(told.contains("the cluster has 4 members now"), "{told}");
}
