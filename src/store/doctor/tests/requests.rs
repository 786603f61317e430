//! Causes each trouble of clients, as strongly as the second argument says.

use laconic_history::counts::Tally;
use laconic_history::*;
use laconic_raft::Micros;

use super::world::*;

fn pile_up(world: &mut World, resource_kind: ResourceKind, last: u64) {
    world.level(resource_kind, |second| held(last * second / 99, 0, last));
}

/// A pause of half the delay excuses the watcher.
fn late_watcher(world: &mut World, pause_us: u64, late: LateStream) {
    let late = LateStream { who: CLIENT.into(), watchers: 1, late_us: 800_000, ..late };
    world.each(LEADER, ONCE, |_, slice| {
        slice.late.push(late.clone());
        slice.processor.longest_pause_us = pause_us;
    });
}

pub fn silent_clients(world: &mut World, leases: u64) {
    world.each(ALL, 0..80, |_, it| add_use(it, CLIENT, Operation::KeepAlive, "", requests(1)));
    world.each(ALL, LATE, |_, slice| slice.total.requests = 0);
    world.each(LEADER, 90..91, |_, slice| slice.standing.lapsed_leases = leases);
}

pub fn distant_client(world: &mut World, tcp_round_trip_us: u64) {
    client_link(world, &Link { tcp_round_trip_us, ..Default::default() });
}

pub fn lossy_client_link(world: &mut World, tcp_segments: u64) {
    client_link(world, &Link { tcp_segments, tcp_retransmissions: 1, ..Default::default() });
}

fn client_link(world: &mut World, link: &Link) {
    world.each(LEADER, LATE, |_, it| {
        it.add_client_link_if_degraded(CLIENT.into(), link.clone(), Micros(100_000))
    });
}

pub fn idle_timeout(world: &mut World, times: u64) {
    for turn in 1..=times {
        let cut = Event::StreamsCut { who: CLIENT.into(), silent_us: 30_000_000 };
        world.event(LEADER, 30 * turn, &cut);
    }
}

pub fn mass_deletion(world: &mut World, left: u64) {
    let deleted =
        Event::Deleted { who: CLIENT.into(), what: "/jobs/".into(), keys: 100, left, revision: 9 };
    world.event(LEADER, 80, &deleted);
}

pub fn streams_used_up(world: &mut World, streams: u64) {
    world.level(ResourceKind::Streams, |_| held(streams, 100, streams));
}

pub fn huge_range(world: &mut World, bytes_returned: u64) {
    world.load(Operation::Range, Tally { bytes_returned, ..requests(2) });
}

pub fn huge_write(world: &mut World, second: u64) {
    world.event(LEADER, second, &Event::HugeWrite { words: "a put of 1.4 MB".into() });
}

pub fn flooding_client(world: &mut World, rate: u64) {
    world.load(Operation::Range, requests(rate));
}

pub fn hot_key(world: &mut World, bytes_written: u64) {
    let tally = Tally { commits: 2, bytes_written, ..requests(2) };
    let key = UsageRow { who: CLIENT.into(), what: "/state".into(), tally, ..Default::default() };
    world.each(LEADER, LATE, |_, slice| key.add_to(&mut slice.keys));
}

pub fn heavy_writer(world: &mut World, commits: u64) {
    world.each(LEADER, LATE, |_, slice| {
        let tally = Tally { commits, ..requests(commits) };
        add_use(slice, "kube-controller-manager", Operation::Txn, "/registry/pods/", tally);
        slice.sources[0].is_controller = true;
    });
}

pub fn write_conflicts(world: &mut World, commits: u64) {
    world.load(Operation::Txn, Tally { commits, conflicts: 5, ..requests(commits) });
}

pub fn watch_fan_out(world: &mut World, events: u64) {
    world.load(Operation::Watch, Tally { events, ..requests(0) });
}

pub fn login_storm(world: &mut World, gap: u64) {
    world.each(LEADER, LATE, |second, slice| {
        add_use(slice, CLIENT, Operation::Login, "", requests((second % gap == 0).into()))
    });
}

pub fn connection_churn(world: &mut World, rate: u64) {
    world.load(Operation::Connect, requests(rate));
}

pub fn watch_churn(world: &mut World, rate: u64) {
    world.load(Operation::NewWatcher, requests(rate));
}

pub fn watcher_leak(world: &mut World, last: u64) {
    pile_up(world, ResourceKind::Watchers, last);
}

pub fn connection_leak(world: &mut World, last: u64) {
    pile_up(world, ResourceKind::Connections, last);
}

pub fn many_watchers(world: &mut World, percent: u64) {
    world.level(ResourceKind::Watchers, |_| held(percent, 100, 12));
}

pub fn many_connections(world: &mut World, percent: u64) {
    world.level(ResourceKind::Connections, |_| held(percent, 100, 12));
}

pub fn lease_leak(world: &mut World, last: u64) {
    pile_up(world, ResourceKind::Leases, last);
}

pub fn overdue_leases(world: &mut World, leases: u64) {
    world.each(LEADER, 0..10, |_, it| add_use(it, CLIENT, Operation::LeaseGrant, "", requests(1)));
    world.each(ALL, 0..100, |_, slice| slice.standing.lease_ttl_us = 20_000_000);
    world.each(ALL, LATE, |_, slice| slice.standing.aged_leases = leases);
}

pub fn failing_retries(world: &mut World, seconds: u64) {
    world.each(LEADER, 0..100, |second, slice| {
        let conflicts = (second + seconds >= 100).into();
        let attempt = Tally { commits: 1, conflicts, ..requests(1) };
        add_use(slice, CLIENT, Operation::Txn, "/jobs/", attempt);
    });
}

pub fn lock_queue(world: &mut World, last: u64) {
    pile_up(world, ResourceKind::Waiters, last);
}

pub fn stuck_lock(world: &mut World, waiters: u64) {
    let lock = HeldLock {
        who: CLIENT.into(),
        what: "/lock/".into(),
        lease: 7,
        stray_key: String::new(),
        waiters,
        waited_us: 6_000_000,
    };
    world.each(LEADER, LATE, |_, slice| slice.locks.push(lock.clone()));
}

pub fn mass_expiry(world: &mut World, leases: u64) {
    world.level(ResourceKind::Leases, |second| Level::new(if second < 80 { leases } else { 0 }, 0));
}

pub fn lease_expired(world: &mut World, leases: u64) {
    world.level(ResourceKind::Leases, |second| {
        Level::new(if second < 80 { 8 } else { 8 - leases }, 0)
    });
    world.each(LEADER, ONCE, |_, slice| slice.standing.lapsed_leases = leases);
}

pub fn slow_watcher(world: &mut World, pause_us: u64) {
    late_watcher(world, pause_us, LateStream { is_blocked: true, ..Default::default() });
}

pub fn late_watch_events(world: &mut World, pause_us: u64) {
    late_watcher(world, pause_us, LateStream::default());
}

pub fn slow_reader(world: &mut World, us: u64) {
    world.each(LEADER, ONCE, |_, slice| slow(slice, Wait::Send, us));
}

pub fn unexplained(world: &mut World, seconds: u64) {
    world.each(LEADER, 80..80 + seconds, |_, slice| slow(slice, Wait::Quorum, 200_000));
}

pub fn full_gate(world: &mut World, seconds: u64) {
    world.each(LEADER, 80..80 + seconds, |_, slice| slow(slice, Wait::Queue, 200_000));
}
