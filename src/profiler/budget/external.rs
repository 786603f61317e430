//! Adapts a report to a run of our replicas that another simulator has started, such as the
//! course's own.
//!
//! Only the replicas have recorded such a run. What only a simulator can know is unknown: the text
//! says so, and the JSON has `null`.

use serde_json::Value;

use super::blocks::{Block, heading};
use super::figures::drop_impossible_floors;
use super::report::{BudgetReport, RunSummary};

/// The `engine` of such a run.
pub const ENGINE: &str = "external";
/// Its `profile` if the replicas' settings are those of no built-in profile.
pub const OWN_PROFILE: &str = "own";
/// Its `profile` if no replica has left its settings.
pub const UNKNOWN_PROFILE: &str = "unknown";

/// The phases and fates that only a simulator can recognise.
const UNKNOWN_ROWS: [&str; 6] =
    ["partitioned", "dropped", "cut_off", "blocked", "unread_by_simulator", "lost_in_socket"];
/// The stages of a request that only its client can time.
const CLIENT_STAGES: [&str; 2] = ["request", "answered"];

/// Whether another simulator has started the replicas of `run`.
pub fn is_external(run: &RunSummary) -> bool {
    run.engine == ENGINE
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
    let lacks_settings = report.run.profile == UNKNOWN_PROFILE;
    for figure in &mut report.figures {
        // Records have no keys or values, whose size is the floor of the stored bytes.
        if lacks_settings || figure.name == "stored_bytes_per_commit" {
            figure.drop_floor();
        }
    }
    if lacks_settings {
        report.findings.clear();
        report.references.retain(|reference| reference.name == "textbook");
    }
    report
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

/// Sets each unknown figure to `null` in `json`, which is the report of such a run.
pub fn mark_unknown(json: &mut Value) {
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
