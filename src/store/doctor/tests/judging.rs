//! Which cause is blamed, and what is said of it.

use laconic_doctor::*;
use laconic_history::*;
use laconic_raft::Micros;

use super::world::*;

/// `change` gets the rank, the second at which a slice begins, and that slice.
fn cluster(count: u64, length: u64, change: impl Fn(u8, u64, &mut Slice)) -> Diagnosis {
    let mut world = World::of(count, length);
    for rank in ALL {
        world.each(rank..rank + 1, 0..u64::MAX, |second, slice| change(rank, second, slice));
    }
    world.diagnose()
}

fn named(diagnosis: &Diagnosis) -> Vec<(Kind, &str)> {
    let troubles = diagnosis.troubles.iter();
    troubles.map(|it| (it.kind, it.culprit.names().first().map_or("", String::as_str))).collect()
}

#[test]
fn r74_failures_without_a_cause_are_never_health() {
    let diagnosis = cluster(30, 1, |rank, second, slice| {
        if (rank, second) == (1, 10) {
            Failures { kind: ErrorKind::TimedOut, count: 1, ..Failures::default() }
                .add_to(&mut slice.errors);
        }
    });
    assert_eq!(named(&diagnosis), [(Kind::Unexplained, "")]);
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
    assert_eq!(named(&diagnosis), [(Kind::Unexplained, ""), (Kind::SlowFollowerDisk, "m2")]);
    assert_eq!(diagnosis.troubles[1].severity, Severity::Warning);
}

