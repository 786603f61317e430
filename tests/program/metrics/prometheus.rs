//! A real Prometheus beside a real run: it finds all replicas, and at the end it holds exactly the
//! messages that their records count.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use laconic_raft::Member;
use laconic_records::{Fact, RequestId, request_id};
use laconic_sim::real::{RealOptions, run};
use serde_json::Value;
use tempfile::TempDir;

use super::real::options;
use super::{Place, get, ledger, short_scenario};
use crate::workdir::{Guarded, project, wait_for};

/// A Prometheus that does not outlive its test.
pub(super) struct Prometheus {
    _child: Guarded,
    address: String,
    /// The moment for which queries are answered, in seconds since 1970; `None`: when they are
    /// asked.
    moment: Option<f64>,
}

impl Prometheus {
    /// Scrapes the targets in the files `discoveries`, and evaluates the rule files `rules` of the
    /// directory `dashboards`.
    pub fn start(directory: &Path, discoveries: &[&Path], rules: &[&str]) -> Prometheus {
        let free = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = free.local_addr().unwrap().to_string();
        drop(free);
        let configuration = directory.join("prometheus.yml");
        let rules: Vec<PathBuf> =
            rules.iter().map(|name| project("dashboards").join(name)).collect();
        let text = format!(
            "global: {{scrape_interval: 250ms, scrape_timeout: 250ms, \
             evaluation_interval: 250ms}}\n\
             rule_files: {rules:?}\n\
             scrape_configs:\n\
             - job_name: laconic\n  file_sd_configs: \
             [{{files: {discoveries:?}, refresh_interval: 1s}}]\n"
        );
        fs::write(&configuration, text).unwrap();
        let child = Guarded(
            Command::new("prometheus")
                .arg(format!("--config.file={}", configuration.display()))
                .arg(format!("--storage.tsdb.path={}", directory.join("data").display()))
                .arg(format!("--web.listen-address={address}"))
                .arg("--enable-feature=exemplar-storage")
                .stderr(Stdio::null())
                .spawn()
                .expect("prometheus, of Debian's package"),
        );
        let prometheus = Prometheus { _child: child, address, moment: None };
        wait_for("Prometheus does not get ready", || get(&prometheus.address, "/-/ready"));
        prometheus
    }

    /// Answers each query from now on as of one moment, a second ago: whatever was scraped then has
    /// been stored by now.
    pub fn stand_still(&mut self) {
        self.moment = Some(now() - 1.0);
    }

    /// The labels and value of each series that `query` finds.
    pub fn query(&self, query: &str) -> Vec<(Value, f64)> {
        let time = self.moment.map(|moment| format!("&time={moment}"));
        let series = self.ask("query", query, &time.unwrap_or_default());
        let value = |series: &Value| sample(&series["value"]);
        series.iter().map(|series| (series["metric"].clone(), value(series))).collect()
    }

    /// The highest finite value that `query` had in the last `seconds`, in any series.
    pub fn highest(&self, query: &str, seconds: u64) -> Option<f64> {
        let now = now();
        let range = format!("&start={}&end={now}&step=0.5", now - seconds as f64);
        let series = self.ask("query_range", query, &range);
        let values = series.iter().flat_map(|series| series["values"].as_array().unwrap());
        values.map(sample).filter(|value| value.is_finite()).max_by(f64::total_cmp)
    }

    /// The exemplars that the series of `query` had in the last minute: their labels and values.
    pub fn exemplars(&self, query: &str) -> Vec<(Value, f64)> {
        let now = now();
        let data = self.data("query_exemplars", query, &format!("&start={}&end={now}", now - 60.0));
        let series = data.as_array().unwrap().iter();
        let exemplars = series.flat_map(|series| series["exemplars"].as_array().unwrap().clone());
        let value = |exemplar: &Value| exemplar["value"].as_str().unwrap().parse().unwrap();
        exemplars.map(|exemplar| (exemplar["labels"].clone(), value(&exemplar))).collect()
    }

    fn ask(&self, how: &str, query: &str, range: &str) -> Vec<Value> {
        self.data(how, query, range)["result"].as_array().unwrap().clone()
    }

