//! No settings undercut the reported minimum for free, and the estimate of larger batches sees the
//! puts that wait together (design §6).

use laconic_budget::BudgetReport;
use laconic_campaign::random_stream::RandomStream;
use laconic_campaign::test_seeds;
use laconic_raft::tuning::{FanOut, HeartbeatAnswers, HeartbeatTo};
use laconic_raft::{Micros, Tuning};
use laconic_records::{Address, AnswerKind};
use laconic_sim::scenario::Scenario;
use rayon::prelude::*;

use crate::kept::Kept;
use crate::{analysed, finding, isolated_puts, seconds, tuning};

fn pick<T: Copy>(random: &mut RandomStream, choices: &[T]) -> T {
    choices[random.below(choices.len() as u64) as usize]
}

/// Closed-loop clients, clumps, or the course's clients.
fn draw_load(random: &mut RandomStream) -> Scenario {
    let mut scenario = isolated_puts(pick(random, &[3, 5, 7]), 600);
    scenario.lifetime = seconds(pick(random, &[8, 12]));
    scenario.mix = pick(random, &[0.0, 0.0, 0.3]);
    scenario.network.one_way = Micros(pick(random, &[0, 0, 500, 5_000]));
    scenario.pace = pick(random, &[false, true]);
    match random.below(5) {
        0 | 1 => scenario.clients = Some(pick(random, &[1, 2, 5, 16, 64])),
        2 | 3 => scenario.burst = pick(random, &[3, 10, 30, 100, 200]),
        _ => {}
    }
    scenario
}

/// Settings that batch more than `base`, and save messages in every way that keeps its election
/// timeouts.
fn rivals(base: &Tuning) -> Vec<Tuning> {
    let course = tuning("course");
    let frugal = Tuning {
        election_timeout_min_us: base.election_timeout_min_us,
        election_timeout_max_us: base.election_timeout_max_us,
        election_timeout_under_load_us: 0,
        heartbeat_interval_us: base.election_timeout_min_us - 2 * course.resend_timeout_us,
        promise_us: base.election_timeout_min_us,
        promise_under_load_us: 0,
        heartbeat_to: HeartbeatTo::Watchers,
        heartbeat_answers: HeartbeatAnswers::Quorum,
        chain_most_entries: 0,
        ..course
    };

    let mut rivals = Vec::new();
    for fan_out in [FanOut::Thrifty, FanOut::Chain] {
        for (linger_us, pipeline_window) in [(0, 64), (0, 1), (300, 1), (2_000, 8), (10_000, 8)] {
            let rival = Tuning { fan_out, linger_us, pipeline_window, ..frugal.clone() };
            rival.check().unwrap();
            rivals.push(rival);
        }
    }
    rivals
}

fn answers_no_later(rival: &BudgetReport, base: &BudgetReport) -> bool {
    let (rival, base) = (&rival.latency[0].total, &base.latency[0].total);
    rival.p50_us <= base.p50_us && rival.p99_us <= base.p99_us
}

/// Checks the load of `seed`, and returns how many rivals answered no later.
fn check_load(seed: u64) -> usize {
    let mut random = RandomStream::new(seed, "load", 0);
    let scenario = draw_load(&mut random);
    let profile = pick(&mut random, &["textbook", "textbook", "eager", "fast", "course"]);
    let precise = pick(&mut random, &[false, true]);
    let base = analysed(&scenario, &tuning(profile), precise, seed).report;
    let minimum = base.figures[0].floor.unwrap();
    assert!(minimum <= base.figures[0].value.unwrap(), "seed {seed}: {:?}", base.figures[0]);

    let mut compared = 0;
    for rival in rivals(&tuning(profile)) {
        let report = analysed(&scenario, &rival, precise, seed).report;
        if answers_no_later(&report, &base) {
            let spent = report.figures[0].value.unwrap();
            let means = &base.figures[0].floor_means;
            assert!(spent >= 0.9 * minimum, "seed {seed}: {spent} < {minimum}, {means}: {rival:?}");
            compared += 1;
        }
    }
    compared
}

fn check_loads(loads: u64) {
    let compared: usize = (1..=loads).into_par_iter().map(check_load).sum();
    assert!(compared as u64 >= loads, "only {compared} rivals answered no later");
}

#[test]
fn no_settings_that_answer_no_later_undercut_the_minimum() {
    check_loads(3);
    // In this load, settings with fewer messages make the simulator create larger clumps.
    check_load(36);
}

#[test]
#[ignore = "slow"]
fn slow_no_settings_that_answer_no_later_undercut_the_minimum() {
    check_loads(test_seeds::count(1_000));
}

#[test]
fn the_minimum_of_a_closed_loop_is_one_batch_for_all_clients() {
    for (clients, per_commit) in [(1, 2.0), (4, 0.5)] {
        let scenario = Scenario { clients: Some(clients), ..isolated_puts(3, 400) };
        let figure = &analysed(&scenario, &tuning("textbook"), false, 1).report.figures[0];
        let floor = figure.floor.unwrap();
        assert!((floor / per_commit - 1.0).abs() < 0.02, "{clients} clients: {figure:?}");
    }
}

#[test]
fn clients_that_wait_for_their_answers_are_recognised_in_a_history() {
    let mut kept = Kept::read("plain");
    assert!(!kept.report().figures[0].floor_means.contains("clients"));

    let clients = [Address(20), Address(21)];
    for (place, request) in kept.requests.iter_mut().enumerate() {
        request.client = clients[place % 2];
        request.invoked_at_us = 3_000_000 + place as u64 / 2 * 1_100;
        request.answered_at_us = Some(request.invoked_at_us + 1_000);
        request.answer = Some(AnswerKind::Ok);
    }
    assert!(kept.report().figures[0].floor_means.contains("a batch serves 2 clients"));
}

#[test]
fn the_estimate_of_larger_batches_sees_puts_that_wait_for_the_pipeline() {
    let textbook = tuning("textbook");
    let larger = Tuning { batch_most_entries: 256, ..textbook.clone() };
    for (burst, pipeline_window) in [(100, 64), (30, 8)] {
        let mut scenario = Scenario { burst, ..isolated_puts(3, 600) };
        scenario.tests.maximum_appends_batched_fraction = 1.0;
        let report = |tuning: &Tuning| {
            analysed(&scenario, &Tuning { pipeline_window, ..tuning.clone() }, false, 1).report
        };
        let before = report(&textbook);
        let saved = (before.run.messages - report(&larger).run.messages) as f64;
        let estimate = finding(&before, "small_batches").expected_saving;
        assert!((estimate / saved - 1.0).abs() <= 0.25, "clumps of {burst}: {estimate}, {saved}");
    }
}
