//! Advice that is followed does what it has promised.

use std::process::Command;

use serde_json::Value;

use super::case::Case;
use crate::workdir::Workdir;

impl Case {
    pub fn assert_findings_hold(&self, profile: &str) {
        self.simulate(profile);
        let report = self.json("budget run --format json --seeds 3");
        let (before, passed) = self.measure(profile);
        let mut checked = 0;
        for finding in report[0]["findings"].as_array().unwrap() {
            let flag = |it: &Value| format!(" --set {}={}", it["knob"].as_str().unwrap(), it["to"]);
            let flags = String::from_iter(finding["changes"].as_array().unwrap().iter().map(flag));
            if flags.is_empty() {
                continue;
            }
            let (after, passes) = self.measure(&format!("{profile}{flags}"));
            let error = before - after - finding["expected_saving"].as_f64().unwrap();
            assert!(error.abs() <= before / 20.0 && passes >= passed, "{error}: {finding}");
            checked += 1;
        }
        assert!(checked > 0);
    }
}

#[test]
#[ignore = "slow"]
fn slow_each_finding_saves_what_it_says() {
    Case::new("idle.json").assert_findings_hold("eager");
    Case::new("far.json").assert_findings_hold("textbook");
    Case::new("simple-2").assert_findings_hold("textbook");
}

#[test]
#[ignore = "slow"]
fn slow_advice_from_a_busy_machine_keeps_the_courses_minimum() {
    let case = Case::new("crash-2");
    let mut tar = Command::new("tar");
    tar.args(["-xzf", "busy-course-run.tar.gz"]).current_dir(case.workdir.path());
    assert!(tar.status().unwrap().success());

    assert!(case.text("budget recorded --save-profile mine.toml").contains("rebuilt"));
    assert_eq!(case.measure("mine.toml").1, 5);
}

#[test]
#[ignore = "slow"]
fn slow_advice_keeps_a_stated_limit_and_names_its_price() {
    let case = Case::new("loss.json");
    for profile in ["textbook", "limit.toml"] {
        let report = case.follow(profile);
        assert!(report.contains("p99") && report.contains("clock"), "{report}");
        assert!(case.saving(profile, "mine.toml") > 0.2);
        let [before, after] = case.medians("loss.json", profile, "p99_latency_us");
        assert!(after < before + 1_000.0, "{before} and {after}");
    }
    assert!(case.workdir.read("mine.toml").contains("[budget]"));
    assert_eq!(case.simulate("mine.toml"), 0);
}

#[test]
#[ignore = "slow"]
fn slow_a_timeout_below_the_round_trip_is_repaired_first() {
    let case = Case::new("far.json");
    let report = case.follow("paper.toml");
    assert!(report.contains("Findings - The election timeout is too short"), "{report}");
    assert_eq!(case.measure("mine.toml").1, 5);
}

#[test]
#[ignore = "slow"]
fn slow_a_run_that_max_packets_has_stopped_gets_advice() {
    let case = Case::new("long.json");
    case.simulate("textbook");
    let advice = case.json("budget run --format json")[0]["advice"].take();
    assert!(advice["notes"].to_string().contains("max_packets"), "{advice}");
    assert!(advice["recommended"]["saving"].as_f64().unwrap() > 0.3, "{advice}");
}

#[test]
#[ignore = "slow"]
fn slow_one_round_of_advice_leaves_no_obvious_saving() {
    for (scenario, profile, setting) in [
        ("values.json", "small-appends.toml", "batch_most_bytes=60000"),
        ("crash-4", "textbook", "probe_interval_us=4000000"),
    ] {
        let case = Case::new(scenario);
        case.follow(profile);
        assert!(case.saving("mine.toml", &format!("mine.toml --set {setting}")) < 0.1, "{setting}");
    }
}

/// About 1 % of these requests wait for a resend, so ten seeds give a wrong 99th percentile.
#[test]
#[ignore = "slow"]
fn slow_advice_for_an_unsteady_p99_holds_on_fresh_seeds_and_still_saves_much() {
    let case = Case::new("unsteady.json");
    let report = case.follow("eager");
    assert!(case.saving("eager", "mine.toml") > 0.6, "{report}");

    let [before, after] = case.medians("unsteady.json", "eager", "p99_latency_us");
    assert!(after < 1.25 * before, "{before} and {after}");
    assert!(report.contains("measured on 66 seeds"), "{report}");
}

#[test]
#[ignore = "slow"]
fn slow_a_search_saves_messages_and_keeps_the_failover() {
    for profile in ["eager", "textbook"] {
        let case = Case::new("simple-2");
        let said = case.text(&format!("tune simple-2 --profile {profile} --runs 200 -o mine.toml"));
        assert!(said.contains("failover"), "{said}");
        assert!(case.saving(profile, "mine.toml") > 0.2, "{said}");
        let [before, after] = case.medians("crash-4", profile, "leaderless_us");
        assert!(after < 1.5 * before, "{profile}: {before} and {after}");
    }
}

