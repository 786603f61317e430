//! Reads etcd's page `/metrics`, and compares two of them.

use std::collections::BTreeMap;
use std::sync::Arc;

use laconic_history::Work;
use laconic_instruments::metrics::exposition::{self, Series};
use laconic_raft::Micros;

use crate::registry::parse_id;

pub const MEMBER_ID: &str = "etcd_server_id";
pub const START_TIME: &str = "process_start_time_seconds";
pub const HAS_LEADER: &str = "etcd_server_has_leader";
pub const COMMIT_INDEX: &str = "etcd_server_proposals_committed_total";
pub const LOG_BYTES: &str = "etcd_disk_wal_write_bytes_total";
pub const PEER_BYTES: &str = "etcd_network_peer_sent_bytes_total";
pub const SYNCS: &str = "etcd_disk_wal_fsync_duration_seconds";
pub const COMMITS: &str = "etcd_disk_backend_commit_duration_seconds";
pub const ACTIVE_PEERS: &str = "etcd_network_active_peers";
pub const KNOWN_PEERS: &str = "etcd_network_known_peers";

/// The values on one page, in the order of their series. The pages of a history share those.
#[derive(Clone, Default)]
pub struct Metrics(Vec<(Arc<Series>, f64)>);

/// The value of the label `name` in `labels`; empty if there is none.
pub fn label<'a>(labels: &'a str, name: &str) -> &'a str {
    exposition::label(labels, name).unwrap_or_default()
}

pub fn micros(seconds: f64) -> Micros {
    Micros((seconds * 1e6) as u64)
}

impl Metrics {
    /// The values in the text of a `page`.
    pub fn parse(page: &str) -> Metrics {
        // Counters of gRPC with the value 0 are skipped. Most lines count errors that a method
        // never had.
        let lines = page.lines().filter(|it| !(it.starts_with("grpc_") && it.ends_with(" 0")));
        let mut metrics = Metrics::default();
        for (series, value) in lines.flat_map(exposition::samples) {
            metrics.set(series.into(), value);
        }
        metrics
    }

    fn place_of(&self, series: &Series) -> Result<usize, usize> {
        // Series mostly come in order.
        match self.0.last() {
            Some((last, _)) if **last >= *series => {
                self.0.binary_search_by(|it| (*it.0).cmp(series))
            }
            _ => Err(self.0.len()),
        }
    }

    pub fn has(&self, series: &Series) -> bool {
        self.place_of(series).is_ok()
    }

    /// Whether the page is that of etcd's server, and not of any other process.
    pub fn is_of_server(&self) -> bool {
        self.0.iter().any(|(series, _)| series.name.starts_with("etcd_"))
    }

    pub fn len(&self) -> usize {
        self.0.len()
    }

    /// Sets the value of `series`, unless that is no number.
    pub fn set(&mut self, series: Arc<Series>, value: f64) {
        match self.place_of(&series) {
            _ if !value.is_finite() => {}
            Ok(place) => self.0[place].1 = value,
            Err(place) => self.0.insert(place, (series, value)),
        }
    }

    /// Adds the values of `other`.
    pub fn add(&mut self, other: &Metrics) {
        for (series, value) in &other.0 {
            match self.place_of(series) {
                Ok(place) => self.0[place].1 += value,
                Err(place) => self.0.insert(place, (series.clone(), *value)),
            }
        }
    }

