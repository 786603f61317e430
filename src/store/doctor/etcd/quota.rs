//! Explains what fills etcd's quota. The quota counts the whole file, and a compaction only frees
//! pages inside it. So each member must be defragmented before the alarm can be disarmed.

use laconic_history::counts::part;
use laconic_history::names::is_lease_of_kubernetes;
use laconic_history::{Etcd, MemberHistory, ResourceKind, SnapshotContents, StorageUsage};
use laconic_raft::Micros;
use laconic_util::words::{count, counted, percent, size};

use crate::model::advice::{
    Advice, CURRENT_REVISION_EXPRESSION, DISARM_COMMAND, shell_argument, shell_quote,
};
use crate::model::context::Context;
use crate::model::kind::Kind;
use crate::model::phrases::about;
use crate::model::suspect::{Culprits, Suspect};
use crate::model::thresholds::Percent;
use crate::model::trend::USUAL_COMPACTION_INTERVAL;

/// A smaller share of the database file is not worth a sentence.
const NOTABLE_SHARE: Percent = Percent(10);
/// Something that takes this share of the database file counts as the cause.
const DOMINANT_SHARE: Percent = Percent(50);
const MAIN_WRITER_SHARE: Percent = Percent(30);
/// If the revisions are fewer than this percentage of the keys, a compaction frees little.
const MIN_REVISIONS_PER_KEY: Percent = Percent(120);

/// Whether something has compacted the history lately, as Kubernetes does.
pub fn is_compacted_regularly(context: &Context, etcd: &Etcd) -> bool {
    let age = |at: Micros| context.period.until.since(at);
    etcd.last_compaction.is_some_and(|at| age(at).0 <= 2 * USUAL_COMPACTION_INTERVAL.0)
}

/// The key and the controller that have written most since the last compaction, if they stand out.
/// The leases of Kubernetes are renewed all the time, so they are never reported as the main
/// writer.
fn main_writer(contents: &SnapshotContents) -> Option<&StorageUsage> {
    let is_main = |row: &&StorageUsage| {
        MAIN_WRITER_SHARE.is_reached(row.written_bytes, contents.total.written_bytes)
    };
    let renewed = contents.prefixes.iter().filter(|row| is_lease_of_kubernetes(&row.what));
    if DOMINANT_SHARE
        .is_reached(renewed.map(|row| row.written_bytes).sum(), contents.total.written_bytes)
    {
        return None;
    }
    let rewritten = contents.keys.iter().filter(|row| row.writes > 1).find(is_main);
    rewritten.or_else(|| contents.controllers.iter().find(is_main))
}

fn add_contents(suspect: &mut Suspect, contents: &SnapshotContents) {
    let StorageUsage { live_bytes, old_bytes, written_bytes, .. } = contents.total;
    suspect.add_sentence(&format!(
        "Current values take {}, and old versions {}.",
        size(live_bytes),
        size(old_bytes)
    ));
    if let Some(top) = contents.prefixes.first() {
        let share = percent(part(top.bytes(), contents.total.bytes()));
        suspect.add_sentence(&format!("{} holds {share} of their sum.", top.what));
    }
    let Some(writer) = main_writer(contents) else { return };
    let who = if writer.who.is_empty() { "a client" } else { &writer.who };
    let place =
        if writer.what.is_empty() { String::new() } else { format!(" to the key {}", writer.what) };
    suspect.add_sentence(&format!(
        "Since the last compaction, {who} wrote {}{place} in {}, {} of the bytes.",
        size(writer.written_bytes),
        counted(writer.writes, "write", "writes"),
        percent(part(writer.written_bytes, written_bytes)),
    ));
    let culprit = if writer.who.is_empty() { &writer.what } else { &writer.who };
    suspect.culprit = culprit.clone().into();
}

fn history_words(context: &Context, etcd: &Etcd, revisions: u64, keys: u64) -> String {
    let last = match etcd.last_compaction {
        _ if etcd.was_never_compacted => ", and was never compacted".to_owned(),
        Some(at) => format!(
            ", and was last compacted {} ago",
            about(context.period.until.since(at).as_seconds())
        ),
        None => String::new(),
    };
    format!(
        "The history has {} revisions for {}{last}.",
        count(revisions),
        counted(keys, "key", "keys")
    )
}

/// The client URLs of the members that answer now.
fn reachable_urls(context: &Context) -> Vec<String> {
    let answers = |rank: u8| {
        let is_absent = context.evidence.absent.iter().any(|absent| absent.rank == rank);
        context.is_now() && !is_absent && !context.during(rank, context.end()).is_empty()
    };
    let peers = context.peers().filter(|(rank, peer)| answers(*rank) && !peer.is_learner);
    peers.filter_map(|(_, peer)| peer.client_urls.first().cloned()).collect()
}

/// The start of a command for these `urls`. etcdctl refuses the flag if the variable is set too.
fn etcdctl_at(urls: &[String]) -> String {
    format!("ETCDCTL_ENDPOINTS={} etcdctl", shell_quote(urls.join(",").as_bytes()))
}

/// The checks to make before a database of `file_bytes` is changed. `file_bytes` is 0 if the size
/// is unknown.
fn preconditions(context: &Context, file_bytes: u64) -> Advice {
    let amount =
        if file_bytes > 0 { format!(", up to {}", size(file_bytes)) } else { String::new() };
    let room = format!(
        "Check with `df -h` that each member's disk has free space for a second copy of the \
         database{amount}. If not, first make room outside the data directory: a defragmentation \
         on a full disk fails, and can crash etcd."
    );
    let etcdctl = match &reachable_urls(context)[..] {
        urls @ [_, ..] if context.peers().count() > 1 => etcdctl_at(&urls[..1]),
        _ => "etcdctl".to_owned(),
    };
    let backup =
        format!("On another disk, save a backup with `{etcdctl} snapshot save backup.db`.");
    Advice::from([room, backup])
}

