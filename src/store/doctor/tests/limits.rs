//! The command that contains a writer, and what a limit means for the quota.

use laconic_doctor::Kind;
use laconic_history::counts::{Storage, Tally};
use laconic_history::{ErrorKind, Level, Operation, Period, PrefixLimit, ResourceKind, UsageRow};

use super::world::*;

const QUOTA: u64 = 100_000_000;

fn key_row(key: &str, covers_other_keys: bool, tally: Tally) -> UsageRow {
    let who = CLIENT.into();
    UsageRow { who, what: key.into(), covers_other_keys, tally, ..UsageRow::default() }
}

fn rewriting(key: &str, covers_other_keys: bool) -> World {
    let mut world = World::new();
    let tally = Tally { commits: 2, bytes_written: 50_000, ..requests(2) };
    let row = key_row(key, covers_other_keys, tally);
    world.each(LEADER, LATE, |_, slice| row.add_to(&mut slice.keys));
    world.level(ResourceKind::Quota, |_| Level::new(0, QUOTA));
    world
}

/// The client adds 500 kB of new keys under `/jobs/` in each second.
fn filling() -> World {
    let mut world = World::new();
    let tally = Tally { commits: 10, bytes_written: 500_000, ..requests(10) };
    world.each(LEADER, 0..100, |_, slice| add_use(slice, CLIENT, Operation::Put, "/jobs/", tally));
    world.level(ResourceKind::Quota, |second| Level::new(second * 500_000, QUOTA));
    world.evidence.members[0].state.storage = Some(Storage { live: 1, ..Storage::default() });
    world
}

/// Limits the bytes under `/jobs/`.
fn add_limit(world: &mut World, bytes: u64, max_bytes: u64) {
    let prefix = "/jobs/".to_owned();
    let limit = PrefixLimit { prefix, bytes, max_bytes, max_writes_per_second: 0, writes: 0 };
    world.evidence.members[0].prefix_limits.push(limit);
}

#[test]
fn a_key_is_limited_only_if_no_other_key_begins_with_it() {
    assert_eq!(rewriting("job1", false).trouble().containment.unwrap()[2], "job1");
    assert_eq!(rewriting("job1", true).trouble().containment, None);
}

/// A key is written `rate` times in each of 1,000 seconds.
fn hot_key(rate: impl Fn(u64) -> u64) -> World {
    let mut world = World::of(1_000, 1);
    world.each(LEADER, 0..1_000, |second, slice| {
        let commits = rate(second);
        let tally = Tally { commits, bytes_written: commits * 30_000, ..requests(commits) };
        key_row("job1", false, tally).add_to(&mut slice.keys);
    });
    world
}

#[test]
fn a_light_load_before_or_after_a_hot_key_is_no_part_of_it() {
    let trouble = hot_key(|second| if (40..60).contains(&second) { 40 } else { 1 }).trouble();
    assert!(trouble.words.contains("40 times a second"), "{}", trouble.words);
    assert_eq!(trouble.periods, [Period::new(time(40), time(60))]);
    assert!(!trouble.is_ongoing);
}

#[test]
fn the_second_in_which_a_limit_is_set_does_not_prolong_a_hot_key() {
    let world = hot_key(|second| match second {
        ..990 => 40,
        990 => 15,
        _ => 1,
    });
    assert!(!world.trouble().is_ongoing);
}

#[test]
fn the_seconds_around_a_period_do_not_set_the_rate_of_its_hot_key() {
    let world = hot_key(|second| if second < 100 { 40 } else { 1 });
    let troubles = diagnose(&world.evidence, Period::new(time(112), time(140))).troubles;
    assert!(troubles.is_empty(), "{troubles:#?}");
}

#[test]
fn a_later_limit_does_not_hide_the_advice_for_an_earlier_period() {
    let mut world = rewriting("/jobs/", false);
    add_limit(&mut world, 30_000_000, 40_000_000);
    assert_eq!(world.trouble().containment, None);
    let troubles = diagnose(&world.evidence, Period::new(time(0), time(95))).troubles;
    assert_eq!(troubles[0].containment.as_ref().unwrap()[2], "/jobs/");
}

#[test]
fn a_limit_that_refuses_writes_in_an_earlier_period_is_not_advised_for_it() {
    let mut world = rewriting("/jobs/", false);
    add_limit(&mut world, 30_000_000, 40_000_000);
    world.fail(93..95, CLIENT, ErrorKind::Limited, "prefix rate exceeded");
    let troubles = diagnose(&world.evidence, Period::new(time(0), time(95))).troubles;
    assert!(troubles.iter().all(|trouble| trouble.containment.is_none()), "{troubles:#?}");
}

#[test]
fn a_hot_key_that_has_stopped_fills_no_quota() {
    let mut world = filling();
    let tally = Tally { commits: 10, bytes_written: 500_000, ..requests(10) };
    world.each(LEADER, 0..93, |_, slice| key_row("/jobs/1", false, tally).add_to(&mut slice.keys));
    world.each(LEADER, 93..100, |second, slice| *slice = calm(0, second..second + 1));
    world.level(ResourceKind::Quota, |second| Level::new(second.min(93) * 500_000, QUOTA));
    let troubles = world.diagnose().troubles;
    assert!(troubles.iter().all(|trouble| !trouble.is_ongoing), "{troubles:#?}");
}

