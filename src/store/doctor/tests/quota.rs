//! The retention that the doctor advises must hold the history at the writers' real rate.

use std::ops::Range;

use laconic_history::counts::{Storage, Tally};
use laconic_history::{Level, Operation, Stock};
use laconic_raft::Micros;

use super::world::*;
use crate::kind::Kind;

const QUOTA: u64 = 1_000_000_000;

#[test]
fn the_advised_retention_fits_the_rate() {
    let advice = |bytes_per_second: u64, live: u64| {
        let mut world = World::new();
        let size = |second| 900_000_000 - (99 - second) * bytes_per_second;
        world.level(Stock::Quota, |second| Level::new(size(second), QUOTA));
        let storage = Storage { live, old: size(99) - live, ..Default::default() };
        world.evidence.members[0].state.storage = Some(storage);
        world.trouble().advice
    };
    assert!(advice(60_000, 0).contains("retention=1h"));
    assert!(advice(60_000, 400_000_000).contains("retention=30m"));
    assert!(advice(3_000_000, 0).contains("retention=1m"));
    assert!(advice(60_000, 800_000_000).contains("stop the busiest writers"));
}

fn put(bytes_written: u64) -> Tally {
    Tally { bytes_written, ..requests(1) }
}

/// The advice for a quota that is full of old versions.
fn quota_advice(mut world: World) -> String {
    let storage = Storage { old: QUOTA, ..Default::default() };
    world.evidence.members[0].state.storage = Some(storage);

    let mut troubles = world.diagnose().troubles.into_iter();
    troubles.find(|trouble| trouble.kind == Kind::QuotaFull).unwrap().advice
}

/// The advice for a store that has the `size` of each second. A client made the `first_put` in
/// the first second that the members remember.
fn advice_when_full(first_put: Tally, size: fn(u64) -> u64, has_alarm: fn(u64) -> bool) -> String {
    let mut world = World::new();
    world.level(Stock::Quota, |second| Level::new(size(second), QUOTA));
    world.each(LEADER, 0..1, |_, slice| add_use(slice, CLIENT, Operation::Put, "/", first_put));
    world.each(ALL, 0..100, |second, slice| {
        if has_alarm(second) {
            slice.standing.no_space_us = slice.period.length().0;
        }
    });
    quota_advice(world)
}

#[test]
fn the_writes_of_the_first_remembered_second_count_towards_the_rate() {
    let alarm_at_once = advice_when_full(put(QUOTA), |_| QUOTA, |_| true);
    assert!(alarm_at_once.contains("No useful history fits"), "{alarm_at_once}");

    let alarm_later = advice_when_full(put(QUOTA), |_| QUOTA, |second| second > 0);
    assert!(alarm_later.contains("No useful history fits"), "{alarm_later}");
}

#[test]
fn the_time_of_an_earlier_alarm_does_not_lower_the_rate() {
    // Somebody disarms the alarm in second 90, without making room.
    let size = |second: u64| QUOTA - 9_u64.saturating_sub(second) * 3_000_000;
    let advice = advice_when_full(put(3_000_000), size, |second| second > 9 && second != 90);
    assert!(advice.contains("retention=1m"), "{advice}");
}

#[test]
fn no_retention_is_advised_if_the_quota_filled_before_all_that_is_remembered() {
    let refused = Tally { failed: 1, ..put(3_000_000) };
    let advice = advice_when_full(refused, |_| QUOTA, |_| true);
    assert!(advice.contains("etcdctl compact") && advice.contains("do not remember"), "{advice}");
    assert!(!advice.contains("at this rate"), "{advice}");
}

#[test]
fn deletions_during_an_alarm_say_nothing_about_the_rate() {
    // Each deletion adds a tombstone.
    let advice = advice_when_full(Tally::default(), |second| QUOTA + 100 * second, |_| true);
    assert!(advice.contains("do not remember"), "{advice}");
}

