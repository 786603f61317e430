//! The elections and faults of a run, the cause of each election, and the time without service.

use laconic_model::faults::AppliedFault;
use laconic_raft::{Deposed, Event, MemberSet};
use laconic_records::{AnswerKind, ClientRequest, Fact, Record};
use laconic_util::blocks::{Block, heading};
use laconic_util::words::{counted, moment, time};

use super::report::{BudgetReport, EventRow, FindingVerdict};

/// The kinds of the events of faults: a pause, and any other fault.
const PAUSED: &str = "paused";
const FAULT: &str = "fault";
/// A wait is an outage if it is longer than this, and than [`MIN_OUTAGE_MEDIANS`] usual requests.
const MIN_OUTAGE_US: u64 = 100_000;
const MIN_OUTAGE_MEDIANS: u64 = 4;

/// `fault` as an event of a report.
pub fn event_of(fault: &AppliedFault) -> EventRow {
    let kind = if fault.is_pause() { PAUSED } else { FAULT };
    EventRow { at_us: fault.at_us, kind, member: fault.replica, text: fault.words() }
}

/// The election or fault that `record` shows, if it shows one.
pub(super) fn event_in(record: &Record) -> Option<EventRow> {
    let source = record.source;
    let (kind, member, text) = match record.fact {
        Fact::State(Event::BecameLeader { term, .. }) => {
            ("leader", Some(source), format!("{source} leads term {term}"))
        }
        Fact::State(Event::SteppedDown { term, reason: Deposed::Silent }) => {
            ("silent", Some(source), format!("{source} fell silent; it led term {term}"))
        }
        Fact::State(Event::SteppedDown { term, reason }) => {
            let text = format!("{source} stepped down in term {term} ({})", reason.name());
            ("stepped_down", Some(source), text)
        }
        Fact::Retuned { .. } => ("retuned", None, "the replicas were retuned".to_owned()),
        Fact::Began { life: 2.., .. } => ("began", Some(source), format!("{source} restarted")),
        Fact::Killed { member, by_itself: false } => {
            ("killed", Some(member), format!("{member} was killed"))
        }
        Fact::Killed { member, .. } => ("ended", Some(member), format!("{member} exited")),
        Fact::Partitioned { majority: MemberSet::EMPTY } => {
            ("healed", None, "the partition ended".to_owned())
        }
        Fact::Partitioned { majority } => {
            let side: Vec<String> = majority.iter().map(|member| member.to_string()).collect();
            ("partitioned", None, format!("{} cut off from the others", side.join(" ")))
        }
        _ => return None,
    };
    Some(EventRow { at_us: record.at.0, kind, member: member.map(|member| member.0), text })
}

/// Each election but the first, with the latest fault that hit the old leader or the network.
fn elections(events: &[EventRow]) -> Vec<(&EventRow, Option<&EventRow>)> {
    let mut elections = Vec::new();
    let mut leader = None;
    let mut of_leader = None;
    let mut of_network = None;
    for event in events {
        match event.kind {
            "leader" => {
                if leader.is_some() {
                    elections.push((event, of_leader.or(of_network)));
                }
                leader = event.member;
                of_leader = None;
                of_network = None;
            }
            "partitioned" | "healed" | FAULT if event.member.is_none() => of_network = Some(event),
            "killed" | "ended" | PAUSED | FAULT if event.member == leader => {
                of_leader = Some(event)
            }
            _ => {}
        }
    }
    elections
}

/// The total time in which a request was waiting and no client got an `ok`, in microseconds.
fn without_service_us(report: &BudgetReport, requests: &[ClientRequest]) -> u64 {
    let served = requests.iter().filter(|request| request.answer == Some(AnswerKind::Ok));
    let mut answers = Vec::from_iter(served.filter_map(|request| request.answered_at_us));
    answers.push(report.run.duration_us);
    answers.sort_unstable();
    let mut asked = Vec::from_iter(requests.iter().map(|request| request.invoked_at_us));
    asked.sort_unstable();

    let median_us = report.latency.first().map_or(0, |row| row.total.p50_us);
    let least_us = MIN_OUTAGE_US.max(median_us.saturating_mul(MIN_OUTAGE_MEDIANS));
    let mut total_us = 0;
    let mut previous = 0;
    for answer in answers {
        let next_request = asked.get(asked.partition_point(|at| *at < previous));
        let wait_us = next_request.map_or(0, |at| answer.saturating_sub(*at));
        if wait_us > least_us {
            total_us += wait_us;
        }
        previous = answer;
    }
    total_us
}

/// Adds the elections that pauses have caused to the finding about needless elections.
pub(super) fn note_pauses(report: &mut BudgetReport, requests: &[ClientRequest]) {
    let causes = elections(&report.events).into_iter().filter_map(|(_, cause)| cause);
    let caused = causes.filter(|cause| cause.kind == PAUSED).count() as u64;
    if caused == 0 {
        return;
    }

    let value = without_service_us(report, requests) as f64;
    for finding in report.findings.iter_mut().filter(|it| it.name == "disrupted_leaders") {
        let summary = format!(
            "Pauses of the leader caused {}. Clients were without service for {}.",
            counted(caused, "election", "elections"),
            time(value)
        );
        *finding = std::mem::take(finding).number("without service", value, "µs");
        if finding.changes.is_empty() {
            let advice = "Shorten the pauses, or make the election timeout longer than they are.";
            finding.advice = Some(advice.to_owned());
        }
        if finding.verdict == FindingVerdict::Found {
            finding.summary += &format!(" {summary}");
        } else {
            finding.verdict = FindingVerdict::Found;
            finding.title = "A paused leader is replaced";
            finding.summary = summary;
        }
    }
}

/// The part of a report about outages; empty if the run had none, and only one election.
pub fn document(report: &BudgetReport, requests: &[ClientRequest]) -> Vec<Block> {
    let item = |(election, cause): (&EventRow, Option<&EventRow>)| {
        let cause = match cause {
            Some(fault) => format!("Cause, at {}: {}", moment(fault.at_us), fault.text),
            None => "No new fault hit the old leader, so messages were late or lost".to_owned(),
        };
        format!("{}: {}. {cause}.", moment(election.at_us), election.text)
    };
    let items = Vec::from_iter(elections(&report.events).into_iter().map(item));
    let total_us = without_service_us(report, requests);
    if items.is_empty() && total_us == 0 {
        return Vec::new();
    }

    let total = format!("Clients were without service for {}.", time(total_us as f64));
    vec![heading("Outages"), Block::Paragraph(total), Block::List(items)]
}
