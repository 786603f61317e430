//! The Maintenance service, and gRPC's health check.

use std::io;
use std::sync::Arc;

use laconic_mvcc::Error;
use laconic_mvcc::api::*;
use laconic_mvcc::command::Write;
use laconic_mvcc::snapshot::Snapshot;
use laconic_mvcc::state::Outcome;
use laconic_raft::MemberSet;
use ring::digest::{Context, SHA256};
use tokio::sync::Semaphore;

use super::call::{Requests, Responses};
use crate::flags::ETCD_VERSION;
use crate::handle::{Event, Handle};

/// `etcdctl snapshot save` expects a multiple of this size, followed by its SHA-256.
const BLOCK_BYTES: usize = 512;
const BLOB_BYTES: usize = 32 << 10;
/// Each backup in progress keeps a view and a thread.
static BACKUPS: Semaphore = Semaphore::const_new(4);

pub async fn alarm(handle: Arc<Handle>, request: AlarmRequest) -> Result<AlarmResponse, Error> {
    let outcome = if request.action == alarm_action::GET {
        // Health checks list the alarms all the time, so this must not cost a log entry.
        handle.linearizable().await?.state.clone().apply(Write::Alarm(request))
    } else {
        handle.write(Write::Alarm(request)).await
    };
    let Outcome::Alarms(alarms) = outcome? else { unreachable!("an alarm request returns alarms") };
    Ok(AlarmResponse { header: handle.header(), alarms })
}

pub async fn status(handle: Arc<Handle>, (): ()) -> Result<StatusResponse, Error> {
    let view = handle.view();
    let leader = view.leader.and_then(|rank| view.state.members.slots.get(rank.rank()));
    let mut errors = Vec::from_iter(leader.is_none().then(|| Error::NoLeader.to_string()));
    errors.extend(view.state.list_alarms().iter().map(|active| {
        let name = if active.alarm == alarm::NO_SPACE { "NOSPACE" } else { "CORRUPT" };
        format!("memberID:{} alarm:{name} ", active.member_id)
    }));
    Ok(StatusResponse {
        header: handle.header_at(view.state.keys.revision()),
        version: ETCD_VERSION.to_owned(),
        db_size: view.state.size() as i64,
        db_size_in_use: view.state.size() as i64,
        leader: leader.map_or(0, |slot| slot.member.id),
        raft_index: view.commit,
        raft_term: view.term,
        raft_applied_index: view.state.index,
        errors,
        is_learner: view.is_learner(handle.identity.member_id),
    })
}

/// Compaction frees the space at once, so there is nothing to do. etcd's response is empty too.
pub async fn defragment(_: Arc<Handle>, (): ()) -> Result<(), Error> {
    Ok(())
}

/// The response is field 1 with the value 1, `SERVING`.
pub async fn health(_: Arc<Handle>, (): ()) -> Result<u32, Error> {
    Ok(1)
}

pub async fn hash(handle: Arc<Handle>, request: HashRequest) -> Result<HashResponse, Error> {
    let own = handle.clone();
    handle
        .scan(move |state| {
            let (keys, hash_revision) = (&state.keys, state.keys.resolve(request.revision)?);
            let hash = (keys.digest_at(hash_revision) ^ hash_revision as u64) as u32;
            Ok(HashResponse {
                header: own.header_at(keys.revision()),
                hash,
                compact_revision: keys.compacted(),
                hash_revision,
            })
        })
        .await
}

pub async fn snapshot(
    handle: Arc<Handle>,
    mut requests: Requests<()>,
    responses: Responses<SnapshotResponse>,
) -> Result<(), Error> {
    while requests.next().await.is_some() {}
    let _permit = BACKUPS.try_acquire().map_err(|_| Error::TooManyRequests)?;
    // Include every acknowledged write if a leader is available, and otherwise what is here.
    if handle.view().leader.is_some() {
        let _ = handle.linearizable().await;
    }
    let snapshot =
        handle.ask(|reply| Event::call(|node, _| drop(reply.send(Ok(node.snapshot()))))).await?;
    let header = handle.header_at(snapshot.state.keys.revision());
    let send = move |blob: &[u8], remaining: usize| {
        let response = SnapshotResponse {
            header: header.clone(),
            remaining_bytes: remaining as u64,
            blob: Bytes::copy_from_slice(blob),
        };
        tokio::runtime::Handle::current()
            .block_on(responses.send(response))
            .map_err(io::Error::other)
    };
    let sent = tokio::task::spawn_blocking(move || send_backup(&snapshot, send)).await;
    sent.ok().and_then(Result::ok).ok_or(Error::Stopped)
}

fn send_backup(
    snapshot: &Snapshot,
    send: impl Fn(&[u8], usize) -> io::Result<()>,
) -> io::Result<()> {
    let mut size = 0;
    snapshot.encode(|piece| {
        size += piece.len();
        Ok(())
    })?;
    let (mut remaining, mut checksum) = (size.next_multiple_of(BLOCK_BYTES), Context::new(&SHA256));
    let padding = vec![0; remaining - size];
    let mut send_piece = |piece: &[u8]| {
        checksum.update(piece);
        piece.chunks(BLOB_BYTES).try_for_each(|blob| {
            remaining -= blob.len();
            send(blob, remaining)
        })
    };
    snapshot.encode(&mut send_piece)?;
    send_piece(&padding)?;
    send(checksum.finish().as_ref(), 0)
}

pub async fn move_leader(handle: Arc<Handle>, request: MemberId) -> Result<(), Error> {
    if !handle.is_leader() {
        return Err(Error::NotLeader);
    }
    let view = handle.view();
    let target = view
        .state
        .members
        .find(request.id)
        .ok()
        .filter(|(rank, _)| view.configured.voters.contains(*rank));
    let (rank, _) = target.ok_or(Error::BadTransferee)?;
    handle.send(Event::call(move |node, now| node.hand_over(now, MemberSet::only(rank)))).await;
    handle.until(|view| view.leader == Some(rank)).await
}
