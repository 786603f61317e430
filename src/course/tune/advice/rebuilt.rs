//! A scenario for a run of the course's simulator, which has left only the replicas' records.
//!
//! The scenario has the run's load, crashes and loss. It leaves out the delays of a busy machine on
//! purpose: they add resends, and advice that counts on those would fall below the course's minimum
//! of messages on an idle machine.

use laconic_advice::Quantiles;
use laconic_budget::BudgetReport;
use laconic_budget::report::MessageRow;
use laconic_records::{ClientRequest, Fate};
use laconic_sim::scenario::{EventKind, Scenario, ScenarioError, USUAL_BATCHED_FRACTION};
use serde_json::json;

/// The loss is measured in groups of this many messages.
const GROUP: usize = 50;

/// A scenario like the run that has this `report` and these `requests`.
///
/// # Errors
/// If the run is larger than a scenario can be.
pub fn rebuilt_scenario(
    report: &BudgetReport,
    requests: &[ClientRequest],
) -> Result<Scenario, ScenarioError> {
    let run = &report.run;
    let times = || requests.iter().map(|request| request.invoked_at_us);
    let first_us = times().min().unwrap_or(0);
    let last_us = times().max().unwrap_or(run.duration_us);
    let seconds = |from_us: u64, to_us: u64| to_us.saturating_sub(from_us) as f64 / 1e6;
    let lifetime = seconds(first_us, last_us).round().max(5.0);

    let mut leader = None;
    let mut events = Vec::new();
    for event in &report.events {
        if event.kind == "leader" {
            leader = event.member;
        } else if event.kind == "killed" {
            let has_led = event.member == leader;
            let kind = if has_led { EventKind::KillLeader } else { EventKind::KillNonLeader };
            events.push(json!({ "type": kind.name(), "time": seconds(first_us, event.at_us) }));
        }
    }

    // The course's minimum depends on the configured mix, which is a round number.
    let served = run.puts + run.reads;
    let mix = (10.0 * run.reads as f64 / served.max(1) as f64).round() / 10.0;
    let file = json!({
        "lifetime": lifetime as u64,
        "replicas": run.replicas,
        "requests": served,
        "max_packets": served,
        "mix": mix,
        "start_wait": seconds(0, first_us).min(lifetime),
        "end_wait": seconds(last_us, run.duration_us).min(lifetime),
        "drops": usual_loss(&report.space_time.messages),
        "events": events,
    });

    let mut scenario = Scenario::parse(&run.scenario, &run.scenario, &file.to_string())?;
    scenario.tests.maximum_appends_batched_fraction = USUAL_BATCHED_FRACTION;
    Ok(scenario)
}

/// The share of messages that no living receiver has read. The median ignores short partitions.
fn usual_loss(messages: &[MessageRow]) -> f64 {
    let is_lost = |row: &&MessageRow| Fate::ALL[usize::from(row.fate)] == Fate::UnreadByReceiver;
    let share =
        |group: &[MessageRow; GROUP]| group.iter().filter(is_lost).count() as f64 / GROUP as f64;
    Quantiles::of(messages.as_chunks().0.iter().map(share)).map_or(0.0, |it| it.median)
}
