//! `Maintenance/Snapshot`: a backup in etcd's format, as a stream.

use std::io;
use std::sync::Arc;

use laconic_mvcc::Error;
use laconic_mvcc::api::{Bytes, SnapshotResponse};
use laconic_mvcc::etcd_file::{self, Head, Layout};
use laconic_mvcc::permissions::Need;
use laconic_mvcc::recovery::with_whole_log;
use laconic_mvcc::snapshot::Snapshot;
use laconic_mvcc::state::{Auth, State};
use ring::digest::{Context, SHA256};
use tokio::sync::Semaphore;

use super::access;
use super::stream::{Requests, Responses};
use crate::flags::ETCD_VERSION;
use crate::handle::{Handle, View};
use crate::tasks;

const BLOB_BYTES: usize = 32 << 10;
/// Each backup in progress keeps a view and a thread.
static BACKUPS: Semaphore = Semaphore::const_new(4);

/// Whether this member has no leader, and too few connections to get one.
fn is_cut_off(view: &View) -> bool {
    let voters = view.configured.voters;
    let may_reach_quorum = 2 * voters.without(view.unreachable).len() > voters.len();
    view.leader.is_none() && !may_reach_quorum
}

/// A snapshot with every acknowledged write. Without a quorum, it has this member's whole log
/// instead (rule R57).
async fn take(handle: &Handle) -> Result<Snapshot, Error> {
    let has_quorum = tokio::select! {
        biased;
        read = handle.linearizable() => match read {
            Ok(_) => true,
            Err(Error::Timeout) if handle.view().leader.is_none() => false,
            Err(error) => return Err(error),
        },
        Ok(()) = handle.until(is_cut_off) => false,
    };
    if has_quorum {
        return handle.with_node(|node, _| node.snapshot()).await;
    }
    let parts = handle.with_node(|node, _| (node.state().clone(), node.raft().log().clone()));
    let (state, log) = parts.await?;
    let last = log.last();
    if last.index == 0 {
        return Err(Error::NoLeader);
    }
    tracing::warn!(
        "a backup without a quorum has this member's whole log, up to index {} of term {}; another \
         member may have more",
        last.index,
        last.term
    );
    let whole = tasks::blocking(|| with_whole_log(state, log)).await;
    whole.ok_or(Error::Stopped)?.map_err(|_| Error::Unreadable)
}

pub async fn snapshot(
    handle: Arc<Handle>,
    mut requests: Requests<()>,
    responses: Responses<SnapshotResponse>,
) -> Result<(), Error> {
    while requests.next().await.is_some() {}
    let _permit = BACKUPS.try_acquire().map_err(|_| Error::TooManyRequests)?;
    let snapshot = take(&handle).await?;
    // The state that admitted the call may have been older than the first user.
    access::check(&handle, &snapshot.state, Need::Root)?;
    let header = handle.header_at(snapshot.state.keys.revision());
    let send = move |blob: &[u8], remaining: usize| {
        let response = SnapshotResponse {
            header: header.clone(),
            remaining_bytes: remaining as u64,
            blob: Bytes::copy_from_slice(blob),
            version: ETCD_VERSION.to_owned(),
        };
        tokio::runtime::Handle::current()
            .block_on(responses.send(response))
            .map_err(|_| io::Error::from(io::ErrorKind::BrokenPipe))
    };
    match tasks::blocking(move || send_backup(&snapshot.state, send)).await {
        Some(Ok(())) => Ok(()),
        // A client would repeat the call after `Stopped`, and meet the same value again.
        Some(Err(error)) if error.kind() != io::ErrorKind::BrokenPipe => Err(Error::Unreadable),
        Some(Err(_)) | None => Err(Error::Stopped),
    }
}

/// Sends the database, and then its SHA-256. `send` also gets the number of bytes that remain.
fn send_backup(state: &State, send: impl Fn(&[u8], usize) -> io::Result<()>) -> io::Result<()> {
    let head = Head {
        compacted: state.keys.compacted(),
        leases: state.leases.iter().collect(),
        auth: Auth::clone(&state.auth),
    };
    let versions = || state.keys.versions();
    let layout = Layout::of(&head, versions())?;
    let mut remaining = layout.bytes() as usize;
    let mut hash = Context::new(&SHA256);
    // Single pages are much smaller than a message should be, so they are collected.
    let mut unsent = Vec::new();
    etcd_file::write(&head, versions(), layout, |pages| {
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
