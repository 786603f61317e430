//! Asks a replica for its status and its metrics.

use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::net::ToSocketAddrs;
use std::path::Path;
use std::time::Duration;

use laconic_util::{http_client, text_file};
use serde::Deserialize;
use tokio::net::TcpStream;
use tokio::runtime::Builder;
use tokio::time::timeout;

use laconic_instruments::metrics::exposition::{Series, by_series};

/// How long to wait for an answer. A dead replica must not stop the view.
const PATIENCE: Duration = Duration::from_millis(500);

/// A replica to ask.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Target {
    /// The replica's ID, or its address while the ID is not known.
    pub name: String,
    /// Host and port.
    pub address: String,
}

/// What a replica reports in `/status`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
pub struct ReplicaStatus {
    /// Its ID.
    pub id: String,
    /// `follower`, `pre_candidate`, `candidate` or `leader`.
    pub role: String,
    /// The current term.
    pub term: u64,
    /// The ID of the leader that it follows, if any.
    pub leader: Option<String>,
    /// The commit index.
    pub commit: u64,
    /// Time since its start, in microseconds.
    pub uptime_us: u64,
    /// Until when it may answer reads under its lease, on the same clock; none without a lease.
    pub lease_until_us: Option<u64>,
}

/// A replica's answers.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Reading {
    /// The answer of `/status`.
    pub status: ReplicaStatus,
    /// The answer of `/metrics`.
    pub metrics: BTreeMap<Series, f64>,
}

impl Reading {
    /// Reads the texts of `/status` and `/metrics`.
    ///
    /// # Errors
    /// If the status is not that of a replica.
    pub fn parse(status: &str, metrics: &str) -> Result<Reading, String> {
        let status = serde_json::from_str(status).map_err(|error| {
            format!("/status: not the status of a replica: {}", text_file::json_reason(&error))
        })?;
        Ok(Reading { status, metrics: by_series(metrics) })
    }

    /// The sum of those samples of a family that `which` picks.
    pub fn sum(&self, name: &str, which: impl Fn(&Series) -> bool) -> f64 {
        let samples = self.metrics.iter().filter(|(series, _)| series.name == name);
        samples.filter(|(series, _)| which(series)).map(|(_, value)| value).sum()
    }
}

/// The result of asking a replica.
#[derive(Clone, Debug)]
pub struct Scrape {
    /// The replica that was asked.
    pub target: Target,
    /// Its answers, or why there are none.
    pub reading: Result<Reading, String>,
}

/// Asks `target`.
pub fn scrape(target: &Target) -> Scrape {
    let reading = get(target, "/status")
        .and_then(|status| Reading::parse(&status, &get(target, "/metrics")?));
    Scrape { target: target.clone(), reading }
}

fn get(target: &Target, path: &str) -> Result<String, String> {
    // As in a URL, an address without a port means port 80.
    let host = &target.address;
    let has_port = host.contains(':') && !host.ends_with(']');
    let address = if has_port { host } else { &format!("{host}:80") };
    let runtime = Builder::new_current_thread().enable_all().build().map_err(|it| reason(&it))?;

    // Each address gets the whole time, because a name's first one may be silent, as with broken
    // IPv6.
    let mut page = Err("the name has no address".to_owned());
    for address in address.to_socket_addrs().map_err(|error| reason(&error))? {
        let fetch = async {
            let stream = TcpStream::connect(address).await.map_err(|error| reason(&error))?;
            http_client::get(stream, host, path, &[]).await.map_err(|cause| cause.to_string())
        };
        let fetched = runtime.block_on(async { timeout(PATIENCE, fetch).await });
        page = fetched.unwrap_or(Err(format!("no answer within {} ms", PATIENCE.as_millis())));
        if page.is_ok() {
            break;
        }
    }
    page
}

/// A short reason for the failure, to show beside the replica's name.
fn reason(error: &io::Error) -> String {
    match error.kind() {
        ErrorKind::ConnectionRefused => "connection refused: no process listens there".to_owned(),
        _ => error.to_string(),
    }
}

/// The label with the replica's name in the discovery file of a simulator's run.
const META_REPLICA: &str = "__meta_laconic_replica";

/// A group of targets in Prometheus' file service discovery.
#[derive(Deserialize)]
struct Group {
    targets: Vec<String>,
    #[serde(default)]
    labels: BTreeMap<String, String>,
}

/// The targets that the discovery file `path` names.
///
/// # Errors
/// One line, if it cannot be read or is not such a file.
pub fn targets_of(path: &Path) -> Result<Vec<Target>, String> {
    let shown = path.display();
    let text = text_file::read(path).map_err(|error| format!("{shown}: {error}"))?;
    let groups: Vec<Group> = serde_json::from_str(&text).map_err(|error| {
        let reason = text_file::json_reason(&error);
        format!("{shown}: not a service discovery file: {reason}")
    })?;
    let targets = groups.iter().flat_map(|group| {
        group.targets.iter().map(|address| Target {
            name: group.labels.get(META_REPLICA).unwrap_or(address).clone(),
            address: address.clone(),
        })
    });
    let targets: Vec<Target> = targets.collect();
    if targets.is_empty() {
        return Err(format!("{shown}: names no targets"));
    }
    Ok(targets)
}
