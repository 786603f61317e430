//! The savings that findings expect, compared with the savings that reruns show.

use laconic_budget::apply;
use laconic_budget::report::FindingVerdict;
use laconic_model::tuning_file::EMBEDDED;
use laconic_raft::Tuning;
use laconic_raft::tuning::Control;
use laconic_records::Setting;
use laconic_sim::scenario::{COURSE, Scenario};
use laconic_tune::Experiment;
use serde_json::json;

use crate::{analysed, finding, scenario, tuning};

/// The messages that the change of the finding `name` saves on ten seeds, divided by those that it
/// expects to save. The tests compare means, so they always need all their seeds.
fn seen_of_expected(scenario: &Scenario, tuning: &Tuning, name: &str) -> f64 {
    let report = |tuning, seed| analysed(scenario, tuning, false, seed).report;
    let changes = finding(&report(tuning, 1), name).changes.clone();
    assert!(!changes.is_empty(), "{name} changes nothing");
    let changed = apply(tuning, &changes).unwrap();

    let (mut seen, mut expected) = (0.0, 0.0);
    for seed in 1..=10 {
        let before = report(tuning, seed);
        let finding = finding(&before, name);
        // On this seed, the finding may expect its saving from another change.
        if finding.changes.is_empty() || finding.changes == changes {
            expected += finding.expected_saving;
            seen += before.run.messages as f64 - report(&changed, seed).run.messages as f64;
        }
    }
    seen / expected
}

/// The savings seen for these findings are within 15 % of those expected.
fn assert_holds((scenario, tuning): &(Scenario, Tuning), names: &[&str]) {
    for name in names {
        let ratio = seen_of_expected(scenario, tuning, name);
        assert!((0.85..=1.15).contains(&ratio), "{name}: {ratio}");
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
    let paced = (scenario("simple-2"), tuning("textbook"));
    assert_holds(&paced, &names);
    let bursts = (in_bursts(), tuning("textbook"));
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
    let bursts = (in_bursts(), eager.clone());
    assert_holds(&bursts, &["commit_messages", "wide_fan_out"]);
    // At the pace a narrower fan-out saves more than expected.
    let paced = (scenario("simple-2"), eager);
    assert_holds(&paced, &["commit_messages"]);
    for mut scenario in [scenario("simple-2"), in_bursts()] {
        // On some seeds a chain would go below the simulator's minimum and not be suggested.
        scenario.tests.maximum_appends_batched_fraction = 1.0;
        let fast = (scenario, tuning("fast"));
        assert_holds(&fast, &["chain_instead"]);
    }
}

#[test]
fn an_empty_finding_expects_no_saving() {
    for profile in ["course", "quiet", "textbook", "eager"] {
        let scenario = scenario("simple-2");
        let experiment =
            Experiment { scenario, tuning: tuning(profile), precise: false, seeds: vec![1] };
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
                assert!(!finding.summary.contains("The other settings do not let"), "{what}");
                assert!(apply(&tuning, &finding.changes).is_ok(), "{what}");
                let is_controllers = |setting: &str| setting.parse::<Setting>().is_ok();
                let first = finding.changes.first().filter(|first| is_controllers(first.setting));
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

/// These need further settings or a smaller change, and then save the expected amount.
#[test]
#[ignore = "slow"]
fn slow_a_change_goes_as_far_as_the_other_settings_allow_and_takes_along_what_it_needs() {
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
        let (scenario, mut tuning) = (scenario(name), tuning(profile));
        if name == "wan" {
            // The timers under load of `course` are too short for such a network.
            (tuning.promise_under_load_us, tuning.election_timeout_under_load_us) = (400_000, 0);
        }
        let report = analysed(&scenario, &tuning, false, 1).report;
        let changes = &finding(&report, finding_name).changes;
        let turned: serde_json::Map<_, _> =
            changes.iter().map(|change| (change.setting.to_owned(), change.to.clone())).collect();
        assert_eq!(serde_json::Value::from(turned), wanted);
        assert!(seen_of_expected(&scenario, &tuning, finding_name) > 0.85, "{finding_name}");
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
    let failed = laconic_tune::failed_checks(&rerun.outcome);
    assert_eq!(failed, ["enough messages for a replicated store"]);
    let report = analysed(&scenario("simple-2"), &tuning("textbook"), false, 1).report;
    assert!(report.findings.iter().all(|finding| !finding.too_quiet));
}