#[test]
fn a_long_slice_in_which_a_hot_key_begins_does_not_set_its_rate() {
    let mut world = World::new();
    world.evidence.members[0].slices.splice(..11, [calm(0, 0..11)]);
    world.each(LEADER, 0..40, |second, slice| {
        let commits = if second == 0 { 60 } else { 40 };
        let tally = Tally { commits, bytes_written: commits * 30_000, ..requests(commits) };
        key_row("job1", false, tally).add_to(&mut slice.keys);
    });
    let words = world.trouble().words;
    assert!(words.contains("40 times a second"), "{words}");
}

#[test]
fn a_hot_key_that_changes_its_rate_is_described_by_the_latest() {
    for (first, middle, last) in [(40, 1, 10), (40, 5, 5), (2, 2, 40)] {
        let world = hot_key(|second| match second {
            ..100 => first,
            100..970 => middle,
            _ => last,
        });
        let trouble = world.trouble();
        assert!(trouble.words.contains(&format!(" {last} times a second")), "{}", trouble.words);
        assert!(trouble.is_ongoing);
    }
}

#[test]
fn a_prefix_is_limited_only_if_no_other_client_has_written_there() {
    let mut world = filling();
    assert_eq!(world.trouble().containment.unwrap()[2], "/jobs/");
    let once = Tally { commits: 1, bytes_written: 10, ..requests(1) };
    world.each(LEADER, 3..4, |_, slice| {
        add_use(slice, "other", Operation::Put, "/jobs/mail/", once)
    });
    assert_eq!(world.trouble().containment, None);
}

#[test]
fn a_key_that_fills_its_prefix_alone_is_limited_instead_of_the_prefix() {
    for (covers_other_keys, limited) in [(false, Some("/jobs/1")), (true, None)] {
        let mut world = filling();
        let tally = Tally { commits: 10, bytes_written: 500_000, ..requests(10) };
        let row = key_row("/jobs/1", covers_other_keys, tally);
        world.each(LEADER, 0..100, |_, slice| row.add_to(&mut slice.keys));
        world.each(LEADER, 99..100, |_, slice| slice.standing.no_space_us = 1);
        world.level(ResourceKind::Quota, |second| Level::new(second * 500_000, QUOTA / 2));
        let troubles = world.diagnose().troubles;
        let full = troubles.iter().find(|it| it.kind == Kind::QuotaFull).unwrap();
        assert_eq!(full.containment.as_ref().map(|words| &*words[2]), limited);
    }
}

#[test]
fn the_forecast_blames_the_prefix_that_no_limit_holds() {
    let mut world = filling();
    let tally = Tally { commits: 10, bytes_written: 300_000, ..requests(10) };
    world.each(LEADER, 0..100, |_, slice| add_use(slice, CLIENT, Operation::Put, "/mail/", tally));
    add_limit(&mut world, 30_000_000, 40_000_000);
    assert_eq!(world.trouble().containment.unwrap()[2], "/mail/");
}

#[test]
fn the_advice_says_what_a_limit_would_not_stop() {
    let mut world = filling();
    let tally = Tally { commits: 10, bytes_written: 300_000, ..requests(10) };
    world.each(LEADER, 0..100, |_, slice| add_use(slice, CLIENT, Operation::Put, "/mail/", tally));
    let advice = world.trouble().advice;
    assert!(advice.contains("covers 62 % of the bytes"), "{advice}");
    assert!(advice.contains("its overdraft"), "{advice}");
}

#[test]
fn a_limit_that_has_not_held_is_named() {
    let mut world = filling();
    add_limit(&mut world, 49_000_000, 10_000_000);
    assert!(world.trouble().words.contains("holds 49 MB instead of 10 MB"));
}

#[test]
fn a_name_that_needs_quotes_gets_them() {
    let advice = |key| rewriting(key, false).trouble().advice;
    let quoted = advice("my job's");
    assert!(quoted.contains(r#"`laconic limit "my job's" --bytes=25MB --writes=1`"#), "{quoted:?}");
    assert!(advice(r"-a\n").contains(r"`laconic limit --bytes=25MB --writes=1 -- $'-a\n'`"));
}

#[test]
fn there_is_no_forecast_for_writes_that_a_limit_will_stop() {
    let seconds_left = |max_bytes| {
        let mut world = filling();
        add_limit(&mut world, 49_500_000, max_bytes);
        let diagnosis = world.diagnose();
        let left = diagnosis.levels[0].full_in_seconds.map(f64::round);
        let is_filling = diagnosis.troubles.iter().any(|it| it.kind == Kind::QuotaFilling);
        assert_eq!(is_filling, left.is_some());
        left
    };
    assert_eq!(seconds_left(2 * QUOTA), Some(101.0));
    assert_eq!(seconds_left(60_000_000), None);
    // Only the overdraft can make this prefix grow.
    assert_eq!(seconds_left(10_000_000), Some(101.0));
}
