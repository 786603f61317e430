//! The start of a member whose files are damaged, and what it reports until it has recovered (rule
//! R67).

use std::sync::Arc;
use std::time::{Duration, Instant};

use laconic_common::Failure;
use laconic_common::failure::{FORKED_MESSAGE, REPLACE_MEMBER_ADVICE};
use laconic_mvcc::disk::{
    Disk, IntactPrefix, RecoveredState, RecoveryStep, Repair, Restart, StartupFailure, TermBound,
    readable_end,
};
use laconic_mvcc::state::MemberSlot;
use laconic_mvcc::values::ValueFiles;
use laconic_raft::Index;
use laconic_wal::Directory;
use metrics::counter;

use super::terms;
use crate::flags::Flags;
use crate::member::handle::NodeHandle;
use crate::member::identity::{Identity, random};
use crate::peers::{DialledConnection, Hello, dial};
use crate::security::tls::Tls;
use crate::telemetry::metrics::{DiskFigures, families};

const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// A recovery that takes this long may need the operator.
const WARN_AFTER: Duration = Duration::from_secs(15);

const OUTDATED_MESSAGE: &str = "another member knows a later state of this directory";
/// Why `--force-new-cluster` is of no use.
pub const EMPTY_STORE_MESSAGE: &str = "Without the lost part, this store would be empty";
/// The advice for an operator who wants to keep all files.
pub const RESTORE_ADVICE: &str = "keep this directory and --restore a backup into an empty one";

/// The files of a member that has run before.
pub struct ReopenedFiles {
    pub disk: Disk<Directory>,
    pub recovered: RecoveredState,
    /// False if the member has lost its term file, and has not asked the others for their terms. It
    /// cannot rejoin them then.
    pub has_own_term: bool,
}

/// Opens the files of a member that has run before, and repairs them if they are damaged.
pub async fn open(
    flags: &Flags,
    tls: Option<&Tls>,
    identity: &Identity,
    directory: &Directory,
    values: &Arc<ValueFiles>,
) -> Result<ReopenedFiles, Failure> {
    let restart = Restart {
        me: identity.me(),
        first_incarnation: identity.first_incarnation,
        initial_members: &identity.initial_members,
        is_last_member: identity.known_members.slots.len() > 1
            && identity.known_members.current().count() == 1,
        accepts_loss: flags.force_new_cluster,
    };
    let handle = || directory.beside();
    let cause = match Disk::open_repairing(handle, values, restart) {
        Ok((disk, recovered)) => return Ok(ReopenedFiles { disk, recovered, has_own_term: true }),
        Err(cause) => cause,
    };
    let step = cause.next_step(restart);
    let all = match step {
        RecoveryStep::Exit => None,
        RecoveryStep::ContinueAlone => {
            // Continuing alone means guessing the lost term, which is unsafe for a member that
            // stays in its cluster. So first check that the cluster's majority is down.
            let slots = identity.known_members.slots.iter();
            let is_other =
                |slot: &&MemberSlot| !slot.is_removed() && slot.member.id != identity.member_id;
            check_majority_is_down(identity, &Vec::from_iter(slots.filter(is_other)), false, tls)
                .await?;
            Some(TermBound::FOR_SOLE_MEMBER)
        }
        RecoveryStep::AskOthers => {
            log_term_recovery(&cause, &directory.name());
            terms::ask_all_for_terms(flags, tls, identity, readable_end(values, restart)?.into())
                .await
        }
    };
    let Some(all) = all else { return Err(explain_startup_failure(cause, &directory.name())) };
    let opened = Disk::open_with_term(handle, values, restart, &cause, all, random());
    let (disk, recovered) =
        opened.map_err(|cause| explain_startup_failure(cause, &directory.name()))?;
    Ok(ReopenedFiles { disk, recovered, has_own_term: step == RecoveryStep::AskOthers })
}

