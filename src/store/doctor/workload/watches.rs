//! Finds watchers whose events are late, and those that wait for a revision far ahead.

use std::collections::BTreeMap;

use laconic_history::{ErrorKind, LateStream};
use laconic_util::words::{count, counted};

use super::rollbacks;
use crate::model::context::Context;
use crate::model::kind::Kind;
use crate::model::phrases::{time, under};
use crate::model::suspect::{Occurrence, Severity, Suspect, runs};

fn watch_suspect(context: &Context, rank: u8, run: &[(Occurrence, &LateStream)]) -> Suspect {
    let worst = run.iter().map(|(_, late)| *late).max_by_key(|late| late.late_us);
    let worst = worst.expect("a run is not empty");
    let LateStream { who, what, watchers, revisions, late_us, is_blocked, is_ahead } = worst;
    let occurrences = run.iter().map(|(occurrence, _)| *occurrence).collect();
    let name = context.name(rank);
    if *is_ahead {
        let mut suspect = Suspect {
            description: format!(
                "A watcher of {who}{} at {name} waits for a revision that is {} ahead of the \
                 store, so it has missed all events for {}.",
                under(what),
                count(*revisions),
                time(*late_us),
            ),
            severity: Some(Severity::Hurt),
            errors: &[ErrorKind::FutureRevision],
            ..Suspect::new(Kind::FutureRevision, who.clone(), occurrences)
        };
        rollbacks::explain(context, &mut suspect);
        return suspect;
    }
    let behind = format!(
        "{} of {who}{} fell {} behind at {name}, and {} late for {}",
        counted(*watchers, "watcher", "watchers"),
        under(what),
        counted(*revisions, "revision", "revisions"),
        if *watchers == 1 { "was" } else { "were" },
        time(*late_us),
    );
    let watchers = counted(*watchers, "watcher was", "watchers were");
    let in_total = format!("At {name}, {watchers} behind for {}", time(*late_us));
    let behind = context.by_product(behind, in_total);
    let mut suspect = if *is_blocked {
        Suspect {
            description: format!(
                "{behind}: the client does not read its watch events fast enough."
            ),
            advice: "Let that client take events off its stream at once, and work on them \
                     elsewhere. Check the network to it."
                .into(),
            ..Suspect::new(Kind::SlowWatcher, who.clone(), occurrences)
        }
    } else {
        Suspect {
            description: format!(
                "{behind}: the member does not find and send their events fast enough."
            ),
            advice: "Let that client use fewer watchers, and start them at a recent revision."
                .into(),
            may_be_load: true,
            ..Suspect::new(Kind::LateWatchEvents, who.clone(), occurrences)
        }
    };
    if context.etcd().is_some() {
        suspect.add_sentence("While etcd serves watchers that are behind, its writes wait.");
    }
    suspect.severity = Some(Severity::Hurt);
    // This suspect also explains "compacted" errors, because a compaction cancels a watcher that is
    // behind.
    suspect.errors = &[ErrorKind::Compacted];
    suspect
}

pub fn suspects(context: &Context) -> Vec<Suspect> {
    let mut streams = BTreeMap::<_, Vec<_>>::new();
    for member in context.members() {
        let rank = member.state.rank;
        for slice in context.around(member) {
            for late in &slice.late {
                let occurrence = Occurrence::of_delay(slice.period, late.late_us);
                // A start revision in the future is no fault if this member lags, because the
                // client may have seen that revision at another member.
                let is_excused = if late.is_ahead {
                    context.is_behind(rank, slice)
                } else {
                    context.lacked_cpu(rank, occurrence.period, late.late_us)
                };
                if !is_excused {
                    let stream = (rank, &late.who, &late.what, late.is_ahead);
                    streams.entry(stream).or_default().push((occurrence, late));
                }
            }
        }
    }
    let mut found = Vec::new();
    for ((rank, ..), all) in streams {
        let find = |run: Vec<_>| watch_suspect(context, rank, &run);
        for run in runs(all, |(occurrence, _)| occurrence.period) {
            found.push(Suspect::of_incident(context, run, |(it, _)| it.period, find));
        }
    }
    found
}
