//! The savings that findings expect, compared with the savings that reruns show.

use laconic_budget::apply;
use laconic_budget::report::{FindingVerdict, Verification, VerifiedRow};
use laconic_model::tuning_file::EMBEDDED;
use laconic_raft::Tuning;
use laconic_raft::tuning::Control;
use laconic_records::Knob;
use laconic_sim::scenario::{COURSE, Scenario};
use laconic_tune::{Experiment, verify};
use serde_json::json;

use crate::{analysed, finding, scenario, tuning};

fn verified(scenario: Scenario, tuning: Tuning, precise: bool) -> Verification {
    // These tests compare means, so they always need all their seeds.
    let experiment = Experiment { scenario, tuning, precise, seeds: (1..=10).collect() };
    let report = experiment.run(&experiment.tuning, 1).unwrap().report;
    verify(&experiment, &report).unwrap()
}

/// The savings seen for these findings are within 15 % of those expected.
fn assert_holds(verification: &Verification, names: &[&str]) {
    for name in names {
        let row = verification.rows.iter().find(|row| row.name == *name);
        let row = row.unwrap_or_else(|| panic!("{name} is not verified"));
        let ratio = row.seen_of_expected.unwrap();
        println!("{name}: {:.0} for {:.0} expected", row.seen.mean, row.expected.mean);
        assert!((0.85..=1.15).contains(&ratio), "{name}: {ratio} of {:?}", row.expected);
    }
}

/// The scenario simple-2, in which the requests of one edge go out together.
fn in_bursts() -> Scenario {
    let mut scenario = scenario("simple-2");
    scenario.pace = false;
    scenario
}

#[test]
#[ignore = "slow"]
fn slow_five_savings_on_textbook_raft_are_as_expected() {
    let names = ["wide_fan_out", "needless_heartbeats", "surplus_answers", "confirm_rounds"];
    let paced = verified(scenario("simple-2"), tuning("textbook"), false);
    assert_holds(&paced, &names);
    let bursts = verified(in_bursts(), tuning("textbook"), false);
    assert_holds(&bursts, &names);
    // At the pace few entries come together, and less is saved than expected.
    assert_holds(&bursts, &["small_batches"]);
}

#[test]
#[ignore = "slow"]
fn slow_commit_messages_and_chains_save_what_is_expected() {
    // At 100 ms, heartbeats coincide with the simulator's ticks. Microseconds then decide whether
    // they come before the puts, and so whether they are sent at all.
    let eager = Tuning { heartbeat_interval_us: 130_000, ..tuning("eager") };
    let bursts = verified(in_bursts(), eager.clone(), false);
    assert_holds(&bursts, &["commit_messages", "wide_fan_out"]);
    // At the pace a narrower fan-out saves more than expected.
    let paced = verified(scenario("simple-2"), eager, false);
    assert_holds(&paced, &["commit_messages"]);
    for mut scenario in [scenario("simple-2"), in_bursts()] {
        // On some seeds a chain would go below the simulator's minimum and not be suggested.
        scenario.tests.maximum_appends_batched_fraction = 1.0;
        let fast = verified(scenario, tuning("fast"), false);
        assert_holds(&fast, &["chain_instead"]);
    }
}

/// The change that saves most may be too quiet for the simulator, or break a run in another way.
/// Then the report says so. A recommended change passes wherever the run passed without it.
#[test]
#[ignore = "slow"]
fn slow_a_recommended_change_passes_and_a_failing_one_says_why() {
    let mut failing = Vec::new();
    for (name, profile) in [("simple-2", "fast"), ("simple-2", "textbook"), ("crash-1", "quiet")] {
        let verification = verified(scenario(name), tuning(profile), false);
        let seeds = verification.seeds.len() as u64;
        for row in &verification.rows {
            let worst = row.failed_checks.iter().map(|check| check.runs).max().unwrap_or(0);
            assert!(worst <= seeds - row.passed, "{name} {profile}: {row:?}");
            assert_eq!(row.failed_checks.is_empty(), row.passed == seeds, "{name}: {row:?}");
            if row.passed < verification.passed {
                failing.push((name, profile, row.name, row.failed_checks[0].name));
            }
        }
        let Some(recommended) = &verification.recommended else {
            let good = |row: &VerifiedRow| row.passed >= verification.passed && row.seen.mean > 0.0;
            assert!(!verification.rows.iter().any(good), "{name} {profile}");
            continue;
        };
        println!("{name} {profile}: {:?} saves {:?}", recommended.findings, recommended.row.seen);
        assert!(recommended.row.passed >= verification.passed, "{name} {profile}: {recommended:?}");
        let passes = verification.rows.iter().filter(|row| row.passed >= verification.passed);
        let most = passes.map(|row| row.seen.mean).fold(0.0, f64::max);
        assert!(recommended.row.seen.mean >= most, "{name} {profile}: {recommended:?}, {most}");
    }
    let floor = "enough messages for a replicated store";
    // A single change that would fail is never suggested. A combination still can fail.
    assert_eq!(failing, [("simple-2", "fast", "together", floor)]);
}

