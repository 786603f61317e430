//! Finds the `laconic limit` that would contain a writer, and spare all others. It also
//! knows what the present limits let through.

use laconic_history::counts::{Tally, bytes_of, part};
use laconic_history::names::is_lease_of_kubernetes;
use laconic_history::{Operation, PrefixLimit, Slice, Stock, Use};
use laconic_util::words::size;

use crate::advice::quoted;
use crate::context::Context;
use crate::suspect::{Containment, Suspect};
use crate::thresholds::Percent;
use crate::trend::Growth;

/// A prefix may take this part of the room that the others leave. There may be several culprits.
const SHARE_OF_ROOM: Percent = Percent(25);
/// A key with this part of its prefix's writes is limited instead of that prefix.
const MAIN_KEY: Percent = Percent(90);
/// A full prefix accepts four updates of each key, and each update may enlarge the key by a
/// quarter. So the grace can add about this multiple of the live data.
const GRACE_FACTOR: u64 = 7;

/// What a writer writes to.
pub enum Target<'a> {
    Prefix(&'a str),
    /// One key, which it keeps rewriting.
    Key(&'a str),
}

impl<'a> Target<'a> {
    /// The key that has nearly all writes to a prefix in `sum`, or else the same target. A member
    /// checks a key against its whole store, but its history may miss a prefix's quiet writers.
    fn narrowed(self, sum: &'a Slice) -> Target<'a> {
        let Target::Prefix(prefix) = self else { return self };
        let under = |rows: &'a [Use]| rows.iter().filter(move |row| row.what.starts_with(prefix));
        let written = under(&sum.sources).map(|row| row.tally.bytes_written).sum();
        let is_main = |key: &&Use| MAIN_KEY.is_reached(key.tally.bytes_written, written);
        under(&sum.keys).find(is_main).map_or(self, |key| Target::Key(&key.what))
    }
}

/// Whether only the culprits of `suspect` have written keys that begin with `prefix`, as far back
/// as the members remember.
fn is_own(context: &Context, suspect: &Suspect, prefix: &str) -> bool {
    // The store of Kubernetes, and its leases, serve all controllers.
    let is_shared = "/registry/".starts_with(prefix) || is_lease_of_kubernetes(prefix);
    let rows = context.past().flat_map(|slice| &slice.sources);
    // A deletion names no controller, and no limit refuses it.
    let mut puts = rows.filter(|row| row.tally.commits > 0 && row.operation != Operation::Delete);
    let is_of_other = |row: &Use| !suspect.culprit.overlap(&row.who.clone().into());
    !is_shared && !puts.any(|row| row.what.starts_with(prefix) && is_of_other(row))
}

/// Whether no other key begins with `key` in `sum`. Members of 0.3 do not look for such keys, so
/// their history shows only the busiest.
fn is_lone(key: &str, sum: &Slice) -> bool {
    let mut rows = sum.keys.iter().filter(|row| row.what.starts_with(key));
    rows.all(|row| row.what == key && !row.covers_other_keys)
}

/// The live and the old bytes of the largest known prefix that overlaps `prefix`.
fn stored(context: &Context, prefix: &str) -> (u64, u64) {
    let rows = context.members().flat_map(|it| &it.state.storage).flat_map(|it| &it.prefixes);
    let own = rows.filter(|(it, ..)| prefix.starts_with(it) || it.starts_with(prefix));
    own.map(|&(_, live, old)| (live, old)).max_by_key(|(live, old)| live + old).unwrap_or_default()
}

/// The part of the quota that the other prefixes leave to `prefix`.
fn room(context: &Context, prefix: &str) -> Option<u64> {
    let levels =
        context.members().filter_map(|it| context.so_far(it).last()?.levels.get(&Stock::Quota));
    let quota = levels.min_by_key(|level| level.limit)?;
    let (live, old) = stored(context, prefix);
    Some((quota.limit + live + old).saturating_sub(quota.value).min(quota.limit))
}

/// Estimates the most that the grace of `prefix` can add. All live keys count, because a writer
/// that has only created keys so far may be in its first round of rewriting them.
fn largest_grace(context: &Context, prefix: &str, sum: &Slice) -> u64 {
    let (live, _) = stored(context, prefix);

    // A single key can be much smaller than the prefix that contains the key.
    let key = sum.keys.iter().find(|row| row.what == prefix);
    let mean_put = key.and_then(|row| row.tally.bytes_written.checked_div(row.tally.commits));
    let limited = mean_put.map_or(live, |put| put.min(live));
    limited.saturating_mul(GRACE_FACTOR)
}

fn round_size(bytes: u64) -> String {
    match bytes {
        10_000_000.. => format!("{}MB", bytes / 1_000_000),
        _ => format!("{}kB", (bytes / 1_000).max(1)),
    }
}

/// The command for the culprits of `suspect`, if there is a safe one.
pub fn command(
    context: &Context,
    suspect: &Suspect,
    target: Target,
    sum: &Slice,
) -> Option<Containment> {
    let (prefix, rate) = match target.narrowed(sum) {
        Target::Prefix(prefix) if is_own(context, suspect, prefix) => (prefix, None),
        Target::Key(key) if !is_lease_of_kubernetes(key) && is_lone(key, sum) => {
            (key, Some("--writes=1".to_owned()))
        }
        Target::Prefix(_) | Target::Key(_) => return None,
    };
    if context.etcd().is_some() || limits(context).iter().any(|limit| limit.prefix == prefix) {
        return None;
    }

    let room = room(context, prefix)?;
    let allowance = SHARE_OF_ROOM.of(room);
    let grace = largest_grace(context, prefix, sum);
    let excessive_grace = (grace > room - allowance).then_some(grace);

    let mut flags = vec![format!("--bytes={}", round_size(allowance))];
    flags.extend(rate);
    flags.extend(context.endpoint().map(|url| format!("--endpoints={url}")));
    // JSON cannot hold other bytes, and no argument can hold a zero.
    let prefix = String::from_utf8(bytes_of(prefix)).ok().filter(|text| !text.contains('\0'))?;
    let mut words = vec!["laconic".to_owned(), "limit".to_owned()];
    if prefix.starts_with('-') {
        words.extend(flags.into_iter().chain(["--".to_owned(), prefix]));
    } else {
        words.extend([prefix].into_iter().chain(flags));
    }
    Some(Containment { words, excessive_grace })
}

/// The step of the advice that sets this limit.
pub fn step(Containment { words, excessive_grace }: &Containment) -> String {
    let command = Vec::from_iter(words.iter().map(|word| quoted(word.as_bytes()))).join(" ");
    let step = format!(
        "Until that writer is corrected, contain it with `{command}`. Puts beyond that limit and \
         its grace fail. Other keys stay unlimited."
    );

    let Some(grace) = excessive_grace.map(size) else { return step };
    format!(
        "{step} The grace allows a few more updates of each key, which could add {grace} and fill \
         the quota. So if that writer updates existing keys, stop the writer or raise the quota by \
         that much."
    )
}

fn limits<'a>(context: &Context<'a>) -> &'a [PrefixLimit] {
    context.evidence.authority().map_or(&[], |member| &member.prefix_limits)
}

