//! Replays of made-up observations. `benches/serve/what_if.py` compares replays with real clusters.

use laconic_campaign::random_stream::RandomStream;
use laconic_history::counts::table::Row;
use laconic_history::counts::{Exchange, Histogram, Observation, Peer, Sent, StageTimes, Tally};
use laconic_mvcc::control::Goals;
use laconic_mvcc::measure::Purpose;
use laconic_raft::Micros;

use super::clients::describe;
use super::figures::Figures;
use super::observed::ObservedCluster;
use super::replayer::Replayer;
use super::what_if::{WhatIf, with_changes};
use super::{ReplayOptions, Replays};
use crate::tests::{report_of, sent};
use crate::{Report, advised_profile};

const LENGTH: Micros = Micros::from_seconds(3);
const WRITES: u64 = 150;

const fn ms(millis: u64) -> Micros {
    Micros::from_millis(millis)
}

/// Three members with syncs of 2 ms, of which m0 leads. A link's round trip in milliseconds is the
/// larger one of its members' `distances`. The member `busy` gets 50 independent writes a second.
fn cluster(distances: [u64; 3], busy: usize) -> Vec<Observation> {
    let peer = |rank: u8| {
        (rank, Peer { id: 0xa0 + u64::from(rank), name: format!("m{rank}"), ..Peer::default() })
    };
    let member = |rank: u8| {
        let mut one = Observation {
            rank,
            until: LENGTH,
            members: (0..3).map(peer).collect(),
            is_leader: rank == 0,
            goals: Goals { failover: Some(Goals::FAILOVER), ..Goals::default() },
            timeout: ms(2_400),
            heartbeat: ms(1_700),
            ..Observation::default()
        };
        one.sync_times.add(ms(2));
        for other in (0..3).filter(|other| *other != rank) {
            let trip = distances[usize::from(rank)].max(distances[usize::from(other)]);
            let probes = one.round_trips.entry(other).or_default();
            (0..10).for_each(|_| probes.add(ms(trip)));
        }
        one
    };
    let mut all = Vec::from_iter((0..3).map(member));

    let mut random = RandomStream::new(1, "arrivals", 0);
    let tally =
        Tally { requests: WRITES, commits: WRITES, busy_us: WRITES * 4_000, ..Tally::default() };
    let row = Row { serial: 0, tally };
    all[busy].arrivals = (0..WRITES).map(|_| (Micros(random.below(LENGTH.0)), Some(100))).collect();
    all[busy].total = tally;
    all[busy].operations.insert("put".to_owned(), row);
    all[busy].prefixes.insert("/nodes/".to_owned(), row);
    all[0].spent.commits = WRITES;
    all[0].spent.overlaps = WRITES / 5;
    all
}

/// Gives the members the counts and latencies of their own replay, so that a report trusts that.
fn with_true_counts(mut all: Vec<Observation>) -> Vec<Observation> {
    let replayed = ObservedCluster::of(&all, Goals::LATENCY).unwrap().replay.run().unwrap();
    let in_period = |count: u64| count * LENGTH.0 / replayed.length.0;
    all[0].sent.push(sent(Purpose::Write, in_period(replayed.messages)));
    all[0].spent.log_syncs = in_period(replayed.syncs);
    all[0].spent.syncs = in_period(replayed.syncs);

    let step = replayed.latencies.len().div_ceil(WRITES as usize).max(1);
    for took in replayed.latencies.iter().step_by(step) {
        all[0].latencies.merge(&Histogram::from_iter([(took.0.next_multiple_of(256), 1)]));
    }
    all
}

fn asked(all: &[Observation], may_relax_goals: bool) -> Report {
    let mut report = report_of(all);
    report.replay(all, &ReplayOptions { may_relax_goals, changes: Vec::new() }).unwrap();
    report
}

fn report(all: &[Observation]) -> Report {
    asked(all, false)
}

fn asked_about(all: &[Observation], change: &str) -> Report {
    let question = ReplayOptions { may_relax_goals: false, changes: vec![change.parse().unwrap()] };
    let mut report = report_of(all);
    report.replay(all, &question).unwrap();
    report
}

