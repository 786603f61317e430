//! Explains what fills etcd's quota. The quota counts the whole file, and a compaction only frees
//! pages inside it. So each member must be defragmented before the alarm can be disarmed.

use laconic_budget::words::{count, counted, percent};
use laconic_history::counts::part;
use laconic_history::names::is_lease_of_kubernetes;
use laconic_history::{Contents, Etcd, MemberHistory, Stock, Stored};
use laconic_raft::Micros;

use crate::advice::{Advice, DISARM, REVISION, argument};
use crate::context::Context;
use crate::culprits::Culprits;
use crate::kind::Kind;
use crate::phrases::{about, size};
use crate::suspect::Suspect;
use crate::thresholds::Percent;
use crate::trend::USUAL_COMPACTION;

/// A smaller part of the file is not worth a sentence.
const NOTABLE: Percent = Percent(10);
/// With this part of the file, one thing is the cause.
const MAIN_PART: Percent = Percent(50);
const MAIN_WRITER: Percent = Percent(30);
const DEFRAGMENT: &str = "Give the free pages back with `etcdctl defrag --cluster \
                          --command-timeout=10m`. Each member serves nothing during its turn.";

/// Whether something has compacted the history lately, as Kubernetes does.
pub fn is_compacted_regularly(context: &Context, etcd: &Etcd) -> bool {
    let age = |at: Micros| context.period.until.since(at);
    etcd.last_compaction.is_some_and(|at| age(at).0 <= 2 * USUAL_COMPACTION.0)
}

/// The key and the controller that have written most since the last compaction, if they stand out.
/// The leases of Kubernetes are renewed all the time, so they are never the change.
fn main_writer(contents: &Contents) -> Option<&Stored> {
    let is_main =
        |row: &&Stored| MAIN_WRITER.is_reached(row.written_bytes, contents.total.written_bytes);
    let renewed = contents.prefixes.iter().filter(|row| is_lease_of_kubernetes(&row.what));
    if MAIN_PART
        .is_reached(renewed.map(|row| row.written_bytes).sum(), contents.total.written_bytes)
    {
        return None;
    }
    let rewritten = contents.keys.iter().filter(|row| row.writes > 1).find(is_main);
    rewritten.or_else(|| contents.controllers.iter().find(is_main))
}

fn add_contents(suspect: &mut Suspect, contents: &Contents) {
    let Stored { live_bytes, old_bytes, written_bytes, .. } = contents.total;
    suspect.add(&format!(
        "Current values take {}, and old versions {}.",
        size(live_bytes),
        size(old_bytes)
    ));
    if let Some(top) = contents.prefixes.first() {
        let share = percent(part(top.bytes(), contents.total.bytes()));
        suspect.add(&format!("{} holds {share} of their sum.", top.what));
    }
    let Some(writer) = main_writer(contents) else { return };
    let who = if writer.who.is_empty() { "a client" } else { &writer.who };
    let place =
        if writer.what.is_empty() { String::new() } else { format!(" to the key {}", writer.what) };
    suspect.add(&format!(
        "Since the last compaction, {who} wrote {}{place} in {}, {} of the bytes.",
        size(writer.written_bytes),
        counted(writer.writes, "write", "writes"),
        percent(part(writer.written_bytes, written_bytes)),
    ));
    suspect.culprit = [&writer.who, &writer.what]
        .into_iter()
        .find(|it| !it.is_empty())
        .cloned()
        .into_iter()
        .collect();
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

/// The steps that keep the quota from filling again.
fn add_lasting_steps(context: &Context, etcd: &Etcd, suspect: &mut Suspect, quota: u64) {
    if let [culprit] = suspect.culprit.names() {
        suspect
            .advice
            .then(format!("The quota fills up again unless the writes of {culprit} slow down."));
    }
    let raise = format!("set `--quota-backend-bytes={}` on all members", 2 * quota);
    let is_live_data = |it: &Contents| it.total.live_bytes > it.total.old_bytes;
    match &etcd.contents {
        Some(contents) if is_live_data(contents) => {
            let prefix = contents.prefixes.first().map_or("", |row| &row.what);
            let list = format!("etcdctl get --prefix --keys-only --limit=20 {}", argument(prefix));
            suspect.advice.first(format!(
                "Delete what is not needed, beginning with the keys that `{list}` shows. If all \
                 is needed, {raise}."
            ));
            return;
        }
        Some(_) => {}
        None => suspect.advice.then(format!(
            "If the file is still large, delete keys and repeat these steps, or {raise}."
        )),
    }
    suspect.advice.then(if is_compacted_regularly(context, etcd) {
        "If the job that compacts has stopped, start it again. Otherwise compact more often."
    } else {
        "Make sure that something compacts regularly: Kubernetes' API server, or etcd itself with \
         `--auto-compaction-mode=periodic --auto-compaction-retention=5m`."
    });
}

/// Adds what fills the quota of `member`, and the advice that fits.
pub fn add_holders(context: &Context, etcd: &Etcd, member: &MemberHistory, suspect: &mut Suspect) {
    suspect.culprit = Culprits::default();
    if !suspect.was_seen_in(context.end()) && context.is_now() {
        suspect.advice = "Nothing now. The doctor warns if the quota fills up again.".into();
        return;
    }
    let levels = context.so_far(member).last().map(|slice| &slice.levels);
    let level = |stock| levels?.get(&stock);
    let value = |stock| level(stock).map(|level| level.value);
    let file = value(Stock::Quota).unwrap_or(0);
    let free = value(Stock::FreePages).unwrap_or(0);
    if NOTABLE.is_reached(free, file) {
        suspect.add(&format!("{} of the file is free pages.", percent(part(free, file))));
    }
    let is_mostly_free = MAIN_PART.is_reached(free, file);
    if !is_mostly_free {
        if let Some((revisions, keys)) = value(Stock::History).zip(value(Stock::Keys)) {
            suspect.add(&history_words(context, etcd, revisions, keys));
        }
        if let Some(contents) = &etcd.contents {
            add_contents(suspect, contents);
        }
    }
    let is_full = suspect.kind == Kind::QuotaFull;
    suspect.advice = Advice::default();
    // A second compaction of the same revision fails.
    if value(Stock::History) != Some(0) && (is_full || !is_mostly_free) {
        let compact = format!("etcdctl compact --physical --command-timeout=10m {REVISION}");
        suspect.advice.then(format!("Drop the old versions with `{compact}`."));
    }
    suspect.advice.then(DEFRAGMENT);
    if is_full {
        suspect.advice.then(format!("Allow puts again with {DISARM}."));
    }
    if !is_mostly_free {
        let quota =
            level(Stock::Quota).map(|level| level.limit).filter(|it| *it > 0).unwrap_or(file);
        add_lasting_steps(context, etcd, suspect, quota);
    }
}
