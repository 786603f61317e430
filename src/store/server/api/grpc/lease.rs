//! The Lease service.

use std::pin::pin;
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use laconic_history::Operation;
use laconic_mvcc::Error;
use laconic_mvcc::api::*;
use laconic_mvcc::command::Write;
use laconic_mvcc::frame::{Query, ReadResult};
use laconic_mvcc::permissions::RequiredPermission;
use tokio::sync::{Semaphore, mpsc};
use tokio::time::timeout;

use super::access::{self, CREDENTIALS};
use super::kv::{check_quota, write};
use super::stream::{Requests, Responses};
use crate::api::context::Api;
use crate::member::identity::random;
use crate::tasks;
use crate::telemetry::account;
use crate::telemetry::metrics::SERIES;

/// The shortest lease, in seconds. This is etcd's value with its default timers.
const MIN_TTL: i64 = 2;
/// The most renewals that wait for the leader. Further renewals wait in their connection, so they
/// never use up the limit on waiting requests.
const MAX_RENEWALS: usize = 4_096;
static RENEWAL_PERMITS: Semaphore = Semaphore::const_new(MAX_RENEWALS);
/// A renewal takes a hundred times its size in memory until its response is sent. So each stream
/// may have only this many unsent responses of its own, and all streams share a pool for more
/// (rule R70).
const MAX_UNSENT_PER_STREAM: usize = 64;
static SHARED_UNSENT_PERMITS: LazyLock<Arc<Semaphore>> =
    LazyLock::new(|| Arc::new(Semaphore::new(4 * MAX_RENEWALS)));
/// Many clients open a stream for a single renewal. So a stopping member does not end a stream that
/// is younger than this, until its first renewal has arrived.
const FIRST_RENEWAL_GRACE: Duration = Duration::from_secs(3);

/// A positive ID that always has 16 hexadecimal digits, like those of etcd.
fn new_lease_id() -> i64 {
    (random() >> 2 | 1 << 62) as i64
}

pub async fn grant(api: Arc<Api>, request: LeaseGrantRequest) -> Result<LeaseResponse, Error> {
    check_quota(&api, 0).await?;
    let id = if request.id == 0 { new_lease_id() } else { request.id };
    let ttl = request.ttl.max(MIN_TTL);
    let HeaderResponse { header } =
        write(&api, Write::Grant(LeaseGrantRequest { ttl, id })).await?;
    SERIES.grants.increment(1);
    Ok(LeaseResponse { header, id, ttl })
}

pub async fn revoke(api: Arc<Api>, request: LeaseId) -> Result<HeaderResponse, Error> {
    let response = write(&api, Write::Revoke(request.id)).await?;
    SERIES.revocations.increment(1);
    Ok(response)
}

/// Starts each renewal when it arrives, and answers in order. A client renews all its leases on one
/// stream, and they would expire if each waited for the one before it.
///
/// A stopping member reads no further renewals, but answers those that it has begun.
pub async fn keep_alive(
    api: Arc<Api>,
    mut requests: Requests<LeaseId>,
    responses: Responses<LeaseResponse>,
) -> Result<(), Error> {
    let account = account::current().ok_or(Error::Stopped)?;
    let (started, mut unanswered) = mpsc::channel(MAX_RENEWALS);
    let own_unsent = Arc::new(Semaphore::new(MAX_UNSENT_PER_STREAM));
    let start = async move {
        let mut first = timeout(FIRST_RENEWAL_GRACE, requests.next()).await.ok();
        let mut stopped = pin!(api.until_open_calls_end());
        loop {
            let request = match first.take() {
                Some(request) => request,
                None => tokio::select! {
                    biased;
                    () = &mut stopped => return Err(Error::Stopped),
                    request = requests.next() => request,
                },
            };
            let Some(LeaseId { id }) = request else { return Ok(()) };
            let room = tokio::select! {
                biased;
                room = own_unsent.clone().acquire_owned() => room,
                room = SHARED_UNSENT_PERMITS.clone().acquire_owned() => room,
            };
            let permit = RENEWAL_PERMITS.acquire().await;
            let renewal = CREDENTIALS.scope(CREDENTIALS.get(), renew(api.clone(), id));
            // The renewal runs in a task of its own, so it frees its permit even if the client
            // reads no responses.
            let renewal = async move {
                let _permit = permit;
                Box::pin(renewal).await
            };
            let renewal =
                tokio::spawn(account.for_stream_request(Operation::KeepAlive).run(renewal));
            started.send((renewal, room)).await.map_err(|_| Error::Stopped)?;
        }
    };
    let answer = async {
        while let Some((renewal, _room)) = unanswered.recv().await {
            responses.send(renewal.await.unwrap_or(Err(Error::Stopped))?).await?;
        }
        Ok(())
    };
    // A failed answer ends the stream at once. The end of the requests waits for the answers.
    let (end_of_requests, ()) = tokio::try_join!(async { Ok::<_, Error>(start.await) }, answer)?;
    end_of_requests
}

