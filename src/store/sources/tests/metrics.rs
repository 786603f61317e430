//! Saved pages, and answers of Prometheus's query API.

use laconic_doctor::{Diagnosis, Status, timer_advice};
use laconic_history::{
    ElectionCause, ErrorKind, Etcd, Evidence, Failures, Operation, Period, Slice, TimerFlags,
};
use laconic_raft::Micros;
use laconic_timers::{TimerAdvice, Verdict};
use serde_json::{Value, json};

use super::logs::{accused, diagnose, read};
use crate::figures::Pages;
use crate::metrics::Metrics;
use crate::registry::Registry;
use crate::samples::Samples;
use crate::series::add_series;

const START: u64 = 1_700_000_000;
const HOUR: u64 = 3_600;
const SYNCS: &str = "etcd_disk_wal_fsync_duration_seconds";

/// What has happened to three members in two days. Each time is in seconds from the start.
#[derive(Default)]
struct Story {
    /// When the first member's disk stalled for 3 s. It leads before each stall.
    stalls: Vec<u64>,
    /// When a leader changed.
    elections: Vec<u64>,
    /// When the members restarted, one each minute.
    rollout: Option<u64>,
}

impl Story {
    /// The series of the member `rank` at the time `now`.
    fn page(&self, rank: u64, now: u64) -> Vec<(String, f64)> {
        let restart = self.rollout.map(|at| at + 60 * rank).filter(|at| *at < now);
        let since = restart.unwrap_or(0);
        let count = |times: &[u64]| times.iter().filter(|at| (since..now).contains(at)).count();
        let long = if rank == 0 { count(&self.stalls) as f64 } else { 0.0 };
        let syncs = (now - since + 100) as f64;

        let started_at = restart.map_or(START - 9, |at| START + at);
        let mut page = vec![
            (format!("etcd_server_id{{server_id=\"a{rank}\"}}"), 1.0),
            ("etcd_server_has_leader".into(), 1.0),
            ("etcd_server_proposals_committed_total".into(), 9e6 + now as f64),
            ("etcd_server_is_leader".into(), f64::from(rank == 0)),
            ("etcd_server_leader_changes_seen_total".into(), 1.0 + count(&self.elections) as f64),
            ("process_start_time_seconds".into(), started_at as f64),
            (format!("{SYNCS}_count"), syncs),
            (format!("{SYNCS}_sum"), syncs / 1e3 + 3.0 * long),
        ];
        for bound in ["0.002", "0.512", "1.024", "2.048", "4.096", "8.192", "+Inf"] {
            let longer = if bound.parse::<f64>().unwrap() < 3.0 { long } else { 0.0 };
            page.push((format!("{SYNCS}_bucket{{le=\"{bound}\"}}"), syncs - longer));
        }
        page
    }

    /// The rows of a range query for the members of this `cluster`.
    fn rows(&self, cluster: &str) -> Vec<Value> {
        let mut rows = Vec::new();
        for rank in 0..3 {
            let times = (0..=48 * HOUR).step_by(60);
            let pages = Vec::from_iter(times.map(|now| (START + now, self.page(rank, now))));
            for (place, (series, _)) in pages[0].1.iter().enumerate() {
                let (name, label) = series.split_once('{').unwrap_or((series, ""));
                let mut metric =
                    json!({"__name__": name, "cluster": cluster, "instance": format!("m{rank}")});
                if let Some((key, value)) = label.split_once('=') {
                    metric[key] = value.trim_matches(['"', '}']).into();
                }
                let values = pages.iter().map(|(at, page)| json!([at, page[place].1.to_string()]));
                rows.push(json!({"metric": metric, "values": Vec::from_iter(values)}));
            }
        }
        rows
    }

    fn judged(&self) -> (TimerAdvice, Diagnosis) {
        let evidence = read(answer(self.rows("one"))).unwrap();
        let advice = timer_advice(&evidence, Period::ALWAYS, TimerFlags::default()).unwrap();
        (advice, Diagnosis::of(&evidence, Period::ALWAYS))
    }
}

