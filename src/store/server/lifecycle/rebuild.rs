//! The start of a member whose files are damaged, and what it reports until it has recovered (rule
//! R67).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use laconic_mvcc::disk::{Disk, Recollection, Recovered, Remains, Repair, Restart, Unusable};
use laconic_mvcc::state::{Members, Slot};
use laconic_mvcc::values::ValueFiles;
use laconic_raft::Index;
use laconic_wal::Folder;
use metrics::counter;

use crate::failure::{FORKED, Failure, REPLACE};
use crate::flags::Flags;
use crate::member::handle::Handle;
use crate::member::identity::{Identity, random};
use crate::peers::{Dialled, Hello, dial};
use crate::security::tls::Tls;
use crate::telemetry::metrics::{DiskFigures, families};

const POLL: Duration = Duration::from_millis(200);
/// A recovery that takes this long may need the operator.
const PATIENCE: Duration = Duration::from_secs(15);

const OUTDATED: &str = "another member knows a later state of this folder";
/// Why `--force-new-cluster` is of no use.
pub const NOTHING_LEFT: &str = "Without the lost part, this store would be empty";
/// The advice that gives up no file.
pub const RESTORE: &str = "keep this folder and --restore a backup into an empty one";

/// Opens the files of a member that has run before, and repairs them if they are damaged.
pub async fn open(
    flags: &Flags,
    tls: Option<&Tls>,
    identity: &Identity,
    folder: &Folder,
    values: &Arc<ValueFiles>,
) -> Result<(Disk<Folder>, Recovered), Failure> {
    let restart = Restart {
        me: identity.me(),
        since: identity.since,
        initial: &identity.initial,
        is_last: identity.known.slots.len() > 1 && identity.known.current().count() == 1,
        accepts_loss: flags.force_new_cluster,
    };
    let open = || Disk::open_repairing(|| folder.beside(), values, restart);
    let mut opened = open();
    let recollection = match &opened {
        Err(Unusable::TermLost(_)) if flags.force_new_cluster => Some(Recollection::ALONE),
        Err(Unusable::TermLost(cause)) => {
            tracing::warn!(
                "{cause}, and so is this member's term: asking all other members for theirs"
            );
            ask_all(identity, tls).await
        }
        Err(Unusable::Outdated) => {
            tracing::warn!(
                "{}: {OUTDATED}. It is an old copy, or its disk is not mounted. Asking all other \
                 members for their terms, to catch up without a vote",
                folder.name()
            );
            ask_all(identity, tls).await
        }
        _ => None,
    };
    if let Some(recollection) = recollection {
        recollection.store(values, restart, random())?;
        let was_outdated = matches!(opened, Err(Unusable::Outdated));
        opened = open();
        if was_outdated && let Ok((_, recovered)) = &mut opened {
            // Its log is rebuilt like one that has lost its end, but the disk is not to blame.
            recovered.repairs = vec![Repair::Log(format!("{}: outdated", folder.name()))];
        }
    }
    opened.map_err(|unusable| explain(unusable, &folder.name()))
}

/// Why the member with this `folder` does not start, and what would start it.
fn explain(unusable: Unusable, folder: &str) -> Failure {
    let alone = "there is no other member with a copy";
    Failure::Environment(match unusable {
        Unusable::Failed(error) => return error.into(),
        Unusable::NoCopy { cause, remains } if remains.index == 0 => {
            format!("{cause}, and {alone}. {NOTHING_LEFT}: {RESTORE}")
        }
        Unusable::NoCopy { cause, remains } => format!(
            "{cause}, and {alone}: {RESTORE}, or start once with --force-new-cluster, which {}",
            describe(remains)
        ),
        Unusable::TermLost(cause) => format!(
            "{cause}, and so is this member's term, and {alone}: {RESTORE}, or start once with \
             --force-new-cluster, which gives up the end of the log and keeps the old files"
        ),
        Unusable::Outdated => format!("{folder}: {OUTDATED}: {REPLACE}"),
        Unusable::Forked => format!("{folder}: {FORKED}: {REPLACE}"),
    })
}

/// What `--force-new-cluster` does to a damaged log, without a subject (rule R82).
pub fn describe(remains: Remains) -> String {
    let Remains { index, revision, keys, lost_entries } = remains;
    let count = lost_entries.map_or("an unknown number of".to_owned(), |count| count.to_string());
    format!(
        "gives up {count} entries after index {index}, serves the {keys} keys of revision \
         {revision} unless their values were in the damaged part, and keeps the old files"
    )
}

