//! `Maintenance/Snapshot`: a backup in etcd's format, as a stream.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use laconic_history::counts::printable;
use laconic_history::{AdminAction, Event, unix_now};
use laconic_mvcc::Error;
use laconic_mvcc::api::{Bytes, KeyValue, SnapshotRequest, SnapshotResponse};
use laconic_mvcc::etcd_file::{self, DatabaseMetadata, Layout};
use laconic_mvcc::permissions::RequiredPermission;
use laconic_mvcc::recovery::with_whole_log;
use laconic_mvcc::snapshot::Snapshot;
use laconic_mvcc::state::{Auth, Keys, State, Version};
use ring::digest::{Context, SHA256};
use tokio::sync::Semaphore;

use super::access;
use super::stream::{Requests, Responses};
use crate::api::context::Api;
use crate::flags::ETCD_VERSION;
use crate::member::contact::Availability;
use crate::member::values::RepairWait;
use crate::tasks;
use crate::telemetry::{account, damage};

const BLOB_BYTES: usize = 32 << 10;
/// A backup whose reader has taken nothing for this long is ended, if it keeps old files.
const STALL_TIMEOUT: Duration = Duration::from_secs(60);
/// Limits the concurrent backups, because each holds a clone of the state and a thread.
static BACKUP_PERMITS: Semaphore = Semaphore::const_new(4);

/// Waits until this member has every acknowledged write.
async fn catch_up(api: &Api) -> Result<(), Error> {
    match api.node.linearizable(None).await {
        // Other clients must try another member now, but a backup can wait for a long election.
        Err(Error::CutOff) => {
            api.node.wait_for_view(|view| view.availability != Availability::CannotServe).await?;
            api.node.linearizable(None).await.map(drop)
        }
        read => read.map(drop),
    }
}

/// A snapshot with every acknowledged write (rule R57).
async fn current_snapshot(api: &Api) -> Result<Snapshot, Error> {
    match catch_up(api).await {
        Ok(()) => api.node.with_node(|node, _| node.snapshot()).await,
        // A leader's read can wait for entries that the followers were allowed to commit first, but
        // cannot store. The leader's log then lacks no acknowledged write (rule R93).
        Err(Error::Timeout) if leads_with_early_commits(api) => snapshot_of_own_log(api).await,
        Err(Error::Timeout | Error::CutOff) => Err(Error::BackupMayBeStale),
        Err(error) => Err(error),
    }
}

fn leads_with_early_commits(api: &Api) -> bool {
    let view = api.node.view();
    view.leader == Some(api.node.identity.me()) && view.early_commit_index > view.commit
}

/// A snapshot with this member's whole log, whether committed or not.
async fn snapshot_of_own_log(api: &Api) -> Result<Snapshot, Error> {
    let parts = api.node.with_node(|node, _| {
        // A damaged log may end long before the last write, or before the first user (rule R67).
        let is_whole = node.raft().loss().is_none();
        is_whole.then(|| (node.state().clone(), node.raft().log().clone()))
    });
    let (state, log) = parts.await?.ok_or(Error::NoLeader)?;
    let last = log.last();
    if last.index == 0 {
        return Err(Error::NoLeader);
    }
    tracing::warn!(
        "a backup without a quorum's confirmation has this member's whole log, up to index {} of \
         term {}; another member may have more",
        last.index,
        last.term
    );
    let whole = tasks::blocking(|| with_whole_log(state, log)).await;
    whole.ok_or(Error::Stopped)
}

pub async fn snapshot(
    api: Arc<Api>,
    mut requests: Requests<SnapshotRequest>,
    responses: Responses<SnapshotResponse>,
) -> Result<(), Error> {
    let request = requests.next().await.unwrap_or_default();
    while requests.next().await.is_some() {}
    if requests.has_failed() {
        return Ok(());
    }
    let _permit = BACKUP_PERMITS.try_acquire().map_err(|_| Error::TooManyRequests)?;
    let snapshot = if request.allow_stale {
        snapshot_of_own_log(&api).await?.pin()
    } else {
        current_snapshot(&api).await?.pin()
    };
    // Check the permission again in the snapshot. The call may have been admitted by an older
    // state, in which authentication was still off.
    access::check(&api, &snapshot.state, RequiredPermission::Root)?;
    // Record the backup now, because the call is counted only at its end and can delay others long
    // before that.
    let who = printable(account::client().as_bytes());
    api.profiler.record(Event::Acted { who, act: AdminAction::Backup });
    let header = api.header_at(snapshot.state.keys.revision());
    let own = api.clone();
    let send = move |blob: &[u8], remaining: usize| {
        let response = SnapshotResponse {
            header: header.clone(),
            remaining_bytes: remaining as u64,
            blob: Bytes::copy_from_slice(blob),
            version: ETCD_VERSION.to_owned(),
        };
        let sent = send_unless_stalled(&own, &responses, response);
        tokio::runtime::Handle::current().block_on(sent).map_err(io::Error::other)
    };
    let meters = api.meters.clone();
    let sent = tasks::blocking(move || send_backup(&api, &snapshot.state, send)).await;
    let cause = |error: io::Error| error.downcast::<Error>().unwrap_or(Error::Unreadable);
    sent.ok_or(Error::Stopped)?.map_err(cause)?;
    meters.set_last_backup(unix_now());
    Ok(())
}

