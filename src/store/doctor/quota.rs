//! Finds what fills the quota, and computes a remedy that lasts.

use laconic_history::counts::{Storage, part};
use laconic_history::{MemberHistory, Period, Slice};
use laconic_util::words::percent;

use crate::advice::{Advice, DISARM, REVISION};
use crate::containment::{self, Target};
use crate::context::{Context, SECOND};
use crate::etcd;
use crate::filling::{Filling, Retention, while_growing};
use crate::kind::Kind;
use crate::past::{SHORTEST_PAST, work};
use crate::phrases::{about, top_writer};
use crate::suspect::Suspect;
use crate::trend::stopped_compaction;

/// A client has changed if it writes this many times as much as before.
const RISE: f64 = 2.0;

fn add_storage(suspect: &mut Suspect, storage: &Storage) {
    let all = storage.live + storage.old;
    if let Some((prefix, live, old)) = storage.prefixes.first() {
        suspect.add(&format!("{prefix} holds {} of it.", percent(part(live + old, all))));
    }
    if storage.old >= storage.live {
        let never = if storage.was_compacted { "" } else { ": the history was never compacted" };
        suspect.add(&format!("{} is old versions{never}.", percent(part(storage.old, all))));
    }
}

/// The steps that make room, and then those that keep it. `writer` is the client to blame.
fn advice(
    filling: &Filling,
    storage: Option<&Storage>,
    writer: Option<&str>,
    is_full: bool,
) -> Advice {
    let disarm = if is_full { format!(" Then run {DISARM}.") } else { String::new() };
    let stop = format!(
        "The quota fills up again unless you limit or stop {}.",
        writer.unwrap_or("the busiest writers")
    );
    let Some(storage) = storage else {
        return Advice::from([
            format!("Delete what is not needed, and run `etcdctl compact {REVISION}`.{disarm}"),
            stop,
        ]);
    };
    if storage.live > storage.old {
        let prefix = storage.prefixes.first().map_or("any prefix", |(prefix, ..)| prefix);
        let quota = 2 * filling.quota;
        return Advice::from([
            format!(
                "Delete what is not needed under {prefix}, and run \
                 `etcdctl compact {REVISION}`.{disarm}"
            ),
            format!(
                "If all is needed, set `--quota-backend-bytes={quota}` on all members.{disarm}"
            ),
            stop,
        ]);
    }

    let flags =
        |time| format!("`--auto-compaction-mode=periodic --auto-compaction-retention={time}`");
    let lasting = match filling.retention(storage.live) {
        Retention::Fits(time) => format!(
            "{} {} on all members: that much history fits at this rate.",
            writer.map_or("Set".to_owned(), |writer| format!("Slow {writer} down, or set")),
            flags(time),
        ),
        Retention::FitsOnAverage(time) => format!(
            "A burst of writes took much of the quota, and no useful history fits at that rate. \
             If such a burst can come again, limit its writer. For the average rate, set {} on \
             all members.",
            flags(time),
        ),
        Retention::NoneFits => format!("{stop} No useful history fits at this rate."),
        Retention::Unknown => {
            "The members do not remember how fast the quota filled. If the quota begins to fill \
             up again, the doctor advises a retention."
                .to_owned()
        }
    };
    Advice::from([format!("Run `etcdctl compact {REVISION}`.{disarm}"), lasting])
}

/// The writes during `filling` that their clients did not make at the same rate before. `None` if
/// the members remember too little to compare with.
fn new_writes(context: &Context, filling: &Filling, written: &Slice) -> Option<Slice> {
    let began = context.past().filter(|slice| work(slice) > 0).map(|it| it.period.from).min()?;
    let past = Period::new(began, filling.period.from);
    if past.length() < SHORTEST_PAST {
        return None;
    }
    // The writer may have been at it for most of the past, so its start counts by itself too.
    let sums = [Period::new(began, began + SHORTEST_PAST), past].map(|period| context.sum(period));
    let rate = |sum: &Slice, who: &str| {
        let own = sum.sources.iter().filter(|row| row.who == who);
        own.map(|row| row.tally.bytes_written).sum::<u64>() as f64 / sum.period.seconds()
    };
    let has_risen = |who: &str| sums.iter().any(|sum| rate(written, who) >= RISE * rate(sum, who));
    let mut new = written.clone();
    new.sources.retain(|row| has_risen(&row.who));
    Some(new)
}

/// Adds what fills the quota of `member`, who has written it, and the advice that fits.
pub fn add_holders<'a>(context: &Context<'a>, member: &'a MemberHistory, suspect: &mut Suspect) {
    if let Some(sources) = context.etcd() {
        return etcd::quota::add_holders(context, sources, member, suspect);
    }
    let is_full = suspect.kind == Kind::QuotaFull;
    let growing = while_growing(context, member, is_full);
    let Some(filling) = Filling::of(context, growing) else { return };
    let storage = context.members().find_map(|member| member.state.storage.as_ref());
    // What fills it now says nothing about an earlier time.
    let is_present = context.is_now() && suspect.was_seen_in(context.end());
    let storage = storage.filter(|it| it.live + it.old > 0 && is_present);
    // A full quota stops the compactions of Kubernetes, and that is an effect.
    let stopped = stopped_compaction(growing).and(stopped_compaction(context.so_far(member)));
    if let Some((interval, pause)) = stopped {
        suspect.add(&format!(
            "Compaction has stopped: it ran every {}, and last {} ago.",
            about(interval.as_seconds()),
            about(pause.as_seconds())
        ));
    }
    if let Some(storage) = storage {
        add_storage(suspect, storage);
    }
    // History that a retention can hold needs no limit, and is no fault of its steady writers.
    let needs_limit = storage
        .is_some_and(|it| it.live > it.old || filling.retention(it.live) == Retention::NoneFits);
    let mut written = context.sum(filling.period.widened(SECOND, SECOND));
    if !is_full {
        containment::drop_contained(context, &mut written, filling.room);
    }
    let writer = match new_writes(context, &filling, &written) {
        Some(new) => top_writer(&new).or_else(|| top_writer(&written).filter(|_| needs_limit)),
        None => top_writer(&written).filter(|_| needs_limit || stopped.is_none()),
    };
    // Writes that did not make the store grow have not filled the quota.
    let writer = writer.filter(|_| filling.was_seen());
    if let Some((source, words)) = &writer {
        suspect.add(words);
        suspect.culprit = source.who.clone().into();
    } else {
        suspect.add("No single client has begun to write much more.");
    }
    if !suspect.was_seen_in(context.end()) {
        suspect.advice = "Nothing now. The doctor warns if the quota fills up again.".into();
        return;
    }
    if let Some((source, _)) = writer.as_ref().filter(|_| needs_limit) {
        suspect.containment =
            containment::command(context, suspect, Target::Prefix(&source.what), &written);
    }
    let name = writer.as_ref().map(|(source, _)| source.who.as_str());
    suspect.advice = advice(&filling, storage, name, is_full);
    if is_full && written.sources.iter().any(|row| row.is_controller) {
        suspect.add("Kubernetes cannot compact by itself now, because it begins that with a put.");
    }
    if stopped.is_some() {
        suspect.advice.then("Start the job again that compacted the history.");
    }
}
