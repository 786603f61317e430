//! Finds what fills the quota, and computes a remedy that lasts.

use laconic_budget::words::percent;
use laconic_history::counts::{Storage, part};
use laconic_history::{MemberHistory, Period, Slice, Stock};

use crate::containment::{self, Target};
use crate::kind::Kind;
use crate::phrases::{about, top_writer};
use crate::scene::{SECOND, Scene};
use crate::suspect::Suspect;
use crate::trend::stopped_compaction;

const COMPACT: &str = "`etcdctl compact $(etcdctl endpoint status -w fields | awk \
                       '/\"Revision\"/ {print $3; exit}')`";
pub const DISARM: &str = "`etcdctl alarm disarm`";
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

/// How the last third of the store was written.
struct Filling {
    period: Period,
    bytes_per_second: f64,
    quota: u64,
}

impl Filling {
    fn of(slices: &[Slice]) -> Option<Filling> {
        let levels =
            slices.iter().filter_map(|it| Some((it.period, it.levels.get(&Stock::Quota)?)));
        let levels = Vec::from_iter(levels);
        let (end, top) = *levels.last()?;
        let (from, base) = match levels.iter().rfind(|(_, it)| it.value <= top.peak / 3 * 2) {
            Some((period, level)) if period.until < end.until => (period.until, level.value),
            _ => (levels[0].0.from, if levels.len() > 1 { levels[0].1.value } else { 0 }),
        };
        let period = Period::new(from, end.until);
        let bytes_per_second = top.peak.saturating_sub(base) as f64 / period.seconds();
        Some(Filling { period, bytes_per_second, quota: top.limit })
    }

    /// The longest retention whose history fits beside this many `live` bytes.
    fn retention(&self, live: u64) -> Option<&'static str> {
        let room = self.quota.saturating_sub(live) as f64;
        let fits = |seconds| RETENTIONS_IN_ROOM * seconds * self.bytes_per_second <= room;
        RETENTIONS.into_iter().find(|(_, seconds)| fits(*seconds)).map(|(text, _)| text)
    }
}

/// The slices of `member` up to the last alarm, which has stopped the growth, or else to the end.
fn while_growing<'a>(scene: &Scene<'a>, member: &'a MemberHistory, is_full: bool) -> &'a [Slice] {
    let slices = scene.so_far(member);
    let has_alarm = |slice: &Slice| slice.standing.no_space_us > 0;
    let raised = slices.windows(2).rposition(|pair| !has_alarm(&pair[0]) && has_alarm(&pair[1]));
    raised.filter(|_| is_full).map_or(slices, |place| &slices[..place + 2])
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

/// The steps in their order. If the quota `is_full`, its alarm must be disarmed too.
fn advice(filling: &Filling, storage: Option<&Storage>, writer: &str, is_full: bool) -> String {
    let [then, disarm] = [" and", ", and run"]
        .map(|words| if is_full { format!("{words} {DISARM}") } else { String::new() });
    let stop = format!("The quota fills up again unless you limit or stop {writer}.");
    let retention = filling.retention(storage.map_or(0, |storage| storage.live));
    let keep = retention.map(|time| {
        format!("`--auto-compaction-mode=periodic --auto-compaction-retention={time}`")
    });
    match (storage, keep) {
        (Some(storage), _) if storage.live > storage.old => format!(
            "{stop} Delete what is not needed under {}, and run {COMPACT}{then}. If all is needed, \
             set `--quota-backend-bytes={}` on all members{disarm}.",
            storage.prefixes.first().map_or("any prefix", |(prefix, ..)| prefix),
            2 * filling.quota,
        ),
        (Some(_), Some(keep)) => format!(
            "Run {COMPACT}{then}. Then slow {writer} down, or set {keep} on all members: that much \
             history fits at this rate."
        ),
        (Some(_), None) => {
            format!("{stop} No useful history fits at its rate. Then run {COMPACT}{then}.")
        }
        (None, _) => format!(
            "{stop} Delete what is not needed, and run {COMPACT}{then}. `laconic doctor \
             --endpoints URL` shows what fills the quota now."
        ),
    }
}

/// Adds what fills the quota of `member`, who has written it, and the advice that fits.
pub fn add_holders<'a>(scene: &Scene<'a>, member: &'a MemberHistory, suspect: &mut Suspect) {
    let is_full = suspect.kind == Kind::QuotaFull;
    let Some(filling) = Filling::of(while_growing(scene, member, is_full)) else { return };
    let storage = scene.members().find_map(|member| member.state.storage.as_ref());
    // What fills it now says nothing about an earlier time.
    let is_present = scene.is_now() && suspect.was_seen_in(scene.end());
    let storage = storage.filter(|it| it.live + it.old > 0 && is_present);
    if let Some(storage) = storage {
        add_storage(suspect, storage);
    }
    let mut writer = "the busiest writers".to_owned();
    let written = scene.sum(filling.period.widened(SECOND, SECOND));
    if let Some((source, words)) = top_writer(&written) {
        suspect.add(&words);
        writer.clone_from(&source.who);
        suspect.culprit = source.who.into();
        // History that a retention can hold needs no limit.
        if storage.is_some_and(|it| it.live > it.old || filling.retention(it.live).is_none()) {
            suspect.containment =
                containment::command(scene, suspect, Target::Prefix(&source.what), &written);
        }
    }
    suspect.advice = advice(&filling, storage, &writer, is_full);
    if let Some((interval, pause)) = stopped_compaction(scene.so_far(member)) {
        suspect.add(&format!(
            "Compaction has stopped: it ran every {}, and last {} ago.",
            about(interval.as_seconds()),
            about(pause.as_seconds())
        ));
        suspect.advice.insert_str(0, "Start the job again that compacted the history. ");
    }
    if !suspect.was_seen_in(scene.end()) {
        suspect.advice = "Nothing now. The doctor warns if it fills up again.".into();
    }
}
