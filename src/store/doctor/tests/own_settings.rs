//! The cluster's own settings come before any client.

use laconic_doctor::{Kind, Severity};
use laconic_history::counts::{Storage, Tally};
use laconic_history::{ErrorKind, Level, Link, Operation, ResourceKind};
use laconic_raft::Micros;

use super::members::distant_member;
use super::requests::{full_gate, unexplained};
use super::world::*;

/// m0 has this `value` of the `flag`, and the others have 128.
fn set_flag(world: &mut World, flag: &str, value: u64) {
    for (member, value) in world.evidence.members.iter_mut().zip([value, 128, 128]) {
        member.flags.insert(flag.to_owned(), value);
    }
}

pub fn unequal_settings(world: &mut World, operations: u64) {
    set_flag(world, "--max-txn-ops", operations);
}

pub fn long_batch_wait(world: &mut World, errors: u64) {
    world.evidence.members[0].state.goals.batch_wait = Micros::from_millis(500);
    world.fail(80..80 + errors, CLIENT, ErrorKind::ShortDeadline, "deadline of 300ms exceeded");
}

#[test]
fn a_small_quota_of_one_member_is_raised_and_no_other_is_lowered() {
    let trouble = |others_mb: u64| {
        let mut world = World::new();
        let tally = Tally { commits: 1, bytes_written: 100_000, ..requests(1) };
        world.load(Operation::Put, tally);
        for (rank, mb) in [(0, others_mb), (1, 5), (2, others_mb)] {
            world.each(rank..rank + 1, 0..100, |second, slice| {
                slice.levels.insert(ResourceKind::Quota, Level::new(8_000_000, mb * 1_000_000));
                slice.standing.no_space_us = u64::from(second > 90);
            });
        }
        world.evidence.members[0].state.storage =
            Some(Storage { live: 8_000_000, ..Storage::default() });
        world.trouble()
    };

    let roomy = trouble(200);
    assert_eq!((roomy.culprit.to_string(), &roomy.containment), ("m1".to_owned(), &None));
    let restart = "Restart m1 with the others' `--quota-backend-bytes=200000000`";
    assert!(roomy.steps[0].contains(restart));
    assert!(roomy.steps[1].contains("alarm disarm") && roomy.steps.len() == 2);

    let tight = trouble(9);
    assert!(tight.steps[0].contains("=9000000`") && tight.steps[1].contains("=18000000`"));
}

#[test]
fn a_heavy_writer_is_not_blamed_for_filling_one_small_quota() {
    let mut world = World::new();
    let tally = Tally { commits: 1, bytes_written: 5_000_000, ..requests(1) };
    world.each(LEADER, 0..100, |_, slice| add_use(slice, CLIENT, Operation::Put, "/a/", tally));
    for (rank, quota) in [(0, u64::MAX), (1, 600_000_000), (2, u64::MAX)] {
        world.each(rank..rank + 1, 0..100, |second, slice| {
            slice.levels.insert(ResourceKind::Quota, Level::new(second * 5_000_000, quota));
        });
    }
    let trouble = &world.diagnose().troubles[0];
    assert_eq!(trouble.advice, "Restart m1 with the others' `--quota-backend-bytes=-1`.");
}

#[test]
fn a_low_limit_is_blamed_only_for_its_own_errors_at_its_own_member() {
    let culprit = |flag, value, text| {
        let mut world = World::new();
        set_flag(&mut world, flag, value);
        world.fail(LATE, CLIENT, ErrorKind::TooLarge, text);
        world.diagnose().troubles[0].culprit.to_string()
    };
    assert_eq!(culprit("--max-txn-ops", 10, "too many operations"), "m0");
    assert_eq!(culprit("--max-request-bytes", 10, "request is too large"), "m0");
    assert_eq!(culprit("--max-txn-ops", 10, "request is too large"), CLIENT);
    assert_eq!(culprit("--max-txn-ops", 999, "too many operations"), CLIENT);
}

