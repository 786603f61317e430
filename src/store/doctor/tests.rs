//! Evidence that neither the campaign nor a quick real cluster gives.

use laconic_history::counts::{Observation, Peer, Tally};
use laconic_history::*;
use laconic_raft::Micros;

use crate::*;

const START: u64 = 1_700_000_000;

/// Three healthy members for `count` slices of `length` seconds. m0 leads. `change` gets the rank,
/// the second at which a slice begins, and that slice.
fn cluster(count: u64, length: u64, change: impl Fn(u8, u64, &mut Slice)) -> Diagnosis {
    let time = |second| Micros::from_seconds(START + second);
    let peer = |rank| (rank, Peer { name: format!("m{rank}"), ..Peer::default() });
    let member = |rank| {
        let slice = |second| {
            let mut slice = Slice {
                period: Period::new(time(second), time(second + length)),
                total: Tally { requests: 20 * length, ..Tally::default() },
                syncs: Work { count: 20, time_us: 20_000, longest_us: 2_000 },
                links: (0..3).filter(|to| *to != rank).map(|to| (to, Link::default())).collect(),
                ..Slice::default()
            };
            slice.standing.leader = Some(0);
            change(rank, second, &mut slice);
            slice
        };
        let members = (0..3).map(peer).collect();
        MemberHistory {
            state: Observation { rank, members, is_leader: rank == 0, ..Observation::default() },
            now: time(count * length),
            slices: (0..count).map(|place| slice(place * length)).collect(),
            ..MemberHistory::default()
        }
    };
    let members = (0..3).map(member).collect();
    Diagnosis::of(&Evidence { members, is_live: true, ..Evidence::default() }, Period::ALWAYS)
}

fn slow(slice: &mut Slice, wait: Wait, longest_us: u64) {
    slice.total.slow = 10;
    slice.slow.push(SlowRequests { wait, count: 10, longest_us });
}

fn named(diagnosis: &Diagnosis) -> Vec<(&str, &str)> {
    diagnosis.troubles.iter().map(|trouble| (trouble.name, &*trouble.culprit)).collect()
}

#[test]
fn r74_failures_without_a_cause_are_never_health() {
    let diagnosis = cluster(30, 1, |rank, second, slice| {
        if (rank, second) == (1, 10) {
            Failures { kind: ErrorKind::TimedOut, count: 1, ..Failures::default() }
                .add_to(&mut slice.errors);
        }
    });
    assert_eq!(named(&diagnosis), [("unexplained", "")]);
    assert_eq!((diagnosis.verdict.status, diagnosis.verdict.is_ongoing), (Status::Hurt, false));
}

#[test]
fn r74_a_fault_that_is_not_on_the_path_is_not_blamed() {
    let diagnosis = cluster(60, 1, |rank, second, slice| {
        if rank == 2 {
            slice.syncs = Work { count: 5, time_us: 1_000_000, longest_us: 200_000 };
        }
        if rank == 0 && second > 40 {
            slow(slice, Wait::Leader, 300_000);
        }
    });
    assert_eq!(named(&diagnosis), [("unexplained", ""), ("slow_follower_disk", "m2")]);
    assert_eq!(diagnosis.troubles[1].severity, Severity::Warning);
}

#[test]
fn r74_a_member_without_the_cpu_has_no_slow_disk_and_no_far_link() {
    let throttled = Processor { throttled_us: 800_000, ..Processor::default() };
    let starved = Processor { run_queue_us: 2_000_000, used_us: 30_000, ..Processor::default() };
    let swapping = Processor { major_faults: 900, swapped_bytes: 1 << 26, ..Processor::default() };
    for (kernel, name) in [
        (throttled, "throttled_process"),
        (starved, "starved_process"),
        (swapping, "swapping_process"),
    ] {
        let diagnosis = cluster(20, 1, |rank, _, slice| {
            let probed = Link {
                probes: 3,
                fastest_probe_us: 80_000,
                longest_probe_us: 90_000,
                ..Link::default()
            };
            slice
                .links
                .iter_mut()
                .filter(|(to, _)| rank == 0 || **to == 0)
                .for_each(|(_, it)| *it = probed.clone());
            slow(slice, Wait::Disk, 250_000);
            if rank == 0 {
                slice.processor =
                    Processor { paused_us: 700_000, longest_pause_us: 80_000, ..kernel.clone() };
                slice.syncs = Work { count: 10, time_us: 850_000, longest_us: 90_000 };
            }
        });
        assert_eq!(named(&diagnosis), [(name, "m0")]);
    }
}

