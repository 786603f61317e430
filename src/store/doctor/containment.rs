//! Finds the `laconic limit` that would contain a writer, and spare all others. It also
//! knows what the present limits let through.

use laconic_history::counts::{Tally, bytes_of, part};
use laconic_history::names::is_lease_of_kubernetes;
use laconic_history::{Operation, PrefixLimit, Slice, Stock, Use};

use crate::advice::quoted;
use crate::context::Context;
use crate::suspect::Suspect;
use crate::thresholds::Percent;
use crate::trend::Growth;

/// A prefix may take this part of the room that the others leave. There may be several culprits.
const SHARE_OF_ROOM: Percent = Percent(25);
/// A key with this part of its prefix's writes is limited instead of that prefix.
const MAIN_KEY: Percent = Percent(90);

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

/// The bytes that `prefix` may hold, as a round size.
fn allowance(context: &Context, prefix: &str) -> Option<String> {
    let levels =
        context.members().filter_map(|it| context.so_far(it).last()?.levels.get(&Stock::Quota));
    let quota = levels.min_by_key(|level| level.limit)?;
    let rows = context.members().flat_map(|it| &it.state.storage).flat_map(|it| &it.prefixes);
    let own = rows.filter(|(it, ..)| prefix.starts_with(it) || it.starts_with(prefix));
    let held = own.map(|(_, live, old)| live + old).max().unwrap_or(0);
    let bytes = SHARE_OF_ROOM.of((quota.limit + held).saturating_sub(quota.value).min(quota.limit));
    Some(match bytes {
        10_000_000.. => format!("{}MB", bytes / 1_000_000),
        _ => format!("{}kB", (bytes / 1_000).max(1)),
    })
}

/// The words of the command for the culprits of `suspect`, if there is a safe one.
pub fn command(
    context: &Context,
    suspect: &Suspect,
    target: Target,
    sum: &Slice,
) -> Option<Vec<String>> {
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
    let mut flags = vec![format!("--bytes={}", allowance(context, prefix)?)];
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
    Some(words)
}

/// The step of the advice that runs the command with these `words`.
pub fn step(words: &[String]) -> String {
    let command = Vec::from_iter(words.iter().map(|word| quoted(word.as_bytes()))).join(" ");
    format!(
        "Until that writer is corrected, contain it with `{command}`. Puts beyond that limit fail."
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
