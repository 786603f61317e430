//! Finds the `laconic limit` that would contain a writer, and spare all others.

use laconic_history::names::is_lease_of_kubernetes;
use laconic_history::{Slice, Stock, Use};

use crate::scene::Scene;
use crate::suspect::Suspect;
use crate::thresholds::Percent;

/// A prefix may take this part of the room that the others leave. There may be several culprits.
const SHARE_OF_ROOM: Percent = Percent(25);
/// A prefix is a writer's own if it writes this part of the bytes there.
const OWN_SHARE: Percent = Percent(80);

/// What a writer writes to.
pub enum Target<'a> {
    Prefix(&'a str),
    /// One key, which it keeps rewriting.
    Key(&'a str),
}

/// Whether a shell passes `word` on as it is.
pub fn is_plain(word: &str) -> bool {
    let is_safe = |letter: char| letter.is_alphanumeric() || "/:._-+=@,".contains(letter);
    !word.is_empty() && !word.starts_with('-') && word.chars().all(is_safe)
}

/// Whether a limit on `prefix` would hit only the culprits of `suspect`, by the writes in `sum`.
fn is_own(suspect: &Suspect, prefix: &str, sum: &Slice) -> bool {
    let under = || sum.sources.iter().filter(|row| row.what.starts_with(prefix));
    let bytes = |row: &Use| row.tally.bytes_written;
    let own = under().filter(|row| suspect.culprit.overlap(&row.who.clone().into()));
    // The store of Kubernetes, and its leases, serve all controllers.
    let is_shared = "/registry/".starts_with(prefix) || is_lease_of_kubernetes(prefix);
    !is_shared && OWN_SHARE.is_reached(own.map(bytes).sum(), under().map(bytes).sum())
}

/// A limit on `job1` would hit `job10` too.
fn begins_other_key(key: &str, sum: &Slice) -> bool {
    sum.keys.iter().any(|row| row.what != key && row.what.starts_with(key))
}

/// The bytes that `prefix` may hold, as a round size.
fn allowance(scene: &Scene, prefix: &str) -> Option<String> {
    let levels =
        scene.members().filter_map(|it| scene.so_far(it).last()?.levels.get(&Stock::Quota));
    let quota = levels.min_by_key(|level| level.limit)?;
    let rows = scene.members().flat_map(|it| &it.state.storage).flat_map(|it| &it.prefixes);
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
    scene: &Scene,
    suspect: &Suspect,
    target: Target,
    sum: &Slice,
) -> Option<Vec<String>> {
    let (prefix, rate) = match target {
        Target::Prefix(prefix) if is_own(suspect, prefix, sum) => (prefix, None),
        Target::Key(key) if !is_lease_of_kubernetes(key) && !begins_other_key(key, sum) => {
            (key, Some("--writes=1".to_owned()))
        }
        Target::Prefix(_) | Target::Key(_) => return None,
    };
    let authority = scene.evidence.authority()?;
    let is_contained = authority.prefix_limits.iter().any(|limit| limit.prefix == prefix);
    if is_contained || !is_plain(prefix) {
        return None;
    }
    let mut words = Vec::from(["laconic", "limit", prefix].map(str::to_owned));
    words.push(format!("--bytes={}", allowance(scene, prefix)?));
    words.extend(rate);
    let urls = &authority.state.members.get(&authority.state.rank)?.client_urls;
    words.extend(urls.iter().find(|url| is_plain(url)).map(|url| format!("--endpoints={url}")));
    Some(words)
}
