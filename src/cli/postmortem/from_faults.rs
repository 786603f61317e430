//! The postmortem of a virtual run in which no replica crashed, but which had other faults.

use std::path::Path;

use laconic_budget::outages;
use laconic_budget::outages::event_of;
use laconic_model::faults::AppliedFault;
use laconic_model::run_info::read_run;
use laconic_raft::Member;
use laconic_records::archive::read_history;
use laconic_util::blocks::{Block, heading};
use laconic_util::terminal::text;
use laconic_util::words::moment;
use serde_json::json;

use crate::cli::budget::analyse;
use crate::cli::failure::{ExitStatus, Failure};
use crate::cli::output::{print, print_styled};

/// Explains the faults of the run in `directory`. Returns `None` if it is not such a run.
pub(super) fn explain(directory: &Path, as_json: bool) -> Result<Option<ExitStatus>, Failure> {
    let faults = read_run(directory).map(|run| AppliedFault::all_of(&run)).unwrap_or_default();
    let Some(last) = faults.last().map(event_of) else {
        return Ok(None);
    };
    let report = analyse(directory)?;
    if report.events.iter().any(|event| matches!(event.kind, "killed" | "ended")) {
        return Ok(None);
    }

    if as_json {
        let replica = last.member.map(|rank| Member(rank).to_string());
        let failure = json!({ "replica": replica, "at_us": last.at_us, "kind": last.kind });
        print(&format!("{}\n", json!({ "failure": failure, "events": report.events })))?;
    } else {
        let words = format!("No replica crashed. At {}, {}.", moment(last.at_us), last.text);
        let mut blocks = vec![heading("The last fault"), Block::Paragraph(words)];
        // The analysis has already reported a history that cannot be read.
        blocks.extend(outages::document(&report, &read_history(directory).unwrap_or_default()));
        print_styled(&text(&blocks))?;
    }
    Ok(Some(if report.run.problems.is_empty() { ExitStatus::Good } else { ExitStatus::BadInput }))
}
