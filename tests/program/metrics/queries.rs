//! A real Prometheus beside a real run has an answer to each query of the dashboards and rules.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use laconic_instruments::metrics::family::SERVED;
use laconic_raft::Micros;
use laconic_sim::real::{RealOptions, run};
use laconic_sim::scenario::{Event, EventKind, Scenario};
use tempfile::TempDir;

use super::dashboards::{Asked, Board, boards, is_of_server, names};
use super::prometheus::Prometheus;
use super::real::options;
use super::rules::{FAST_ALERTS, RECORDED, rules};
use super::short_scenario;

/// An alert's expression without its comparison.
fn compared(expression: &str) -> &str {
    let ends = [" <= ", " > ", " < "];
    let sign = ends.into_iter().filter_map(|sign| Some((expression.rfind(sign)?, sign.len())));
    match sign.max() {
        Some((place, length)) => {
            let limit = &expression[place + length..];
            let is_limit = limit.parse::<f64>().is_ok() || limit.starts_with("floor(");
            if is_limit { &expression[..place] } else { expression }
        }
        None => expression,
    }
}

/// Five replicas with disks of which one is killed, and five without of which three are killed, so
/// that the rest have no leader.
fn scenarios() -> [Scenario; 2] {
    let mut scenario = short_scenario();
    (scenario.drops, scenario.mix) = (0.05, 0.5);
    scenario.lifetime = Micros::from_seconds(32);
    scenario.requests = 1_100;
    scenario.max_packets *= 3;
    let event = |kind, millis| Event { kind, at: Micros::from_millis(millis) };
    let mut leaderless = Scenario { name: "leaderless".into(), ..scenario.clone() };
    scenario.events = vec![event(EventKind::KillNonLeader, 2_000)];
    leaderless.events = (0..2).map(|n| event(EventKind::KillNonLeader, 2_500 + n * 300)).collect();
    leaderless.events.push(event(EventKind::KillLeader, 3_500));
    [scenario, leaderless]
}

/// A program in `directory` that starts replicas with a disk each.
fn with_disks(directory: &Path) -> PathBuf {
    let (program, laconic) = (directory.join("with-disks"), env!("CARGO_BIN_EXE_laconic"));
    let text = format!("#!/bin/sh\nLACONIC_DATA={directory:?} exec {laconic:?} replica \"$@\"\n");
    fs::write(&program, text).unwrap();
    fs::set_permissions(&program, Permissions::from_mode(0o755)).unwrap();
    program
}

/// The leader of the first cluster.
const LEADING: &str = "laconic_role{role=\"leader\",cluster=\"short\"} == 1";
/// How many replicas of each cluster live at the end.
const ALIVE: [(&str, f64); 2] = [("short", 4.0), ("leaderless", 2.0)];

/// Each panel and each rule shows the first cluster correctly, beside another that has no leader.
#[test]
#[ignore = "needs prometheus (Debian package)"]
fn every_panel_and_every_rule_has_finite_data_in_a_real_run_with_faults_beside_another_cluster() {
    let bench = TempDir::new().unwrap();
    let files = ["short", "leaderless"].map(|name| bench.path().join(format!("{name}.json")));
    let [one, other] = &files;
    let mut prometheus = Prometheus::start(bench.path(), &[one, other], &[RECORDED, FAST_ALERTS]);
    let profile = bench.path().join("limited.toml");
    let course = include_str!("../../../profiles/course.toml");
    let budget = "[budget]\nmessages_per_commit = 9\nidle_messages_per_second = 90\n";
    fs::write(&profile, format!("{course}\n{budget}")).unwrap();
    let scenarios = scenarios();
    let mut options = files.clone().map(|file| {
        let name = file.file_stem().unwrap();
        let directory = bench.path().join("of").join(name);
        fs::create_dir_all(&directory).unwrap();
        RealOptions {
            discovery: Some(file.clone()),
            profile: Some(profile.display().to_string()),
            ..options(&directory)
        }
    });
    options[0].program = Some(with_disks(bench.path()));
    std::thread::scope(|scope| {
        let runners: Vec<_> = scenarios
            .iter()
            .zip(&options)
            .map(|(scenario, options)| scope.spawn(|| run(scenario, options).unwrap()))
            .collect();
        let all_run = || !runners.iter().any(|runner| runner.is_finished());
        // A run begins when Prometheus has found it.
        while all_run() && prometheus.query("count by (cluster) (laconic_replicas)").len() < 2 {
            std::thread::sleep(Duration::from_millis(100));
        }
        // By the middle of the run, everything that the dashboards show has happened.
        std::thread::sleep(Duration::from_secs(14));
        // On a busy machine the next leader comes later, or a scrape is missed. The queries take
        // longer than the rest of a run, so all ask for the moment at which everything was seen.
        prometheus.stand_still();
        while all_run() && !shows_all(&prometheus) {
            std::thread::sleep(Duration::from_millis(250));
            prometheus.stand_still();
        }
        assert!(shows_all(&prometheus), "a run is over too soon");
        assert_answers(&prometheus);
        assert_kept_apart(&prometheus);
        runners.into_iter().for_each(|runner| drop(runner.join().unwrap()));
    });
}