#[test]
fn r74_a_member_without_the_cpu_has_no_slow_disk_and_no_far_link() {
    let throttled = Processor { throttled_us: 800_000, ..Processor::default() };
    let starved = Processor { run_queue_us: 2_000_000, used_us: 30_000, ..Processor::default() };
    let swapping = Processor { major_faults: 900, swapped_bytes: 1 << 26, ..Processor::default() };
    for (kernel, name) in [
        (throttled, Kind::ThrottledProcess),
        (starved, Kind::StarvedProcess),
        (swapping, Kind::SwappingProcess),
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
    assert_eq!(named(&diagnosis), [(Kind::MtuMismatch, "m2")]);
}

#[test]
fn the_network_to_a_client_is_named_only_if_it_stays_bad() {
    let troubles = |link: Link, every: u64| {
        let diagnosis = cluster(30, 1, |rank, second, slice| {
            if rank == 1 && second % every == 0 {
                slice.add_client_link_if_degraded(
                    "10.0.0.7".into(),
                    link.clone(),
                    Micros::from_millis(100),
                );
            }
        });
        Vec::from_iter(diagnosis.troubles.iter().map(|trouble| trouble.kind))
    };
    let trip = |tcp_round_trip_us| Link { tcp_round_trip_us, ..Link::default() };
    let lossy = Link { tcp_segments: 40, tcp_retransmissions: 3, ..Link::default() };
    assert_eq!(troubles(trip(150_000), 1), [Kind::DistantClient]);
    assert_eq!(troubles(lossy.clone(), 2), [Kind::LossyClientLink]);
    assert!(troubles(trip(42_000), 1).is_empty());
    assert!(troubles(lossy, 7).is_empty());
}

/// A store that gets a megabyte in each second, and keeps this part of it at each compaction.
fn compacted_store(kept_percent: u64) -> Diagnosis {
    cluster(118, 30, |_, second, slice| {
        let (round, since) = (second / 300, second % 300);
        let size = (since << 20) + round * (300 << 20) * kept_percent / 100;
        slice.levels.insert(ResourceKind::Quota, Level::new(size, 2 << 30));
        slice.levels.insert(ResourceKind::History, Level::new(since, 0));
    })
}

#[test]
fn a_forecast_leaves_out_what_compactions_free() {
    assert_eq!(named(&compacted_store(0)), []);
    let growing = compacted_store(20);
    assert_eq!(named(&growing), [(Kind::QuotaFilling, "m0")]);
    // 1,448 MiB are left at the last trough, and each round of 5 minutes keeps 60.
    assert!(growing.troubles[0].words.contains("full in about 2 hours"), "{growing:?}");
}

#[test]
fn a_level_that_has_jumped_once_is_no_leak() {
    let watchers = |count: fn(u64) -> u64| {
        let diagnosis = cluster(60, 1, |rank, second, slice| {
            let count = if rank == 0 { count(second) } else { 0 };
            slice.levels.insert(ResourceKind::Watchers, Level::new(count, 100_000));
        });
        Vec::from_iter(diagnosis.troubles.iter().map(|trouble| trouble.kind))
    };
    assert!(watchers(|second| if second < 55 { 10 } else { 3_000 }).is_empty());
    assert_eq!(watchers(|second| 50 * second), [Kind::WatcherLeak]);
}

#[test]
fn a_certificate_is_announced_before_it_expires() {
    let status = |days_left: u64| {
        cluster(3, 1, |_, _, slice| {
            let holders = vec![Holder { what: "peer.crt".into(), ..Holder::default() }];
            let level = Level::new((365 - days_left) * 86_400, 365 * 86_400);
            slice.levels.insert(ResourceKind::Certificate, Level { holders, ..level });
        })
    };
    assert_eq!(status(31).verdict.status, Status::Healthy);
    assert!(status(12).troubles[0].words.contains("peer.crt of m0 expires in 12 days."));
}

#[test]
fn r74_an_end_that_nobody_saw_is_only_bounded() {
    let mut world = World::new();
    ALL.for_each(|rank| world.restart(rank, 30..70, ExitKind::Crash));
    let troubles = world.diagnose().troubles;
    assert_eq!(troubles.len(), 2);
    assert!(troubles.iter().all(|trouble| trouble.has_unknown_start));
    assert!(troubles[1].words.contains("away for at most 40 s"), "{troubles:?}");

    let mut world = World::new();
    world.restart(2, 30..70, ExitKind::Crash);
    assert!(world.trouble().words.contains("away for 40 s"));
}

#[test]
fn logins_beyond_the_goal_are_counted_although_they_are_not_slow() {
    let mut world = World::new();
    world.each(LEADER, 80..83, |_, slice| {
        add_use(
            slice,
            CLIENT,
            Operation::Login,
            "",
            counts::Tally { busy_us: 500_000, ..requests(1) },
        );
        slice.latencies = counts::Histogram::from_iter([(524_288, 1), (106_496, 9)]);
    });
    let words = world.diagnose().verdict.words;
    assert!(words.contains("3 took longer than 100 ms. A login request took 500 ms"), "{words}");
}

#[test]
fn no_error_is_counted_as_another() {
    let mut world = World::new();
    world.fail(70..80, CLIENT, ErrorKind::Mistake, "etcdserver: not in sync");
    world.fail(80..83, CLIENT, ErrorKind::Mistake, "etcdserver: too many learners");
    let words = world.trouble().words;
    assert!(words.contains("10 attempts") && words.contains("3 others ended with"), "{words}");
    assert_eq!(Vec::from_iter(world.diagnose().symptoms[0].errors.values()), [&10, &3]);

    let mut rows = Vec::new();
    for length in 1..100 {
        Failures { text: "x".repeat(length), count: 1, ..Failures::default() }.add_to(&mut rows);
    }
    let rest = rows.pop().unwrap();
    assert!(rows.iter().all(|row| row.count == 1));
    assert_eq!((rest.text.as_str(), rest.count), ("various errors", 99 - 24));
}

#[test]
fn a_member_that_was_replaced_under_its_name_is_a_voter() {
    let mut world = World::new();
    world.event(ALL, 50, &Event::Removed { rank: 7, name: "m2".into() });
    let trouble = world.trouble();
    assert_eq!((trouble.severity, trouble.words.as_str()), (Severity::Note, "m2 was replaced."));
}

#[test]
fn many_troubles_share_the_first_screen() {
    let mut world = World::new();
    for kind in [
        ErrorKind::Denied,
        ErrorKind::Tls,
        ErrorKind::Login,
        ErrorKind::TooLarge,
        ErrorKind::Learner,
    ] {
        world.fail(LATE, CLIENT, kind, &"long ".repeat(30));
    }
    world.fail(10..30, CLIENT, ErrorKind::Other, "over");
    let diagnosis = world.diagnose();
    assert_eq!(diagnosis.troubles[5].kind, Kind::FailingRequests);
    assert_eq!(laconic_util::terminal::text(&answer(&diagnosis)).matches("What to do:").count(), 6);
}

#[test]
fn a_name_stays_one_label_for_prometheus() {
    let mut world = World::new();
    world.fail(LATE, "a\"} 1\nb", ErrorKind::Denied, "");
    let page = prometheus(Some(&world.diagnose()), time(100));
    let line = r#"{name="permission_denied",culprit="a\"} 1\nb",level="hurt"} 1"#;
    assert!(page.contains(line) && page.contains("laconic_doctor_clients_hurt 1"), "{page}");
    assert!(prometheus(None, time(0)).contains("\nlaconic_doctor_up 0"));
}

#[test]
fn requests_that_were_refused_unread_count_beside_the_answered_ones() {
    let mut world = World::of(10, 1);
    world.fail(0..7, CLIENT, ErrorKind::Unavailable, "this member cannot serve now");
    let verdict = world.diagnose().verdict;
    assert_eq!(verdict.requests, 607);
    assert!(verdict.words.contains("got 607 requests: 7 failed"), "{}", verdict.words);

    let later = answer(&diagnose(&world.evidence, Period::new(time(3), time(7))));
    let text = laconic_util::terminal::text(&later);
    assert!(text.contains("00:00:03 UTC or earlier"), "{text}");
}

#[test]
fn a_member_with_a_slow_disk_has_the_role_of_the_asked_period() {
    let mut world = World::new();
    super::members::slow_leader_disk(&mut world, 900_000);
    world.each(ALL, 85..100, |_, slice| slice.standing.leader = Some(1));
    let troubles = diagnose(&world.evidence, Period::new(time(90), time(100))).troubles;
    assert!(troubles[0].words.starts_with("m0, a follower,"), "{troubles:#?}");
}

#[test]
fn the_seconds_around_a_period_do_not_set_the_figures_of_its_troubles() {
    let faults: [fn(&mut Slice, u64); 5] = [
        |slice, us| slice.syncs = Work { count: 1, time_us: us, longest_us: us },
        |slice, us| slice.applying.longest_us = us,
        |slice, us| slice.processor.longest_pause_us = us,
        |slice, us| drop(slice.links.insert(1, probed(us / 10, us / 10))),
        |slice, us| add_use(slice, CLIENT, Operation::Range, "", requests(4_000_000 / us * 9_000)),
    ];
    for fault in faults {
        let words = |us_around| {
            let us = |second| if (48..65).contains(&second) { 1_200_000 } else { us_around };
            let mut world = World::new();
            world.each(LEADER, 40..70, |second, slice| fault(slice, us(second)));
            diagnose(&world.evidence, Period::new(time(50), time(60))).troubles.remove(0).words
        };
        assert_eq!(words(2_000_000), words(1_200_000));
        assert_eq!(words(1_000_000), words(1_200_000));
    }
}

#[test]
fn the_totals_are_those_of_the_period_that_the_verdict_names() {
    // The seconds in a slice, the asked seconds, and the seconds that the totals cover.
    for (length, asked, covered) in [(1, 20..30, 10), (10, 20..30, 10), (10, 23..35, 20)] {
        let mut evidence = World::of(100, length).evidence;
        for (member, late_ms) in evidence.members.iter_mut().zip([1, 3, 6]) {
            let now = member.now + Micros::from_millis(late_ms);
            member.align(Period::new(now, now));
        }
        let verdict = diagnose(&evidence, Period::new(time(asked.start), time(asked.end))).verdict;
        assert_eq!(verdict.requests, 3 * 20 * covered, "{length}, {asked:?}");
        assert_eq!(verdict.period.seconds().round(), covered as f64, "{length}, {asked:?}");
    }
}

#[test]
fn the_verdict_says_if_one_member_has_coarser_totals() {
    let mut evidence = Evidence { is_live: false, ..World::new().evidence };
    evidence.members[2].slices = vec![calm(2, 0..100)];
    let words = diagnose(&evidence, Period::new(time(20), time(30))).verdict.words;
    assert!(words.contains("In 10 seconds") && words.contains("totals for the 100 sec"), "{words}");
    assert!(!words.contains("Nothing is known"), "{words}");
}
