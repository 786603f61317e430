//! Finds the `laconic limit` command that would contain a writer, and spare all others. This module
//! also knows which writes the present limits stop.

use laconic_history::counts::{bytes_of, part};
use laconic_history::names::is_lease_of_kubernetes;
use laconic_history::{ErrorKind, Operation, PrefixLimit, Slice, UsageRow};
use laconic_util::words::{percent, size};

use crate::model::advice::shell_quote;
use crate::model::context::Context;
use crate::model::suspect::{SuggestedLimit, Suspect};
use crate::model::thresholds::Percent;
use crate::model::trend::Growth;

/// A limited prefix may take this share of the room that the other prefixes leave, because there
/// may be several culprits.
const SHARE_OF_FREE_QUOTA: Percent = Percent(25);
/// This share of a set of writes counts as all of them.
const NEARLY_ALL: Percent = Percent(90);

/// The prefix or the key that a writer writes to.
pub enum Target<'a> {
    Prefix(&'a str),
    /// One key, which the writer keeps rewriting.
    Key(&'a str),
}

impl<'a> Target<'a> {
    /// The key that has nearly all writes to a prefix in `sum`, or else the same target. A member
    /// checks a key against its whole store, but its history may miss a prefix's quiet writers.
    fn narrowed_to_key(self, sum: &'a Slice) -> Target<'a> {
        let Target::Prefix(prefix) = self else { return self };
        let under =
            |rows: &'a [UsageRow]| rows.iter().filter(move |row| row.what.starts_with(prefix));
        let written = under(&sum.sources).map(|row| row.tally.bytes_written).sum();
        let is_main = |key: &&UsageRow| NEARLY_ALL.is_reached(key.tally.bytes_written, written);
        under(&sum.keys).find(is_main).map_or(self, |key| Target::Key(&key.what))
    }
}

/// Whether only the culprits of `suspect` have written keys that begin with `prefix`, as far back
/// as the members remember.
fn is_only_written_by(context: &Context, suspect: &Suspect, prefix: &str) -> bool {
    // The root prefix of Kubernetes and its leases are shared by all controllers.
    let is_shared = "/registry/".starts_with(prefix) || is_lease_of_kubernetes(prefix);
    let rows = context.past().flat_map(|slice| &slice.sources);
    // Ignore deletions, because they name no controller and no limit refuses them.
    let mut puts = rows.filter(|row| row.tally.commits > 0 && row.operation != Operation::Delete);
    let is_of_other = |row: &UsageRow| !suspect.culprit.overlap(&row.who.clone().into());
    !is_shared && !puts.any(|row| row.what.starts_with(prefix) && is_of_other(row))
}

/// Whether no other key begins with `key` in `sum`. Members of 0.3 do not look for such keys, so
/// their history shows only the busiest.
fn is_leaf_key(key: &str, sum: &Slice) -> bool {
    let mut rows = sum.keys.iter().filter(|row| row.what.starts_with(key));
    rows.all(|row| row.what == key && !row.covers_other_keys)
}

/// The live and the old bytes of the largest known prefix that overlaps `prefix`.
fn bytes_stored_under(context: &Context, prefix: &str) -> (u64, u64) {
    let rows = context.members().flat_map(|it| &it.state.storage).flat_map(|it| &it.prefixes);
    let own = rows.filter(|(it, ..)| prefix.starts_with(it) || it.starts_with(prefix));
    own.map(|&(_, live, old)| (live, old)).max_by_key(|(live, old)| live + old).unwrap_or_default()
}

/// The part of the quota that the other prefixes leave to `prefix`.
fn quota_left_for(context: &Context, prefix: &str) -> Option<u64> {
    let levels = context.members().filter_map(|it| context.quota_level(it));
    let quota = levels.min_by_key(|level| level.limit)?;
    let (live, old) = bytes_stored_under(context, prefix);
    Some((quota.limit + live + old).saturating_sub(quota.value).min(quota.limit))
}

/// The part of the written bytes in `sum` whose keys begin with `prefix`.
fn share_under(sum: &Slice, prefix: &str) -> f64 {
    let written = |rows: &[UsageRow]| -> u64 {
        let own = rows.iter().filter(|row| row.what.starts_with(prefix));
        own.map(|row| row.tally.bytes_written).sum()
    };
    // Take the larger of two lower bounds: one table has only whole prefixes, and the other only
    // the busiest keys.
    part(written(&sum.sources).max(written(&sum.keys)), sum.total.bytes_written).min(1.0)
}

fn round_size(bytes: u64) -> String {
    match bytes {
        10_000_000.. => format!("{}MB", bytes / 1_000_000),
        _ => format!("{}kB", (bytes / 1_000).max(1)),
    }
}

/// The command for the culprits of `suspect`, if there is a safe one.
pub fn suggest_limit_command(
    context: &Context,
    suspect: &Suspect,
    target: Target,
    sum: &Slice,
) -> Option<SuggestedLimit> {
    let (prefix, rate) = match target.narrowed_to_key(sum) {
        Target::Prefix(prefix) if is_only_written_by(context, suspect, prefix) => (prefix, None),
        Target::Key(key) if !is_lease_of_kubernetes(key) && is_leaf_key(key, sum) => {
            (key, Some("--writes=1".to_owned()))
        }
        Target::Prefix(_) | Target::Key(_) => return None,
    };
    if context.etcd().is_some() || limits(context).any(|limit| limit.prefix == prefix) {
        return None;
    }

    let allowance = SHARE_OF_FREE_QUOTA.of(quota_left_for(context, prefix)?);
    let share = share_under(sum, prefix);

    let mut flags = vec![format!("--bytes={}", round_size(allowance))];
    flags.extend(rate);
    flags.extend(context.endpoint().map(|url| format!("--endpoints={url}")));
    // Suggest no command unless the prefix is UTF-8 without zero bytes. JSON needs UTF-8, and a
    // command-line argument cannot contain a zero.
    let prefix = String::from_utf8(bytes_of(prefix)).ok().filter(|text| !text.contains('\0'))?;
    let mut arguments = vec!["laconic".to_owned(), "limit".to_owned()];
    if prefix.starts_with('-') {
        arguments.extend(flags.into_iter().chain(["--".to_owned(), prefix]));
    } else {
        arguments.extend([prefix].into_iter().chain(flags));
    }
    Some(SuggestedLimit { arguments, share })
}

/// The step of the advice that sets this limit.
pub fn advice_step(SuggestedLimit { arguments, share }: &SuggestedLimit) -> String {
    // An equals sign needs no quotes in an argument, and `--bytes=25MB` reads better without them.
    let quote = |word: &String| {
        Vec::from_iter(word.split('=').map(|part| shell_quote(part.as_bytes()))).join("=")
    };
    let command = Vec::from_iter(arguments.iter().map(quote)).join(" ");
    format!(
        "Until that writer is corrected, contain it with `{command}`. That limit covers {} of the \
         bytes that were written. It does not stop puts to other keys, or the four further updates \
         that its overdraft allows for each key.",
        percent(*share),
    )
}

/// The limits at the end of the period. Members know only the present ones, which may have been set
/// because of an earlier period's incident. Only a refusal shows that a limit already existed then.
fn limits<'a>(context: &Context<'a>) -> impl Iterator<Item = &'a PrefixLimit> {
    let has_refused = |limit: &PrefixLimit| {
        let slices = context.members().flat_map(|member| member.during(context.period));
        let mut errors = slices.flat_map(|slice| &slice.errors);
        errors.any(|row| row.kind == ErrorKind::Limited && overlaps(limit, &row.what))
    };
    let present = context.evidence.authoritative_member().map_or(&[][..], |it| &it.prefix_limits);
    present.iter().filter(move |limit| context.reaches_the_end() || has_refused(limit))
}