async fn send_unless_stalled(
    api: &Api,
    responses: &Responses<SnapshotResponse>,
    response: SnapshotResponse,
) -> Result<(), Error> {
    let mut sending = std::pin::pin!(responses.send(response));
    loop {
        if let Ok(sent) = tokio::time::timeout(STALL_TIMEOUT, &mut sending).await {
            return sent;
        }
        if api.node.value_files().is_some_and(|files| files.has_unused()) {
            tracing::warn!("ended a backup whose reader has stopped, to free its files");
            return Err(Error::BackupStalled);
        }
    }
}

/// Reads the versions of a backup twice: to measure it, and to send it.
struct BackupReader<'a> {
    api: &'a Api,
    keys: &'a Keys,
    /// Whether a lost value may still be left out. The second pass must match the first.
    may_omit_lost_values: Cell<bool>,
    /// The positions of the versions that are left out because their values are lost.
    omitted_positions: RefCell<BTreeSet<usize>>,
}

impl BackupReader<'_> {
    fn versions(&self) -> impl Iterator<Item = io::Result<KeyValue>> {
        let all = self.keys.versions_by_revision().enumerate();
        let loaded = all.map(|(position, version)| self.load(position, version));
        loaded.filter_map(|result| result.map_err(io::Error::other).transpose())
    }

    fn load(&self, position: usize, version: &Version) -> Result<Option<KeyValue>, Error> {
        if !self.omitted_positions.borrow().contains(&position) {
            match RepairWait::new(&self.api.node).load(self.keys, version) {
                Err(Error::Unreadable) if self.may_omit_lost_values.get() => {}
                loaded => return loaded.map(Some),
            }
            self.omitted_positions.borrow_mut().insert(position);
            let key = damage::printable_key(version.key());
            tracing::warn!("a backup lacks the key {key} of revision {}", version.revision());
        }
        // Replace the lost version with a deletion, or the key's earlier value would come back.
        let key = Bytes::copy_from_slice(version.key());
        let deletion = KeyValue { key, mod_revision: version.revision(), ..KeyValue::default() };
        Ok((version.revision() >= self.keys.compacted()).then_some(deletion))
    }
}

/// Sends the database, and then its SHA-256. `send` also gets the number of bytes that remain.
fn send_backup(
    api: &Api,
    state: &State,
    send: impl Fn(&[u8], usize) -> io::Result<()>,
) -> io::Result<()> {
    let head = DatabaseMetadata {
        compacted: state.keys.compacted(),
        leases: state.leases.iter().collect(),
        auth: Auth::clone(&state.auth),
        limits: state.limits.all().iter().map(|used| used.limit.clone()).collect(),
        is_closed: state.alarms.is_closed(),
    };
    let may_omit_lost_values = api.flags.backup_without_lost_values.into();
    let reader = BackupReader {
        api,
        keys: &state.keys,
        may_omit_lost_values,
        omitted_positions: RefCell::default(),
    };
    let layout = Layout::of(&head, reader.versions())?;
    reader.may_omit_lost_values.set(false);
    let mut remaining = layout.bytes() as usize;
    let mut hash = Context::new(&SHA256);
    // Single pages are much smaller than a message should be, so they are collected.
    let mut unsent = Vec::new();
    etcd_file::write(&head, reader.versions(), layout, |pages| {
        hash.update(pages);
        for piece in pages.chunks(BLOB_BYTES) {
            unsent.extend_from_slice(piece);
            remaining -= piece.len();
            if unsent.len() >= BLOB_BYTES || remaining == 0 {
                send(&unsent, remaining)?;
                unsent.clear();
            }
        }
        Ok(())
    })?;
    send(hash.finish().as_ref(), 0)
}
