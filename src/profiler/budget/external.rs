//! Adapts a report to a run of our replicas that another simulator has started, such as the
//! course's own.
//!
//! Only the replicas have recorded such a run. What only a simulator can know is unknown: the text
//! says so, and the JSON has `null`.

use laconic_model::run_info::{EXTERNAL_ENGINE, OWN_PROFILE, UNKNOWN_PROFILE};
use laconic_util::blocks::{Block, heading};
use serde_json::Value;

use super::figures::drop_impossible_floors;
use super::report::{BudgetReport, Figure, RunSummary};

/// The phases and fates that only a simulator can recognise.
const UNKNOWN_ROWS: [&str; 6] =
    ["partitioned", "dropped", "cut_off", "blocked", "unread_by_simulator", "lost_in_socket"];
/// The stages of a request that only its client can time.
const CLIENT_STAGES: [&str; 2] = ["request", "answered"];

/// Whether another simulator has started the replicas of `run`.
pub fn is_external(run: &RunSummary) -> bool {
    run.engine == EXTERNAL_ENGINE
}

/// Whether the phase or fate of this `name` cannot be recognised in `run`.
pub(super) fn is_unknown(run: &RunSummary, name: &str) -> bool {
    is_external(run) && UNKNOWN_ROWS.contains(&name)
}

/// Removes from `report` what the analysis could only assume.
pub(super) fn report(mut report: BudgetReport) -> BudgetReport {
    report.run.command.clear();
    report.references.retain(|reference| reference.name != "floor_simulator");
    for row in &mut report.latency {
        row.stages.retain(|stage| !CLIENT_STAGES.contains(&stage.stage.as_str()));
    }
    report.story = None;
    // The floors assume that a leader can reach every running follower, but partitions are unknown.
    drop_impossible_floors(&mut report);
    // Records have no keys or values, whose size is the floor of the stored bytes.
    let of_bytes = report.figures.iter_mut().filter(|it| it.name == "stored_bytes_per_commit");
    of_bytes.for_each(Figure::drop_floor);
    if has_gaps(&report.run) {
        keep_only_counts(&mut report);
    }
    report
}

/// Whether `run` is external and lacks some records or metrics. Without a simulator's records, a
/// gap looks like lost messages, unanswered requests, or a time without a leader.
pub fn has_gaps(run: &RunSummary) -> bool {
    is_external(run) && !run.problems.is_empty()
}

/// Removes all that a gap would make wrong, and not just too low.
fn keep_only_counts(report: &mut BudgetReport) {
    for figure in &mut report.figures {
        figure.drop_floor();
        figure.value = None;
        figure.excess.clear();
    }
    for limit in &mut report.limits {
        (limit.spent, limit.exceeded) = (None, false);
    }
    report.references.clear();
    report.findings.clear();
    report.latency.clear();
}

/// The time without a leader, unless a gap may hide a leader.
pub(super) fn leaderless_us(run: &RunSummary) -> Option<u64> {
    (!has_gaps(run)).then_some(run.leaderless_us)
}

/// The run's `profile`, as the object of a sentence.
pub(super) fn profile_in_words(profile: &str) -> String {
    match profile {
        OWN_PROFILE => "a profile of your own".to_owned(),
        UNKNOWN_PROFILE => "unknown settings".to_owned(),
        name => format!("the profile {name}"),
    }
}

/// The part of the report that says what is unknown; empty for other runs.
pub(super) fn unknown(report: &BudgetReport) -> Vec<Block> {
    if !is_external(&report.run) {
        return Vec::new();
    }
    let words = "Only the simulator knows the scenario, the verdict, the latency at the clients, \
                 and whether a loss or a partition kept a message from arriving.";
    vec![heading("Unknown"), Block::Paragraph(words.to_owned())]
}

/// Sets each unknown figure to `null` in `json`, which is the report of this external `run`.
pub fn mark_unknown(run: &RunSummary, json: &mut Value) {
    fn clear(object: &mut Value, keys: &[&str]) {
        for key in keys {
            object[key] = Value::Null;
        }
    }
    fn rows<'a>(json: &'a mut Value, key: &str) -> impl Iterator<Item = &'a mut Value> {
        json[key].as_array_mut().into_iter().flatten()
    }
    let is_unknown = |name: &Value| UNKNOWN_ROWS.iter().any(|unknown| name == unknown);
    clear(&mut json["run"], &["seed", "timing", "drops", "command"]);
    json["run"]["leaderless_us"] = leaderless_us(run).into();
    clear(&mut json["books"], &["counted", "unread", "lost"]);
    for link in rows(json, "links") {
        clear(link, &["counted", "unread", "lost"]);
    }
    for phase in rows(json, "phases").filter(|row| is_unknown(&row["phase"])) {
        clear(phase, &["duration_us", "messages", "by_cause"]);
    }
    for fate in rows(json, "fates").filter(|row| is_unknown(&row["fate"])) {
        clear(fate, &["count", "bytes", "by_cause"]);
    }
}