#[test]
fn connections_that_open_and_get_stuck_are_one_trouble_with_large_packets() {
    let diagnosis = cluster(30, 1, |rank, second, slice| {
        // The kernel closes a connection after 5 s without an acknowledgement.
        let link = match second % 6 {
            0 => Link { opens: 1, closes: 1, tcp_delivered_bytes: 300, ..Link::default() },
            stuck => Link { longest_probe_us: stuck * 1_000_000, ..Link::default() },
        };
        if rank == 0 {
            slice.links.insert(2, Link { tcp_segments: 4, tcp_retransmissions: 1, ..link });
        }
    });
    assert_eq!(named(&diagnosis), [("mtu_mismatch", "m2")]);
}

#[test]
fn the_network_to_a_client_is_named_only_if_it_stays_bad() {
    let troubles = |link: Link, every: u64| {
        let diagnosis = cluster(30, 1, |rank, second, slice| {
            if rank == 1 && second % every == 0 {
                slice.add_client_link("10.0.0.7".into(), link.clone(), Micros::from_millis(100));
            }
        });
        Vec::from_iter(diagnosis.troubles.iter().map(|trouble| trouble.name))
    };
    let trip = |tcp_round_trip_us| Link { tcp_round_trip_us, ..Link::default() };
    let lossy = Link { tcp_segments: 40, tcp_retransmissions: 3, ..Link::default() };
    assert_eq!(troubles(trip(150_000), 1), ["distant_client"]);
    assert_eq!(troubles(lossy.clone(), 2), ["lossy_client_link"]);
    assert!(troubles(trip(42_000), 1).is_empty());
    assert!(troubles(lossy, 7).is_empty());
}

/// A store that gets a megabyte in each second, and keeps this part of it at each compaction.
fn compacted_store(kept_percent: u64) -> Diagnosis {
    cluster(118, 30, |_, second, slice| {
        let (round, since) = (second / 300, second % 300);
        let size = (since << 20) + round * (300 << 20) * kept_percent / 100;
        slice.levels.insert(Stock::Quota, Level::new(size, 2 << 30));
        slice.levels.insert(Stock::History, Level::new(since, 0));
    })
}

#[test]
fn a_forecast_leaves_out_what_compactions_free() {
    assert_eq!(named(&compacted_store(0)), []);
    let growing = compacted_store(20);
    assert_eq!(named(&growing), [("quota_filling", "m0")]);
    // 1,448 MiB are left at the last trough, and each round of 5 minutes keeps 60.
    assert!(growing.troubles[0].words.contains("full in about 2 hours"), "{growing:?}");
}

#[test]
fn a_level_that_has_jumped_once_is_no_leak() {
    let watchers = |count: fn(u64) -> u64| {
        let diagnosis = cluster(60, 1, |rank, second, slice| {
            let count = if rank == 0 { count(second) } else { 0 };
            slice.levels.insert(Stock::Watchers, Level::new(count, 100_000));
        });
        Vec::from_iter(diagnosis.troubles.iter().map(|trouble| trouble.name))
    };
    assert!(watchers(|second| if second < 55 { 10 } else { 3_000 }).is_empty());
    assert_eq!(watchers(|second| 50 * second), ["watcher_leak"]);
}

#[test]
fn a_certificate_is_announced_before_it_expires() {
    let status = |days_left: u64| {
        cluster(3, 1, |_, _, slice| {
            let holders = vec![Holder { what: "peer.crt".into(), ..Holder::default() }];
            let level = Level::new((365 - days_left) * 86_400, 365 * 86_400);
            slice.levels.insert(Stock::Certificate, Level { holders, ..level });
        })
    };
    assert_eq!(status(31).verdict.status, Status::Healthy);
    assert!(status(12).troubles[0].words.ends_with("peer.crt of m0 expires in 12 days."));
}
