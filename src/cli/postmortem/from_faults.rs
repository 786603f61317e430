//! The postmortem of a saved run in which no replica crashed, but which had other faults, further
//! elections or wrong answers.

use std::path::Path;

use laconic_budget::report::EventRow;
use laconic_budget::{BudgetReport, outages};
use laconic_model::run_info::read_run;
use laconic_raft::Member;
use laconic_records::archive::{Program, read_history};
use laconic_util::blocks::{Block, heading};
use laconic_util::terminal::text;
use laconic_util::words::{failed_check, moment};
use serde::Deserialize;
use serde_json::{Value, json};

use crate::cli::budget::analyse;
use crate::cli::failure::{ExitStatus, Failure};
use crate::cli::output::{print, print_styled};

/// What went wrong for the clients of the run with this `run.json`: its failed checks, and the
/// problems of another program that can fail a run.
pub(super) fn wrong_answers(run: &Value) -> Vec<Block> {
    let checks = run["outcome"]["checks"].as_array().into_iter().flatten();
    let failed = checks.filter(|check| check["passed"] == false);
    let names = failed.filter_map(|check| check["name"].as_str());
    let mut items = Vec::from_iter(names.map(|name| format!("Failed: {}.", failed_check(name))));

    let program = Program::deserialize(&run["program"]).unwrap_or_default();
    let symptoms = program.symptoms.iter().filter(|symptom| symptom.disease.explains_failure());
    items.extend(symptoms.map(|symptom| format!("{} {}", symptom.what, symptom.example.join(" "))));
    if items.is_empty() { Vec::new() } else { vec![heading("What went wrong"), Block::List(items)] }
}

/// The last fault of the run. Without a fault, it is the last election that replaced a leader.
fn last_trouble(report: &BudgetReport) -> Option<&EventRow> {
    let is_fault = |event: &&EventRow| matches!(event.kind, "paused" | "fault" | "partitioned");
    let elections = report.events.iter().filter(|event| event.kind == "leader");
    report.events.iter().rfind(is_fault).or(elections.skip(1).last())
}

/// Explains the run in `directory`. Returns `None` if it is not such a run.
pub(super) fn explain(directory: &Path, as_json: bool) -> Result<Option<ExitStatus>, Failure> {
    let run = read_run(directory).unwrap_or_default();
    // Only a simulator lists the replicas that have ended.
    let has_no_kills = run["outcome"]["ends"].as_array().is_some_and(Vec::is_empty);
    if !has_no_kills {
        return Ok(None);
    }
    let report = analyse(directory)?;
    let has_restarts = report.events.iter().any(|event| matches!(event.kind, "killed" | "ended"));
    let (last, wrong) = (last_trouble(&report), wrong_answers(&run));
    if has_restarts || (last.is_none() && wrong.is_empty()) {
        return Ok(None);
    }

    if as_json {
        let failure = last.map(|last| {
            let replica = last.member.map(|rank| Member(rank).to_string());
            json!({ "replica": replica, "at_us": last.at_us, "kind": last.kind })
        });
        print(&format!("{}\n", json!({ "failure": failure, "events": report.events })))?;
    } else {
        let last = last.map(|last| format!(" At {}, {}.", moment(last.at_us), last.text));
        let words = format!("No replica crashed.{}", last.unwrap_or_default());
        let mut blocks = vec![heading("The last fault"), Block::Paragraph(words)];
        blocks.extend(wrong);
        // The analysis has already reported a history that cannot be read.
        blocks.extend(outages::document(&report, &read_history(directory).unwrap_or_default()));
        print_styled(&text(&blocks))?;
    }
    Ok(Some(if report.run.problems.is_empty() { ExitStatus::Good } else { ExitStatus::BadInput }))
}