/// Removes the writes from `sum` that a limit will stop before they have filled this much `room`.
pub fn drop_contained(context: &Context, sum: &mut Slice, room: u64) {
    let holds = |it: &&PrefixLimit| (1..it.bytes.saturating_add(room)).contains(&it.max_bytes);
    for limit in limits(context).iter().filter(holds) {
        sum.sources.retain(|row| !row.what.starts_with(&limit.prefix));
        sum.keys.retain(|row| !row.what.starts_with(&limit.prefix));
    }
}

/// In how many seconds the store's `growth` reaches the `quota`, if the limits let it get there.
pub fn seconds_until_full(context: &Context, growth: &Growth, quota: u64) -> Option<f64> {
    let all = limits(context);
    let is_nested = |inner: &PrefixLimit| {
        let contains = |it: &PrefixLimit| it != inner && inner.prefix.starts_with(&it.prefix);
        all.iter().any(|outer| outer.max_bytes > 0 && contains(outer))
    };
    let mut outermost = all.iter().filter(|limit| !is_nested(limit)).peekable();
    if outermost.peek().is_none() {
        return growth.seconds_until(quota);
    }
    let sum = context.sum(growth.period);
    // The first figure includes the limited prefixes, and the second is for when they are full.
    let (mut first, mut later) = (*growth, *growth);
    for limit in outermost {
        let rows = || sum.sources.iter().filter(|row| row.what.starts_with(&limit.prefix));
        let keys = sum.keys.iter().filter(|row| row.what.starts_with(&limit.prefix));
        let mut tally = Tally::default();
        if rows().next().is_some() {
            rows().for_each(|row| tally.add(&row.tally));
        } else {
            keys.for_each(|row| tally.add(&row.tally));
        }
        let rate = growth.per_second * part(tally.bytes_written, sum.total.bytes_written).min(1.0);
        let allowed = limit.max_writes_per_second as f64 * growth.period.seconds();
        let passing = if allowed > 0.0 { (allowed / tally.commits as f64).min(1.0) } else { 1.0 };
        first.per_second -= rate * (1.0 - passing);
        if limit.max_bytes > 0 {
            later.per_second -= rate;
            later.value = later.value.saturating_add(limit.max_bytes.saturating_sub(limit.bytes));
        } else {
            later.per_second -= rate * (1.0 - passing);
        }
    }
    let forecast = |it: Growth| Some(it).filter(|it| it.per_second > 0.0)?.seconds_until(quota);
    if later.value >= quota {
        forecast(first)
    } else {
        Some(forecast(first)?.max(forecast(later)?))
    }
}
