//! Directories with missing data: the replica reports it, and no acknowledged put is lost.

use std::fs::{self, OpenOptions};
use std::path::Path;

use rustix::process::Signal;

use super::cluster::Cluster;
use super::copy;

/// The newest segment in a directory.
fn newest(directory: &Path) -> std::path::PathBuf {
    let files = fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path());
    let segments = files.filter(|path| path.to_string_lossy().contains("/log-"));
    segments.max().unwrap()
}

/// Three replicas that have put some keys. Replica 2 was down for the last ones, 0 and 1 have ended
/// since, and only these two have `x`, which is `new`. `prepare` is called before 2 goes.
fn with_one_behind(prepare: impl FnOnce(&mut Cluster)) -> Cluster {
    let mut cluster = Cluster::serving();
    cluster.put("x", "old");
    prepare(&mut cluster);
    cluster.end(2, Signal::KILL);
    (0..20).for_each(|key| cluster.put(&format!("k{key}"), &"v".repeat(100)));
    cluster.put("x", "new");
    cluster.end(0, Signal::KILL);
    cluster.end(1, Signal::KILL);
    cluster
}

/// The remaining replicas serve nothing stale. When the complete replica returns, all recover the
/// data.
fn nothing_is_lost(cluster: &mut Cluster) {
    cluster.restart(2, 3, "");
    assert_eq!(cluster.value_at(2, "x"), None, "it has an old value, and is no majority");
    cluster.restart(0, 3, "");
    assert_eq!(cluster.get("x"), "new");
}

#[test]
fn a_log_that_was_cut_off_is_refused_and_no_acknowledged_put_disappears() {
    let mut cluster = with_one_behind(|_| {});
    let segment = newest(&cluster.directory(1));
    let file = OpenOptions::new().write(true).open(&segment).unwrap();
    file.set_len(2_000).unwrap();
    let refusal = cluster.refusal(1, 3);
    assert!(refusal.contains("log-00000001: damaged: it has 2000 bytes of 4194304"), "{refusal}");
    nothing_is_lost(&mut cluster);
}

#[test]
fn an_empty_directory_of_a_replica_that_has_lived_is_refused_when_others_say_so() {
    let mut cluster = with_one_behind(|cluster| {
        // Replica 2 stores the first start of 1 only with its next entries (rule R43).
        cluster.end(0, Signal::TERM);
        cluster.serves();
        cluster.restart(0, 3, "");
    });
    fs::remove_dir_all(cluster.directory(1)).unwrap();
    cluster.restart(1, 3, "");
    cluster.restart(2, 3, "");
    assert_eq!(cluster.ended(1).code(), Some(4));
    let refusal = cluster.printed(1);
    assert!(refusal.contains("outdated: replica 0002 knows a later state"), "{refusal}");
    nothing_is_lost(&mut cluster);
}

/// Puts back a copy of replica 1's directory that was made before it last began.
fn with_old_copy() -> Cluster {
    let cluster = with_one_behind(|cluster| {
        cluster.end(1, Signal::TERM);
        let aside = cluster.data.path().join("copy");
        copy(&cluster.directory(1), &aside);
        // Replica 2 must learn of the new start. It has, once the two have served without a third.
        cluster.serves();
        cluster.end(0, Signal::TERM);
        cluster.restart(1, 3, "");
        cluster.serves();
        cluster.restart(0, 3, "");
    });
    let (directory, aside) = (cluster.directory(1), cluster.data.path().join("copy"));
    fs::remove_dir_all(&directory).unwrap();
    fs::rename(aside, directory).unwrap();
    cluster
}

#[test]
fn an_old_copy_of_a_directory_is_refused_when_others_say_so() {
    let mut cluster = with_old_copy();
    cluster.restart(1, 3, "");
    cluster.restart(2, 3, "");
    assert_eq!(cluster.ended(1).code(), Some(4));
    nothing_is_lost(&mut cluster);
}

#[test]
fn with_join_an_old_copy_is_put_aside_and_the_replica_is_readmitted() {
    let mut cluster = with_old_copy();
    cluster.restart(1, 3, "--join");
    nothing_is_lost(&mut cluster);
    cluster.joined(1);
    assert!(newest(&cluster.directory(1).join("aside-1")).exists(), "what it had is not deleted");
    cluster.end(0, Signal::KILL);
    assert_eq!(cluster.get("x"), "new");
}

#[test]
fn with_join_a_damaged_directory_is_put_aside_and_the_replica_is_readmitted() {
    let mut cluster = Cluster::serving();
    cluster.end(1, Signal::TERM);
    fs::write(newest(&cluster.directory(1)), "no log").unwrap();
    // It is the only file, and looks as if it was just being created. Only the other replicas can
    // detect the loss.
    cluster.restart(1, 3, "--join");
    cluster.joined(1);
    cluster.end(0, Signal::KILL);
    cluster.serves();
}

/// Each disk begins with lives that are later than those before, whatever any clock says.
#[test]
#[ignore = "slow"]
fn slow_a_replica_is_readmitted_with_one_new_disk_after_the_other() {
    let mut cluster = Cluster::serving();
    for _ in 0..4 {
        cluster.serves();
        cluster.end(1, Signal::KILL);
        fs::remove_dir_all(cluster.directory(1)).unwrap();
        cluster.restart(1, 3, "--join");
        cluster.joined(1);
    }
    cluster.end(2, Signal::KILL);
    cluster.serves();
}
