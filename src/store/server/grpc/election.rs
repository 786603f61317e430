//! The Lock and Election services. They use the same keys as etcd's client library: each candidate
//! puts `NAME/LEASE`, and the oldest of these keys wins.

use std::sync::Arc;

use laconic_mvcc::Error;
use laconic_mvcc::api::*;
use laconic_mvcc::permissions::Need;
use laconic_mvcc::state::{Keys, Revision, in_range};
use laconic_mvcc::watch::Subscription;
use tokio::sync::Notify;

use super::access::{self, CREDENTIALS, Credentials};
use super::stream::{Requests, Responses};
use super::{kv, lease};
use crate::handle::Handle;
use crate::tasks;

/// The lease of a candidate that brings none, in seconds.
const DEFAULT_TTL: i64 = 60;

/// The range of the candidates' keys.
struct Queue {
    start: Bytes,
    end: Bytes,
}

impl Queue {
    fn of(name: &[u8]) -> Queue {
        Queue { start: [name, b"/"].concat().into(), end: [name, b"0"].concat().into() }
    }

    /// A candidate learns of the others, so it must be allowed to read their keys.
    fn need(&self) -> Need<'_> {
        Need::Read(&self.start, &self.end)
    }

    fn first(&self, keys: &Keys, revision: Revision) -> Result<Option<KeyValue>, Error> {
        let all = keys.range(&self.start, &self.end, revision);
        all.min_by_key(|version| version.create_revision()).map(|it| keys.load(it)).transpose()
    }

    /// The candidate just before the one that was created at `revision`.
    fn before(&self, keys: &Keys, revision: Revision) -> Option<KeyValue> {
        let all = keys.range(&self.start, &self.end, keys.revision());
        let older = all.filter(|version| version.create_revision() < revision);
        older.max_by_key(|version| version.create_revision()).map(|it| it.with_value(Bytes::new()))
    }

    /// The first readable revision after `seen` at which the queue may differ, or the current one.
    fn next_change(&self, keys: &Keys, seen: Revision) -> Revision {
        if seen < keys.compacted() {
            return keys.compacted();
        }
        let found =
            keys.history(seen + 1).find(|it| in_range(it.new.key(), &self.start, &self.end));
        found.map_or(keys.revision(), |change| change.new.revision())
    }
}

/// Waits for changes of a range. Other commits do not wake it (rule R62).
struct Changes {
    subscription: Subscription,
    woken: Arc<Notify>,
}

impl Changes {
    fn of(handle: &Handle, start: &Bytes, end: &Bytes) -> Changes {
        let woken = Arc::new(Notify::new());
        let waker = woken.clone();
        let subscription = handle.watch_index.subscribe(start, end, move || waker.notify_one());
        Changes { subscription, woken }
    }

    /// The first revision that may have changed the range since the last call.
    async fn next(&self) -> Revision {
        loop {
            match self.subscription.take() {
                Some(first) => return first,
                None => self.woken.notified().await,
            }
        }
    }
}

fn exists(keys: &Keys, key: &[u8], create_revision: Revision) -> bool {
    keys.get(key).is_some_and(|version| version.create_revision() == create_revision)
}

/// A transaction that runs `request` if the candidate's key has its create revision.
fn if_unchanged(candidate: &LeaderKey, request: Request) -> TxnRequest {
    let compare = Compare {
        target: compare_target::CREATE,
        key: candidate.key.clone(),
        create_revision: candidate.create_revision,
        ..Compare::default()
    };
    TxnRequest { compare: vec![compare], success: vec![request.into()], failure: Vec::new() }
}

fn put(candidate: &LeaderKey, value: Bytes) -> TxnRequest {
    let request = PutRequest {
        key: candidate.key.clone(),
        value,
        lease: candidate.lease,
        ..PutRequest::default()
    };
    if_unchanged(candidate, Request::Put(request))
}

fn delete(candidate: &LeaderKey) -> TxnRequest {
    let request = DeleteRangeRequest { key: candidate.key.clone(), ..Default::default() };
    if_unchanged(candidate, Request::DeleteRange(request))
}

/// Deletes a candidate's key if its client stops waiting.
struct Withdrawal {
    handle: Arc<Handle>,
    credentials: Credentials,
    /// `None` once the candidate no longer waits.
    deletion: Option<TxnRequest>,
}

impl Withdrawal {
    fn of(handle: &Arc<Handle>, candidate: &LeaderKey) -> Withdrawal {
        let deletion = Some(delete(candidate));
        Withdrawal { handle: handle.clone(), credentials: CREDENTIALS.get(), deletion }
    }

    fn cancel(mut self) {
        self.deletion = None;
    }
}

impl Drop for Withdrawal {
    fn drop(&mut self) {
        let Some(deletion) = self.deletion.take() else { return };
        let delete = kv::txn(self.handle.clone(), deletion);
        let delete = CREDENTIALS.scope(self.credentials.clone(), delete);
        tasks::spawn(async move {
            // If this fails, the key goes with its lease.
            let _ = delete.await;
        });
    }
}

