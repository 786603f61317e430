//! What the past makes normal, and when a trouble is over.

use laconic_doctor::Severity::*;
use laconic_doctor::*;
use laconic_history::counts::Tally;
use laconic_history::{
    AbsentMember, ErrorKind, Level, Link, Operation, Period, ResourceKind, Wait,
};

use super::members::remove;
use super::world::*;

#[test]
fn waste_is_a_warning_only_while_it_is_new() {
    let severity = |minutes: &[(u64, u64)]| {
        let mut world = World::of(180, 60);
        for (from, until) in minutes {
            world.each(LEADER, 60 * from..60 * until, |_, it| {
                add_use(it, CLIENT, Operation::Login, "", requests(300))
            });
        }
        let last_minutes = Period::new(time(175 * 60), time(180 * 60));
        diagnose(&world.evidence, last_minutes).troubles[0].severity
    };
    assert_eq!(severity(&[(130, 180)]), Warning);
    assert_eq!(severity(&[(110, 180)]), Note);
    assert_eq!(severity(&[(130, 178)]), Note);
    assert_eq!(severity(&[(10, 20), (170, 180)]), Note);
}

#[test]
fn a_habit_that_fills_the_quota_is_a_warning() {
    let mut world = World::new();
    world.load(Operation::Put, Tally { commits: 9, bytes_written: 5_000_000, ..requests(9) });
    assert_eq!(world.trouble().severity, Note);
    world.level(ResourceKind::Quota, |second| {
        Level::new(second.saturating_sub(80) * 5_000_000, 1 << 30)
    });
    assert_eq!(verdicts(&world.diagnose()), [(Kind::HeavyWriter, Warning)]);
}

#[test]
fn a_trouble_that_recurs_is_over_only_well_beyond_its_gaps() {
    let is_hurting = |minutes: &[u64]| {
        let mut world = World::of(180, 60);
        for minute in minutes {
            world.fail(60 * minute..60 * minute + 1, CLIENT, ErrorKind::TooLarge, "");
        }
        assert_eq!(world.trouble().failed, minutes.len() as u64);
        world.trouble().is_hurting
    };
    assert!(is_hurting(&[10, 70, 130]));
    assert!(is_hurting(&[168, 173]));
    assert!(is_hurting(&[135, 145, 155]));
    assert!(!is_hurting(&[125, 135, 145]));
    assert!(!is_hurting(&[10, 170]));
}

#[test]
fn r74_kubernetes_that_falls_silent_is_hurt() {
    let mut world = World::new();
    let renewal = Tally { commits: 1, ..requests(1) };
    world.each(LEADER, 0..60, |_, it| {
        add_use(it, "kubelet", Operation::Txn, "/registry/leases/n/", renewal)
    });
    world.each(ALL, 60..100, |_, slice| slice.total.requests = 1);
    assert_eq!(verdicts(&world.diagnose()), [(Kind::SilentClients, Hurt)]);
}

#[test]
fn a_silence_without_leases_is_a_warning_after_a_day_without_one() {
    let severity = |hours: u64| {
        let mut world = World::of(6 * hours + 1, 600);
        world.each(ALL, hours * 3_600..u64::MAX, |_, slice| slice.total.requests = 0);
        assert!(!world.diagnose().verdict.words.contains("healthy"));
        world.trouble().severity
    };
    assert_eq!([8, 25].map(severity), [Note, Warning]);
}

#[test]
fn an_expected_culprit_hides_no_other() {
    let mut world = World::new();
    world.fail(0..100, "scanner", ErrorKind::Tls, "plaintext");
    world.fail(LATE, CLIENT, ErrorKind::Tls, "plaintext");
    let expecting = |text: &str| {
        Diagnosis::expecting(&world.evidence, Period::ALWAYS, &[text.parse().unwrap()])
    };
    let troubles = expecting("tls_rejected=scanner").troubles;
    let found = Vec::from_iter(troubles.iter().map(|it| (it.severity, it.failed)));
    assert_eq!(found, [(Hurt, 20), (Note, 100)]);
    assert_eq!(expecting("TLS-rejected").verdict.status, Status::Healthy);
    assert!("tls".parse::<ExpectedTrouble>().is_err());
}

#[test]
fn leases_leak_only_once_they_could_have_expired() {
    let severity = |ttl_seconds: u64| {
        let mut world = World::new();
        super::requests::lease_leak(&mut world, 800);
        world.each(ALL, 0..100, |_, it| it.standing.lease_ttl_us = ttl_seconds * 1_000_000);
        world.trouble().severity
    };
    assert_eq!([600, 30].map(severity), [Note, Warning]);
}

