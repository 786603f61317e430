//! The Lock and Election services. They use the same keys as etcd's client library: each candidate
//! puts `NAME/LEASE`, and the oldest of these keys wins.

use std::cell::Cell;
use std::sync::Arc;
use std::time::Duration;

use laconic_history::ResourceKind;
use laconic_mvcc::Error;
use laconic_mvcc::api::*;
use laconic_mvcc::permissions::RequiredPermission;
use laconic_mvcc::state::{Keys, Revision, Version};
use laconic_mvcc::watch::Subscription;
use tokio::sync::{Notify, oneshot, watch};

use super::access::{self, CREDENTIALS, Credentials};
use super::stream::{Requests, Responses};
use super::{kv, lease};
use crate::api::context::Api;
use crate::member::values;
use crate::tasks;
use crate::telemetry::account;

/// The TTL in seconds of the lease that is granted for a candidate without one.
const DEFAULT_TTL: i64 = 60;
/// The pause before a failed deletion of a candidate's key is retried.
const WITHDRAWAL_PAUSE: Duration = Duration::from_secs(1);

/// The key range of the candidates for one lock or election.
struct WaitQueue {
    start: Bytes,
    end: Bytes,
}

impl WaitQueue {
    fn of(name: &[u8]) -> WaitQueue {
        WaitQueue { start: [name, b"/"].concat().into(), end: [name, b"0"].concat().into() }
    }

    /// The permission to join the queue. A candidate learns of the others, so it must be allowed to
    /// read their keys.
    fn permission(&self) -> RequiredPermission<'_> {
        RequiredPermission::Read(&self.start, &self.end)
    }

    /// The candidate at `revision` that has the lowest `rank`. Candidates without a rank are
    /// ignored.
    async fn lowest(
        &self,
        keys: &Keys,
        revision: Revision,
        rank: impl Fn(&Version) -> Option<Revision>,
    ) -> Option<Version> {
        let all = || keys.range(&self.start, &self.end, revision);
        let count = all().take(tasks::FEW_ITEMS + 1).count();
        let ranked = || all().filter_map(|version| Some((rank(version)?, version)));
        let lowest = || ranked().min_by_key(|(rank, _)| *rank).map(|(_, version)| version.clone());
        tasks::block_in_place_if_many(count, lowest).await
    }

    async fn first(
        &self,
        api: &Api,
        keys: &Keys,
        revision: Revision,
    ) -> Result<Option<KeyValue>, Error> {
        let oldest = self.lowest(keys, revision, |version| Some(version.create_revision())).await;
        let Some(version) = oldest else { return Ok(None) };
        values::load(&api.node, keys, &version).await.map(Some)
    }

    /// The candidate just before the one that was created at `revision`.
    async fn predecessor(&self, keys: &Keys, revision: Revision) -> Option<Version> {
        let distance =
            |other: &Version| Some(revision - other.create_revision()).filter(|it| *it > 0);
        self.lowest(keys, keys.revision(), distance).await
    }

    /// The first readable revision after `seen` at which another key than `leader` may lead, or its
    /// value may differ. Later candidates never pass the leader, so their changes do not count.
    async fn next_change(
        &self,
        keys: &Keys,
        seen: Revision,
        leader: Option<&KeyValue>,
    ) -> Option<Revision> {
        if seen < keys.compacted() {
            return Some(keys.compacted());
        }
        let (start, end): (&[u8], &[u8]) = match leader {
            Some(leader) => (&leader.key, &[]),
            None => (&self.start, &self.end),
        };
        let search = || {
            let steps = Cell::new(0);
            let next = keys.history_of(start, end, seen + 1..=keys.revision(), &steps).next();
            next.map(|change| change.revision())
        };
        tasks::block_in_place_if_many(keys.changes_since(seen + 1), search).await
    }
}

/// Waits for changes of a range. Other commits do not wake it (rule R62).
struct RangeWatcher {
    subscription: Subscription,
    woken: Arc<Notify>,
}

