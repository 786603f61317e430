//! The order in which waiting requests are admitted.

use laconic_mvcc::admission::{CompletedWrite, ConcurrencyLimit, FairQueue, Flow, WritePath};
use laconic_raft::Micros;

const GREEDY: Flow = Flow { client: 1, subflow: 0 };
const QUIET: Flow = Flow { client: 2, subflow: 0 };

/// What each of these `flows` gets of 10,000 turns, if it always has 50 requests of its cost.
fn shares(flows: &[(Flow, u64)]) -> Vec<u64> {
    let mut queue = FairQueue::default();
    for (place, (flow, cost)) in flows.iter().enumerate().cycle().take(50 * flows.len()) {
        queue.push(*flow, *cost, place);
    }
    let mut served = vec![0; flows.len()];
    for _ in 0..10_000 {
        let place = queue.pop().unwrap();
        let (flow, cost) = flows[place];
        served[place] += cost;
        queue.push(flow, cost, place);
    }
    served
}

#[test]
fn r87_a_quiet_flow_passes_a_flood_and_is_refused_last() {
    for quiet in [QUIET, Flow { subflow: 1, ..GREEDY }] {
        let mut queue = FairQueue::default();
        for number in 1..=4_000 {
            queue.push(GREEDY, 1, number);
        }
        queue.push(quiet, 1, 0);
        assert_eq!(queue.pop_heaviest(), Some(4_000));
        let mut order = Vec::from_iter(std::iter::from_fn(|| queue.pop()));
        assert!(order[..3].contains(&0));
        order.retain(|number| *number > 0);
        assert!(order.is_sorted() && queue.count() == 0);
    }
}

#[test]
fn r87_clients_get_equal_shares_whatever_their_sizes_and_connections() {
    let served = shares(&[(GREEDY, 50), (QUIET, 1)]);
    assert!(served[0].abs_diff(served[1]) <= 50, "{served:?}");

    let mut flows = Vec::from_iter((0..20).map(|part| (Flow { subflow: part, ..GREEDY }, 1)));
    flows.push((QUIET, 1));
    assert!(shares(&flows)[20].abs_diff(5_000) <= 20);
}

/// The path from a follower.
const fn path(batch_time: Micros) -> WritePath {
    WritePath { batch_time, links: 2 }
}

/// A write of this `cost` that took this many `millis` in the full `window`, on a disk whose syncs
/// take no time.
fn write(window: &ConcurrencyLimit, cost: u64, millis: u64) -> CompletedWrite {
    let latency = Micros::from_millis(millis);
    CompletedWrite { cost, concurrent_cost: window.size(), latency, path: path(Micros(0)) }
}

#[test]
fn a_window_follows_the_quickest_request() {
    let mut window = ConcurrencyLimit::new(100, 4_000);
    let mut now = Micros(0);
    let mut size_after = |millis: &[u64]| {
        for took in millis.iter().cycle().take(5_000) {
            now += Micros::from_millis(1);
            window.on_write_completed(now, write(&window, 20, *took), false);
        }
        window.size()
    };
    assert_eq!(size_after(&[5, 300]), 100);
    assert_eq!(size_after(&[80, 300]), 800);
    assert_eq!(size_after(&[900]), 4_000);
    assert_eq!(size_after(&[1]), 100);
}

#[test]
fn r87_a_window_does_not_grow_on_its_own_backlog() {
    let mut window = ConcurrencyLimit::new(100, 4_000);
    // A link carries one request in a millisecond.
    for now in 1..=60_000 {
        window.on_write_completed(Micros::from_millis(now), write(&window, 1, window.size()), true);
        assert!(window.size() <= 400);
    }
}

#[test]
fn r87_a_window_grows_on_a_disk_whose_syncs_are_longer_than_the_usual_backlog() {
    let mut window = ConcurrencyLimit::new(100, 4_000);
    let sync = Micros::from_millis(300);
    // Each sync carries half of the window, however large that is.
    for round in 1..=100 {
        let ended = CompletedWrite { path: path(sync), ..write(&window, window.size() / 2, 600) };
        window.on_write_completed(Micros(round * sync.0), ended, true);
    }
    assert_eq!(window.size(), 4_000);
}

#[test]
fn r87_a_window_admits_no_more_bytes_than_a_follower_can_take() {
    let sync = Micros::from_millis(300);
    // A cost of 11 is a put of 60 kB.
    for (cost, most_writes) in [(1, 4_096), (11, 120)] {
        let mut window = ConcurrencyLimit::for_writes(2);
        for round in 1..=100 {
            for _ in 0..window.size().div_ceil(2 * cost) {
                let ended = CompletedWrite { path: path(sync), ..write(&window, cost, 600) };
                window.on_write_completed(Micros(round * sync.0), ended, true);
            }
        }
        assert_eq!(window.size() / cost, most_writes);
    }
}

#[test]
fn r87_a_flood_keeps_its_window_until_the_path_becomes_slower() {
    let mut window = ConcurrencyLimit::new(100, 4_000);
    window.on_write_completed(Micros::from_millis(100), write(&window, 1, 3), false);
    let mut now = Micros::from_millis(100);
    // The cluster finishes a cost of 5 in a millisecond, so the window alone adds 20 ms.
    let mut size_after = |path_millis: u64| {
        for _ in 0..60_000 {
            now += Micros::from_millis(1);
            let ended = write(&window, 5, path_millis.max(window.size() / 5));
            window.on_write_completed(now, ended, true);
        }
        window.size()
    };
    assert_eq!(size_after(3), 100);
    assert_eq!(size_after(200), 500);
}

#[test]
fn r87_a_window_does_not_grow_on_syncs_that_its_own_bytes_make_long() {
    let mut window = ConcurrencyLimit::for_writes(2);
    let mut now = Micros(0);
    // The cluster finishes a cost of 2 in a millisecond, and a sync takes an eighth of a write.
    let mut size_after = |delay_millis: u64| {
        for _ in 0..5_000 {
            now += Micros::from_millis(8);
            let took = window.size() / 2;
            let batch_time = Micros::from_millis(delay_millis + took / 8);
            let ended = CompletedWrite {
                path: path(batch_time),
                ..write(&window, 16, delay_millis + took)
            };
            window.on_write_completed(now, ended, true);
        }
        window.size()
    };
    assert_eq!(size_after(0), 128);
    assert!(size_after(100) > 500, "the disk itself has become slow");
}

#[test]
fn r87_a_window_lets_writes_overlap_that_each_take_longer_than_the_usual_backlog() {
    // A cost of 84 is a put of 500 kB. A link needs 200 ms for it, and the put crosses two links.
    for (cost, own_millis, link_millis, writes) in [(84, 520, 200, 4), (1, 600, 1, 900)] {
        let mut window = ConcurrencyLimit::for_writes(2);
        let mut now = Micros(0);
        while now < Micros::from_seconds(60) {
            let in_progress = window.size().div_ceil(cost);
            let latency = Micros::from_millis(own_millis.max(in_progress * link_millis));
            now += Micros(latency.0 / in_progress);
            let concurrent_cost = in_progress * cost;
            let ended = CompletedWrite { cost, concurrent_cost, latency, path: path(Micros(0)) };
            window.on_write_completed(now, ended, true);
        }
        assert_eq!(window.size().div_ceil(cost), writes);
    }
}
