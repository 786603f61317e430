//! Reads the figures that decide which timers suit a member, from its metrics and from its command
//! line.

use laconic_history::{LifetimeMetrics, TimerFlags, Work};
use laconic_raft::Micros;

use crate::metrics::{Metrics, label};
use crate::registry::parse_id;

const SYNCS_METRIC: &str = "etcd_disk_wal_fsync_duration_seconds";
const COMMITS_METRIC: &str = "etcd_disk_backend_commit_duration_seconds";
const ROUND_TRIPS_METRIC: &str = "etcd_network_peer_round_trip_time_seconds";
/// The metric with the time of Go's last garbage collection, which is the only clock on a metrics
/// page.
pub const LAST_GC_METRIC: &str = "go_memstats_last_gc_time_seconds";
/// Go runs a garbage collection at least this often.
const MAX_GC_INTERVAL: Micros = Micros::from_seconds(120);

fn micros(seconds: f64) -> Micros {
    Micros((seconds * 1e6) as u64)
}

/// For how long the member had run when it served `page`, which was at the latest `now`.
fn uptime(page: &Metrics, now: Micros) -> Micros {
    let collected = page.get(LAST_GC_METRIC).filter(|seconds| *seconds > 0.0).map(micros);
    let served = collected.map_or(now, |at| now.clamp(at, at + MAX_GC_INTERVAL));
    page.get("process_start_time_seconds").map_or(Micros(0), |start| served.since(micros(start)))
}

/// The metrics since the start of the member that has served `page`.
pub fn lifetime(page: &Metrics, now: Micros, flags: Option<TimerFlags>) -> LifetimeMetrics {
    let round_trip = |(labels, seconds)| {
        let (_, count) =
            page.series(&format!("{ROUND_TRIPS_METRIC}_count")).find(|it| it.0 == labels)?;
        let samples = Work { count: count as u64, time_us: micros(seconds).0, longest_us: 0 };
        Some((parse_id(label(labels, "To"))?, samples))
    };
    let is_transfer = |labels: &str| {
        label(labels, "grpc_method") == "MoveLeader" && label(labels, "grpc_code") == "OK"
    };
    let transfers = page.series("grpc_server_handled_total").filter(|it| is_transfer(it.0));
    let mut versions = page.series("etcd_server_version").map(|it| label(it.0, "server_version"));
    let count = |name| page.count(name).unwrap_or(0);

    LifetimeMetrics {
        length: uptime(page, now),
        is_learner: count("etcd_server_is_learner") > 0,
        syncs: page.work(SYNCS_METRIC),
        syncs_above: page.counts_above(SYNCS_METRIC),
        commits: page.work(COMMITS_METRIC),
        commits_above: page.counts_above(COMMITS_METRIC),
        round_trips: page
            .series(&format!("{ROUND_TRIPS_METRIC}_sum"))
            .filter_map(round_trip)
            .collect(),
        late_heartbeats: count("etcd_server_heartbeat_send_failures_total"),
        leader_changes: count("etcd_server_leader_changes_seen_total").saturating_sub(1),
        transfers: transfers.map(|(_, count)| count as u64).sum(),
        has_pre_vote_by_default: !versions.any(|version| version.starts_with("3.4.")),
        flags,
    }
}

/// The timers on the command line in the text of `/debug/vars`; `None` if it has none.
pub fn timer_flags(variables: &str) -> Option<TimerFlags> {
    // Each variable has a line of its own. Only one line is parsed, because those of Raft are not
    // always valid JSON.
    let line = variables.lines().find_map(|line| line.strip_prefix("\"cmdline\":"))?;
    let words: Vec<String> = serde_json::from_str(line.trim_end_matches(',')).ok()?;

    let mut flags = TimerFlags::default();
    for (place, word) in words.iter().enumerate().filter(|(_, word)| word.starts_with('-')) {
        let flag = word.trim_start_matches('-');
        let (name, joined) = flag.split_once('=').map_or((flag, None), |it| (it.0, Some(it.1)));
        let value = joined.or(words.get(place + 1).map(String::as_str));
        let millis = value.and_then(|it| it.parse::<u32>().ok());
        let time = millis.map(|millis| Micros::from_millis(millis.into()));
        match name {
            "heartbeat-interval" => flags.heartbeat = time,
            "election-timeout" => flags.timeout = time,
            "pre-vote" => {
                flags.has_pre_vote = Some(joined.is_none_or(|it| it.starts_with(['1', 't', 'T'])));
            }
            _ => {}
        }
    }
    Some(flags)
}

#[test]
fn timers_are_read_in_each_form_of_a_flag() {
    let words =
        r#"["etcd","-heartbeat-interval","50","--pre-vote=false","--election-timeout=700"]"#;
    let line = format!("\"cmdline\": {words},");
    let expected = TimerFlags {
        heartbeat: Some(Micros::from_millis(50)),
        timeout: Some(Micros::from_millis(700)),
        has_pre_vote: Some(false),
    };
    assert_eq!(timer_flags(&format!("{{\n{line}\n\"raft.status\": {{\n")), Some(expected));
    assert_eq!(timer_flags("\"cmdline\": [\"etcd\"]"), Some(TimerFlags::default()));
    assert_eq!(timer_flags("404 page not found"), None);
}