fn predicted(all: &[Observation], change: &str) -> WhatIf {
    let replayer = Replayer::of(all, Goals::LATENCY).unwrap();
    WhatIf::of(&[change.parse().unwrap()], &replayer).unwrap()
}

fn names(report: &Report) -> Vec<&str> {
    report.findings.iter().map(|finding| finding.name).collect()
}

fn what_if(all: &[Observation], changes: &str) -> Result<Figures, String> {
    let changes = changes.split(' ').map(str::parse).collect::<Result<Vec<_>, _>>()?;
    let replay = with_changes(&ObservedCluster::of(all, Goals::LATENCY).unwrap().replay, &changes)?;
    Ok(Figures::replayed(&replay, &replay.run()?))
}

#[test]
#[ignore = "slow"]
fn slow_the_batch_wait_stays_within_the_latency_goal_unless_its_price_is_accepted() {
    let all = with_true_counts(cluster([1, 1, 1], 0));
    let strict = report(&all);
    let Replays { advised, batch_wait_curve, .. } = strict.replays.clone().unwrap();
    assert_eq!((names(&strict), strict.advised_goals().batch_wait), (vec!["batching"], ms(30)));
    assert!(advised.unwrap().p99_us.unwrap() <= Goals::LATENCY);
    assert!(
        batch_wait_curve
            .is_sorted_by(|a, b| a.figures.syncs_per_second > b.figures.syncs_per_second)
    );
    assert!(advised_profile(&strict).contains("latency_goal_ms = 100\n"));

    let loose = asked(&all, true);
    assert_eq!(loose.advised_goals().batch_wait, ms(50));
    assert!(advised_profile(&loose).contains("latency_goal_ms = 200 # was 100 ms"));
}

#[test]
#[ignore = "slow"]
fn slow_clients_that_are_already_too_slow_get_no_batch_wait() {
    assert_eq!(names(&report(&with_true_counts(cluster([96, 96, 96], 0)))), [""; 0]);
}

#[test]
#[ignore = "slow"]
fn slow_a_replay_that_is_far_from_the_observation_still_predicts_the_change_of_latency() {
    let mut all = with_true_counts(cluster([1, 1, 1], 0));
    all[0].latencies = Histogram::from_iter([(4_096, WRITES - 10), (155_648, 10)]);
    let words = |all: &[Observation]| report(all).replays.unwrap().accuracy.words().unwrap();
    assert!(words(&all).contains("The reason is unknown."), "{}", words(&all));
    assert_eq!(names(&report(&all)), [""; 0]);

    let farther = predicted(&all, "round-trip=41ms").figures;
    let [quiet, noisy] = farther.p99_range_us.unwrap();
    assert!((ms(43)..ms(45)).contains(&farther.p50_us.unwrap()), "{farther:?}");
    assert!(quiet < ms(50) && (ms(180)..ms(200)).contains(&noisy), "{farther:?}");

    let waited = StageTimes { requests: 10, other_us: 1_400_000, ..StageTimes::default() };
    all[0].stage_times.insert(131_072, waited);
    assert!(words(&all).contains("waiting for a CPU"), "{}", words(&all));
}

#[test]
#[ignore = "slow"]
fn slow_a_replay_whose_tail_is_too_long_gives_no_narrow_range() {
    let mut all = with_true_counts(cluster([20, 20, 20], 0));
    all[0].latencies = Histogram::from_iter([(1_024, WRITES - 10), (8_192, 10)]);
    let observed = report(&all).replays.unwrap().observed;
    let noise = observed.p99_us.unwrap().since(observed.p50_us.unwrap());

    let figures = predicted(&all, "round-trip=10ms").figures;
    let (median, [_, most]) = figures.p50_us.zip(figures.p99_range_us).unwrap();
    assert!(noise > ms(6) && most >= median + noise, "{figures:?}");
}

#[test]
#[ignore = "slow"]
fn slow_the_short_report_keeps_the_price_and_the_load() {
    let report = asked(&with_waiting_clients(3), true);
    let ending = [laconic_util::blocks::Block::List(vec!["A next step.".to_owned(); 18])];
    let text = laconic_util::terminal::text(&crate::document::brief(&report, &ending));
    let words = Vec::from_iter(text.split_whitespace()).join(" ");
    assert!(!words.contains("The price, before and after"), "the table must not fit: {text}");
    assert!(words.contains("and a p99 of") && words.contains("The load is"), "{text}");
}