/// The step that defragments. `--cluster` would wait for a member that is down.
fn defragmentation_step(context: &Context) -> String {
    let urls = reachable_urls(context);
    let (command, place) = match urls.len() {
        0 => ("etcdctl defrag".to_owned(), ", at each member that answers"),
        all if all == context.peers().count() => ("etcdctl defrag --cluster".to_owned(), ""),
        _ => (format!("{} defrag", etcdctl_at(&urls)), ", and later at the other members"),
    };
    format!(
        "Give the free pages back with `{command} --command-timeout=10m`{place}. Each member \
         serves nothing during its turn."
    )
}

/// How to raise this `quota`, which is 0 if it is unknown.
fn raise_quota_step(quota: u64) -> String {
    let change = match quota {
        0 => "raise --quota-backend-bytes".to_owned(),
        _ => format!("set `--quota-backend-bytes={}`", quota.saturating_mul(2)),
    };
    format!("{change}, and restart one member at a time while the others are healthy")
}

/// The step for a store whose current values fill the `quota`.
fn step_for_live_data(etcd: &Etcd, quota: u64) -> String {
    let largest = etcd.contents.as_ref().and_then(|contents| contents.prefixes.first());
    let prefix = shell_argument(largest.map_or("", |row| &row.what));
    format!(
        "A compaction alone may free little, so {}. Or delete what is not needed, beginning with \
         the keys that `etcdctl get --prefix --keys-only --limit=20 {prefix}` shows.",
        raise_quota_step(quota)
    )
}

/// The steps that keep old versions from filling the quota again.
fn add_lasting_steps(context: &Context, etcd: &Etcd, suspect: &mut Suspect, quota: u64) {
    if etcd.contents.is_none() {
        suspect.advice.push_step(format!(
            "If the file is still large, delete keys and repeat these steps. Or {}.",
            raise_quota_step(quota)
        ));
    }
    suspect.advice.push_step(if is_compacted_regularly(context, etcd) {
        "If the job that compacts has stopped, start it again. Otherwise compact more often."
    } else {
        "Make sure that something compacts regularly: Kubernetes' API server, or etcd itself with \
         `--auto-compaction-mode=periodic --auto-compaction-retention=5m`."
    });
}

/// Adds what fills the quota of `member`, and the advice that fits.
pub fn add_quota_breakdown(
    context: &Context,
    etcd: &Etcd,
    member: &MemberHistory,
    suspect: &mut Suspect,
) {
    suspect.culprit = Culprits::default();
    if !suspect.was_seen_in(context.end()) && context.is_now() {
        suspect.advice = "Nothing now. The doctor warns if the quota fills up again.".into();
        return;
    }
    let levels = context.history_until_end(member).last().map(|slice| &slice.levels);
    let level = |resource_kind| levels?.get(&resource_kind);
    let value = |resource_kind| level(resource_kind).map(|level| level.value);
    let file = value(ResourceKind::Quota).unwrap_or(0);
    let free = value(ResourceKind::FreePages).unwrap_or(0);
    if NOTABLE_SHARE.is_reached(free, file) {
        suspect.add_sentence(&format!("{} of the file is free pages.", percent(part(free, file))));
    }
    let is_mostly_free = DOMINANT_SHARE.is_reached(free, file);
    if !is_mostly_free {
        if let Some((revisions, keys)) = value(ResourceKind::History).zip(value(ResourceKind::Keys))
        {
            suspect.add_sentence(&history_words(context, etcd, revisions, keys));
        }
        if let Some(contents) = &etcd.contents {
            add_contents(suspect, contents);
        }
    }

    let quota = context.largest_quota();
    let is_live_data =
        match (&etcd.contents, value(ResourceKind::History).zip(value(ResourceKind::Keys))) {
            (Some(contents), _) => contents.total.live_bytes > contents.total.old_bytes,
            (None, Some((revisions, keys))) => !MIN_REVISIONS_PER_KEY.is_reached(revisions, keys),
            (None, None) => false,
        };
    let is_full = suspect.kind == Kind::QuotaFull;
    suspect.advice = preconditions(context, file);
    if is_live_data && !is_mostly_free {
        suspect.advice.push_step(step_for_live_data(etcd, quota));
    }
    // Advise no compaction if the current revision is already compacted, because the command would
    // fail.
    if value(ResourceKind::History) != Some(0) && (is_full || !is_mostly_free) {
        let compact = format!(
            "etcdctl compact --physical --command-timeout=10m {CURRENT_REVISION_EXPRESSION}"
        );
        suspect.advice.push_step(format!("Drop the old versions with `{compact}`."));
    }
    suspect.advice.push_step(defragmentation_step(context));
    if is_full {
        suspect.advice.push_step(format!("Allow puts again with {DISARM_COMMAND}."));
    }

    if let [culprit] = suspect.culprit.names() {
        let step = format!("The quota fills up again unless the writes of {culprit} slow down.");
        suspect.advice.push_step(step);
    }
    if !is_mostly_free && !is_live_data {
        add_lasting_steps(context, etcd, suspect, quota);
    }
}
