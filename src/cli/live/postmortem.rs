//! `laconic postmortem --endpoints`: every incident and change of leader that the members remember.

use std::time::{Duration, SystemTime};

use laconic_doctor::{Diagnosis, answer};
use laconic_history::Period;
use laconic_history::counts::leader_changes;
use laconic_util::words::wrap;
use serde_json::json;

use super::endpoints::find;
use super::source::fetch;
use crate::cli::endpoints::Endpoints;
use crate::cli::failure::{ExitStatus, Failure};
use crate::cli::output::{complain, print};

pub fn postmortem(endpoints: &Endpoints, is_json: bool) -> Result<ExitStatus, Failure> {
    let remote = find(endpoints)?;
    let evidence = fetch(&remote, Period::ALWAYS, remote.storage_counter())?;
    let problems = &evidence.problems;
    let changes =
        leader_changes(&evidence.observations(Period::ALWAYS), |rank| evidence.name_of(rank));
    let diagnosis = Diagnosis::of(&evidence, Period::ALWAYS);
    let mut states = evidence.members.iter().map(|member| &member.state);
    let leader = states.find(|state| state.is_leader).map(|state| state.name());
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
    let shown = laconic_util::terminal::text(&answer(&diagnosis));
    text += &format!("\n{}", anstream::adapter::strip_str(&shown));
    if is_json {
        let answer = json!({
            "leader": leader,
            "changes": changes,
            "verdict": diagnosis.verdict,
            "troubles": diagnosis.troubles,
            "problems": problems,
        });
        text = format!("{answer}\n");
    }
    print(&text).map(|()| ExitStatus::Good)
}