fn answer(rows: Vec<Value>) -> String {
    let result = Value::from(rows);
    format!(r#"{{"status":"success","data":{{"resultType":"matrix","result":{result}}}}}"#)
}

fn hours(all: &[u64]) -> Vec<u64> {
    all.iter().map(|hour| hour * HOUR + 30).collect()
}

/// The page of a member that has seen these elections in two days.
fn page_after(elections: Vec<u64>) -> String {
    let page = Story { elections, ..Story::default() }.page(0, 48 * HOUR);
    let now = format!("go_memstats_last_gc_time_seconds {}\n", START + 48 * HOUR);
    let lines = page.iter().map(|(series, value)| format!("{series} {value}\n"));
    lines.chain([now]).collect()
}

fn causes(advice: &TimerAdvice) -> Vec<ElectionCause> {
    advice.measured.history.iter().map(|election| election.cause).collect()
}

#[test]
fn stalls_before_and_after_a_rollout_are_told_from_it() {
    let (stalls, elections) = (hours(&[5, 10, 30]), hours(&[5, 10, 20, 30]));
    let (advice, diagnosis) = Story { stalls, elections, rollout: Some(20 * HOUR + 20) }.judged();

    let [stall, rollout] = [ElectionCause::DiskStall, ElectionCause::Rollout];
    assert_eq!(causes(&advice), [stall, stall, rollout, stall]);
    assert_eq!((advice.verdict, advice.present.elections), (Verdict::Lengthen, Some(3.0)));
    assert!(accused(&diagnosis).iter().all(|it| it.ends_with("disk m0")), "{diagnosis:?}");
    assert_eq!(diagnosis.verdict.status, Status::Warning);
}

#[test]
fn a_rollout_alone_is_healthy_and_adds_no_entries() {
    let story = Story { elections: hours(&[20]), rollout: Some(20 * HOUR + 20), stalls: vec![] };
    let (advice, diagnosis) = story.judged();
    assert_eq!((advice.verdict, diagnosis.verdict.status), (Verdict::Keep, Status::Healthy));

    let evidence = read(answer(story.rows("one"))).unwrap();
    assert_eq!(evidence.etcd.unwrap().totals[&0].entries, 48 * HOUR);
}

#[test]
fn elections_that_nothing_explains_get_no_forecast() {
    let (advice, diagnosis) =
        Story { elections: hours(&[1, 9, 17, 40]), ..Story::default() }.judged();
    let forecasts = Vec::from_iter(advice.curve.iter().filter_map(|it| it.elections));
    assert_eq!((advice.verdict, forecasts), (Verdict::Unknown, vec![4.0]));
    assert_eq!(diagnosis.verdict.status, Status::Warning);
}

#[test]
fn the_series_of_two_clusters_are_not_mixed() {
    let rows = [Story::default().rows("one"), Story::default().rows("two")].concat();
    let text = answer(rows).replacen("\"a0\"", "\"b0\"", 1).replacen("\"a1\"", "\"b1\"", 1);
    let refusal = read(text.replacen("\"a2\"", "\"b2\"", 1)).unwrap_err();
    let names_both = refusal.contains("cluster=\"one\"") && refusal.contains("cluster=\"two\"");
    assert!(names_both, "{refusal}");
}

#[test]
fn a_federated_page_has_one_member_for_each_instance() {
    let story = Story { stalls: hours(&[1, 2]), elections: hours(&[1, 2]), rollout: None };
    let mut lines = Vec::new();
    for rank in 0..3 {
        for (series, value) in story.page(rank, 48 * HOUR) {
            let (name, labels) = series.split_once('{').unwrap_or((&series, "}"));
            let at_ms = (START + 48 * HOUR) * 1_000;
            lines.push(format!("{name}{{instance=\"m{rank}\",{labels} {value} {at_ms}\n"));
        }
    }
    lines.sort();

    let evidence = read(lines.concat()).unwrap();
    let advice = timer_advice(&evidence, Period::ALWAYS, TimerFlags::default()).unwrap();
    assert_eq!((advice.measured.voters, advice.measured.elections), (3, 2));
    assert!(advice.reason().contains("at m0"), "{}", advice.reason());
}

#[test]
fn the_counters_of_one_page_show_hundreds_of_elections() {
    let status = |elections| diagnose(page_after(elections)).verdict.status;
    assert_eq!(status((1..=612).collect()), Status::Warning);
    assert_eq!(status(vec![1, 2]), Status::Healthy);
}

/// A row of the member `rank`, scraped each 15 s up to `end`, with the `value` at each second.
fn row(rank: u64, end: u64, mut metric: Value, value: impl Fn(u64) -> u64) -> Value {
    metric["instance"] = format!("m{rank}").into();
    let values = (0..=end).step_by(15).map(|now| json!([START + now, value(now).to_string()]));
    json!({"metric": metric, "values": Vec::from_iter(values)})
}

/// The fewest rows that show the member `rank` to be well.
fn calm_rows(rank: u64, end: u64) -> Vec<Value> {
    let id = json!({"__name__": "etcd_server_id", "server_id": format!("a{rank}")});
    vec![
        row(rank, end, json!({"__name__": "etcd_server_leader_changes_seen_total"}), |_| 1),
        row(rank, end, id, |_| 1),
        row(rank, end, json!({"__name__": "etcd_server_has_leader"}), |_| 1),
        row(rank, end, json!({"__name__": format!("{SYNCS}_count")}), |now| now + 1),
        row(rank, end, json!({"__name__": format!("{SYNCS}_sum")}), |_| 0),
    ]
}

#[test]
fn a_failed_read_counts_once_however_many_sources_show_it() {
    let labels = r#"grpc_code="Unavailable",grpc_method="Range",grpc_type="unary""#;
    let page = Metrics::parse(&format!("grpc_server_handled_total{{{labels}}} 3"));
    let (kind, who) = (ErrorKind::Unavailable, Etcd::OWN_CLIENT.to_owned());
    let own = Failures { kind, who, operation: Operation::Range, count: 1, ..Failures::default() };
    let mut slice = Slice { errors: vec![own], ..Slice::default() };
    let pages = Pages { current: &page, increase: &page, has_stalled: false };
    pages.fill(&mut slice, 1, &mut Registry::default());
    assert_eq!((slice.total.failed, slice.failed_requests()), (2, 3));
}

#[test]
fn the_series_of_one_metric_cannot_show_health() {
    let size = row(0, HOUR, json!({"__name__": "etcd_mvcc_db_total_size_in_bytes"}), |_| 1_000);
    assert_eq!(diagnose(answer(vec![size])).verdict.status, Status::Unknown);
    assert_eq!(diagnose(answer(calm_rows(0, HOUR))).verdict.status, Status::Healthy);
}

#[test]
fn a_cluster_that_is_no_longer_scraped_or_refuses_the_doctor_is_not_healthy() {
    let verdict = |unscraped: u64, has_failed_sample| {
        let (mut samples, mut evidence) = (Samples::default(), Evidence::default());
        samples.take_answer(serde_json::from_str(&answer(calm_rows(0, HOUR))).unwrap(), "");
        evidence.etcd.get_or_insert_default().has_failed_sample = has_failed_sample;
        let until = Micros::from_seconds(START + HOUR + unscraped);
        add_series(&mut evidence, samples.histories, Some(until)).unwrap();
        Diagnosis::of(&evidence, Period::ALWAYS).verdict
    };
    assert_eq!(verdict(60, false).status, Status::Healthy);
    assert_eq!(verdict(60, true).status, Status::Unknown);

    let silent = verdict(HOUR, false);
    assert_eq!(silent.status, Status::Unknown);
    assert!(silent.words.contains("No member was scraped"), "{}", silent.words);
}

#[test]
fn a_peer_that_may_have_been_removed_is_no_warning() {
    let judged = |more: &str| {
        let page = Story::default().page(0, HOUR);
        let lines = page.iter().map(|(series, value)| format!("{series} {value}\n"));
        let peers = [("a1", 1), ("a2", 1), ("b1", 0), ("b2", 0)].map(|(id, active)| {
            format!("etcd_network_active_peers{{Local=\"a0\",Remote=\"{id}\"}} {active}\n")
        });
        diagnose(lines.chain(peers).collect::<String>() + more)
    };
    let old = judged("");
    assert_eq!(old.verdict.status, Status::Healthy);
    assert!(old.unseen.iter().any(|line| line.contains("b1 and b2")), "{:?}", old.unseen);

    let new = judged("etcd_network_known_peers{Local=\"a0\",Remote=\"b1\"} 1\n");
    assert_eq!(accused(&new), ["peer_unreachable b1"]);
}

#[test]
fn a_member_that_is_down_now_is_found_between_frequent_scrapes() {
    let accused_after = |down_at: u64, marks_removals: bool| {
        let mut rows = if down_at > 0 { calm_rows(2, down_at) } else { Vec::new() };
        for rank in 0..2 {
            let link = |name| json!({"__name__": name, "Remote": "a2"});
            let is_active = |now| u64::from(now < down_at);
            rows.extend(calm_rows(rank, HOUR));
            rows.push(row(rank, HOUR, link("etcd_network_active_peers"), is_active));
            let known = row(rank, HOUR, link("etcd_network_known_peers"), |_| 1);
            rows.extend(marks_removals.then_some(known));
        }
        accused(&diagnose(answer(rows)))
    };
    assert_eq!(accused_after(HOUR / 2, true), ["missing_member m2"]);
    assert_eq!(accused_after(HOUR / 2, false), ["missing_member m2"]);
    assert_eq!(accused_after(0, true), ["peer_unreachable a2"]);
    // It may just be restarting.
    assert_eq!(accused_after(HOUR - 30, true), [""; 0]);
}

#[test]
fn a_member_that_counts_an_election_late_does_not_give_it_its_time() {
    for late in 0..3 {
        let mut rows = Vec::new();
        for rank in 0..3 {
            let seen_at = HOUR + if rank == late { 20 } else { 5 };
            let name = json!({"__name__": "etcd_server_leader_changes_seen_total"});
            rows.extend(calm_rows(rank, 2 * HOUR).split_off(1));
            rows.push(row(rank, 2 * HOUR, name, |now| 1 + u64::from(now > seen_at)));
        }

        let elections = read(answer(rows)).unwrap().etcd.unwrap().elections;
        let ends = Vec::from_iter(elections.iter().map(|it| it.period.until));
        assert_eq!(ends, [Micros::from_seconds(START + HOUR + 15)]);
    }
}

/// The causes of `count` elections that the others see 2 s after the member `restarted` is back.
fn causes_after_restart(restarted: u64, count: u64) -> Vec<ElectionCause> {
    let (end, started) = (2 * HOUR, HOUR + 13);
    let start = json!({"__name__": "process_start_time_seconds"});
    let mut rows = calm_rows(restarted, end);
    rows.push(row(restarted, end, start, |now| START + if now < started { 0 } else { started }));
    let leads = json!({"__name__": "etcd_server_is_leader"});
    rows.push(row(0, end, leads, |now| u64::from(now < started)));
    for rank in (0..3).filter(|rank| *rank != restarted) {
        let name = json!({"__name__": "etcd_server_leader_changes_seen_total"});
        rows.extend(calm_rows(rank, end).split_off(1));
        rows.push(row(rank, end, name, |now| 1 + count * u64::from(now > started + 2)));
    }
    read(answer(rows)).unwrap().etcd.unwrap().elections.iter().map(|it| it.cause).collect()
}

#[test]
fn only_the_leaders_restart_explains_an_election_that_ends_after_it() {
    assert_eq!(causes_after_restart(0, 1), [ElectionCause::Restart]);
    assert_eq!(causes_after_restart(2, 2), [ElectionCause::Unknown; 2]);
}

#[test]
fn a_member_that_was_missed_for_hours_is_a_warning_after_its_return() {
    let accused_after = |absence: u64, is_missed: bool| {
        let (end, away) = (6 * HOUR, HOUR..HOUR + absence);
        let start = json!({"__name__": "process_start_time_seconds"});
        let mut rows = calm_rows(2, end);
        rows.push(row(2, end, start, |now| START + if now < away.end { 0 } else { away.end - 1 }));
        for row in &mut rows {
            let is_there = |point: &Value| !away.contains(&(point[0].as_u64().unwrap() - START));
            row["values"].as_array_mut().unwrap().retain(is_there);
        }
        for rank in 0..2 {
            let link = json!({"__name__": "etcd_network_active_peers", "Remote": "a2"});
            rows.extend(calm_rows(rank, end));
            rows.push(row(rank, end, link, |now| u64::from(!is_missed || !away.contains(&now))));
        }
        accused(&diagnose(answer(rows)))
    };
    assert_eq!(accused_after(3 * HOUR, true), ["restart m2"]);
    // A reboot, and a target that Prometheus could not reach.
    assert_eq!([accused_after(600, true), accused_after(3 * HOUR, false)], [[""; 0]; 2]);
}

#[test]
fn a_level_that_only_the_last_pages_have_has_not_risen() {
    let mut rows = calm_rows(0, HOUR);
    for name in ["process_open_fds", "etcd_debugging_mvcc_watcher_total"] {
        let mut level = row(0, HOUR, json!({"__name__": name}), |_| 1_500);
        level["values"].as_array_mut().unwrap().drain(..220);
        rows.push(level);
    }
    let changes = diagnose(answer(rows)).changes;
    assert!(changes.is_empty(), "{changes:?}");
}

#[test]
fn countless_elections_are_counted_but_not_all_dated() {
    let mut rows = Vec::new();
    for rank in 0..3 {
        let mut own = calm_rows(rank, 600);
        own[0] = row(rank, 600, own[0]["metric"].clone(), |now| 1 + 10 * now);
        rows.extend(own);
    }
    let evidence = read(answer(rows)).unwrap();
    let etcd = evidence.etcd.as_ref().unwrap();
    assert_eq!((etcd.elections.len(), etcd.undated_elections), (2_000, 4_000));

    let advice = timer_advice(&evidence, Period::ALWAYS, TimerFlags::default()).unwrap();
    assert_eq!(advice.measured.elections, 6_000);
}

#[test]
fn past_elections_are_only_a_note_in_a_live_sample() {
    let mut evidence = read(page_after((1..=612).collect())).unwrap();
    evidence.etcd.as_mut().unwrap().sampled = Some(evidence.period());

    let diagnosis = Diagnosis::of(&evidence, Period::ALWAYS);
    assert_eq!((diagnosis.verdict.status, diagnosis.troubles.len()), (Status::Healthy, 1));
}