/// Whether the first cluster has a leader, and each replica that lives has just been scraped.
fn shows_all(prometheus: &Prometheus) -> bool {
    let is_up = |(cluster, alive): (&str, f64)| {
        let up = prometheus.query(&format!("sum(up{{cluster=\"{cluster}\"}})"));
        up.first().is_some_and(|(_, count)| *count == alive)
    };
    // A recording rule sees a new leader up to one evaluation later.
    let recorded = "laconic:leaders:count{cluster=\"short\"} == 1";
    [LEADING, recorded].iter().all(|query| !prometheus.query(query).is_empty())
        && ALIVE.into_iter().all(is_up)
}

fn assert_answers(prometheus: &Prometheus) {
    let leading = prometheus.query(LEADING);
    let leader = leading[0].0["replica"].as_str().unwrap().to_owned();
    let panels: Vec<Asked> = boards().iter().flat_map(Board::queries).collect();
    let rules = [RECORDED, FAST_ALERTS].into_iter().flat_map(rules).map(|rule| Asked {
        title: rule.name,
        expression: compared(&rule.expression).to_owned(),
        legend: String::new(),
    });
    let asked: Vec<Asked> = panels.iter().cloned().chain(rules).collect();
    // tests/serve/test_dashboards.py checks what only `laconic serve` has, and its members' names.
    let needs_server = |expression: &str| {
        let is_served =
            |name: &String| is_of_server(name) || SERVED.iter().any(|family| family.name == name);
        names(expression).iter().any(is_served)
            && !expression.contains(" or ")
            && !expression.contains(" unless ")
    };
    for Asked { title, expression, legend } in &asked {
        if needs_server(expression) {
            continue;
        }
        let query = Board::substituted(expression, "short", &leader);
        let series = prometheus.query(&query);
        let finite = series.iter().filter(|(_, value)| value.is_finite()).count();
        assert!(finite > 0, "{title}: {query} finds {series:?}");
        for label in legend.split("{{").skip(1).filter_map(|rest| rest.split("}}").next()) {
            let is_there = series[0].0[label].is_string();
            assert!(is_there, "{title}: no label {label}: {series:?}");
        }
    }
    // No query for the other cluster is refused, and queries for all its replicas never return the
    // first cluster.
    for Asked { title, expression, .. } in &panels {
        let query = Board::substituted(expression, "leaderless", ".*");
        for (labels, _) in prometheus.query(&query) {
            assert_ne!(labels["cluster"], "short", "{title}: {query}");
        }
    }
    println!("{} queries answered, {} of two clusters", asked.len(), panels.len());
}

fn assert_kept_apart(prometheus: &Prometheus) {
    let value = |query: &str| {
        let found = prometheus.query(query);
        assert_eq!(found.len(), 1, "{query}: {found:?}");
        found[0].1
    };
    let cluster = boards().into_iter().find(|board| board.uid() == "laconic-cluster").unwrap();
    let query_of = |title: &str, name: &str| {
        let asked = cluster.queries().into_iter().find(|asked| asked.title == title).unwrap();
        Board::substituted(&asked.expression, name, "")
    };
    for ((name, up), leaders) in ALIVE.into_iter().zip([1.0, 0.0]) {
        assert_eq!(value(&query_of("Leaders", name)), leaders, "{name}");
        // The state of a member that is down ends in 0.
        let states = prometheus.query(&query_of("Members", name));
        let alive = states.iter().filter(|(_, state)| state % 10.0 > 0.0);
        assert_eq!(alive.count() as f64, up, "{name}: {states:?}");
        let of = format!("{{job=\"laconic\",cluster=\"{name}\"}}");
        assert_eq!(value(&format!("laconic:leaders:count{of}")), leaders);
        assert_eq!(value(&format!("laconic:members_up:count{of}")), up);
    }
    let firing = prometheus.query("ALERTS{alertname=\"LaconicNoLeader\",alertstate=\"firing\"}");
    let clusters: Vec<&str> =
        firing.iter().map(|(labels, _)| labels["cluster"].as_str().unwrap()).collect();
    assert_eq!(clusters, ["leaderless"]);
    let a_commit = prometheus.query("laconic:messages_per_commit:ratio_rate1m");
    println!("messages per commit: {a_commit:?}");
    assert!(a_commit.iter().all(|(labels, _)| labels["cluster"].is_string()), "{a_commit:?}");
}
