//! What replicas of `c8273dd` stored and sent to each other: directories are opened, and a cluster
//! can be upgraded one replica at a time.

use std::collections::BTreeMap;

use laconic_model::tuning_file;
use laconic_raft::{Index, Micros};
use laconic_records::{Address, Membership};
use laconic_replica::Replica;
use laconic_replica::kv::Command;
use laconic_replica::wire::{decode, encode};
use laconic_wal::{Directory, Owner, SEGMENT_BYTES, Store};
use serde_json::Value;

use crate::{of, read, read_json};

const COMMIT: &str = "c8273dd";

fn members(me: u16) -> Membership {
    let others: Vec<Address> = (0..3).filter(|id| *id != me).map(Address).collect();
    Membership::new(Address(me), &others).unwrap()
}

/// The directory was left by replica 1 after its log had been cleaned.
#[test]
fn a_durable_directory_of_then_opens_with_all_that_was_put() {
    let directory = tempfile::tempdir().unwrap();
    crate::unpack(&of(COMMIT, "data/0001"), directory.path());
    let open = || {
        let files = Directory::take(directory.path()).unwrap();
        Store::open(files, &Owner::of(&members(1)), (9, None), SEGMENT_BYTES).unwrap()
    };
    let values = read_json(COMMIT, "data/values.json");
    let life = open().1.life;
    assert_eq!(open().1.life, life + 1, "what this version has added is read as well");
    let (_, opened) = open();
    let mut found = BTreeMap::new();
    for index in 1..=opened.stored.log.last_index() {
        let entry = opened.stored.log.entry(index).unwrap();
        if let Some(put) = Command::decode(&entry.command) {
            found.insert(put.key().to_owned(), put.value().replace(&"x".repeat(400), ""));
        }
    }
    for (key, value) in values.as_object().unwrap() {
        assert_eq!(found.get(key).map(String::as_str), value.as_str(), "{key}");
    }
    let last: Index = opened.stored.log.last_index();
    let tuning = tuning_file::load("durable").unwrap().tuning;
    let begun = (opened.stored, opened.life);
    let replica = Replica::restore(members(1), tuning, 7, Micros(0), begun);
    assert_eq!(replica.raft().log().last_index(), last);
}

/// Each message is read, and written again with the same keys and values.
#[test]
fn messages_of_then_are_understood_and_those_of_today_are_written_alike() {
    let mut kinds = BTreeMap::new();
    for line in read(COMMIT, "messages.jsonl").lines() {
        let then: Value = serde_json::from_str(line).unwrap();
        let receiver = members(if then["src"] == "0000" { 1 } else { 0 });
        let datagram =
            decode(&receiver, line.as_bytes()).unwrap_or_else(|bad| panic!("{bad}: {line}"));
        let mut now = Vec::new();
        encode(&receiver, &datagram, &mut now);
        assert_eq!(serde_json::from_slice::<Value>(&now).unwrap(), then);
        *kinds.entry(then["type"].to_string()).or_insert(0) += 1;
    }
    assert_eq!(kinds.len(), 6, "{kinds:?}");
}