/// Logs and counts the damage that a start has found.
pub fn report_repairs(repairs: &[Repair]) {
    for repair in repairs {
        tracing::error!("{repair}; repairing it");
        DiskFigures::count_damaged_file();
        counter!(families::REPAIRS, "kind" => repair.kind()).increment(1);
    }
}

/// The members that have ever run, as far as the answers so far show them.
#[derive(Default)]
struct Roster(BTreeMap<u32, Slot>);

impl Roster {
    /// Takes what is news in `members`. They may be older or newer than those before.
    fn learn(&mut self, members: &Members) {
        for (rank, slot) in members.ranked() {
            let known = self.0.entry(rank.0.into()).or_default();
            if (slot.since, slot.is_removed()) >= (known.since, known.is_removed()) {
                known.clone_from(slot);
            }
        }
    }

    /// The current members other than `me`.
    fn others(&self, me: u32) -> Vec<Slot> {
        let others = self.0.iter().filter(|(rank, _)| **rank != me).map(|(_, slot)| slot);
        let running = others.filter(|slot| !slot.is_removed() && slot.member.has_started());
        running.cloned().collect()
    }
}

/// What all other members know. It waits for each, because any of them may be the only one that
/// knows of this member's last vote. `None` if there is no other member.
async fn ask_all(identity: &Identity, tls: Option<&Tls>) -> Option<Recollection> {
    let mut roster = Roster::default();
    roster.learn(&identity.known);
    let mut answered = BTreeSet::new();
    let mut all = None;
    let mut warn_at = Some(Instant::now() + PATIENCE);
    loop {
        // Those that have answered are asked again, because they may remove one that is missing.
        for Slot { member, .. } in roster.others(identity.rank) {
            let hello = Hello { rank: identity.rank, ..Hello::default() };
            let Ok(Dialled { welcome, .. }) = dial(&member.peer_urls, tls, &hello).await else {
                continue;
            };
            let is_expected = welcome.cluster_id == identity.cluster_id
                && welcome.member_id == member.id
                && identity.origin.conflict(welcome.origin).is_none();
            if let Some(recollection) = welcome.recollection.filter(|_| is_expected) {
                all = Some(recollection.joined_with(all.unwrap_or_default()));
                answered.insert(member.id);
                roster.learn(&welcome.members);
            }
        }
        let mut missing = roster.others(identity.rank);
        missing.retain(|slot| !answered.contains(&slot.member.id));
        if missing.is_empty() {
            return all;
        }
        if warn_at.take_if(|at| Instant::now() >= *at).is_some() {
            let names = Vec::from_iter(missing.iter().map(|slot| &*slot.member.name)).join(", ");
            tracing::error!(
                "still waiting for {names}: start and upgrade them, or remove those that are gone. \
                 If they wait in the same way, {REPLACE}"
            );
        }
        tokio::time::sleep(POLL).await;
    }
}

/// Logs how the recovery goes of the entries that the log has lost after the index `readable`.
pub async fn report_recovery(handle: Arc<Handle>, readable: Index) {
    tracing::warn!(
        "the log has lost entries after index {readable}. Until the other members have sent them, \
         this member does not lead, and votes for no member that may lack them"
    );
    let mut warn_at = Some(Instant::now() + PATIENCE);
    loop {
        let progress = handle.with_node(|node, _| {
            let raft = node.raft();
            raft.loss().map(|_| raft.log().last_index())
        });
        let last = match progress.await {
            Ok(Some(last)) => last,
            Ok(None) => return tracing::info!("recovered the lost entries from the other members"),
            Err(_) => return,
        };
        let is_overdue = warn_at.take_if(|at| Instant::now() >= *at).is_some();
        if is_overdue && handle.view().leader.is_some() {
            tracing::warn!(
                "the leader has not sent the lost entries after index {last} yet. If it runs an \
                 earlier version, upgrade it, or move its role to an upgraded member"
            );
            warn_at = Some(Instant::now() + 4 * PATIENCE);
        } else if is_overdue {
            tracing::error!(
                "no running member has sent the lost entries after index {last}: start all \
                 members. If no copy is left, use --force-new-cluster on the member with the \
                 highest index, or --restore a backup"
            );
        }
        tokio::time::sleep(POLL).await;
    }
}
