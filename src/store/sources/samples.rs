//! Sorts saved samples of etcd's metrics by their target. They come from the members' own pages,
//! from a federated page, or from answers of Prometheus's query API.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Read};
use std::sync::Arc;

use laconic_history::counts::printable;
use laconic_instruments::metrics::exposition::{self, Series, each_label, escaped};
use laconic_raft::Micros;
use serde::{Deserialize, Deserializer};

use crate::logs::Origin;
use crate::metrics::{ACTIVE_PEERS, KNOWN_PEERS, Metrics, micros};
use crate::registry::Registry;

/// The metrics whose history is read. A histogram is named without its suffixes.
pub const CHANGING: [&str; 20] = [
    "etcd_debugging_server_alarms",
    "etcd_disk_backend_commit_duration_seconds",
    "etcd_disk_wal_fsync_duration_seconds",
    "etcd_disk_wal_write_bytes_total",
    "etcd_mvcc_db_total_size_in_bytes",
    "etcd_mvcc_db_total_size_in_use_in_bytes",
    "etcd_network_active_peers",
    "etcd_network_peer_sent_bytes_total",
    "etcd_server_has_leader",
    "etcd_server_heartbeat_send_failures_total",
    "etcd_server_id",
    "etcd_server_is_leader",
    "etcd_server_leader_changes_seen_total",
    "etcd_server_proposals_committed_total",
    "etcd_server_proposals_failed_total",
    "etcd_server_quota_backend_bytes",
    "etcd_server_read_indexes_failed_total",
    "etcd_server_slow_apply_total",
    "grpc_server_handled_total",
    "process_start_time_seconds",
];
/// The metrics of which only the latest value is read.
pub const LATEST: [&str; 15] = [
    "etcd_debugging_lease_granted_total",
    "etcd_debugging_lease_revoked_total",
    "etcd_debugging_mvcc_compact_revision",
    "etcd_debugging_mvcc_current_revision",
    "etcd_debugging_mvcc_keys_total",
    "etcd_debugging_mvcc_watcher_total",
    "etcd_network_known_peers",
    "etcd_network_peer_round_trip_time_seconds",
    "etcd_server_is_learner",
    "etcd_server_proposals_applied_total",
    "etcd_server_version",
    "go_memstats_last_gc_time_seconds",
    "process_max_fds",
    "process_open_fds",
    "process_resident_memory_bytes",
];
/// The labels that etcd gives those metrics, besides gRPC's. Prometheus has added any other.
const OWN_LABELS: [&str; 7] =
    ["le", "To", "Local", "Remote", "server_id", "server_version", "alarm_type"];
/// The labels that tell the members of one cluster apart, the best name first.
const MEMBER_LABELS: [&str; 3] = ["pod", "instance", "node"];
/// The most series of a page that are kept. A real page has a tenth of them.
const MAX_SERIES: usize = 4_000;
const MAX_TARGETS: usize = 2_000;
const MAX_ANSWER_BYTES: u64 = 512 << 20;

/// The labels that Prometheus has given a scraped process. A member's own page has none.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Target(pub BTreeMap<String, String>);

impl Target {
    /// The name of the target's member, if it has one.
    pub fn name(&self) -> Option<String> {
        MEMBER_LABELS.iter().find_map(|it| self.0.get(*it)).map(|it| printable(it.as_bytes()))
    }

    /// The labels that the target has in common with the other members of its cluster.
    fn group(&self) -> impl Iterator<Item = (&String, &String)> {
        self.0.iter().filter(|(name, _)| !MEMBER_LABELS.contains(&name.as_str()))
    }
}

/// Splits the `labels` of the metric `name` into those of its target and its own. `None` if the
/// metric is not read.
fn split<'a>(
    name: &str,
    labels: impl Iterator<Item = (&'a str, &'a str)>,
) -> Option<(Target, Arc<Series>)> {
    let stem = ["_bucket", "_sum", "_count"].iter().find_map(|end| name.strip_suffix(end));
    let is_read = |name: &str| CHANGING.contains(&name) || LATEST.contains(&name);
    if !is_read(stem.unwrap_or(name)) && name != SCRAPE_TIME {
        return None;
    }

    let (mut target, mut own) = (Target::default(), Vec::new());
    for (label, value) in labels.filter(|(label, value)| *label != "__name__" && !value.is_empty())
    {
        if OWN_LABELS.contains(&label) || label.starts_with("grpc_") {
            own.push(format!("{label}=\"{value}\""));
        } else {
            target.0.insert(label.to_owned(), value.to_owned());
        }
    }
    let series = Series { name: name.to_owned(), labels: own.join(",") };
    let is_other_call = name.starts_with("grpc_") && !series.labels.contains("\"MoveLeader\"");
    (!is_other_call).then(|| (target, series.into()))
}