#[test]
fn a_batch_wait_explains_the_slow_requests_that_it_is_long_enough_for() {
    for (millis, kind) in [(150, Kind::LongBatchWait), (50, Kind::Unexplained)] {
        let mut world = World::new();
        world.evidence.members[0].state.goals.batch_wait = Micros::from_millis(millis);
        unexplained(&mut world, 5);
        assert_eq!(world.trouble().kind, kind);
    }
}

#[test]
fn a_short_retention_comes_before_the_client_that_misses_revisions() {
    let mut world = World::new();
    world.evidence.members[0].compacts_within = Some(Micros::from_seconds(2));
    world.fail(LATE, CLIENT, ErrorKind::Compacted, "");
    assert!(world.trouble().steps[0].starts_with("Raise --auto-compaction-retention"));
}

#[test]
fn a_distant_learner_is_only_a_note() {
    let mut world = World::new();
    distant_member(&mut world, 80_000);
    for member in &mut world.evidence.members {
        member.state.members.get_mut(&2).unwrap().is_learner = true;
    }
    assert_eq!(verdicts(&world.diagnose()), [(Kind::DistantMember, Severity::Note)]);
}

#[test]
fn the_advised_limit_on_files_has_room_for_the_refused_connections() {
    let mut world = World::of(1_000, 1);
    world.evidence.members[0].open_files = Some(512);
    world.level(ResourceKind::Connections, |_| held(128, 128, 128));
    for _ in 0..100 {
        world.fail(990..1_000, CLIENT, ErrorKind::TooManyConnections, "");
    }
    assert!(world.trouble().advice.contains("LimitNOFILE=4096"));
}

#[test]
fn connections_that_fill_the_limit_are_only_a_note_while_idle_ones_make_room() {
    let mut world = World::new();
    world.level(ResourceKind::Connections, |_| held(128, 128, 128));
    assert_eq!(world.trouble().severity, Severity::Warning);

    world.load(Operation::Connect, requests(1));
    assert_eq!(world.trouble().severity, Severity::Note);

    world.fail(90..100, CLIENT, ErrorKind::TooManyConnections, "");
    assert!(world.trouble().severity > Severity::Note);
}

#[test]
fn a_leak_of_connections_stays_a_warning_when_it_reaches_the_limit() {
    let mut world = World::of(400, 1);
    let count = |second: u64| (4 * second.saturating_sub(100)).min(1_000);
    world.level(ResourceKind::Connections, |second| held(count(second), 1_000, count(second)));
    world.each(LEADER, 100..400, |_, it| add_use(it, CLIENT, Operation::Connect, "", requests(4)));
    assert_eq!(world.trouble().severity, Severity::Warning);
}

#[test]
fn a_gate_is_blamed_before_a_link_that_is_mostly_idle() {
    let hurting = |backlog_every: usize| {
        let mut world = World::new();
        let distant = Link { tcp_delivered_bytes: 1 << 20, ..probed(60_000, 90_000) };
        world.link(80..100, &distant);
        for second in (80..100).step_by(backlog_every) {
            world.link(second..second + 1, &Link { backlog_bytes: 400_000, ..distant.clone() });
        }
        full_gate(&mut world, 20);
        let troubles = world.diagnose().troubles;
        troubles.into_iter().find(|it| it.severity == Severity::Hurt).unwrap()
    };
    assert_eq!(hurting(3).kind, Kind::AdmissionGate);

    let saturated = hurting(1);
    assert_eq!(saturated.kind, Kind::SaturatedLink);
    assert!(format!("{saturated:?}").contains("at an admission gate of m0"));
}

#[test]
fn a_link_that_works_by_callback_is_not_cut() {
    let mut world = World::new();
    let link = Link { down_us: 1_000_000, callback_us: 1_000_000, timeouts: 1, ..Link::default() };
    world.link(80..100, &link);
    let trouble = world.trouble();
    assert_eq!(trouble.kind, Kind::PeerUnreachable);
    assert!(format!("{trouble:?}").contains("the link works"));
}
