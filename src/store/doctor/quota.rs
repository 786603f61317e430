//! Finds what fills the quota, and computes a remedy that lasts.

use laconic_history::counts::{Storage, Tally, part};
use laconic_history::{MemberHistory, Period, Slice, Stock};
use laconic_raft::Micros;
use laconic_util::words::percent;

use crate::advice::{Advice, DISARM, REVISION};
use crate::containment::{self, Target};
use crate::context::{Context, SECOND};
use crate::etcd;
use crate::kind::Kind;
use crate::past::{SHORTEST_PAST, work};
use crate::phrases::{about, top_writer};
use crate::suspect::Suspect;
use crate::trend::stopped_compaction;

/// The retentions to choose from, with their seconds. With less, watchers could not reconnect.
const RETENTIONS: [(&str, f64); 7] = [
    ("1h", 3_600.0),
    ("30m", 1_800.0),
    ("10m", 600.0),
    ("5m", 300.0),
    ("1m", 60.0),
    ("30s", 30.0),
    ("10s", 10.0),
];
/// A history grows to twice its retention before it is compacted, and should fill half of the room.
const RETENTIONS_IN_ROOM: f64 = 4.0;
/// A client has changed if it writes this many times as much as before.
const RISE: f64 = 2.0;

/// How much history the quota can hold at the writers' rate.
#[derive(PartialEq)]
enum Retention {
    Fits(&'static str),
    NoneFits,
    Unknown,
}

/// How the last third of the store was written.
struct Filling {
    period: Period,
    /// `None` if the quota filled before the time that the member remembers.
    bytes_per_second: Option<f64>,
    quota: u64,
    /// What was left of the quota at the end.
    room: u64,
}

impl Filling {
    fn of(context: &Context, slices: &[Slice]) -> Option<Filling> {
        let levels =
            slices.iter().filter_map(|it| Some((it.period, it.levels.get(&Stock::Quota)?)));
        let levels = Vec::from_iter(levels);
        let (start, first) = *levels.first()?;
        let (end, top) = *levels.last()?;

        let (from, base) = match levels.iter().rfind(|(_, it)| it.value <= top.peak / 3 * 2) {
            Some((period, level)) if period.until < end.until => (period.until, level.value),
            // A level is from the end of its slice, so only the writes show the growth before it.
            _ => (start.from, first.value.saturating_sub(accepted_bytes(&context.sum(start)))),
        };
        let period = Period::new(from, end.until);
        let grown = top.peak.saturating_sub(base);

        let was_already_full = grown == 0 && slices.last().is_some_and(has_alarm);
        let writable = writable_time(context, period);
        let bytes_per_second = (!was_already_full).then(|| grown as f64 / writable.as_seconds());

        let room = top.limit.saturating_sub(top.value);
        Some(Filling { period, bytes_per_second, quota: top.limit, room })
    }

    /// The longest retention whose history fits beside this many `live` bytes.
    fn retention(&self, live: u64) -> Retention {
        let Some(rate) = self.bytes_per_second else { return Retention::Unknown };
        let room = self.quota.saturating_sub(live) as f64;
        let fits = |seconds| RETENTIONS_IN_ROOM * seconds * rate <= room;
        let longest = RETENTIONS.into_iter().find(|(_, seconds)| fits(*seconds));
        longest.map_or(Retention::NoneFits, |(text, _)| Retention::Fits(text))
    }
}

fn has_alarm(slice: &Slice) -> bool {
    slice.standing.no_space_us > 0
}

/// How long the store could grow during `period`, because its members ran and had no alarm.
fn writable_time(context: &Context, period: Period) -> Micros {
    let without_alarm =
        |slice: &Slice| slice.period.length().0.saturating_sub(slice.standing.no_space_us);
    let histories = context.members().map(|member| member.during(period));
    let mut times: Vec<u64> = histories
        .filter(|slices| !slices.is_empty())
        .map(|slices| slices.iter().map(without_alarm).sum())
        .collect();

    // A write needs a majority, so the median counts.
    times.sort_unstable();
    let median = Micros(times.get(times.len() / 2).copied().unwrap_or(0));

    // The store also grows in the second in which an alarm begins.
    (median + SECOND).min(period.length())
}

/// An estimate of the bytes that reached the store. A tally also has the bytes of refused writes.
fn accepted_bytes(sum: &Slice) -> u64 {
    let accepted = |tally: &Tally| {
        let refused = part(tally.failed, tally.requests);
        (tally.bytes_written as f64 * (1.0 - refused)) as u64
    };
    sum.operations.iter().map(|row| accepted(&row.tally)).sum()
}

/// The slices of `member` up to the last alarm, which has stopped the growth, or else to the end.
fn while_growing<'a>(
    context: &Context<'a>,
    member: &'a MemberHistory,
    is_full: bool,
) -> &'a [Slice] {
    let slices = context.so_far(member);
    let Some(last) = slices.iter().rposition(has_alarm).filter(|_| is_full) else { return slices };
    let before = slices[..last].iter().rposition(|slice| !has_alarm(slice));
    let raised = before.map_or(0, |place| place + 1);
    &slices[..=raised]
}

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
    let lasting = match filling.retention(storage.live) {
        Retention::Fits(time) => format!(
            "{} `--auto-compaction-mode=periodic --auto-compaction-retention={time}` on all \
             members: that much history fits at this rate.",
            writer.map_or("Set".to_owned(), |writer| format!("Slow {writer} down, or set")),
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