/// The name under which a page has the time of its scrape, if that differs from the query's.
pub const SCRAPE_TIME: &str = "scrape_time_seconds";

/// A time in seconds, and a value. The API writes the value as a string.
#[derive(Deserialize)]
struct Point(f64, #[serde(deserialize_with = "number_in_string")] f64);

fn number_in_string<'de, D: Deserializer<'de>>(input: D) -> Result<f64, D::Error> {
    String::deserialize(input)?.parse().map_err(serde::de::Error::custom)
}

/// One series in an answer. It has a `value` at one moment, or the `values` of a period.
#[derive(Deserialize)]
struct Row {
    metric: BTreeMap<String, String>,
    value: Option<Point>,
    #[serde(default)]
    values: Vec<Point>,
}

#[derive(Deserialize)]
struct Data {
    result: Vec<Row>,
}

/// An answer of `/api/v1/query` or `/api/v1/query_range`.
#[derive(Deserialize)]
pub struct Answer {
    data: Data,
}

/// What one target has shown at one moment.
#[derive(Clone, Default)]
pub struct Page {
    /// That moment, if the source has it.
    pub at: Option<Micros>,
    pub metrics: Metrics,
}

/// All samples that were read.
#[derive(Default)]
pub struct Samples {
    /// The single pages of each target. Those without a target are told apart by their file.
    pub pages: BTreeMap<(Target, Origin), Vec<Page>>,
    /// The pages of each target that has a history, by their times.
    pub histories: BTreeMap<Target, BTreeMap<Micros, Metrics>>,
    /// How many of the samples were those of etcd's server. Kubernetes' API server has metrics
    /// whose names begin like etcd's, and any Go program has those of a process.
    pub of_server: u64,
}

impl Samples {
    fn add(&mut self, key: (Target, Origin), series: Arc<Series>, at: Option<Micros>, value: f64) {
        if self.pages.len() >= MAX_TARGETS && !self.pages.contains_key(&key) {
            // A federated page can have the metrics of very many other processes.
            self.pages.retain(|_, pages| pages.iter().any(|it| it.metrics.is_of_server()));
        }
        self.of_server += u64::from(series.name.starts_with("etcd_"));
        let pages = self.pages.entry(key).or_default();

        // The next page begins where a series comes again.
        if pages.last().is_none_or(|page| page.metrics.has(&series)) {
            pages.truncate(Registry::MAX_MEMBERS);
            pages.push(Page { at, ..Page::default() });
        }
        if let Some(page) = pages.last_mut().filter(|page| page.metrics.len() < MAX_SERIES) {
            page.metrics.set(series, value);
        }
    }

    /// Keeps `line` if it is a sample of a metric that is read. Says whether it is any sample that
    /// etcd may have.
    pub fn take_line(&mut self, origin: &Origin, line: &str) -> bool {
        let may_be_sample =
            ["etcd_", "process_", "go_", "grpc_"].iter().any(|it| line.starts_with(it));
        // Docker Compose prefixes log lines with names such as `etcd_1 |`.
        let sample = may_be_sample.then(|| exposition::samples(line).next()).flatten();
        let Some((Series { name, labels }, value)) = sample else { return false };

        if let Some((target, series)) = split(&name, each_label(&labels)) {
            let after_labels = line.rsplit_once('}').map_or(&line[name.len()..], |(_, rest)| rest);
            let millis = after_labels.split_whitespace().nth(1).and_then(|it| it.parse().ok());
            let origin = if target.0.is_empty() { origin.clone() } else { Origin::default() };
            self.add((target, origin), series, millis.map(|it: f64| micros(it / 1e3)), value);
        }
        true
    }

    /// Keeps the series in `answer`. Those without a name get this `default_name`.
    pub fn take_answer(&mut self, answer: Answer, default_name: &str) {
        for Row { metric, value, values } in answer.data.result {
            let name = metric.get("__name__").map_or(default_name, String::as_str);
            let labels = Vec::from_iter(metric.iter().map(|(label, it)| (label, escaped(it))));
            let labels = labels.iter().map(|(label, value)| (label.as_str(), &**value));
            let Some((target, series)) = split(name, labels) else { continue };

            if let Some(Point(at, value)) = value {
                self.add((target, Origin::default()), series, Some(micros(at)), value);
                continue;
            }
            self.of_server += u64::from(name.starts_with("etcd_"));
            let history = self.histories.entry(target).or_default();
            for Point(at, value) in values {
                history.entry(micros(at)).or_default().set(series.clone(), value);
            }
        }
    }

    /// Reads a `text` that consists of answers of the query API.
    pub fn read_answers(&mut self, text: impl Read) -> io::Result<()> {
        let before = self.of_server;
        for answer in serde_json::Deserializer::from_reader(text.take(MAX_ANSWER_BYTES)).into_iter()
        {
            let wrong =
                |cause| format!("not a whole answer of Prometheus of up to 512 MB: {cause}");
            self.take_answer(answer.map_err(|cause| io::Error::other(wrong(cause)))?, "");
        }
        if self.of_server == before {
            return Err(io::Error::other(
                "it has no raw series of etcd: query them without a function",
            ));
        }
        Ok(())
    }

    /// Fails if the targets belong to several clusters, and says how to select each.
    pub fn check_one_cluster(&self) -> Result<(), String> {
        let single =
            self.pages.iter().flat_map(|(key, pages)| pages.iter().map(|it| (&key.0, &it.metrics)));
        let histories = self.histories.iter();
        let all = single
            .chain(histories.flat_map(|(target, it)| it.values().map(move |it| (target, it))));

        // Two targets are of one cluster if they know a common member.
        let mut ties = BTreeMap::<&Target, BTreeSet<u64>>::new();
        for (target, page) in all.filter(|(target, it)| !target.0.is_empty() && it.is_of_server()) {
            let peers = page.by_peer(KNOWN_PEERS).chain(page.by_peer(ACTIVE_PEERS));
            let own = ties.entry(target).or_default();
            own.extend(peers.map(|(id, _)| id));
            own.extend(page.member_id().filter(|_| !own.is_empty()));
        }
        let mut clusters = Vec::<(Vec<&Target>, BTreeSet<u64>)>::new();
        for (target, mut ids) in ties {
            let (is_alone, own) = (ids.is_empty(), ids.clone());
            let is_same = |(others, known): &mut (Vec<&Target>, BTreeSet<u64>)| {
                let has_same_labels = others.iter().any(|other| other.group().eq(target.group()));
                !known.is_disjoint(&own) || ((is_alone || known.is_empty()) && has_same_labels)
            };
            let mut targets = vec![target];
            for (others, known) in clusters.extract_if(.., is_same) {
                targets.extend(others);
                ids.extend(known);
            }
            clusters.push((targets, ids));
        }

        if clusters.len() <= 1 {
            return Ok(());
        }
        let selectors =
            clusters.iter().take(5).map(|(targets, _)| selector_for(targets, &clusters));
        let choices = Vec::from_iter(selectors).join(" or ");
        Err(format!("the series are of {} clusters, so select one: {choices}", clusters.len()))
    }
}

/// A selector for the `targets` of one of the `clusters`.
fn selector_for(targets: &[&Target], clusters: &[(Vec<&Target>, BTreeSet<u64>)]) -> String {
    let is_telling = |(name, value): &(&String, &String)| {
        let has_it = |target: &&&Target| target.0.get(*name) == Some(*value);
        let all = clusters.iter().flat_map(|(targets, _)| targets);
        targets.iter().all(|it| has_it(&it)) && all.filter(has_it).count() == targets.len()
    };
    let selector = match targets[0].0.iter().find(is_telling) {
        Some((name, value)) => format!("{name}=\"{value}\""),
        None => {
            let instances = targets.iter().filter_map(|it| it.0.get("instance").cloned());
            format!("instance=~\"{}\"", Vec::from_iter(BTreeSet::from_iter(instances)).join("|"))
        }
    };
    laconic_util::text_file::printable(&selector)
}