#[test]
#[ignore = "slow"]
fn slow_the_slowest_large_writes_wait_for_the_window_of_a_long_link() {
    let tail = |bytes| {
        let mut all = cluster([1, 1, 1], 0);
        all[0].arrivals.iter_mut().for_each(|(_, size)| *size = Some(bytes));
        predicted(&with_true_counts(all), "round-trip=41ms").figures.p99_us.unwrap()
    };
    assert!((ms(43)..ms(50)).contains(&tail(100)), "{}", tail(100));
    assert!((ms(100)..ms(120)).contains(&tail(30_000)), "{}", tail(30_000));
}

#[test]
#[ignore = "slow"]
fn slow_a_link_that_is_too_thin_is_named() {
    let mut all = cluster([1, 1, 1], 0);
    all[0].arrivals.iter_mut().for_each(|(_, size)| *size = Some(30_000));
    let all = with_true_counts(all);

    // The writes take 12 Mbit/s.
    let verdict = |change| asked_about(&all, change).replays.unwrap().gain(0);
    let thin = verdict("bandwidth=10Mbit");
    assert!(thin.contains("from m0 to m1 could not keep up"), "{thin}");
    assert!(verdict("bandwidth=15Mbit").contains("the cluster would send"));
}

/// A cluster with this many clients at the leader. The first one pauses for 5 ms after each answer,
/// and the others for longer.
fn with_waiting_clients(clients: u32) -> Vec<Observation> {
    let mut all = cluster([1, 1, 1], 0);
    let mut random = RandomStream::new(1, "answers", 0);
    all[0].arrivals.clear();
    for connection in 0..clients {
        let mut at = Micros(random.below(8_000));
        while at < LENGTH {
            let took_us = 3_000 + random.below(2_000) as u32;
            all[0].arrivals.push((at, Some(100)));
            all[0].exchanges.push(Exchange { took_us, connection, ..Exchange::default() });
            at += Micros(u64::from(took_us + 5_000 + 7_000 * connection) + random.below(500));
        }
    }
    all[0].total.commits = all[0].arrivals.len() as u64;
    with_true_counts(all)
}

#[test]
#[ignore = "slow"]
fn slow_a_lone_client_is_slowed_down_by_distance_and_not_by_a_budget() {
    let all = with_waiting_clients(1);
    let replays = report(&all).replays.unwrap();
    assert_eq!(replays.load, "The load is one client that waits for its answers.");
    assert!(replays.advised.is_none());

    let share = |changes| {
        predicted(&all, changes).figures.answers_per_second / replays.observed.answers_per_second
    };
    assert!((0.47..0.53).contains(&share("round-trip=10ms")), "{}", share("round-trip=10ms"));
    assert!((1.6..2.1).contains(&share("load=2")), "{}", share("load=2"));
    assert!(share("budget-syncs-per-second=50") > 0.95);

    let verdict = |changes| asked_about(&all, changes).replays.unwrap().gain(0);
    assert!(verdict("round-trip=10ms").contains("% fewer answers"));
    let words = verdict("budget-syncs-per-second=50");
    assert!(words.contains("cannot be met, because the writes hardly ever overlap"), "{words}");
}

#[test]
#[ignore = "slow"]
fn slow_a_batch_wait_that_costs_throughput_needs_its_price_accepted() {
    let all = with_waiting_clients(3);
    let share = |report: Report| {
        let Replays { advised, unchanged, .. } = report.replays.unwrap();
        advised.map_or(1.0, |it| it.answers_per_second / unchanged.answers_per_second)
    };
    assert!(share(report(&all)) >= 0.8);

    let accepted = asked(&all, true);
    assert!(accepted.findings[0].words.contains("The clients that wait would go from"));
    let share = share(accepted);
    assert!(share < 0.8, "{share}");
}

