//! Explains why a client knows later revisions than the store has.

use laconic_history::{Event, ExitKind, MemberHistory, ResourceKind, time_of_day};
use laconic_raft::Micros;

use crate::model::advice::Advice;
use crate::model::context::Context;
use crate::model::suspect::Suspect;

/// When `member` first started, if its history shows that, and if it had no keys but those that it
/// was sent.
fn empty_start(context: &Context, member: &MemberHistory) -> Option<Micros> {
    let first = member.slices.first()?;
    let is_first = |event: &Event| matches!(event, Event::Started { after: ExitKind::Never, .. });
    let (at, _) = first.events.iter().find(|(_, event)| is_first(event))?;
    let ready =
        member.slices.iter().find(|it| it.events.iter().any(|(_, it)| *it == Event::Ready))?;
    let written = context.sum(first.period.joined(ready.period)).total.commits;
    (ready.levels.get(&ResourceKind::Keys)?.value <= written).then_some(*at)
}

/// Adds the cause and the advice to `suspect`. The clients' caches may be the last copy of what the
/// store has lost, so their restart comes last.
pub fn explain(context: &Context, suspect: &mut Suspect) {
    let starts: Option<Vec<_>> = context.members().map(|it| empty_start(context, it)).collect();
    if let Some(founded) = starts.into_iter().flatten().min() {
        suspect.add_sentence(&format!(
            "This store was founded empty at {}, so the client has known another one.",
            time_of_day(founded)
        ));
        suspect.advice = Advice::from([
            "Keep the clients running: their caches may be the last copy of the data.",
            "Look for the old data directory, as on a disk that is not mounted.",
            "If that directory is lost, restore a backup, or save the data from a client.",
        ]);
    } else {
        suspect.add_sentence(
            "That happens after a restore from a backup, or a start with an old directory.",
        );
        suspect.advice = Advice::from([
            "Save the newer writes from that client, whose cache may be their last copy.",
            context.by_product(
                "Restart that client. `laconic-restore` makes all clients drop their caches by \
                 themselves, and so does a restore with `--bump-revision=2000000000 \
                 --mark-compacted`, if that exceeds every revision that they have seen.",
                "Restart that client. A restore with `--bump-revision=1000000000 \
                 --mark-compacted` makes all clients drop their caches by themselves.",
            ),
        ]);
    }
}