    /// The labels and the value of each series of `name`.
    pub fn series(&self, name: &str) -> impl Iterator<Item = (&str, f64)> + use<'_> {
        let rest = &self.0[self.0.partition_point(|(it, _)| it.name.as_str() < name)..];
        let own = &rest[..rest.iter().take_while(|(it, _)| it.name == name).count()];
        own.iter().map(|(series, value)| (series.labels.as_str(), *value))
    }

    /// The ID of the other member in each series of `name`, with the series' value.
    pub fn by_peer(&self, name: &str) -> impl Iterator<Item = (u64, f64)> + use<'_> {
        let peer = |labels| parse_id(label(labels, "Remote")).or(parse_id(label(labels, "To")));
        self.series(name).filter_map(move |(labels, value)| Some((peer(labels)?, value)))
    }

    /// Whether the member with this `id` has been removed. Its series stay until a restart.
    pub fn is_removed(&self, id: u64) -> bool {
        self.get(KNOWN_PEERS).is_some() && !self.by_peer(KNOWN_PEERS).any(|it| it == (id, 1.0))
    }

    /// When the member's process has started.
    pub fn start_time(&self) -> Option<Micros> {
        self.get(START_TIME).map(micros)
    }

    /// The changes of leader that the member has seen. etcd also counts its first leader.
    pub fn leader_changes(&self) -> Option<u64> {
        Some(self.count("etcd_server_leader_changes_seen_total")?.saturating_sub(1))
    }

    /// How often a client has made the member transfer its leadership.
    pub fn transfers(&self) -> u64 {
        let is_transfer = |labels: &str| {
            label(labels, "grpc_method") == "MoveLeader" && label(labels, "grpc_code") == "OK"
        };
        let calls = self.series("grpc_server_handled_total").filter(|it| is_transfer(it.0));
        calls.map(|(_, count)| count).sum::<f64>() as u64
    }

    /// The proposals and linearizable reads that have failed.
    pub fn failed_requests(&self) -> u64 {
        let names = ["etcd_server_proposals_failed_total", "etcd_server_read_indexes_failed_total"];
        names.iter().filter_map(|name| self.get(name)).sum::<f64>() as u64
    }

    /// Whether the member runs one of these `versions`, such as `3.4.`.
    pub fn is_of_version(&self, versions: &[&str]) -> bool {
        let mut own = self.series("etcd_server_version").map(|it| label(it.0, "server_version"));
        own.any(|own| versions.iter().any(|version| own.starts_with(version)))
    }

    /// The sum of all series of `name`; `None` if this version of etcd lacks it.
    pub fn get(&self, name: &str) -> Option<f64> {
        self.series(name).map(|(_, value)| value).reduce(|sum, value| sum + value)
    }

    /// Like [`Metrics::get`], as a whole number.
    pub fn count(&self, name: &str) -> Option<u64> {
        self.get(name).map(|value| value as u64)
    }

    /// The ID of the member whose page this is.
    pub fn member_id(&self) -> Option<u64> {
        self.series(MEMBER_ID).find_map(|(labels, _)| parse_id(label(labels, "server_id")))
    }

    /// The values with which the next process begins. Only the commit index outlives a restart.
    pub fn after_restart(&self) -> Metrics {
        Metrics(self.0.iter().filter(|(series, _)| series.name == COMMIT_INDEX).cloned().collect())
    }

    /// By how much each value has risen since `before`.
    pub fn since(&self, before: &Metrics) -> Metrics {
        let mut rises = self.clone();
        for (series, value) in &mut rises.0 {
            if let Ok(place) = before.place_of(series) {
                *value = (*value - before.0[place].1).max(0.0);
            }
        }
        rises
    }

    /// The bound in microseconds and the cumulative count of each bucket of the histogram `name`
    /// whose labels satisfy `fits`, in order.
    pub fn buckets(&self, name: &str, fits: impl Fn(&str) -> bool) -> Vec<(u64, u64)> {
        let bucket = |(labels, count)| {
            let seconds: f64 = label(labels, "le").parse().ok().filter(|_| fits(labels))?;
            Some(((seconds * 1e6).round() as u64, count as u64))
        };
        let mut buckets = Vec::from_iter(self.series(&format!("{name}_bucket")).filter_map(bucket));
        buckets.sort_unstable();
        buckets
    }

    /// How many jobs in the histogram `name` took longer than each bound, and up to the next one.
    /// The bounds are in microseconds, and those without a job are left out.
    pub fn counts_above(&self, name: &str) -> BTreeMap<u64, u64> {
        let buckets = self.buckets(name, |_| true);
        let filled = buckets.windows(2).filter(|pair| pair[1].1 > pair[0].1);
        filled.map(|pair| (pair[0].0, pair[1].1 - pair[0].1)).collect()
    }

    /// The jobs in the histogram `name` that took longer than `bound_us`. Each counts with the
    /// lower bound of its bucket.
    pub fn work_above(&self, name: &str, bound_us: u64) -> Work {
        let mut work = Work::default();
        for (longest_us, count) in self.counts_above(name).split_off(&bound_us) {
            work.merge(&Work { count, time_us: count.saturating_mul(longest_us), longest_us });
        }
        work
    }

    /// The jobs in a histogram of seconds. The time of the longest job is only a lower bound, and
    /// so is that of all jobs if the page has only the buckets.
    pub fn work(&self, name: &str) -> Work {
        let least = self.work_above(name, 0);
        let in_buckets = || self.series(&format!("{name}_bucket")).map(|it| it.1 as u64).max();
        let count = self.count(&format!("{name}_count")).or_else(in_buckets).unwrap_or(0);
        let time_us = self.get(&format!("{name}_sum")).map_or(least.time_us, |sum| micros(sum).0);
        let longest_us = least.longest_us.max(time_us.checked_div(count).unwrap_or(0));
        Work { count, time_us, longest_us }
    }
}

#[test]
fn a_histogram_gives_the_work_between_two_pages() {
    let page = |fast: u64, all: u64, sum: f64| {
        Metrics::parse(&format!(
            "# TYPE s histogram\ns_bucket{{le=\"0.256\"}} {fast}\ns_bucket{{le=\"+Inf\"}} {all}\n\
             s_bucket{{le=\"0.002\"}} {fast}\ns_sum {sum:e}\r\n\
             s_count {all} 1700000000\nnan NaN\n{{"
        ))
    };
    let rise = page(19, 20, 1.5).since(&page(10, 10, 1.0));
    assert_eq!(rise.work("s"), Work { count: 10, time_us: 500_000, longest_us: 256_000 });
    assert_eq!((rise.get("nan"), rise.get("missing")), (None, None));
}
