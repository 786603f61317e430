//! `benches/serve/timers.py` checks the model against real members.

use laconic_model::etcd::Place;
use laconic_raft::Micros;

use crate::{Conditions, Origin, Outcome, Stalls, TimerAdvice, Timers, Verdict};

const DAYS: u64 = 12;

fn calm(round_trip_ms: u64) -> Conditions {
    Conditions {
        voters: 3,
        unmeasured_voters: 0,
        period: Micros::from_seconds(DAYS * 86_400),
        round_trip: Some(Micros::from_millis(round_trip_ms)),
        sync: Micros::from_millis(2),
        stalls: Vec::new(),
        long_commits: Vec::new(),
        shared_stalls: 0,
        elections: 0,
        other_changes: 0,
        history: Vec::new(),
        late_heartbeats: 0,
        has_pre_vote: true,
        timers: Timers::DEFAULT,
        origin: Origin::Known,
        is_heartbeat_known: true,
        places: Some([Place::Flag; 2]),
    }
}

fn stalls(up_to_ms: u64, per_day: f64) -> Stalls {
    let up_to = Micros::from_millis(up_to_ms);
    Stalls {
        member: "m2".into(),
        count: (per_day * DAYS as f64).ceil() as u64,
        above: Micros(up_to.0 / 2),
        up_to,
        per_day,
        is_of_disk: true,
        outcome: Outcome::Unknown,
    }
}

/// A cluster whose members have counted the elections that the model expects of these `stalls`.
fn stalled(stalls: Vec<Stalls>) -> Conditions {
    let measured = Conditions { stalls, ..calm(1) };
    Conditions { elections: measured.expected_elections().round() as u64, ..measured }
}

fn timeout(millis: u64) -> Timers {
    Timers::with_timeout(Micros::from_millis(millis))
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
    let with = |stalls| advised(stalled(stalls));
    assert_eq!(with(vec![stalls(2_048, 100.0)]), (Verdict::Lengthen, 2_200));
    assert_eq!(with(vec![stalls(512, 100.0), stalls(8_192, 0.01)]), (Verdict::Keep, 1_000));
}

#[test]
fn a_rare_long_stall_does_not_pay_for_a_timeout_that_outlasts_it() {
    let long = |per_day| Stalls { above: Micros::from_seconds(8), ..stalls(9_000, per_day) };
    let with = |stalls| advised(stalled(stalls));

    // One such sync in two days hits a leader once in six.
    assert_eq!(with(vec![long(1.0 / 6.0)]), (Verdict::Keep, 1_000));
    assert_eq!(with(vec![long(1.0 / 6.0), stalls(2_048, 100.0)]), (Verdict::Lengthen, 2_300));
    assert!(with(vec![long(20.0)]).1 > 8_000);

    // The elections that remain have another remedy.
    let action = |stalls| TimerAdvice::of(stalled(stalls)).unwrap().action();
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
    let advice = TimerAdvice::of(stalled(vec![stalls(40_000, 5.0)])).unwrap();
    assert_eq!((advice.verdict, advice.advised), (Verdict::NoTimeoutHelps, advice.present));
    assert!(advice.action().contains("fix the disk of m2"));

    // With a timeout of 8 s, a few terms would survive these stalls. That is no help.
    let regular = vec![Stalls { above: Micros::from_seconds(13), ..stalls(14_000, 2_000.0) }];
    assert_eq!(advised(stalled(regular)).0, Verdict::NoTimeoutHelps);

    // A timeout still helps if most elections have shorter stalls as their cause.
    let stalls = vec![stalls(40_000, 1.0), stalls(2_048, 500.0)];
    assert_eq!(advised(stalled(stalls)).0, Verdict::Lengthen);
}

#[test]
fn the_present_timers_have_the_elections_that_were_counted() {
    for elections in [0, 1, 900] {
        let measured = Conditions { elections, ..stalled(vec![stalls(4_096, 100.0)]) };
        assert_eq!(measured.predict(Timers::DEFAULT).elections, Some(elections as f64));
        assert!(measured.predict(timeout(2_000)).elections <= Some(elections as f64));
    }
}