/// The advice for a store that grows by 3 MB in each second that `written` counts. The `stopped`
/// members are down from second 5 to second 85.
fn advice_after_downtime(stopped: Range<u8>, written: fn(u64) -> u64, alarm: Range<u64>) -> String {
    let mut world = World::new();
    let size = |second| QUOTA - (written(99) - written(second)) * 3_000_000;
    world.level(Stock::Quota, |second| Level::new(size(second), QUOTA));
    world
        .each(LEADER, 0..1, |_, slice| add_use(slice, CLIENT, Operation::Put, "/", put(3_000_000)));
    world.each(ALL, alarm, |_, slice| slice.standing.no_space_us = slice.period.length().0);
    for rank in stopped {
        world.stop(rank, 5..85);
    }
    quota_advice(world)
}

#[test]
fn the_downtime_of_the_cluster_does_not_lower_the_rate() {
    let written = |second: u64| second.min(4) + second.clamp(84, 94);
    let advice = advice_after_downtime(ALL, written, 95..100);
    assert!(advice.contains("retention=1m"), "{advice}");
}

#[test]
fn the_downtime_of_one_member_does_not_raise_the_rate() {
    for rank in ALL {
        let advice = advice_after_downtime(rank..rank + 1, |second| second.min(94), 95..100);
        assert!(advice.contains("retention=1m"), "{rank}: {advice}");
    }
}

#[test]
fn the_downtime_of_a_member_during_an_alarm_does_not_lower_the_rate() {
    for rank in ALL {
        let advice = advice_after_downtime(rank..rank + 1, |_| 0, 0..100);
        assert!(advice.contains("retention=1m"), "{rank}: {advice}");
    }
}

/// The advice after a client has put this many `bytes` in each second in which it `writes`.
fn advice_for_writer(bytes: u64, writes: fn(u64) -> bool) -> String {
    let mut world = World::new();
    let puts_after = |second: u64| (second + 1..100).filter(|it| writes(*it)).count() as u64;
    world.level(Stock::Quota, |second| Level::new(QUOTA - puts_after(second) * bytes, QUOTA));
    world.each(LEADER, 0..100, |second, slice| {
        if writes(second) {
            add_use(slice, CLIENT, Operation::Put, "/", put(bytes));
        }
    });
    world.each(ALL, 99..100, |_, slice| slice.standing.no_space_us = slice.period.length().0);
    quota_advice(world)
}

#[test]
fn a_pause_of_the_writer_does_not_lengthen_the_retention() {
    let advice = advice_for_writer(20_000_000, |second| !(45..95).contains(&second));
    assert!(advice.contains("retention=10s"), "{advice}");
}

#[test]
fn a_quiet_time_before_the_first_remembered_write_does_not_lower_the_rate() {
    let advice = advice_for_writer(20_000_000, |second| second >= 95);
    assert!(advice.contains("retention=10s"), "{advice}");
}

#[test]
fn a_pause_does_not_hide_a_burst_that_no_retention_holds() {
    let advice = advice_for_writer(100_000_000, |second| !(8..98).contains(&second));
    assert!(advice.contains("no useful history fits"), "{advice}");
}

#[test]
fn a_writer_that_was_only_refused_is_not_blamed() {
    let mut world = World::new();
    world.level(Stock::Quota, |_| Level::new(QUOTA, QUOTA));
    world.each(ALL, 0..100, |_, slice| {
        slice.standing.no_space_us = slice.period.length().0;
        add_use(slice, CLIENT, Operation::Put, "/", Tally { failed: 1, ..put(17) });
    });
    assert_ne!(world.trouble().culprit.to_string(), CLIENT);
}

#[test]
fn an_alarm_that_outlasts_the_automatic_compaction_needs_more_than_disarming() {
    let advice = |compacts_within| {
        let mut world = World::new();
        world.level(Stock::Quota, |second| Level::new(if second < 70 { QUOTA } else { 1 }, QUOTA));
        world.each(ALL, 50..100, |_, slice| slice.standing.no_space_us = slice.period.length().0);
        for member in &mut world.evidence.members {
            member.compacts_within = compacts_within;
        }
        world.trouble().advice
    };
    assert!(advice(Some(Micros(60_000_000))).contains("Shorten the retention"));
    assert_eq!(advice(None), "Run `etcdctl alarm disarm`.");
}