#[test]
fn an_empty_finding_expects_no_saving() {
    for profile in ["course", "quiet", "textbook", "eager"] {
        let experiment = Experiment {
            scenario: scenario("simple-2"),
            tuning: tuning(profile),
            precise: false,
            seeds: vec![1],
        };
        let report = experiment.run(&experiment.tuning, 1).unwrap().report;
        for finding in &report.findings {
            if finding.verdict != FindingVerdict::Found {
                let expected = (finding.expected_saving, finding.changes.len());
                assert_eq!(expected, (0.0, 0), "{profile}: {}", finding.name);
            }
        }
    }
}

/// A suggested change must be valid, and a controller must not undo it.
fn check_recommended_changes(scenarios: &[&str]) {
    for name in scenarios {
        for (profile, _) in EMBEDDED {
            let tuning = tuning(profile);
            let report = analysed(&scenario(name), &tuning, false, 1).report;
            for finding in &report.findings {
                let what = format!("{name} {profile}: {finding:?}");
                assert!(!finding.summary.contains("The other knobs do not let"), "{what}");
                assert!(apply(&tuning, &finding.changes).is_ok(), "{what}");
                let is_controllers = |knob: &str| knob.parse::<Knob>().is_ok();
                let first = finding.changes.first().filter(|first| is_controllers(first.knob));
                assert!(tuning.control == Control::Static || first.is_none(), "{what}");
            }
        }
    }
}

#[test]
fn a_recommended_change_is_valid() {
    check_recommended_changes(&["simple-2"]);
}

#[test]
#[ignore = "slow"]
fn slow_a_recommended_change_is_valid() {
    check_recommended_changes(&[&COURSE[..], &["wan", "lossy"]].concat());
}

/// These need further knobs or a smaller change, and then save the expected amount.
#[test]
#[ignore = "slow"]
fn slow_a_change_goes_as_far_as_the_other_knobs_allow_and_takes_along_what_it_needs() {
    let cases = [
        (
            "wan",
            "course",
            "early_resends",
            json!({"resend_timeout_us": 244_000, "heartbeat_interval_us": 812_000}),
        ),
        (
            "advanced-4",
            "textbook",
            "disrupted_leaders",
            json!({"pre_vote": true, "promise_us": 150_000, "check_quorum": true}),
        ),
    ];
    for (name, profile, finding_name, wanted) in cases {
        let verification = verified(scenario(name), tuning(profile), false);
        let row = verification.rows.iter().find(|row| row.name == finding_name).unwrap();
        let turned: serde_json::Map<_, _> =
            row.changes.iter().map(|change| (change.knob.to_owned(), change.to.clone())).collect();
        assert_eq!(serde_json::Value::from(turned), wanted);
        assert!(row.seen_of_expected > Some(0.85), "{row:?}");
    }
}

/// Fewer messages than the simulator demands make a run fail.
#[test]
fn a_saving_that_makes_the_run_fail_is_no_advice() {
    let report = analysed(&scenario("simple-2"), &tuning("course"), false, 1).report;
    let linger = finding(&report, "short_linger");
    assert!(linger.too_quiet && linger.summary.contains("than the simulator demands, 1,000"));
    assert!(linger.changes.is_empty() && linger.expected_saving == 0.0);
    let changed = Tuning { linger_us: 1_000, chain_most_entries: 0, ..tuning("course") };
    let rerun = analysed(&scenario("simple-2"), &changed, false, 1);
    assert_eq!(rerun.failed, ["enough messages for a replicated store"]);
    let report = analysed(&scenario("simple-2"), &tuning("textbook"), false, 1).report;
    assert!(report.findings.iter().all(|finding| !finding.too_quiet));
}