/// Whether `limit` covers some of the keys that begin with `prefix`.
fn overlaps(limit: &PrefixLimit, prefix: &str) -> bool {
    prefix.starts_with(&limit.prefix) || limit.prefix.starts_with(prefix)
}

/// The limits that have bytes left, but fewer than the store has `room`. A limit without any bytes
/// left lets only its overdraft through, and nothing says how much that will be.
fn effective_limits<'a>(context: &Context<'a>, room: u64) -> impl Iterator<Item = &'a PrefixLimit> {
    let holds = move |it: &&PrefixLimit| (1..room).contains(&it.max_bytes.saturating_sub(it.bytes));
    limits(context).filter(holds)
}

/// Removes the writes from `sum` that a limit will stop before they have filled this much `room`.
pub fn drop_limited_writes(context: &Context, sum: &mut Slice, room: u64) {
    for limit in effective_limits(context, room) {
        sum.sources.retain(|row| !row.what.starts_with(&limit.prefix));
        sum.keys.retain(|row| !row.what.starts_with(&limit.prefix));
    }
}

/// A sentence on why a limit has not stopped the writes to `prefix`, if they have one.
pub fn why_limit_failed(context: &Context, prefix: &str) -> String {
    let Some(limit) = limits(context).find(|it| overlaps(it, prefix)) else { return String::new() };

    let PrefixLimit { prefix, bytes, max_bytes, .. } = limit;
    let why = if *max_bytes == 0 {
        "it has no --bytes".to_owned()
    } else if bytes > max_bytes {
        let [held, allowed] = [*bytes, *max_bytes].map(size);
        format!("that prefix holds {held} instead of {allowed}, as its overdraft can allow")
    } else {
        format!("it allows {} there, and covers no other keys", size(*max_bytes))
    };
    format!("The limit on {prefix} has not kept the quota free: {why}.")
}

/// In how many seconds the store's `growth` reaches the `quota`. That cannot be told if a limit
/// will stop nearly all of the writes before then.
pub fn seconds_until_full(context: &Context, growth: &Growth, quota: u64) -> Option<f64> {
    let mut limits = effective_limits(context, quota.saturating_sub(growth.value)).peekable();
    if limits.peek().is_some() {
        let sum = context.sum(growth.period);
        let contained: f64 = limits.map(|limit| share_under(&sum, &limit.prefix)).sum();
        if contained >= NEARLY_ALL.0 as f64 / 100.0 {
            return None;
        }
    }
    growth.seconds_until(quota)
}
