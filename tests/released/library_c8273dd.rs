//! Uses library items with the shapes that `c8273dd` released. Never change this file.

use std::collections::BTreeMap;

use laconic::foreign::etcd::tap::Sighting;
use laconic::foreign::etcd::timers::{Setting, Timers};
use laconic::foreign::etcd::{Members, Survey, Translator, advice};
use laconic::foreign::raft_text::{Logs, TimeReader, find};
use laconic::foreign::symptoms::{Symptom, Symptoms};
use laconic::foreign::{Names, infer::Inferred, message::Message};
use laconic::raft::grounds::Grounds;
use laconic::raft::{Entry, Kind, Member, Micros, Raft, Stored, Unstored};
use laconic::replica::Replica;

type Rows = Vec<(u64, Entry)>;
const _: fn(&mut Replica, u64) -> Option<Rows> = Replica::clean_log;
const _: fn(&mut Grounds, &Raft) = Grounds::note_begin;
const _: fn(usize) -> Translator = Translator::new;
const _: fn(&Timers, Option<Micros>) -> Vec<Setting> = Timers::settings;
const _: fn(&mut Members, &Sighting) -> Option<(Member, Member)> = Members::ends;
const _: fn(&mut Symptom, &BTreeMap<String, u64>) -> bool = advice::advise;
const _: fn(&mut Symptoms, Micros, &Message, Inferred) = Symptoms::on_received;
const _: fn(Survey) -> Option<Members> = |survey| survey.finish().ok();

#[test]
fn storage_of_ones_own_builds_the_stored_state() {
    let (voted_for, longest_promise, log) = (None, Micros(0), Default::default());
    let mut stored =
        Stored { term: 0, voted_for, longest_promise, commit: 0, log, joined_in: 0, begun_with: 0 };
    let entries = [Entry { term: 2, command: b"x".as_slice().into() }].into();
    stored.take_in(&Unstored { term: 2, voted_for, longest_promise, commit: 1, after: 0, entries });
    assert_eq!((stored.term, stored.log.last_index()), (2, 1));
}

#[test]
fn a_line_of_a_raft_log_becomes_a_message() {
    let line = "2024-05-01T10:00:00.5Z sent 1->3 MsgApp Term:6 Log:6/49 Commit:49";
    let (described, at) = (find(line).unwrap(), TimeReader::default().read(line));
    assert_eq!((described.ids, at.0 % 1_000_000), (("1", "3"), 500_000));
    assert_eq!(described.message(at, Member(0), Member(1)).kind, Some(Kind::Append));
    let mut logs = Logs::new(Names::default());
    logs.take_in(0, at, &described).unwrap();
    assert_eq!(logs.rest().map(|message| message.term).collect::<Vec<_>>(), [Some(6)]);
}