/// Says why the member with this `directory` asks the others for their terms.
fn log_term_recovery(cause: &StartupFailure, directory: &str) {
    if let StartupFailure::TermLost(cause) = cause {
        tracing::warn!(
            "{cause}, and so is this member's term: asking all other members for theirs"
        );
    } else {
        tracing::warn!(
            "{directory}: {OUTDATED_MESSAGE}. It is an old copy, or its disk is not mounted. \
             Asking all other members for their terms, to catch up without a vote"
        );
    }
}

/// Refuses `--force-new-cluster` if some of the `others` answer, and form a majority. This member
/// counts towards that if it `has_own_term`. A flag that was left in a unit file must not split a
/// cluster that works.
pub async fn check_majority_is_down(
    identity: &Identity,
    others: &[&MemberSlot],
    has_own_term: bool,
    tls: Option<&Tls>,
) -> Result<(), Failure> {
    let mut voters = 1;
    let mut answering = 0;
    for other in others.iter().filter(|slot| !slot.member.is_learner) {
        voters += 1;
        let answer = dial(&other.member.peer_urls, tls, &Hello::default()).await;
        let Ok(DialledConnection { hello_response, .. }) = answer else { continue };
        if hello_response.cluster_id == identity.cluster_id
            && hello_response.origin == identity.origin
        {
            answering += 1;
        }
    }
    // A member that has lost its term can still vote if all the others answer, because it can then
    // recover the term from them.
    let can_vote = has_own_term || answering + 1 == voters;
    if answering == 0 || 2 * (answering + usize::from(can_vote)) <= voters {
        return Ok(());
    }
    let cause = "a majority of the members is running: stop them, or remove this flag";
    Err(Failure::input("--force-new-cluster", cause))
}

/// Why the member with this `directory` does not start, and what would start it.
fn explain_startup_failure(unusable: StartupFailure, directory: &str) -> Failure {
    let alone = "there is no other member with a copy";
    Failure::Environment(match unusable {
        StartupFailure::Failed(error) => return error.into(),
        StartupFailure::LostOnlyCopy { cause, intact } if intact.index == 0 => {
            format!("{cause}, and {alone}. {EMPTY_STORE_MESSAGE}: {RESTORE_ADVICE}")
        }
        StartupFailure::LostOnlyCopy { cause, intact } => format!(
            "{cause}, and {alone}: {RESTORE_ADVICE}, or start once with --force-new-cluster, \
             which {}",
            describe(intact)
        ),
        StartupFailure::TermLost(cause) => format!(
            "{cause}, and so is this member's term, and {alone}: {RESTORE_ADVICE}, or start once \
             with --force-new-cluster, which gives up the end of the log and keeps the old files"
        ),
        StartupFailure::Outdated => {
            format!("{directory}: {OUTDATED_MESSAGE}: {REPLACE_MEMBER_ADVICE}")
        }
        StartupFailure::Forked => format!("{directory}: {FORKED_MESSAGE}: {REPLACE_MEMBER_ADVICE}"),
    })
}

/// Describes what `--force-new-cluster` does to a damaged log, as a sentence without a subject
/// (rule R82).
pub fn describe(intact: IntactPrefix) -> String {
    let IntactPrefix { index, revision, keys, lost_entries } = intact;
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
        counter!(families::REPAIRS.name, "kind" => repair.kind()).increment(1);
    }
}

/// Logs the progress of recovering the entries that the log has lost after the index `readable`.
pub async fn report_recovery(handle: Arc<NodeHandle>, readable: Index) {
    tracing::warn!(
        "the log has lost entries after index {readable}. Until the other members have sent them, \
         this member does not lead, and votes for no member that may lack them"
    );
    let mut warn_at = Some(Instant::now() + WARN_AFTER);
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
            tracing::warn!("the leader has not sent the lost entries after index {last} yet");
            warn_at = Some(Instant::now() + 4 * WARN_AFTER);
        } else if is_overdue {
            tracing::error!(
                "no running member has sent the lost entries after index {last}: start all \
                 members. If no copy is left, use --force-new-cluster on the member with the \
                 highest index, or --restore a backup"
            );
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}
