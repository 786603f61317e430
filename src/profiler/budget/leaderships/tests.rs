//! Tests of leadership periods and of the tracking of entries and batches.

use laconic_raft::{Deposed, Kind, To};
use laconic_records::{Address, SIMULATOR};

use super::*;
use crate::message::example::{between, sending};

const REPLICAS: usize = 5;

fn tell(led: &mut Leaderships, at: u64, source: Member, fact: Fact) {
    led.record(&Record { at: Micros(at), source, fact });
}

fn leads(led: &mut Leaderships, at: u64, member: u8, term: Term, opened: Index) {
    event(led, at, member, Event::BecameLeader { term, heard_commit: 0, opened });
}

fn taken(led: &mut Leaderships, at: u64, member: u8, term: Term, index: Index) {
    let (client, request) = (Address(0x100), index);
    tell(led, at, Member(member), Fact::Taken { client, request, index, term });
}

fn event(led: &mut Leaderships, at: u64, member: u8, event: Event) {
    tell(led, at, Member(member), Fact::State(event));
}

fn sides(members: &[u8]) -> MemberSet {
    members.iter().copied().map(Member).collect()
}

/// A leader of five is cut off together with another one, then the partition ends, then a follower
/// dies, and then another leads before the first has noticed.
#[test]
fn only_who_lives_and_is_on_the_leaders_side_can_hear_it() {
    let mut led = Leaderships::new(REPLICAS);
    leads(&mut led, 100, 0, 1, 1);
    let majority = sides(&[2, 3, 4]);
    tell(&mut led, 200, SIMULATOR, Fact::Partitioned { majority });
    tell(&mut led, 300, SIMULATOR, Fact::Partitioned { majority: MemberSet::EMPTY });
    tell(&mut led, 400, SIMULATOR, Fact::Killed { member: Member(4), by_itself: false });
    leads(&mut led, 500, 1, 2, 2);
    event(&mut led, 550, 0, Event::SteppedDown { term: 1, reason: Deposed::HigherTerm });
    tell(&mut led, 600, SIMULATOR, Fact::Partitioned { majority: sides(&[1, 2, 3]) });
    tell(&mut led, 700, SIMULATOR, Fact::Killed { member: Member(1), by_itself: false });
    let spans = led.finish(Micros(1_000)).spans;
    let seen: Vec<_> = spans.iter().map(|one| (one.from.0, one.to.0, one.listeners)).collect();
    let wanted =
        [(100, 200, 4), (200, 300, 1), (300, 400, 4), (400, 500, 3), (500, 600, 3), (600, 700, 2)];
    assert_eq!(seen, wanted);
}

/// An empty span is left out.
#[test]
fn a_leader_that_begins_when_something_changes_has_one_span() {
    let mut led = Leaderships::new(REPLICAS);
    leads(&mut led, 100, 0, 1, 1);
    tell(&mut led, 100, SIMULATOR, Fact::Killed { member: Member(4), by_itself: false });
    let spans = led.finish(Micros(300)).spans;
    assert_eq!(spans, [LedSpan { from: Micros(100), to: Micros(300), listeners: 3 }]);
}

/// Records may be damaged. A put appended by a non-leader does not count as an arrival.
#[test]
fn only_a_leader_takes_in_puts() {
    let mut led = Leaderships::new(REPLICAS);
    leads(&mut led, 100, 0, 1, 1);
    taken(&mut led, 110, 0, 1, 2);
    event(&mut led, 120, 0, Event::SteppedDown { term: 1, reason: Deposed::NoQuorum });
    taken(&mut led, 130, 0, 1, 3);
    taken(&mut led, 140, 2, 1, 3);
    let arrivals: Vec<_> = led.finish(Micros(200)).arrivals.iter().map(|put| put.at.0).collect();
    assert_eq!(arrivals, [110]);
}

#[test]
fn an_entry_is_committed_once() {
    let mut led = Leaderships::new(REPLICAS);
    leads(&mut led, 100, 0, 1, 1);
    (2..=5).for_each(|index| taken(&mut led, 110, 0, 1, index));
    event(&mut led, 200, 0, Event::Committed { through: 3 });
    event(&mut led, 300, 0, Event::Committed { through: 4 });
    let at = |index| led.entry(1, index).and_then(|entry| entry.committed_at).map(|at| at.0);
    assert_eq!([2, 3, 4, 5].map(at), [Some(200), Some(200), Some(300), None]);
}

/// After very many puts, the latest ones are still found by their indexes.
#[test]
fn of_a_long_leadership_the_latest_entries_and_batches_are_remembered() {
    const ALL: Index = REMEMBERED as Index + 10;
    let mut led = Leaderships::new(REPLICAS);
    leads(&mut led, 0, 0, 1, 1);
    let at = |index: Index| index * 10;
    for index in 2..ALL + 2 {
        taken(&mut led, at(index), 0, 1, index);
        event(&mut led, at(index) + 1, 0, Event::BatchSent { first: index, last: index });
    }
    let found = |index| led.entry(1, index).map(|entry| entry.appended_at.0);
    let expected = [None, Some(120), Some(5_000), Some(at(ALL + 1))];
    assert_eq!([11, 12, 500, ALL + 1].map(found), expected);
    // The same of batches: what is sent again for a forgotten one is counted for none.
    let (to, why) = (To::Member(Member(1)), Why::Own(Cause::Resend));
    let (number, kind, term, entries, bytes) = (1, Kind::Append, 1, 1, 90);
    for first in [11, 12] {
        let again = Fact::Sent { to, number, kind, why, term, first, entries, bytes };
        tell(&mut led, at(ALL + 5), Member(0), again);
    }
    let batches = led.finish(Micros(at(ALL + 9))).batches;
    assert_eq!(batches.len() as Index, ALL);
    let resent = (2..).zip(&batches).filter(|(_, batch)| batch.messages > 0);
    assert_eq!(Vec::from_iter(resent.map(|(index, _)| index)), [12]);
}

/// f others prove a batch. An acknowledgement beyond them, or one whose way is not known from its
/// beginning, is no part of the proof.
#[test]
fn the_first_paths_of_f_followers_commit_a_batch() {
    let answer = |by: u8, knows_beginning: bool| {
        let there = Sending { number: by.into(), ..sending(10, Why::Own(Cause::Heartbeat), 6) };
        let before = knows_beginning.then(|| between([0, by], there, 20, None));
        between([by, 0], sending(20, Why::Ack(Cause::Heartbeat), 5), 30, before)
    };
    let mut batch = BatchTrack { last: 5, ..BatchTrack::default() };
    batch.acknowledge(&answer(1, false), 2);
    for by in 2..=4 {
        batch.acknowledge(&answer(by, true), 2);
    }
    assert_eq!(batch.acknowledged_by, sides(&[2, 3]));
    assert_eq!(batch.prove(2), Some(Proof { hops: 2, others: 4 }));
}
