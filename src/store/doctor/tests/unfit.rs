//! Members that run, but cannot take part in their cluster.

use laconic_doctor::*;
use laconic_history::*;

use super::members::{no_leader, remove};
use super::world::*;

/// The released texts with which a member refuses an older one.
const TOO_OLD: [&str; 3] = [
    "the cluster has users or roles, so every member needs a newer Laconic",
    "this cluster has had limits, so each member must be newer than 0.2",
    "this cluster has had overdrafts of limits, so each member must be newer than 0.3",
];

/// The calls of the other members to m2 end with `error`.
fn reject(world: &mut World, error: &str) {
    let link = Link { down_us: 1_000_000, rejections: 2, error: error.into(), ..Link::default() };
    world.each(0..2, LATE, |_, slice| drop(slice.links.insert(2, link.clone())));
}

#[track_caller]
fn assert_upgrade_is_advised(world: &World) {
    let Trouble { words, advice, steps, .. } = world.trouble();
    assert!(words.contains("too old"), "{words}");
    assert!(steps[0].starts_with("Upgrade ") && !advice.contains("URL"), "{advice}");
}

#[test]
fn a_member_that_is_too_old_needs_an_upgrade() {
    for error in TOO_OLD {
        // Only the old member's own calls show it.
        let mut world = World::new();
        world.fail(LATE, CLIENT, ErrorKind::Stranger, error);
        assert_upgrade_is_advised(&world);

        // It answers the doctor, but no other member accepts it.
        reject(&mut world, error);
        assert_upgrade_is_advised(&world);

        // It does not answer the doctor.
        remove(&mut world, 2);
        reject(&mut world, error);
        assert_upgrade_is_advised(&world);

        // It has never joined, so it has no name.
        for member in &mut world.evidence.members {
            member.state.members.get_mut(&2).unwrap().name.clear();
        }
        assert_upgrade_is_advised(&world);
    }
}

#[test]
fn lost_directories_hurt_once_too_few_are_left_for_a_commit() {
    for (lost, severity) in
        [(2..3, Severity::Warning), (1..3, Severity::Hurt), (ALL, Severity::Hurt)]
    {
        let mut world = World::new();
        world.each(lost, LATE, |_, slice| slice.disk.lacks_directory = 1);
        assert_eq!(verdicts(&world.diagnose()), [(Kind::LostFolder, severity)]);
    }
}

#[test]
fn a_lost_directory_explains_failed_requests_and_a_missing_leader() {
    let mut world = World::new();
    world.each(LEADER, LATE, |_, slice| slice.disk.lacks_directory = 1);
    world.fail(LATE, CLIENT, ErrorKind::Unavailable, "its files are gone");
    assert_eq!(verdicts(&world.diagnose()), [(Kind::LostFolder, Severity::Hurt)]);

    no_leader(&mut world, 3);
    assert_eq!(verdicts(&world.diagnose()), [(Kind::LostFolder, Severity::Hurt)]);
}

#[test]
fn the_lost_directory_of_the_last_member_comes_before_the_lost_majority() {
    let mut world = World::new();
    world.each(LEADER, LATE, |_, slice| slice.disk.lacks_directory = 1);
    remove(&mut world, 2);
    remove(&mut world, 1);
    no_leader(&mut world, 1);
    let expected = [(Kind::LostFolder, Severity::Hurt), (Kind::LostMajority, Severity::Hurt)];
    assert_eq!(verdicts(&world.diagnose())[..2], expected);
}

#[test]
fn a_lost_majority_shows_in_a_period_that_ends_before_now() {
    let mut world = World::new();
    remove(&mut world, 2);
    remove(&mut world, 1);
    let troubles = diagnose(&world.evidence, Period::new(time(0), time(90))).troubles;
    assert!(troubles.iter().any(|trouble| trouble.kind == Kind::LostMajority));
}
