//! `laconic postmortem --endpoints`: every change of leader that the members remember.

use std::time::{Duration, SystemTime};

use laconic_store_budget::{Detail, leader_changes};
use laconic_util::words::wrap;
use serde_json::json;

use super::endpoints::find;
use crate::cli::endpoints::Endpoints;
use crate::cli::failure::{ExitStatus, Failure};
use crate::cli::output::{complain, print};

pub fn postmortem(endpoints: &Endpoints, is_json: bool) -> Result<ExitStatus, Failure> {
    let (all, problems) = find(endpoints)?.observe(Detail::Summary, None);
    let changes = leader_changes(&all);
    let leader = all.iter().find(|one| one.is_leader).map(|one| one.name());
    // A missing member is often the reason for asking.
    problems.iter().for_each(complain);
    let mut text = String::new();
    for change in &changes {
        let at = humantime::format_rfc3339_seconds(
            SystemTime::UNIX_EPOCH + Duration::from_micros(change.at_us),
        );
        text += &wrap(&format!("{at} {}", change.words), 80, "", "  ");
    }
    text += &match (&leader, changes.is_empty()) {
        (Some(name), true) => format!("{name} leads, and no member has seen another leader.\n"),
        (Some(name), false) => format!("{name} leads now.\n"),
        (None, _) => "None of the members that answer leads now.\n".to_owned(),
    };
    if is_json {
        text =
            json!({"leader": leader, "changes": changes, "problems": problems}).to_string() + "\n";
    }
    print(&text).map(|()| ExitStatus::Good)
}