impl RangeWatcher {
    fn of(api: &Api, start: &Bytes, end: &Bytes) -> RangeWatcher {
        let woken = Arc::new(Notify::new());
        let waker = woken.clone();
        let subscription =
            api.subscribers.watch_index.subscribe(start, end, move || waker.notify_one());
        api.node.on_new_watcher();
        RangeWatcher { subscription, woken }
    }

    /// The first revision that may have changed the range since the last call.
    async fn next(&mut self) -> Revision {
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

fn is_created_at(key: Bytes, create_revision: Revision) -> Compare {
    Compare { target: compare_target::CREATE, key, create_revision, ..Compare::default() }
}

/// A transaction that runs `request` if the candidate's key has its create revision.
fn if_unchanged(candidate: &LeaderKey, request: Request) -> TxnRequest {
    let compare = is_created_at(candidate.key.clone(), candidate.create_revision);
    TxnRequest { compare: vec![compare], success: vec![request.into()], failure: Vec::new() }
}

fn put(candidate: &LeaderKey, value: Bytes) -> TxnRequest {
    let key = candidate.key.clone();
    let request = PutRequest { key, value, lease: candidate.lease, ..PutRequest::default() };
    if_unchanged(candidate, Request::Put(request))
}

fn delete(candidate: &LeaderKey) -> TxnRequest {
    let request = DeleteRangeRequest { key: candidate.key.clone(), ..Default::default() };
    if_unchanged(candidate, Request::DeleteRange(request))
}

/// One call's write of its candidate's key. All calls with the same lease share that key.
struct CandidateKey {
    candidate: LeaderKey,
    /// The revision of the write. A later one shows that another call has taken the key over.
    revision: Revision,
    /// A stopping member waits until its candidates' keys are removed, because a key that is left
    /// behind blocks the queue.
    _delays_stop: watch::Receiver<()>,
}

impl CandidateKey {
    /// The transaction that deletes the key; `None` if another call may rely on it.
    async fn deletion(&self, keys: &Keys) -> Option<TxnRequest> {
        let LeaderKey { name, key, create_revision, .. } = &self.candidate;
        if keys.get(key)?.revision() != self.revision {
            return None;
        }
        let mut deletion = delete(&self.candidate);
        deletion.compare.push(Compare {
            target: compare_target::MOD,
            key: key.clone(),
            mod_revision: self.revision,
            ..Compare::default()
        });
        if self.revision != *create_revision {
            // The key existed before this call, so an earlier call with the same lease may hold the
            // lock with it. Delete the key only while another candidate is still ahead of it.
            let rival = WaitQueue::of(name).predecessor(keys, *create_revision).await?;
            let key = Bytes::copy_from_slice(rival.key());
            deletion.compare.push(is_created_at(key, rival.create_revision()));
        }
        Some(deletion)
    }

    /// Deletes the candidate's key. The key would block the queue, so this keeps trying while there
    /// is no leader.
    async fn withdraw(self, api: Arc<Api>) {
        loop {
            let deletion = self.deletion(&api.node.view().state.keys).await;
            let Some(deletion) = deletion else { return };
            match kv::txn(api.clone(), deletion).await {
                // The transaction's comparison may have failed, so loop and check whether the key
                // still needs deleting.
                Ok(_) => {}
                Err(Error::CutOff | Error::NoLeader | Error::Timeout | Error::TooManyRequests) => {
                    tokio::time::sleep(WITHDRAWAL_PAUSE).await;
                }
                // Give up. The key is deleted anyway when its lease ends.
                Err(_) => return,
            }
        }
    }
}

/// Deletes a candidate's key if its call ends while it is still waiting.
struct WithdrawGuard {
    api: Arc<Api>,
    credentials: Credentials,
    /// `None` once the candidate no longer waits.
    candidate_key: Option<CandidateKey>,
}

impl WithdrawGuard {
    fn of(api: &Arc<Api>, claim: CandidateKey) -> WithdrawGuard {
        let credentials = CREDENTIALS.get();
        WithdrawGuard { api: api.clone(), credentials, candidate_key: Some(claim) }
    }

    fn cancel(mut self) {
        self.candidate_key = None;
    }
}

impl Drop for WithdrawGuard {
    fn drop(&mut self) {
        let Some(claim) = self.candidate_key.take() else { return };
        tasks::spawn(CREDENTIALS.scope(self.credentials.clone(), claim.withdraw(self.api.clone())));
    }
}

/// Writes the candidate's key. A key from an earlier call with the same lease keeps its place in
/// the queue.
async fn enqueue(api: &Arc<Api>, request: CampaignRequest) -> Result<CandidateKey, Error> {
    let CampaignRequest { name, mut lease, value } = request;
    let _delays_stop = api.lock_candidates.subscribe();
    if lease == 0 {
        let request = LeaseGrantRequest { ttl: DEFAULT_TTL, id: 0 };
        lease = lease::grant(api.clone(), request).await?.id;
    }
    let key = [&name, format!("/{lease:x}").as_bytes()].concat().into();
    let mut candidate = LeaderKey { name, key, create_revision: 0, lease };
    let mut write = put(&candidate, value);
    // An existing key is written too, so that no earlier call can withdraw it any more.
    write.failure.clone_from(&write.success);
    let revision = match kv::txn(api.clone(), write).await {
        Err(Error::LeaseNotFound) => return Err(Error::SessionNotFound),
        result => result?.header.unwrap_or_default().revision,
    };
    let created = api.node.view().state.keys.get(&candidate.key).map(|own| own.create_revision());
    candidate.create_revision =
        created.filter(|it| *it <= revision).ok_or(Error::SessionExpired)?;
    Ok(CandidateKey { candidate, revision, _delays_stop })
}

/// Runs [`enqueue`] in a task of its own. If the client leaves meanwhile, the write may still take
/// effect, and only its result tells which key to withdraw.
async fn join_queue(
    api: &Arc<Api>,
    request: CampaignRequest,
) -> Result<(LeaderKey, WithdrawGuard), Error> {
    let (done, joined) = oneshot::channel();
    let api = api.clone();
    let join = CREDENTIALS.scope(CREDENTIALS.get(), async move {
        let claim = enqueue(&api, request).await;
        // If the client has left, the guard is dropped here, which deletes the key.
        let _ = done.send(claim.map(|it| (it.candidate.clone(), WithdrawGuard::of(&api, it))));
    });
    tasks::spawn(account::current().expect("a call has an account").run(join));
    joined.await.map_err(|_| Error::Stopped)?
}

/// Waits until the key of `rival` is deleted. Fails at a member that cannot serve, because it would
/// never see the deletion.
async fn until_rival_deleted(api: &Api, rival: &Version) -> Result<(), Error> {
    let key = Bytes::copy_from_slice(rival.key());
    let mut changes = RangeWatcher::of(api, &key, &Bytes::new());
    let mut rare_changes = api.subscribers.subscribe_to_rare_changes();
    while exists(&api.node.view().state.keys, &key, rival.create_revision()) {
        if api.node.cannot_serve() {
            // Do not return `CutOff`, which would wrongly tell the client that its call had no
            // effect.
            return Err(Error::NoLeader);
        }
        tokio::select! {
            _ = changes.next() => {}
            _ = rare_changes.changed() => {}
        }
    }
    Ok(())
}

pub async fn campaign(api: Arc<Api>, request: CampaignRequest) -> Result<CampaignResponse, Error> {
    let queue = WaitQueue::of(&request.name);
    access::require(&api, queue.permission()).await?;
    let (own, withdrawal) = join_queue(&api, request).await?;
    let waiting = api.resource_guard(ResourceKind::Waiters);
    waiting.add(&own.key);
    // Each candidate waits only for the one before it, so a release wakes one and not all.
    loop {
        let Some(other) = queue.predecessor(&api.node.view().state.keys, own.create_revision).await
        else {
            break;
        };
        until_rival_deleted(&api, &other).await?;
    }
    let keys = &api.admission.linearizable().await?.state.keys;
    withdrawal.cancel();
    if !exists(keys, &own.key, own.create_revision) {
        return Err(Error::SessionExpired);
    }
    Ok(CampaignResponse { header: api.header_at(keys.revision()), leader: Some(own) })
}

pub async fn lock(api: Arc<Api>, request: CampaignRequest) -> Result<LockResponse, Error> {
    let CampaignResponse { header, leader } = campaign(api, request).await?;
    Ok(LockResponse { header, key: leader.unwrap_or_default().key })
}

pub async fn unlock(api: Arc<Api>, key: Bytes) -> Result<HeaderResponse, Error> {
    let request = DeleteRangeRequest { key, ..Default::default() };
    Ok(HeaderResponse { header: kv::delete_range(api, request).await?.header })
}

pub async fn proclaim(api: Arc<Api>, request: ProclaimRequest) -> Result<HeaderResponse, Error> {
    let leader = request.leader.ok_or(Error::NoLeaderKey)?;
    let TxnResponse { header, succeeded, .. } = kv::txn(api, put(&leader, request.value)).await?;
    if succeeded { Ok(HeaderResponse { header }) } else { Err(Error::NotElected) }
}

pub async fn resign(api: Arc<Api>, request: ProclaimRequest) -> Result<HeaderResponse, Error> {
    let leader = request.leader.ok_or(Error::NoLeaderKey)?;
    Ok(HeaderResponse { header: kv::txn(api, delete(&leader)).await?.header })
}

pub async fn leader(api: Arc<Api>, name: Bytes) -> Result<LeaderResponse, Error> {
    let queue = WaitQueue::of(&name);
    let state = &api.admission.linearizable().await?.state;
    access::check_keys(&api, state, queue.permission()).await?;
    let keys = &state.keys;
    let first = queue.first(&api, keys, keys.revision()).await?.ok_or(Error::NoCandidate)?;
    Ok(LeaderResponse { header: api.header_at(keys.revision()), kv: Some(first) })
}

/// Sends the current leader, and then each proclamation and each new leader.
pub async fn observe(
    api: Arc<Api>,
    mut requests: Requests<Bytes>,
    responses: Responses<LeaderResponse>,
) -> Result<(), Error> {
    let Some(name) = requests.next().await else { return Ok(()) };
    let queue = WaitQueue::of(&name);
    access::require(&api, queue.permission()).await?;
    let mut rare_changes = api.subscribers.subscribe_to_rare_changes();
    let mut changes = RangeWatcher::of(&api, &queue.start, &queue.end);
    let (mut seen, mut leader) = {
        let state = &api.admission.linearizable().await?.state;
        access::check_again(&api, state, queue.permission())?;
        let revision = state.keys.revision();
        (revision, queue.first(&api, &state.keys, revision).await?)
    };
    let mut sent = None;
    loop {
        if leader.is_some() && leader != sent {
            sent.clone_from(&leader);
            let response = LeaderResponse { header: api.header_at(seen), kv: leader.clone() };
            responses.send(response).await?;
        }
        if seen == api.node.view().state.keys.revision() {
            tokio::select! {
                first = changes.next() => seen = seen.max(first - 1),
                // Also wake when users or roles change, because the client may have lost its
                // permission.
                _ = rare_changes.changed() => {}
            }
        }
        let state = &api.node.view().state;
        access::check_again(&api, state, queue.permission())?;
        match queue.next_change(&state.keys, seen, leader.as_ref()).await {
            Some(revision) => {
                seen = revision;
                leader = queue.first(&api, &state.keys, seen).await?;
            }
            None => seen = state.keys.revision(),
        }
    }
}
