//! The answer of `laconic doctor`, as a document and as JSON.

use laconic_doctor::{answer, background, overview};
use laconic_util::blocks::{Block, list};
use serde_json::{Value, json};

use crate::document::findings;
use crate::report::Report;

/// The figures of a member of etcd that only its metrics have.
const FIELDS_FROM_METRICS: [&str; 6] = [
    "requests",
    "mean_sync_us",
    "longest_sync_us",
    "bytes_written_per_day",
    "cpu",
    "longest_pause_us",
];

/// The doctor's answer as a document. With `is_full`, it has all tables, and the possible savings.
pub fn doctor(report: &Report, is_full: bool) -> Vec<Block> {
    let diagnosis = &report.diagnosis;
    let mut blocks = answer(diagnosis);
    blocks.extend(background(diagnosis, is_full));
    blocks.extend(list("This diagnosis is incomplete", report.problems.clone()));
    if is_full {
        blocks.extend(list("What could be saved", findings(report)));
        blocks.extend(overview(diagnosis));
    }
    blocks.extend(list("What the doctor could not see", diagnosis.unseen.clone()));
    blocks
}

/// The answer as JSON. A figure that the sources of etcd lack is null.
pub fn doctor_json(report: &Report) -> Value {
    let mut answer = json!(report.diagnosis);
    answer["findings"] = json!(report.findings);
    answer["problems"] = json!(report.problems);
    let rows = &report.diagnosis.member_states;
    for (place, _) in rows.iter().enumerate().filter(|(_, row)| row.lacks_metrics) {
        for name in FIELDS_FROM_METRICS {
            answer["member_states"][place][name] = Value::Null;
        }
    }
    if report.etcd.as_ref().is_some_and(|costs| costs.traffic.is_none()) {
        for name in ["requests", "expired_leases"] {
            answer["verdict"][name] = Value::Null;
        }
        // With only a snapshot, nothing is known about requests, so these counts are null too.
        for name in ["failed", "slow"].into_iter().filter(|_| rows.is_empty()) {
            answer["verdict"][name] = Value::Null;
        }
    }
    answer
}