/// Creates the candidate's key, or finds the one from an earlier call with the same lease.
async fn enqueue(handle: &Arc<Handle>, request: CampaignRequest) -> Result<LeaderKey, Error> {
    let CampaignRequest { name, mut lease, value } = request;
    if lease == 0 {
        let request = LeaseGrantRequest { ttl: DEFAULT_TTL, id: 0 };
        lease = lease::grant(handle.clone(), request).await?.id;
    }
    let key = [&name, format!("/{lease:x}").as_bytes()].concat().into();
    let mut candidate = LeaderKey { name, key, create_revision: 0, lease };
    match kv::txn(handle.clone(), put(&candidate, value.clone())).await {
        Err(Error::LeaseNotFound) => return Err(Error::SessionNotFound),
        result => result?,
    };
    let own = handle.view().state.keys.get(&candidate.key).ok_or(Error::SessionExpired)?.clone();
    candidate.create_revision = own.create_revision();
    if !own.has_value(&value) {
        kv::txn(handle.clone(), put(&candidate, value)).await?;
    }
    Ok(candidate)
}

pub async fn campaign(
    handle: Arc<Handle>,
    request: CampaignRequest,
) -> Result<CampaignResponse, Error> {
    let queue = Queue::of(&request.name);
    access::require(&handle, queue.need()).await?;
    let own = enqueue(&handle, request).await?;
    let withdrawal = Withdrawal::of(&handle, &own);
    // Each candidate waits only for the one before it, so a release wakes one and not all.
    loop {
        let Some(other) = queue.before(&handle.view().state.keys, own.create_revision) else {
            break;
        };
        let changes = Changes::of(&handle, &other.key, &Bytes::new());
        while exists(&handle.view().state.keys, &other.key, other.create_revision) {
            changes.next().await;
        }
    }
    let keys = &handle.linearizable().await?.state.keys;
    withdrawal.cancel();
    if !exists(keys, &own.key, own.create_revision) {
        return Err(Error::SessionExpired);
    }
    Ok(CampaignResponse { header: handle.header_at(keys.revision()), leader: Some(own) })
}

pub async fn lock(handle: Arc<Handle>, request: CampaignRequest) -> Result<LockResponse, Error> {
    let CampaignResponse { header, leader } = campaign(handle, request).await?;
    Ok(LockResponse { header, key: leader.unwrap_or_default().key })
}

pub async fn unlock(handle: Arc<Handle>, key: Bytes) -> Result<HeaderResponse, Error> {
    let request = DeleteRangeRequest { key, ..Default::default() };
    Ok(HeaderResponse { header: kv::delete_range(handle, request).await?.header })
}

pub async fn proclaim(
    handle: Arc<Handle>,
    request: ProclaimRequest,
) -> Result<HeaderResponse, Error> {
    let leader = request.leader.ok_or(Error::NoLeaderKey)?;
    let TxnResponse { header, succeeded, .. } =
        kv::txn(handle, put(&leader, request.value)).await?;
    if succeeded { Ok(HeaderResponse { header }) } else { Err(Error::NotElected) }
}

pub async fn resign(
    handle: Arc<Handle>,
    request: ProclaimRequest,
) -> Result<HeaderResponse, Error> {
    let leader = request.leader.ok_or(Error::NoLeaderKey)?;
    Ok(HeaderResponse { header: kv::txn(handle, delete(&leader)).await?.header })
}

pub async fn leader(handle: Arc<Handle>, name: Bytes) -> Result<LeaderResponse, Error> {
    let queue = Queue::of(&name);
    let state = &handle.linearizable().await?.state;
    access::check(&handle, state, queue.need())?;
    let keys = &state.keys;
    let first = queue.first(keys, keys.revision())?.ok_or(Error::NoCandidate)?;
    Ok(LeaderResponse { header: handle.header_at(keys.revision()), kv: Some(first) })
}

/// Sends the current leader, and then each proclamation and each new leader.
pub async fn observe(
    handle: Arc<Handle>,
    mut requests: Requests<Bytes>,
    responses: Responses<LeaderResponse>,
) -> Result<(), Error> {
    let Some(name) = requests.next().await else { return Ok(()) };
    let queue = Queue::of(&name);
    access::require(&handle, queue.need()).await?;
    let mut rare_changes = handle.subscribe_to_rare_changes();
    let changes = Changes::of(&handle, &queue.start, &queue.end);
    let mut sent = None;
    let mut seen = handle.linearizable().await?.state.keys.revision() - 1;
    loop {
        while seen == handle.view().state.keys.revision() {
            tokio::select! {
                first = changes.next() => seen = seen.max(first - 1),
                // The client may have lost its permission.
                _ = rare_changes.changed() => break,
            }
        }
        let kv = {
            let view = handle.view();
            access::check_again(&handle, &view.state, queue.need())?;
            seen = queue.next_change(&view.state.keys, seen);
            queue.first(&view.state.keys, seen)?
        };
        if kv.is_some() && kv != sent {
            sent.clone_from(&kv);
            responses.send(LeaderResponse { header: handle.header_at(seen), kv }).await?;
        }
    }
}