    fn data(&self, how: &str, query: &str, range: &str) -> Value {
        let escaped = String::from_iter(form_urlencoded::byte_serialize(query.as_bytes()));
        let path = format!("/api/v1/{how}?query={escaped}{range}");
        let answer = get(&self.address, &path).unwrap_or_else(|| panic!("refused: {query}"));
        let answer: Value = serde_json::from_str(&answer).unwrap();
        answer["data"].clone()
    }

    /// The messages of each replica, as its newest samples count them. Most samples are 0: there
    /// were no such messages.
    fn ledgers(&self) -> BTreeMap<String, BTreeMap<Place, u64>> {
        let mut ledgers: BTreeMap<String, BTreeMap<Place, u64>> = BTreeMap::new();
        for direction in ["sent", "received"] {
            // After the run its targets are gone, and their series too, so ask for the last minute.
            let name = format!("laconic_messages_{direction}_total");
            for (labels, value) in self.query(&format!("last_over_time({name}[1m]) > 0")) {
                let label = |name: &str| labels[name].as_str().unwrap().to_owned();
                let place =
                    (direction, label("kind"), label("form"), label("cause"), label("peer"));
                ledgers.entry(label("replica")).or_default().insert(place, value as u64);
            }
        }
        ledgers
    }
}

/// Seconds since 1970.
fn now() -> f64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_secs_f64()
}

/// The value of a pair of time and value.
fn sample(pair: &Value) -> f64 {
    pair[1].as_str().unwrap().parse().unwrap()
}

/// Prometheus asks for OpenMetrics by itself, and keeps the exemplars, which only that format has.
#[test]
#[ignore = "needs prometheus (Debian package)"]
fn prometheus_keeps_the_mids_of_requests_as_exemplars() {
    let directory = TempDir::new().unwrap();
    let discovery = directory.path().join("discovery.json");
    let prometheus = Prometheus::start(directory.path(), &[&discovery], &[]);
    let mut scenario = short_scenario();
    // A lost message is sent again after at least 10 ms, so some requests are slow.
    scenario.drops = 0.2;
    scenario.requests = 200;
    let options = RealOptions {
        discovery: Some(discovery),
        hold: Duration::from_secs(2),
        ..options(directory.path())
    };
    let run = run(&scenario, &options).unwrap();
    let exemplars = prometheus.exemplars("laconic_client_request_duration_seconds_bucket");
    println!("{} exemplars, as {:?}", exemplars.len(), exemplars.first());
    assert!(!exemplars.is_empty());
    let asked: BTreeSet<RequestId> = run
        .records
        .iter()
        .filter_map(|record| match record.fact {
            Fact::Asked { request, .. } => Some(request),
            _ => None,
        })
        .collect();
    for (labels, value) in exemplars {
        let mid = labels["mid"].as_str().unwrap();
        assert!(asked.contains(&request_id(mid)), "{mid} is no request");
        assert!(value >= 0.01, "{mid} took {value}");
    }
}

#[test]
#[ignore = "needs prometheus (Debian package)"]
fn prometheus_finds_all_replicas_and_ends_with_their_ledgers() {
    let directory = TempDir::new().unwrap();
    let discovery = directory.path().join("discovery.json");
    let prometheus = Prometheus::start(directory.path(), &[&discovery], &[]);
    let hold = Duration::from_secs(5);
    let options = RealOptions { discovery: Some(discovery), hold, ..options(directory.path()) };
    let scenario = short_scenario();
    let (run, max_up) = std::thread::scope(|scope| {
        let runner = scope.spawn(|| run(&scenario, &options).unwrap());
        let mut max_up = 0;
        while !runner.is_finished() {
            let up = prometheus.query("up");
            max_up = max_up.max(up.iter().filter(|(_, value)| *value == 1.0).count());
            std::thread::sleep(Duration::from_millis(250));
        }
        (runner.join().unwrap(), max_up)
    });
    assert_eq!(max_up, 5);
    let ledgers = prometheus.ledgers();
    assert_eq!(ledgers.len(), 5);
    for (member, (replica, figures)) in (0..5).map(Member).zip(ledgers) {
        assert_eq!(replica, member.to_string());
        assert_eq!(figures, ledger(&run.records, member, 5), "{replica}");
    }
}