#[test]
fn stalls_that_caused_no_election_change_no_timer() {
    let measured = Conditions { elections: 0, ..stalled(vec![stalls(4_096, 100.0)]) };
    let advice = TimerAdvice::of(measured).unwrap();
    assert_eq!(advice.verdict, Verdict::Keep);
    assert!(advice.reason().contains("shared storage"));
}

#[test]
fn elections_without_a_measured_silence_have_no_forecast() {
    assert_eq!(advised(Conditions { elections: 1, ..calm(1) }), (Verdict::Keep, 1_000));

    // A few stalls that hardly reach the timeout do not explain many elections either.
    for stalls in [Vec::new(), vec![stalls(930, 20.0)]] {
        let measured = Conditions { elections: 200, stalls, ..calm(1) };
        assert_eq!(measured.predict(timeout(3_000)).elections, None);
        let advice = TimerAdvice::of(measured).unwrap();
        assert!(advice.unmeasured().unwrap().contains("logs"));
    }
    assert_eq!(advised(Conditions { elections: 20, ..calm(1) }), (Verdict::Unknown, 1_000));
}

#[test]
fn late_heartbeats_of_unknown_length_promise_no_shorter_timeout() {
    let measured = Conditions { timers: timeout(3_000), late_heartbeats: 24, ..calm(1) };
    assert_eq!(measured.predict(Timers::DEFAULT).elections, None);
    assert_eq!(measured.predict(timeout(4_000)).elections, Some(0.0));
    assert!(!TimerAdvice::of(measured).unwrap().reason().contains("is enough"));
}

#[test]
fn long_commits_count_only_as_the_length_of_unexplained_silences() {
    let slow = Conditions { long_commits: vec![stalls(4_096, 12.0)], ..calm(1) };
    assert_eq!(advised(slow.clone()), (Verdict::Keep, 1_000));
    assert_eq!(advised(Conditions { elections: 144, ..slow }), (Verdict::Lengthen, 4_200));
}

#[test]
fn pre_vote_forgives_one_round_trip_and_costs_one() {
    let with = Conditions { stalls: vec![stalls(1_000, 10.0)], ..calm(100) };
    let without = Conditions { has_pre_vote: false, ..with.clone() };
    assert!(with.expected_elections() < 1e-9 && without.expected_elections() > 1.0);
    let [with, without] = [with, without].map(|measured| measured.predict(Timers::DEFAULT));
    assert!(with.failover > without.failover + Micros::from_millis(90));
}

#[test]
fn the_change_has_the_form_of_the_configuration_and_assumed_timers_are_not_confirmed() {
    let advice = |places| TimerAdvice::of(Conditions { places, ..calm(700) }).unwrap();
    for (places, expected) in [
        (
            [Place::Flag, Place::Variable],
            ["--heartbeat-interval=150", "ETCD_ELECTION_TIMEOUT=1500"],
        ),
        ([Place::File; 2], ["heartbeat-interval: 150", "election-timeout: 1500"]),
        (
            [Place::K3s; 2],
            ["--etcd-arg=heartbeat-interval=150", "--etcd-arg=election-timeout=1500"],
        ),
    ] {
        let advice = advice(Some(places));
        assert_eq!(advice.settings, expected);
        assert!(expected.iter().all(|setting| advice.action().contains(setting)));
    }
    assert!(advice(None).settings.is_empty() && !advice(None).action().contains("--"));

    let assumed = TimerAdvice::of(Conditions { origin: Origin::Assumed, ..calm(1) }).unwrap();
    assert!(!assumed.action().contains("Keep"));
}

#[test]
fn a_timeout_above_five_seconds_endangers_the_leases_of_kubernetes() {
    let warns = |millis| {
        let measured = Conditions { timers: timeout(millis), ..calm(1) };
        TimerAdvice::of(measured).unwrap().lease_warning().is_some()
    };
    assert_eq!([5_000, 5_100].map(warns), [false, true]);
}

#[test]
fn the_side_effects_are_those_of_etcd() {
    let timers = Timers::with_timeout(Micros::from_millis(2_300));
    assert_eq!(timers.shortest_lease(), Micros::from_seconds(4));
    assert_eq!(timers.request_timeout(), Micros::from_millis(9_600));
    assert_eq!(Timers::DEFAULT.shortest_lease(), Micros::from_seconds(2));
}
