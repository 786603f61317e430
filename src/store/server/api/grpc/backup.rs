//! `Maintenance/Snapshot`: a backup in etcd's format, as a stream.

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
use tokio::runtime::Handle;
use tokio::sync::Semaphore;
use tokio_util::sync::CancellationToken;

use super::access;
use super::stream::{Requests, Responses};
use crate::api::answers::SMALL_RESPONSE_BYTES;
use crate::api::context::Api;
use crate::flags::ETCD_VERSION;
use crate::member::contact::Availability;
use crate::member::values::RepairWait;
use crate::tasks;
use crate::telemetry::{account, damage};

/// What is sent at once. It fits the pool of the smallest answers, also as JSON, so a backup does
/// not wait behind slow readers of larger ones.
const PART_BYTES: usize = SMALL_RESPONSE_BYTES as usize / 2;
/// The size of a message, as in etcd. Clients time each message, so a thin link needs small ones.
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
    let permit = BACKUP_PERMITS.try_acquire().map_err(|_| Error::TooManyRequests)?;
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

    // Another thread makes, hashes and encodes the backup, so this one stays free for the clients.
    let meters = api.meters.clone();
    // That thread must end with the call, for example at a deadline, even if nobody reads.
    let call_end = CancellationToken::new();
    let _in_call = call_end.clone().drop_guard();
    let sent = tasks::blocking(move || {
        // The thread keeps the permit, because it can outlast the call.
        let _permit = permit;
        send_backup(&api, &snapshot.state, |part| {
            let response = |blob: Part| SnapshotResponse {
                header: header.clone(),
                remaining_bytes: blob.remaining_bytes as u64,
                blob: blob.bytes,
                version: ETCD_VERSION.to_owned(),
            };
            let batch = part.blobs().map(response).collect();
            let sending =
                call_end.run_until_cancelled(send_unless_stalled(&api, &responses, batch));
            let sent = Handle::current().block_on(sending).unwrap_or(Err(Error::Stopped));
            sent.map_err(io::Error::other)
        })
    });
    let cause = |error: io::Error| error.downcast::<Error>().unwrap_or(Error::Unreadable);
    sent.await.ok_or(Error::Stopped)?.map_err(cause)?;
    meters.set_last_backup(unix_now());
    Ok(())
}

async fn send_unless_stalled(
    api: &Api,
    responses: &Responses<SnapshotResponse>,
    batch: Vec<SnapshotResponse>,
) -> Result<(), Error> {
    let mut sending = std::pin::pin!(responses.send_all(batch));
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

/// A part of the database.
struct Part {
    bytes: Bytes,
    /// The bytes of the database after this part.
    remaining_bytes: usize,
}

impl Part {
    /// Its pieces, one for each message.
    fn blobs(&self) -> impl Iterator<Item = Part> {
        let length = self.bytes.len();
        (0..length).step_by(BLOB_BYTES).map(move |start| {
            let end = length.min(start + BLOB_BYTES);
            let remaining_bytes = self.remaining_bytes + length - end;
            Part { bytes: self.bytes.slice(start..end), remaining_bytes }
        })
    }
}

/// The versions of a backup.
struct BackupReader<'a> {
    api: &'a Api,
    keys: &'a Keys,
    versions: Vec<&'a Version>,
    /// The positions of the versions that are left out because their values are lost.
    omitted_positions: BTreeSet<usize>,
}

impl BackupReader<'_> {
    /// Reads each version, together with its neighbours on the disk.
    fn load_all(&self) -> impl Iterator<Item = Result<KeyValue, Error>> {
        let mut run = Vec::new().into_iter();
        self.versions.iter().enumerate().map(move |(position, version)| {
            if run.len() == 0 {
                run = self.keys.load_run(&self.versions[position..]).into_iter();
            }
            match run.next() {
                Some(whole) => Ok(whole),
                // The version is not used, so do not wait for its repair again.
                None if self.omitted_positions.contains(&position) => Err(Error::Unreadable),
                None => RepairWait::new(&self.api.node).load(self.keys, version),
            }
        })
    }

    fn omit_lost_values(&mut self) -> Result<(), Error> {
        let mut lost = BTreeSet::new();
        for (position, loaded) in self.load_all().enumerate() {
            if loaded == Err(Error::Unreadable) {
                let version = self.versions[position];
                let key = damage::printable_key(version.key());
                tracing::warn!("a backup lacks the key {key} of revision {}", version.revision());
                lost.insert(position);
            } else {
                loaded?;
            }
        }
        self.omitted_positions = lost;
        Ok(())
    }

    /// The versions with zeros for values. They give the layout without a read of the disk.
    fn placeholders(&self) -> impl Iterator<Item = Result<KeyValue, Error>> {
        let longest = self.versions.iter().map(|version| version.value_bytes()).max();
        let zeros = Bytes::from(vec![0; longest.unwrap_or(0)]);
        self.versions.iter().map(move |it| Ok(it.with_value(zeros.slice(..it.value_bytes()))))
    }

    /// `all` versions, with a deletion for each omitted one. Otherwise the key's earlier value
    /// would come back.
    fn without_omitted(
        &self,
        all: impl Iterator<Item = Result<KeyValue, Error>>,
    ) -> impl Iterator<Item = io::Result<KeyValue>> {
        all.enumerate().filter_map(|(position, whole)| {
            if !self.omitted_positions.contains(&position) {
                return Some(whole.map_err(io::Error::other));
            }
            let version = self.versions[position];
            let (key, mod_revision) = (Bytes::copy_from_slice(version.key()), version.revision());
            let deletion = KeyValue { key, mod_revision, ..KeyValue::default() };
            (mod_revision >= self.keys.compacted()).then_some(Ok(deletion))
        })
    }
}

/// Sends the database, and then its SHA-256.
fn send_backup(api: &Api, state: &State, send: impl Fn(Part) -> io::Result<()>) -> io::Result<()> {
    let head = DatabaseMetadata {
        compacted: state.keys.compacted(),
        leases: state.leases.iter().collect(),
        auth: Auth::clone(&state.auth),
        limits: state.limits.all().iter().map(|used| used.limit.clone()).collect(),
        is_closed: state.alarms.is_closed(),
    };
    let mut reader = BackupReader {
        api,
        keys: &state.keys,
        versions: state.keys.versions_by_revision().collect(),
        omitted_positions: BTreeSet::new(),
    };
    if api.flags.backup_without_lost_values {
        reader.omit_lost_values().map_err(io::Error::other)?;
    }
    let layout = Layout::of(&head, reader.without_omitted(reader.placeholders()))?;

    let mut remaining_bytes = layout.bytes() as usize;
    let mut hash = Context::new(&SHA256);
    let mut unsent = Vec::with_capacity(PART_BYTES);
    etcd_file::write(&head, reader.without_omitted(reader.load_all()), layout, |pages| {
        for page in pages.chunks(etcd_file::PAGE_BYTES) {
            unsent.extend_from_slice(page);
            remaining_bytes -= page.len();
            if unsent.len() == PART_BYTES || remaining_bytes == 0 {
                let bytes = std::mem::replace(&mut unsent, Vec::with_capacity(PART_BYTES));
                hash.update(&bytes);
                send(Part { bytes: bytes.into(), remaining_bytes })?;
            }
        }
        Ok(())
    })?;
    send(Part { bytes: Bytes::copy_from_slice(hash.finish().as_ref()), remaining_bytes: 0 })
}