async fn renew(api: Arc<Api>, id: i64) -> Result<LeaseResponse, Error> {
    access::touch_token(&api);
    // The leader does not know the caller, so this check is the only one.
    access::require_with_current_users(&api, RequiredPermission::WriteLease(id)).await?;
    SERIES.renewals.increment(1);
    // Take the header before the renewal. A successful renewal then proves that the lease still
    // existed at the header's revision.
    let header = api.header();
    let ttl = match api.node.query(Query::Renew(id), None).await? {
        ReadResult::Renewed { ttl } => ttl,
        // This is how etcd reports a missing lease.
        _ => {
            account::update(|served| served.error = Some(Error::LeaseNotFound.into()));
            0
        }
    };
    Ok(LeaseResponse { header, id, ttl })
}

pub async fn time_to_live(
    api: Arc<Api>,
    request: LeaseTimeToLiveRequest,
) -> Result<LeaseTimeToLiveResponse, Error> {
    let id = request.id;
    let result = api.admission.query(Query::TimeToLive(id)).await?;
    let state = &api.node.view().state;
    let need =
        if request.keys { RequiredPermission::ReadLease(id) } else { RequiredPermission::User };
    access::check_keys(&api, state, need).await?;
    let header = api.header_at(state.keys.revision());
    let missing =
        LeaseTimeToLiveResponse { header: header.clone(), id, ttl: -1, ..Default::default() };
    let ReadResult::TimeToLive { seconds: ttl } = result else { return Ok(missing) };
    // The lease may have been revoked since the leader answered.
    let Some(lease) = state.leases.get(id) else {
        return Ok(missing);
    };
    let mut keys = Vec::new();
    if request.keys {
        let own = || state.keys.keys_of_lease(id, &[]);
        let count = own().take(tasks::FEW_ITEMS + 1).count();
        keys = tasks::block_in_place_if_many(count, || own().map(Bytes::copy_from_slice).collect())
            .await;
    }
    Ok(LeaseTimeToLiveResponse { header, id, ttl, granted_ttl: lease.ttl, keys })
}

/// As in etcd, the lease that expires first comes first. Only the leader knows the deadlines, so a
/// follower sorts by the time to live, and then by age.
pub async fn list(api: Arc<Api>, (): ()) -> Result<LeaseLeasesResponse, Error> {
    let state = &api.admission.linearizable().await?.state;
    access::check_keys(&api, state, RequiredPermission::ReadLeases).await?;
    let mut timed = Vec::with_capacity(state.leases.len());
    let mut unasked = state.leases.iter().peekable();
    // Ask the Raft thread for the deadlines in small chunks, so that it can do its other work in
    // between.
    while unasked.peek().is_some() {
        let part = Vec::from_iter(unasked.by_ref().take(tasks::FEW_ITEMS));
        let part = api.node.with_node(move |node, _| {
            Vec::from_iter(part.into_iter().map(|lease| (node.lease_deadline(lease.id), lease)))
        });
        timed.extend(part.await?);
    }
    let sorted = tasks::block_in_place_if_many(timed.len(), || {
        timed.sort_by_key(|(deadline, lease)| (*deadline, lease.ttl, lease.granted));
        timed.into_iter().map(|(_, lease)| LeaseId { id: lease.id }).collect()
    });
    let leases = sorted.await;
    Ok(LeaseLeasesResponse { header: api.header(), leases })
}