#[test]
#[ignore = "slow"]
fn slow_a_what_if_names_the_errors_and_the_risk_that_apply_to_it() {
    let spots = |all: &[Observation], change| predicted(all, change).blind_spots.join(" ");
    let lone = with_waiting_clients(1);
    assert!(!spots(&lone, "load=1").contains("in step"));
    assert!(spots(&lone, "load=3").contains("in step"));

    // With syncs of 2 ms, early commits pay from a round trip of 7 ms on.
    let changes = ["round-trip=3ms", "round-trip=7ms", "round-trip=20ms"];
    let are_unsteady = changes.map(|change| spots(&lone, change).contains("only at times"));
    assert_eq!(are_unsteady, [false, true, false]);

    let stops =
        |change| asked_about(&lone, change).replays.unwrap().gain(0).contains("stop serving");
    assert_eq!(["members=2", "members=4"].map(stops), [true, false]);
}

#[test]
fn without_senders_a_writer_whose_writes_never_overlap_is_assumed_to_wait() {
    let mut all = cluster([1, 1, 1], 0);
    let words = |all: &[Observation]| {
        let observed = ObservedCluster::of(all, Goals::LATENCY).unwrap();
        describe(&observed.replay.load, observed.sample)
    };
    all[0].latencies = Histogram::from_iter([(4_096, WRITES)]);
    assert!(words(&all).starts_with("The load is assumed to be independent requests, because"));

    all[0].arrivals =
        (0..WRITES).map(|it| (Micros(9_000 * it + it * it % 7 * 500), Some(100))).collect();
    assert!(words(&all).starts_with("The load is assumed to be one client that waits"));
}

#[test]
#[ignore = "slow"]
fn slow_only_a_leader_that_is_far_from_its_clients_is_moved() {
    let far = report(&with_true_counts(cluster([80, 2, 2], 1)));
    assert!(far.findings[0].words.contains("`etcdctl move-leader a1` to m0"), "{:?}", far.findings);
    assert!(!names(&report(&with_true_counts(cluster([40, 40, 40], 0)))).contains(&"far_leader"));
}

/// Equal members, of which the leader gets `at_leader` of the writes, and m1 the others.
fn with_two_kinds_of_writes(at_leader: u64) -> Vec<Observation> {
    let mut all = cluster([6, 6, 6], 1);
    all[0].arrivals = all[1].arrivals.split_off((WRITES - at_leader) as usize);
    with_true_counts(all)
}

#[test]
#[ignore = "slow"]
fn slow_a_median_between_two_kinds_of_requests_moves_no_leader_and_discredits_no_replay() {
    let mut all = with_two_kinds_of_writes(WRITES / 2 - 2);
    all[0].latencies = with_two_kinds_of_writes(WRITES / 2 + 2).remove(0).latencies;

    let report = report(&all);
    let accuracy = report.replays.as_ref().unwrap().accuracy;
    assert!(accuracy.p50.unwrap() > 0.5 && accuracy.has_true_latency, "{accuracy:?}");
    assert!(accuracy.words().unwrap().contains("between two kinds of requests"));
    assert!(!names(&report).contains(&"far_leader"));
}

#[test]
fn freed_timers_keep_the_stated_goal_and_end_an_election_storm() {
    let campaign = Sent { cause: "campaign".into(), ..sent(Purpose::Election, 20) };
    let mut all = cluster([80, 80, 80], 0);
    for one in &mut all {
        one.goals = Goals { failover: None, heartbeat: Some(ms(10)), ..Goals::default() };
        (one.timeout, one.heartbeat, one.profile_failover) = (ms(50), ms(10), Some(ms(2_000)));
        one.sent.push(sent(Purpose::Election, 500));
        one.arrivals.clear();
        one.total = Tally::default();
    }

    // Inquiries and pre-votes can take many messages without any election.
    all[0].sent.push(Sent { kind: "pre_vote".into(), messages: 10, ..campaign.clone() });
    assert!(report(&all).findings[0].words.starts_with("Flags pin"));

    all[0].sent.push(Sent { kind: "vote".into(), ..campaign });
    let report = report(&all);
    assert!(report.findings[0].words.contains("keeps holding elections"), "{:?}", report.findings);
    assert_eq!(report.advised_goals(), Goals { failover: Some(ms(2_000)), ..Goals::default() });
    assert!(report.replays.unwrap().advised.unwrap().failover_us.unwrap() <= ms(2_000));
}