#[test]
fn workers_that_close_their_connections_have_ended_and_are_not_shut_out() {
    let severity = |connections_after: u64| {
        let mut world = World::new();
        let falling = |second, end, after| Level::new(if second < end { 40 } else { after }, 0);
        world.level(ResourceKind::Connections, |second| falling(second, 70, connections_after));
        world.level(ResourceKind::Leases, |second| falling(second, 80, 10));
        world.each(LEADER, ONCE, |_, slice| slice.standing.lapsed_leases = 30);
        world.trouble().severity
    };
    assert_eq!((severity(40), severity(10)), (Warning, Note));
}

#[test]
fn a_short_silence_on_a_machine_without_free_cpu_is_no_partition() {
    let is_partition = |run_queue_us: u64| {
        let mut world = World::new();
        let repeating = Link { tcp_segments: 50, tcp_retransmissions: 1, ..Link::default() };
        world.link(ONCE, &Link { longest_probe_us: 600_000, ..repeating });
        world.each(FOLLOWER, ONCE, |_, slice| {
            slow(slice, Wait::Leader, 600_000);
            slice.processor.run_queue_us = run_queue_us;
        });
        world.diagnose().troubles.iter().any(|trouble| trouble.kind == Kind::Partition)
    };
    assert_eq!((is_partition(0), is_partition(400_000)), (true, false));
}

#[test]
fn a_long_silence_is_no_partition_if_a_member_has_got_almost_no_cpu() {
    let is_partition = |used_us: u64| {
        let mut world = World::new();
        world.link(ONCE, &Link { longest_probe_us: 20_000_000, ..Link::default() });
        world.each(FOLLOWER, ONCE.start - 20..ONCE.end, |_, slice| {
            slice.processor.run_queue_us = 3_000_000;
            slice.processor.used_us = used_us;
        });
        world.diagnose().troubles.iter().any(|trouble| trouble.kind == Kind::Partition)
    };
    assert_eq!((is_partition(300_000), is_partition(5_000)), (true, false));
}

#[test]
fn a_member_whose_connections_have_just_closed_is_not_called_frozen() {
    let is_called_frozen = |longest_probe_us: u64| {
        let mut world = World::new();
        world.evidence.members.pop();
        world.evidence.absent.push(AbsentMember { rank: 2, reason: "Connection refused".into() });
        let closed = Link { down_us: 9_000, closes: 1, tcp_delivered_bytes: 90, ..Link::default() };
        world.link(LATE.end - 1..LATE.end, &Link { longest_probe_us, ..closed });
        world.trouble().words.contains("frozen")
    };
    assert_eq!((is_called_frozen(0), is_called_frozen(3_000_000)), (false, true));
}

#[test]
fn a_missing_learner_delays_no_request_at_the_others() {
    let mut world = World::new();
    super::members::remove(&mut world, 2);
    for member in &mut world.evidence.members {
        member.state.members.get_mut(&2).unwrap().is_learner = true;
    }
    world.each(LEADER, LATE, |_, slice| slow(slice, Wait::Quorum, 900_000));
    let troubles = world.diagnose().troubles;
    assert_eq!(troubles.iter().find(|it| it.kind == Kind::MissingMember).unwrap().slow, 0);
}

#[test]
fn a_missing_leader_whose_history_is_known_does_not_lead() {
    let mut world = World::new();
    world.stop(0, LATE);
    world.evidence.absent.push(AbsentMember { rank: 0, reason: "Connection refused".into() });
    assert_eq!(world.diagnose().member_states[0].role, "missing");
}

#[test]
fn a_member_that_was_frozen_and_then_killed_is_not_called_frozen() {
    let mut world = World::new();
    world.link(40..97, &Link { down_us: 1_000_000, unanswered: 1, ..Link::default() });
    world.stop(2, 97..100);
    world.evidence.members.pop();
    world.evidence.absent.push(AbsentMember { rank: 2, reason: "Connection refused".into() });
    let words = world.trouble().words;
    assert!(words.contains("no process listened"), "{words}");
}

#[test]
fn a_member_that_calls_from_another_address_is_not_missing() {
    let kind = |received_bytes: u64| {
        let mut world = World::new();
        remove(&mut world, 2);
        let refused = Link { down_us: 1_000_000, refusals: 2, ..Link::default() };
        world.link(LATE, &Link { received_bytes, ..refused });
        world.trouble().kind
    };
    assert_eq!((kind(0), kind(16)), (Kind::MissingMember, Kind::PeerUnreachable));
}
