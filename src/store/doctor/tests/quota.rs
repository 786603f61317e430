//! The retention that the doctor advises must hold the history at the writers' real rate.

use laconic_history::counts::{Storage, Tally};
use laconic_history::{Level, Operation, Stock};

use super::world::*;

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

/// The advice for a store of old versions that has the `size` of each second. A client made the
/// `first_put` in the first second that the members remember.
fn advice_when_full(first_put: Tally, size: fn(u64) -> u64, has_alarm: fn(u64) -> bool) -> String {
    let mut world = World::new();
    world.level(Stock::Quota, |second| Level::new(size(second), QUOTA));
    world.each(LEADER, 0..1, |_, slice| add_use(slice, CLIENT, Operation::Put, "/", first_put));
    world.each(ALL, 0..100, |second, slice| {
        if has_alarm(second) {
            slice.standing.no_space_us = slice.period.length().0;
        }
    });

    let storage = Storage { old: QUOTA, ..Default::default() };
    world.evidence.members[0].state.storage = Some(storage);
    world.trouble().advice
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