#[test]
#[ignore = "slow"]
fn slow_watchers_at_followers_cost_a_notice_for_each_write_under_their_prefix() {
    let messages = |prefix: &str| {
        let mut all = cluster([1, 1, 1], 0);
        let tally = Tally { events: 3, ..Tally::default() };
        let empty = Row { serial: 0, tally: Tally::default() };
        all[0].prefixes.entry(prefix.to_owned()).or_insert(empty);
        for follower in &mut all[1..] {
            follower.total = tally;
            follower.prefixes.insert(prefix.to_owned(), Row { serial: 0, tally });
        }
        what_if(&all, "load=1").unwrap().messages_per_second
    };
    assert!(messages("/nodes/") > messages("/other/") + 60.0);
}

#[test]
#[ignore = "slow"]
fn slow_a_watcher_without_events_is_found_by_its_notices() {
    let mut all = with_true_counts(cluster([1, 1, 1], 0));
    let messages = |all: &[Observation]| predicted(all, "load=1").figures.messages_per_second;
    let without = messages(&all);

    all[0].sent.push(sent(Purpose::Notice, WRITES));
    assert!((35.0..55.0).contains(&(messages(&all) - without)), "{without}");
}

#[test]
#[ignore = "slow"]
fn slow_each_change_moves_the_figure_that_it_should() {
    let all = cluster([10, 10, 10], 0);
    let changed = |changes| what_if(&all, changes).unwrap();
    let median_ms = |changes| changed(changes).p50_us.unwrap().0 / 1_000;
    let before = changed("load=1");

    assert!((1.7..2.1).contains(&(changed("load=2x").syncs_per_second / before.syncs_per_second)));
    // Over short links, only a quorum stores each write at once.
    let [three, five] = ["round-trip=1ms", "round-trip=1ms members=5"].map(changed);
    assert!((1.4..1.6).contains(&(five.syncs_per_second / three.syncs_per_second)));
    assert_eq!(changed("members=1").messages_per_second, 0.0);
    assert_eq!([median_ms("round-trip=40ms"), median_ms("m0.round_trip=40ms")], [42, 42]);
    // A quorum does without one distant follower.
    assert_eq!(median_ms("m2.round-trip=80ms"), median_ms("load=1"));
    assert!(median_ms("sync=20ms") >= 29);
    assert!(median_ms("bandwidth=100kbit") > median_ms("load=1") + 10);
    assert!((45.0..66.0).contains(&changed("budget-syncs-per-second=60").syncs_per_second));
}

#[test]
fn a_cluster_that_answers_nothing_fails_its_requests() {
    // The replay ends before the first request has timed out.
    let changes = "election-timeout=50ms heartbeat-interval=10ms round-trip=1s";
    let figures = what_if(&cluster([1, 1, 1], 0), changes).unwrap();
    assert!(figures.failed_share > 0.9, "{figures:?}");
}

#[test]
fn a_change_that_cannot_be_built_is_refused() {
    let all = cluster([1, 1, 1], 0);
    for (changes, cause) in [
        ("members=0", "from 1 to 9"),
        ("sync=25", "with its unit"),
        ("m7.sync=25ms", "the voters are m0, m1, m2"),
        ("m1.load=2", "the keys are"),
        ("bandwidth=100", "with its unit"),
        ("budget-syncs-per-second=0", "above 0"),
        ("budget-bytes-per-day=much", "such as 20GB"),
        ("heartbeat-interval=2s", "at most 65 %"),
    ] {
        assert!(what_if(&all, changes).unwrap_err().contains(cause), "{changes}");
    }
}

#[test]
fn an_observation_of_an_earlier_version_is_replayed_from_its_sums() {
    let mut all = cluster([1, 1, 1], 0);
    for one in &mut all {
        (one.sync_times, one.round_trips) = Default::default();
        (one.spent.log_syncs, one.spent.log_sync_us) = (10, 50_000);
        one.arrivals.clear();
    }
    all[0].members.values_mut().skip(1).for_each(|peer| peer.round_trip = Some(ms(35)));

    let median = what_if(&all, "load=1").unwrap().p50_us.unwrap();
    assert!((ms(35)..ms(37)).contains(&median), "{median}");
}
