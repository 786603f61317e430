//! Compares Prometheus's `increase()` over a real run with the run's own report.

use std::collections::BTreeMap;
use std::io::Write;
use std::net::TcpStream;
use std::time::Duration;

use laconic_raft::{Cause, Micros};
use laconic_records::{Fact, Record};
use laconic_sim::real::{RealOptions, RealRun, run};
use laconic_sim::scenario::Scenario;
use serde_json::Value;
use tempfile::TempDir;

use super::prometheus::Prometheus;
use super::real::options;
use super::{ledger, short_scenario};

/// Reaches from before the run's first scrape to after its last. Prometheus then adds at most what
/// half an interval between scrapes would bring at the end, and nothing before a counter's 0.
const WHOLE_RUN: &str = "laconic_messages_sent_total[5m]";

fn by_cause(prometheus: &Prometheus, query: &str) -> BTreeMap<String, f64> {
    let told = prometheus.query(query).into_iter();
    told.map(|(labels, value)| (labels["cause"].as_str().unwrap().to_owned(), value)).collect()
}

/// The messages that killed replicas sent after their last scrape, by cause. No query can show
/// them, so they do not count as missing. They must be from the replica's last second, in which it
/// should have been scraped four times.
fn unscraped(prometheus: &Prometheus, run: &RealRun, replicas: usize) -> BTreeMap<String, u64> {
    let mut unscraped = BTreeMap::new();
    let killed = run.records.iter().filter_map(|record| match record.fact {
        Fact::Killed { member, .. } => Some((member, record.at)),
        _ => None,
    });
    for (member, at) in killed {
        let of_member = format!("laconic_messages_sent_total{{replica=\"{member}\"}}[5m]");
        let last = format!("sum by (cause) (last_over_time({of_member}))");
        let last = by_cause(prometheus, &last);
        let is_late = |record: &&Record| record.at + Micros::from_seconds(1) >= at;
        let late: Vec<Record> = run.records.iter().filter(is_late).copied().collect();
        let sent = |records: &[Record], cause: Cause| -> u64 {
            let counts = ledger(records, member, replicas).into_iter();
            let of_cause = counts.filter(|(place, _)| place.0 == "sent" && place.3 == cause.name());
            of_cause.map(|(_, count)| count).sum()
        };
        for cause in Cause::ALL {
            let missed = sent(&run.records, cause) - last[cause.name()] as u64;
            assert!(missed <= sent(&late, cause), "{member} {}: {missed}", cause.name());
            *unscraped.entry(cause.name().to_owned()).or_default() += missed;
        }
    }
    unscraped
}

#[test]
#[ignore = "needs prometheus (Debian package)"]
fn the_increase_over_a_whole_run_is_what_its_report_says_for_every_cause() {
    let directory = TempDir::new().unwrap();
    let discovery = directory.path().join("discovery.json");
    let scenario = Scenario::load("crash-4").unwrap();
    let options = RealOptions {
        discovery: Some(discovery.clone()),
        hold: Duration::from_secs(2),
        ..options(directory.path())
    };
    // Prometheus does not know the targets yet, and must still see the first election.
    let prometheus = Prometheus::start(directory.path(), &[&discovery], &[]);

    let run = run(&scenario, &options).unwrap();
    assert_eq!(run.conclusion.counts.killed, 2);
    let unscraped = unscraped(&prometheus, &run, scenario.replicas);
    let told = by_cause(&prometheus, &format!("sum by (cause) (increase({WHOLE_RUN}))"));
    println!("cause: increase, report, of which nobody scraped");
    let mut wrong = Vec::new();
    for cause in Cause::ALL {
        let rows = run.fold.table.rows().filter(|(_, why, _)| why.cause() == cause);
        let (name, sent) = (cause.name(), rows.map(|(.., count)| count).sum::<u64>());
        println!("{name}: {:.2}, {sent}, {}", told[name], unscraped[name]);
        let scraped = (sent - unscraped[name]) as f64;
        if (told[name] - scraped).abs() > 0.05 * scraped {
            wrong.push(name);
        }
    }
    assert!(wrong.is_empty(), "{wrong:?}");
    assert!(told["campaign"] > 0.0 && told["replicate"] > 0.0, "{told:?}");
}

#[test]
#[ignore = "needs prometheus (Debian package)"]
fn the_first_election_is_seen_when_another_scenario_has_used_the_file() {
    let directory = TempDir::new().unwrap();
    let discovery = directory.path().join("discovery.json");
    let prometheus = Prometheus::start(directory.path(), &[&discovery], &[]);
    let options =
        RealOptions { discovery: Some(discovery), out: None, ..options(directory.path()) };
    for name in ["first", "second"] {
        let lifetime = Micros::from_seconds(1);
        let scenario = Scenario { name: name.into(), lifetime, requests: 1, ..short_scenario() };
        run(&scenario, &options).unwrap();

        let won = format!(r#"laconic_elections_total{{cluster="{name}",outcome="won"}}[5m]"#);
        assert!(!prometheus.query(&format!("increase({won}) > 0")).is_empty(), "{name}");
    }
}

#[test]
fn a_scrape_is_answered_as_soon_as_the_discovery_file_exists() {
    let directory = TempDir::new().unwrap();
    let discovery = directory.path().join("discovery.json");
    let options = RealOptions { discovery: Some(discovery.clone()), ..options(directory.path()) };
    let scenario = Scenario { lifetime: Micros::from_seconds(3), ..short_scenario() };

    let runner = std::thread::spawn(move || run(&scenario, &options).map(drop).unwrap());
    while !discovery.exists() && !runner.is_finished() {
        std::thread::sleep(Duration::from_millis(10));
    }

    let groups: Value = serde_json::from_slice(&std::fs::read(&discovery).unwrap()).unwrap();
    let mut call = TcpStream::connect(groups[0]["targets"][0].as_str().unwrap()).unwrap();
    call.write_all(b"GET /metrics HTTP/1.0\r\nHost: localhost\r\n\r\n").unwrap();
    let page = std::io::read_to_string(call).unwrap();
    assert!(page.contains("laconic_messages_sent_total"), "{page}");
    runner.join().unwrap();
}