#[test]
#[ignore = "slow"]
fn slow_a_search_takes_no_tiny_gain_at_a_large_price() {
    let case = Case::new("simple-2");
    let done = case.workdir.run("tune simple-2 -o mine.toml");
    if done.status == 1 {
        return assert!(done.out.contains("Nothing picked"), "{done:?}");
    }
    let [before, after] = case.medians("unreliable-1", "course", "p99_latency_us");
    assert!(after < 3.0 * before, "{before} and {after}");
}

#[test]
#[ignore = "slow"]
fn slow_a_curve_marks_the_value_that_the_page_recommends() {
    let case = Case::new("simple-2 --set drops=0.6");
    case.workdir.run(&format!("sim {} --seed 3 --report page.html", case.scenario));
    let page = case.workdir.read("page.html");
    assert!(page.contains("<td class=\"text\">1.3 s → 550 ms</td>"));
    assert!(page.contains("Election timeout: 1.3 s → 550 ms"));
}

#[test]
fn a_page_without_reruns_calls_its_savings_estimates() {
    let case = Case::new("idle.json --set lifetime=10");
    case.simulate("textbook");
    for command in ["budget diff run run", "whatif run --at 1 --set linger_us=1"] {
        let page = case.text(&format!("{command} --format html"));
        assert!(page.contains("to save an estimated") && !page.contains("a measured"), "{command}");
    }

    let forked = case.workdir.run("whatif run --at 0 --set linger_us=2,000");
    forked.assert_refused(2, &["takes microseconds: 2000"]);
}

#[test]
fn the_report_the_trace_and_the_postmortem_show_pauses() {
    let case = Case::new("stalls.json --set requests=100");
    case.simulate("fast --set election_timeout_max_us=1400000");
    let report = case.text("budget run --full --seeds 0");
    assert!(report.contains("Pauses of the leader caused 7 elections"), "{report}");
    for text in [report, case.text("postmortem run")] {
        assert_eq!(text.matches("Cause, at ").count(), 7, "{text}");
        assert!(text.contains("without service for"), "{text}");
    }
    case.workdir.run("trace run");
    assert_eq!(case.workdir.read("trace.json").matches("was paused for 1.6 s").count(), 7);
}

#[test]
fn an_idle_run_has_no_latency_and_no_messages_per_commit() {
    let words = "compare profiles course fast --scenario idle.json --repeat 1";
    let said = Case::new("idle.json").text(words);
    assert!(!said.contains("time to ok") && !said.contains("per commit"), "{said}");
    assert!(said.contains("idle messages a second 2.") && said.contains("failover"), "{said}");
}

#[test]
#[ignore = "slow"]
fn slow_the_diagram_of_a_long_run_has_its_late_crash() {
    let case = Case::new(
        r#"idle.json --set lifetime=1000 --set events=[{"type":"kill_leader","time":950}]"#,
    );
    case.simulate("textbook");
    let diagram = case.json("budget run --format json --seeds 0")[0]["space_time"].take();
    assert!(diagram["left_out"].as_u64() > Some(0));
    let messages = diagram["messages"].as_array().unwrap();
    for second in [954, 956] {
        assert!(messages.iter().any(|it| it[0].as_u64().unwrap() / 1_000_000 == second));
    }
}

#[test]
fn a_run_with_overrides_and_without_grades_can_be_repeated() {
    let case = Case::new("simple-1 --set replicas=3 --set network.one_way_ms=0.2");
    case.simulate("course --set inquiries=3");
    let run = case.json("budget run --format json --seeds 0")[0]["run"].take();
    assert_eq!((&run["replicas"], &run["knobs"][0]["run"]), (&3.into(), &3.into()));
    let command = run["command"].as_str().unwrap().replace("laconic ", "").replace('\'', "");
    assert_eq!(case.json(&format!("{command} --json"))["messages"]["total"], run["messages"]);

    let ungraded = case.workdir.run("sim idle.json --strict");
    assert!(ungraded.status == 0 && !ungraded.out.contains("Tiers"), "{ungraded:?}");
}

#[test]
fn a_likely_mistake_gets_its_correction() {
    for (words, hint) in [
        ("budget diff simple-2 simple-2", "laconic sim simple-2 --out run"),
        ("sim simple-2 --replicas 3", "--set replicas=3"),
        ("sim simple-2 --profile flash", "for served clusters"),
        ("sim simple-2 --set linger_us=2,000", "takes microseconds: 2000"),
        ("sim simple-2 --set heartbeat=100", "did you mean heartbeat_interval_us?"),
        ("sim simple-2 --set drop=0.1", "did you mean drops?"),
        ("sim simple-2 --set drops.x=1", "no setting or scenario key is called drops.x"),
        ("sim simple-2 --set =3", "must be KEY=VALUE"),
        ("sim simple-2 --set linger_us=-1", "must be a whole number from 0 on, not -1"),
        ("sim simple-2 --set requests=50000", "also set max_packets"),
        ("sim simple-2 --set replicas=2", "from 3 to 21"),
    ] {
        Workdir::new().run(words).assert_refused(2, &[hint]);
    }
}
