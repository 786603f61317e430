//! What counts as a change.

use laconic_doctor::*;
use laconic_history::{ExitKind, Operation, Period};

use super::world::*;

/// A world with this many slices of `length` seconds, in which the client has this `rate`.
fn loaded(count: u64, length: u64, rate: fn(u64) -> u64) -> World {
    let mut world = World::of(count, length);
    world.each(LEADER, 0..u64::MAX, |second, slice| {
        add_use(slice, CLIENT, Operation::Put, "/jobs/", requests(length * rate(second)));
    });
    world
}

#[test]
fn a_step_has_its_time_its_values_and_its_names() {
    let diagnosis = loaded(100, 1, |second| if second < 70 { 2 } else { 40 }).diagnose();
    let words = "Requests (put under /jobs/) of 10.0.0.7 rose from 2 to a mean of 40 a second near \
                 2023-11-14 00:01:10 UTC.";
    assert_eq!(Vec::from_iter(diagnosis.changes.iter().map(|it| &it.words)), [words]);
    assert_eq!(diagnosis.verdict.status, Status::Healthy);
}

#[test]
fn a_burst_is_one_change_with_an_end() {
    let world = loaded(140, 1, |second| if (60..80).contains(&second) { 40 } else { 2 });
    let changes = world.diagnose().changes;
    let found = Vec::from_iter(changes.iter().map(|it| (it.period, it.is_ongoing)));
    assert_eq!(found, [(Period::new(time(60), time(80)), false)]);
}

#[test]
fn a_job_that_runs_every_minute_is_no_change() {
    for count in [360, 361, 364, 371] {
        let world = loaded(count, 5, |second| if second % 60 < 5 { 90 } else { 0 });
        let changes = world.diagnose().changes;
        assert!(changes.is_empty(), "{changes:?}");
    }
}

#[test]
fn a_time_in_which_no_member_ran_is_no_change() {
    let mut world = loaded(150, 1, |_| 40);
    ALL.for_each(|rank| world.restart(rank, 60..120, ExitKind::Stop));
    assert!(world.diagnose().changes.is_empty());
}

#[test]
fn too_short_a_past_is_said() {
    let diagnosis = loaded(30, 1, |second| second * second / 9).diagnose();
    assert!(!diagnosis.has_past && diagnosis.changes.is_empty());
}

#[test]
fn the_second_morning_is_as_the_day_before() {
    let world =
        loaded(34 * 6, 600, |second| if (9..17).contains(&(second / 3_600 % 24)) { 40 } else { 2 });
    let is_daily = |hour: u64| {
        let period = Period::new(time(hour * 3_600 - 1_800), time(hour * 3_600 + 1_800));
        diagnose(&world.evidence, period).changes[0].is_daily
    };
    assert_eq!([9, 17, 33].map(is_daily), [false, false, true]);
}

#[test]
fn history_that_a_crash_has_lost_is_no_change_of_the_load() {
    let mut world = World::new();
    world.each(FOLLOWER, 0..100, |_, slice| {
        add_use(slice, CLIENT, Operation::Put, "/jobs/", requests(500))
    });
    world.evidence.members[2].slices.drain(..70);
    assert!(!world.diagnose().changes.is_empty());
    let after = laconic_history::ExitKind::Crash;
    let started = laconic_history::Event::Started { after, number: 2, memory_kills: None };
    world.event(FOLLOWER, 70, &started);
    assert!(world.diagnose().changes.is_empty());
}
