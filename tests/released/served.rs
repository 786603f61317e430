//! The data directories and the backup that `laconic serve` of `3281029` wrote.
//!
//! Each cluster got puts, a lease, a transaction, a deletion and a compaction. `expected.json` has
//! what that program answered before it stopped.

use std::fs::{self, File};

use laconic_mvcc::api::{LeaseLeasesResponse, MembersResponse};
use rustix::fs::{FlockOperation, flock};
use rustix::process::Signal;
use serde_json::{Value, json};

use crate::client::Client;
use crate::member::{Member, free_address};
use crate::{of, read_json, unpack, unpacked};

const COMMIT: &str = "3281029";
/// The revision to which each cluster was compacted.
const COMPACTED: i64 = 10;

fn keys_at(client: &Client, revision: i64) -> Vec<String> {
    let lines = client.all(revision).kvs.into_iter().map(|kv| {
        let (key, value) = (kv.key.escape_ascii(), kv.value.escape_ascii());
        let (created, modified) = (kv.create_revision, kv.mod_revision);
        format!("{key}={value} {created} {modified} {} {}", kv.version, kv.lease)
    });
    lines.collect()
}

fn check(client: &Client, expected: &Value) {
    let leases: LeaseLeasesResponse = client.call("Lease/LeaseLeases", ());
    let members: MembersResponse = client.call("Cluster/MemberList", ());
    let mut names = Vec::from_iter(members.members.into_iter().map(|member| member.name));
    names.sort();
    let found = json!({
        "revision": expected["revision"],
        "keys": keys_at(client, expected["revision"].as_i64().unwrap()),
        "oldest": keys_at(client, COMPACTED),
        "leases": Vec::from_iter(leases.leases.iter().map(|lease| lease.id)),
        "members": names,
    });
    assert_eq!(&found, expected);
}

/// Checks the data, writes more, and checks both after a crash.
fn check_and_continue(members: &mut [Member], case: &str) {
    let expected = read_json(COMMIT, &format!("served/{case}/expected.json"));
    members.iter_mut().for_each(|member| check(&member.client(), &expected));
    let revision = members[0].client().put("written today", "");
    assert_eq!(revision - 1, expected["revision"]);
    members.iter_mut().for_each(|member| _ = member.stop(Signal::KILL));
    members.iter_mut().for_each(Member::start_again);
    for client in members.iter_mut().map(Member::client) {
        check(&client, &expected);
        assert_eq!(client.all(0).header.unwrap().revision, revision);
    }
}

fn open(case: &str, members: &[(&str, String)]) {
    let directory = tempfile::tempdir().unwrap();
    let mut members = Vec::from_iter(members.iter().map(|(name, peer_address)| {
        unpack(&of(COMMIT, &format!("served/{case}/{name}")), &directory.path().join(name));
        Member::start(directory.path(), name, peer_address, &[])
    }));
    check_and_continue(&mut members, case);
}

#[test]
fn a_directory_with_only_a_log_opens() {
    open("log", &[("m1", free_address())]);
}

#[test]
fn a_directory_with_a_snapshot_opens() {
    open("snapshot", &[("m1", free_address())]);
}

#[test]
fn the_directory_of_a_killed_member_opens() {
    open("killed", &[("m1", free_address())]);
}

#[test]
fn a_directory_that_was_restored_from_a_backup_opens() {
    open("restored", &[("m1", free_address())]);
}

/// `m2` joined, got a snapshot, and stayed when the founder was removed.
#[test]
fn a_directory_after_a_membership_change_opens() {
    open("joined", &[("m2", free_address())]);
}

#[test]
fn the_directories_of_three_killed_members_form_their_cluster_again() {
    // The directories contain the peer addresses, so only one run of this test can use them at a
    // time.
    let lock = std::env::temp_dir().join("laconic-released-addresses.lock");
    let lock = File::open(&lock).or_else(|_| File::create(&lock)).unwrap();
    flock(&lock, FlockOperation::LockExclusive).unwrap();
    let members = [("m1", 31_291), ("m2", 31_292), ("m3", 31_293)];
    open("three", &members.map(|(name, port)| (name, format!("127.0.0.1:{port}"))));
}

#[test]
fn a_backup_restores() {
    let directory = tempfile::tempdir().unwrap();
    let backup = directory.path().join("backup");
    fs::write(&backup, unpacked(&of(COMMIT, "served/backup/backup.gz"))).unwrap();
    let flags = ["--restore", backup.to_str().unwrap(), "--bump-revision=0"];
    let member = Member::start(directory.path(), "m1", &free_address(), &flags);
    check_and_continue(&mut [member], "backup");
}
