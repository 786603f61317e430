//! Puts what the logs of all members say into one order.

use laconic_history::counts::leader_changes;
use laconic_history::{AdminAction, Event, ExitKind};
use laconic_raft::Micros;
use serde::Serialize;

use crate::causes::trouble::Trouble;
use crate::model::context::Context;
use crate::model::kind::Kind;
use crate::model::phrases::about;

/// An event in the timeline.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub struct TimelineEvent {
    /// When the event happened.
    pub at_us: Micros,
    /// The event in a sentence.
    pub words: String,
}

fn event_words(context: &Context, name: &str, event: &Event) -> Option<String> {
    Some(match event {
        Event::Started { after: ExitKind::Never, .. } => {
            format!("{name} started for the first time.")
        }
        Event::Started { after: ExitKind::Crash, .. } => {
            format!("{name} started after a crash or a kill.")
        }
        Event::Started { .. } => format!("{name} started."),
        Event::Stopped { failure } if failure.is_empty() => format!("{name} was asked to stop."),
        Event::Stopped { failure } => format!("{name} ended with: {failure}."),
        Event::Removed { name: removed, .. } => format!("{name} applied the removal of {removed}."),
        Event::SnapshotSent { to, .. } => {
            format!("{name} sent a snapshot to {}.", context.name(*to))
        }
        Event::Acted { act: AdminAction::Backup, .. } => format!("{name} began to send a backup."),
        Event::Acted { act: AdminAction::Defragmentation, .. } => {
            format!("{name} finished a defragmentation.")
        }
        _ => return None,
    })
}

/// The members' events, the changes of leader, and each time of the `troubles`, oldest first.
pub fn timeline(context: &Context, troubles: &[Trouble]) -> Vec<TimelineEvent> {
    let mut moments = Vec::new();
    for member in context.members() {
        let name = member.state.name();
        for (at, event) in member.during(context.period).iter().flat_map(|slice| &slice.events) {
            moments.extend(
                event_words(context, &name, event).map(|words| TimelineEvent { at_us: *at, words }),
            );
        }
    }
    for change in
        leader_changes(&context.evidence.observations(context.period), |it| context.name(it))
    {
        let words = format!("{} became the leader after {}.", change.to, change.from);
        moments.push(TimelineEvent { at_us: Micros(change.at_us), words });
    }
    // The events above already say all that these kinds of trouble would.
    let is_event =
        |kind| matches!(kind, Kind::Restart | Kind::Transfer | Kind::Unknown | Kind::MemberRemoved);
    for trouble in troubles.iter().filter(|trouble| !is_event(trouble.kind)) {
        moments.extend(trouble.periods.iter().map(|period| TimelineEvent {
            at_us: period.from,
            words: format!("{}, for {}.", trouble.headline, about(period.seconds())),
        }));
    }
    moments.sort();
    moments
}
