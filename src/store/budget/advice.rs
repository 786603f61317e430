//! The advice of a report as a profile of `laconic serve`, for `laconic budget --save-profile`.

use laconic_mvcc::control::Goals;
use laconic_raft::Micros;
use laconic_util::words::{time, wrap};
use serde_json::json;

use super::report::Report;

/// The line width of a profile file.
const WIDTH: usize = 100;

/// The cluster's present goals and limits, with the changes that `report` advises.
pub fn advised_profile(report: &Report) -> String {
    let present = report.settings.goals;
    let goals = report.advised_goals();
    let mut text = String::new();
    for paragraph in introduction(report, &goals) {
        text += &wrap(&paragraph, WIDTH, "# ", "# ");
        text += "#\n";
    }
    let mut set = |key: &str, value: Micros, before: Option<Micros>| {
        let was = match before {
            Some(before) if before == value => String::new(),
            Some(before) => format!(" # was {}", time(before.0 as f64)),
            None => " # was left to the flags".to_owned(),
        };
        text += &format!("{key} = {}{was}\n", value.0.div_ceil(1_000));
    };
    if let Some(failover) = goals.failover {
        set("failover_goal_ms", failover, present.failover);
    }
    set("batch_wait_ms", goals.batch_wait, Some(present.batch_wait));
    let before = report.settings.latency_goal;
    let goal = report.replays.as_ref().map_or(before, |it| it.latency_goal);
    set("latency_goal_ms", goal, Some(before));

    let tables = [json!(goals.budget), json!(report.settings.limits)];
    let limits = tables.iter().filter_map(|table| table.as_object()).flatten();
    let stated = limits.filter(|(_, value)| !value.is_null());
    let lines = String::from_iter(stated.map(|(key, value)| format!("{key} = {value}\n")));
    if !lines.is_empty() {
        text += "\n[budget]\n";
        text += &lines;
    }
    text
}

/// The comments at the top: the reason and the price of each change, and what to do with the flags.
fn introduction(report: &Report, goals: &Goals) -> Vec<String> {
    let mut paragraphs = vec!["A profile for `laconic serve`, from `laconic budget`.".to_owned()];
    let about_settings = report.findings.iter().filter(|finding| finding.goals.is_some());
    paragraphs.extend(about_settings.map(|finding| finding.words.clone()));
    let are_timers_pinned = goals.has_pinned_timers();
    let timers = if are_timers_pinned {
        "A profile cannot pin timers, so keep --heartbeat-interval and --election-timeout."
    } else {
        "Also remove --heartbeat-interval and --election-timeout."
    };
    paragraphs.push(format!(
        "Flags override a profile. Remove --failover-goal, --batch-wait and --latency-goal if the \
         members have them. {timers}"
    ));
    paragraphs
}
