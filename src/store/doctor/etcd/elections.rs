//! Makes suspects of the needless elections that only the series of Prometheus show.

use std::collections::BTreeMap;

use laconic_history::{ElectionCause, Etcd, Event, Period, TimerFlags};
use laconic_raft::Micros;
use laconic_timers::{Election, Stalls};
use laconic_util::words::counted;

use super::procedures::TEST_DISK;
use super::timers::timer_advice;
use crate::model::context::{Context, MINUTE, SECOND};
use crate::model::kind::Kind;
use crate::model::phrases::time;
use crate::model::suspect::{Occurrence, Resource, Severity, Suspect, warning_if};

/// The suspect for some `elections` that have the same cause.
fn suspect(context: &Context, culprit: &str, elections: &[&Election]) -> Suspect {
    let period = |it: &&Election| Period::new(it.at.since(it.silence.unwrap_or(SECOND)), it.at);
    let occurrences = elections.iter().map(period).map(Occurrence::of_outage).collect();
    let times = counted(elections.len() as u64, "time", "times");

    let Some(longest) = elections.iter().filter_map(|it| it.silence).max() else {
        return Suspect {
            description: format!("The leader changed {times} without a restart or a slow disk."),
            advice: "Give the doctor the logs of that time too, which mostly show a pause.".into(),
            ..Suspect::new(Kind::Unknown, Vec::new(), occurrences)
        };
    };
    let ranks = context.peers().map(|(rank, _)| rank);
    Suspect {
        description: format!(
            "{culprit} lost the lead {times}, while it waited for its disk for up to about {}.",
            time(longest.0)
        ),
        advice: TEST_DISK.into(),
        members: ranks.filter(|rank| context.name(*rank) == culprit).collect(),
        ..Suspect::new(Kind::StalledDisk, culprit.to_owned(), occurrences)
    }
}

/// Adds the elections to the `suspects`. One a week is only worth a note.
pub fn add_suspects(context: &Context, etcd: &Etcd, suspects: &mut Vec<Suspect>) {
    if etcd.scraped.is_empty() {
        return;
    }
    let advice = timer_advice(context.evidence, context.period, TimerFlags::default());
    let Some(measured) = advice.map(|advice| advice.measured) else { return };
    let is_frequent = Stalls::daily(measured.elections, measured.period) > 1.0 / 7.0;

    // The rules for logs have judged the elections that a log shows.
    let is_logged = |at: Micros| {
        let near = Period::new(at, at).widened(MINUTE, MINUTE);
        let logs = etcd.logged.iter().flat_map(|rank| context.during(*rank, near));
        logs.flat_map(|slice| &slice.events).any(|(at, event)| {
            matches!(event, Event::LeaderChanged { .. }) && (near.from..=near.until).contains(at)
        })
    };
    let mut by_culprit = BTreeMap::<&str, Vec<_>>::new();
    for election in measured.history.iter().filter(|it| !is_logged(it.at)) {
        match election.cause {
            ElectionCause::DiskStall => by_culprit.entry(&election.former),
            ElectionCause::Unknown => by_culprit.entry(""),
            _ => continue,
        }
        .or_default()
        .push(election);
    }

    for (culprit, elections) in by_culprit {
        let severity = warning_if(is_frequent).or(Some(Severity::Note));
        // Without a leader, the requests at any member can fail.
        let resource = Resource::Links(context.peers().map(|(rank, _)| (rank, rank)).collect());
        let new = Suspect { severity, resource, ..suspect(context, culprit, &elections) };

        let is_same_disk = |it: &&mut Suspect| {
            it.kind.family() == Kind::SlowLeaderDisk
                && it.base_severity() >= severity
                && it.members.iter().any(|rank| new.members.contains(rank))
                && new.occurrences.iter().any(|own| it.was_seen_in(own.period))
        };
        match suspects.iter_mut().find(is_same_disk) {
            Some(disk) => disk.add_sentence(&new.description),
            None => suspects.push(new),
        }
    }
}
