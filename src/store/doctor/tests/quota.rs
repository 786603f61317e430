//! The advice for a full quota states only what was measured.

use laconic_doctor::{Kind, Trouble};
use laconic_history::counts::{Storage, Tally};
use laconic_history::{Level, Operation, ResourceKind};
use laconic_raft::Micros;

use super::world::*;

const MB: u64 = 1_000_000;
const QUOTA: u64 = 100 * MB;

/// The client has written 1 MB under `/jobs/` in each second, and the quota is full. `/idle/` holds
/// most of the `live_mb`.
fn full(live_mb: u64) -> World {
    let mut world = World::new();
    let tally = Tally { commits: 1, bytes_written: MB, ..requests(1) };
    world.level(ResourceKind::Quota, |second| Level::new((second + 1) * MB, QUOTA));
    world.each(LEADER, 0..100, |_, slice| add_use(slice, CLIENT, Operation::Put, "/jobs/", tally));
    world.each(ALL, 99..100, |_, slice| slice.standing.no_space_us = 1);

    let (live, old) = (live_mb * MB, QUOTA - live_mb * MB);
    let prefixes = vec![("/idle/".to_owned(), live - MB, 0), ("/jobs/".to_owned(), MB, old)];
    world.evidence.members[0].state.storage =
        Some(Storage { live, old, prefixes, ..Storage::default() });
    world
}

fn trouble(world: &World) -> Trouble {
    world.diagnose().troubles.into_iter().find(|it| it.kind == Kind::QuotaFull).unwrap()
}

#[test]
fn a_compaction_comes_first_if_it_makes_room_and_idle_data_stay() {
    let trouble = trouble(&full(60));
    assert!(trouble.steps[0].contains("which frees 40 MB"), "{trouble:?}");
    assert!(!trouble.advice.contains("delete") && !trouble.advice.contains("/idle/"));
}

#[test]
fn a_deletion_has_its_amount_and_comes_after_a_larger_quota() {
    let trouble = trouble(&full(95));
    let blame = "In 35 seconds, 10.0.0.7 wrote 35 MB under /jobs/";
    assert!(trouble.words.contains(blame), "{trouble:?}");
    assert!(trouble.steps[0].contains("frees only 5 MB"));
    assert!(trouble.steps[0].contains("=200000000`"));
    assert!(trouble.steps[1].contains("at least 25 MB that are not needed under /jobs/,"));
    assert_eq!(trouble.containment.unwrap()[2], "/jobs/");
}

#[test]
fn the_advised_quota_holds_a_store_that_is_far_above_the_present_one() {
    let mut world = full(95);
    world.evidence.members[0].state.storage.as_mut().unwrap().live = 3 * QUOTA;
    assert!(trouble(&world).steps[0].contains("=500000000`"));
}

#[test]
fn the_step_for_old_versions_fits_the_members_compaction() {
    let minute = Some(Micros::from_seconds(60));
    for (delays, step) in [
        ([None; 3], "Make sure that something compacts"),
        ([minute; 3], "Shorten --auto-compaction-retention"),
        ([None, minute, minute], "Give m0 the --auto-compaction-retention of m1"),
    ] {
        let mut world = full(10);
        for (member, delay) in world.evidence.members.iter_mut().zip(delays) {
            member.compacts_within = delay;
        }
        assert!(trouble(&world).steps[1].starts_with(step), "{step}");
    }
}

#[test]
fn a_writer_that_was_only_refused_is_not_blamed() {
    let mut world = World::new();
    world.level(ResourceKind::Quota, |_| Level::new(QUOTA, QUOTA));
    world.each(ALL, 0..100, |_, slice| {
        slice.standing.no_space_us = slice.period.length().0;
        let refused = Tally { failed: 1, bytes_written: 17, ..requests(1) };
        add_use(slice, CLIENT, Operation::Put, "/", refused);
    });
    assert_ne!(world.trouble().culprit.to_string(), CLIENT);
}

#[test]
fn an_alarm_that_outlasts_the_automatic_compaction_needs_more_than_disarming() {
    let advice = |compacts_within| {
        let mut world = World::new();
        world.level(ResourceKind::Quota, |second| {
            Level::new(if second < 70 { QUOTA } else { 1 }, QUOTA)
        });
        world.each(ALL, 50..100, |_, slice| slice.standing.no_space_us = slice.period.length().0);
        for member in &mut world.evidence.members {
            member.compacts_within = compacts_within;
        }
        world.trouble().advice
    };
    assert!(advice(Some(Micros(60_000_000))).contains("shorten the retention"));
    assert_eq!(advice(None), "Run `etcdctl alarm disarm`.");
}
