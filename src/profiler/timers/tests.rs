//! `benches/serve/timers.py` checks the model against real members.

use laconic_raft::Micros;

use crate::{Conditions, Origin, Stalls, TimerAdvice, Timers, Verdict};

const DAY: Micros = Micros::from_seconds(86_400);

fn calm(round_trip_ms: u64) -> Conditions {
    Conditions {
        voters: 3,
        unmeasured_voters: 0,
        period: DAY,
        round_trip: Some(Micros::from_millis(round_trip_ms)),
        sync: Micros::from_millis(2),
        stalls: Vec::new(),
        long_commits: Vec::new(),
        elections: 0,
        late_heartbeats: Some(0),
        has_pre_vote: true,
        timers: Timers::DEFAULT,
        origin: Origin::Known,
    }
}

fn stalls(up_to_ms: u64, per_day: f64) -> Stalls {
    let up_to = Micros::from_millis(up_to_ms);
    Stalls { member: "m2".into(), count: 12, above: Micros(up_to.0 / 2), up_to, per_day }
}

/// The verdict, and the advised timeout in milliseconds.
fn advised(measured: Conditions) -> (Verdict, u64) {
    let advice = TimerAdvice::of(measured).unwrap();
    assert!(advice.advised.timers.are_valid());
    (advice.verdict, advice.advised.timers.timeout.0 / 1_000)
}

#[test]
fn timers_that_work_stay_at_any_distance() {
    for round_trip_ms in [0, 62, 300] {
        assert_eq!(advised(calm(round_trip_ms)), (Verdict::Keep, 1_000));
    }
    for timeout_ms in [200, 5_000] {
        let timers = Timers::with_timeout(Micros::from_millis(timeout_ms));
        assert_eq!(advised(Conditions { timers, ..calm(1) }), (Verdict::Keep, timeout_ms));
    }
}

#[test]
fn a_far_too_long_timeout_is_told_what_would_be_enough() {
    let reason = |timeout_ms| {
        let timers = Timers::with_timeout(Micros::from_millis(timeout_ms));
        let measured = Conditions { timers, stalls: vec![stalls(2_048, 100.0)], ..calm(1) };
        TimerAdvice::of(measured).unwrap().reason()
    };
    assert!(reason(50_000).contains("a timeout of 2.5 s is enough"), "{}", reason(50_000));
    assert!(!reason(4_000).contains("is enough"));
}

#[test]
fn a_timeout_without_room_for_a_vote_grows_to_at_least_the_default() {
    let timers = Timers { heartbeat: Micros::from_millis(10), timeout: Micros::from_millis(50) };
    assert_eq!(advised(Conditions { timers, ..calm(42) }), (Verdict::Lengthen, 1_000));
    assert_eq!(advised(calm(700)), (Verdict::Lengthen, 1_500));
}

#[test]
fn the_timeout_just_outlasts_frequent_stalls_and_ignores_rare_ones() {
    let with = |stalls| advised(Conditions { stalls, ..calm(1) });
    assert_eq!(with(vec![stalls(2_048, 100.0)]), (Verdict::Lengthen, 2_200));
    assert_eq!(with(vec![stalls(512, 100.0), stalls(8_192, 0.01)]), (Verdict::Keep, 1_000));
}

#[test]
fn a_rare_long_stall_does_not_pay_for_a_timeout_that_outlasts_it() {
    let long = |per_day| Stalls { above: Micros::from_seconds(8), ..stalls(9_000, per_day) };
    let with = |stalls| advised(Conditions { stalls, ..calm(1) });

    // One such sync in two days hits a leader once in six.
    assert_eq!(with(vec![long(1.0 / 6.0)]), (Verdict::Keep, 1_000));
    assert_eq!(with(vec![long(1.0 / 6.0), stalls(2_048, 100.0)]), (Verdict::Lengthen, 2_300));
    assert!(with(vec![long(20.0)]).1 > 8_000);

    // The elections that remain have another remedy.
    let action = |stalls| TimerAdvice::of(Conditions { stalls, ..calm(1) }).unwrap().action();
    assert!(action(vec![long(1.0)]).ends_with("so fix the disk of m2."));
    assert!(!action(vec![stalls(2_048, 100.0)]).contains("fix the disk"));
}

#[test]
fn the_advice_never_shortens_a_timeout_that_it_could_not_read() {
    let is_conditional = |origin| {
        let measured = Conditions { origin, ..calm(700) };
        TimerAdvice::of(measured).unwrap().action().contains("if their timeout is shorter")
    };
    let origins = [Origin::Known, Origin::NotOnCommandLine, Origin::Assumed];
    assert_eq!(origins.map(is_conditional), [false, true, true]);
}

#[test]
fn very_long_stalls_need_a_better_disk() {
    let advice =
        TimerAdvice::of(Conditions { stalls: vec![stalls(40_000, 5.0)], ..calm(1) }).unwrap();
    assert_eq!((advice.verdict, advice.advised), (Verdict::NoTimeoutHelps, advice.present));
    assert!(advice.action().contains("fix the disk of m2"));

    // With a timeout of 8 s, a few terms would survive these stalls. That is no help.
    let regular = vec![Stalls { above: Micros::from_seconds(13), ..stalls(14_000, 2_000.0) }];
    assert_eq!(advised(Conditions { stalls: regular, ..calm(1) }).0, Verdict::NoTimeoutHelps);

    // A timeout still helps if most elections have shorter stalls as their cause.
    let stalls = vec![stalls(40_000, 1.0), stalls(2_048, 500.0)];
    assert_eq!(advised(Conditions { stalls, ..calm(1) }).0, Verdict::Lengthen);
}

#[test]
fn only_repeated_elections_without_a_stall_lengthen_the_timeout() {
    assert_eq!(advised(Conditions { elections: 2, ..calm(1) }), (Verdict::Keep, 1_000));

    let measured = Conditions { elections: 20, ..calm(1) };
    assert!((5.0..=20.0).contains(&measured.predict(Timers::DEFAULT).elections_per_day));
    assert_eq!(advised(measured), (Verdict::Lengthen, 2_100));
}

#[test]
fn long_commits_count_only_as_the_length_of_unexplained_silences() {
    let slow = Conditions { long_commits: vec![stalls(4_096, 12.0)], ..calm(1) };
    assert_eq!(advised(slow.clone()), (Verdict::Keep, 1_000));
    assert_eq!(advised(Conditions { elections: 12, ..slow }), (Verdict::Lengthen, 4_200));
}

#[test]
fn pre_vote_forgives_one_round_trip_and_costs_one() {
    let with = Conditions { stalls: vec![stalls(1_000, 10.0)], ..calm(100) };
    let without = Conditions { has_pre_vote: false, ..with.clone() };
    let [with, without] = [with, without].map(|measured| measured.predict(Timers::DEFAULT));
    assert!(with.elections_per_day < 1e-9 && without.elections_per_day > 0.1);
    assert!(with.failover > without.failover + Micros::from_millis(90));
}

#[test]
fn the_side_effects_are_those_of_etcd() {
    let timers = Timers::with_timeout(Micros::from_millis(2_300));
    assert_eq!(timers.shortest_lease(), Micros::from_seconds(4));
    assert_eq!(timers.request_timeout(), Micros::from_millis(9_600));
    assert_eq!(Timers::DEFAULT.shortest_lease(), Micros::from_seconds(2));
}
