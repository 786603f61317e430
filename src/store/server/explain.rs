//! Hands out what a member has counted: to `laconic budget`, `top`, `trace` and `postmortem`, and
//! to a folder.

use std::sync::Arc;
use std::time::Duration;

use hyper::{Response, StatusCode, Uri};
use laconic_mvcc::Error;
use laconic_mvcc::api::Member;
use laconic_mvcc::node::Node;
use laconic_raft::Micros;
use laconic_records::{frame, type_name};
use laconic_store_budget::{Detail, Observation, Peer, Sent, Spent, Storage, folder};
use tonic::body::Body;

use crate::handle::{DriverEvent, Handle};
use crate::tasks;

pub const OBSERVATION: &str = "/laconic/observation";
pub const RECORDS: &str = "/laconic/records";
/// The length that precedes each frame on a connection.
const FRAMING_BYTES: u64 = 4;
const SAVE_EVERY: Duration = Duration::from_secs(10);

/// Adds what only the node knows. It runs on the driver's thread.
fn complete(observation: &mut Observation, node: &Node, now: Micros) {
    let costs = node.costs();
    let minimum = costs.minimum;
    for (&(purpose, kind, why), traffic) in &costs.sent {
        let sent = Sent {
            purpose,
            kind: type_name(kind, why).into(),
            cause: why.cause().name().into(),
            messages: traffic.messages,
            bytes: traffic.bytes + FRAMING_BYTES * traffic.messages,
        };
        // Acknowledgements and refusals share a row.
        sent.add_to(&mut observation.sent);
    }
    let peers = node.state().members.current().map(|(rank, member)| {
        let round_trip = node.round_trip(rank).filter(|_| node.raft().is_leader());
        let Member { id, name, client_urls, is_learner, .. } = member.clone();
        (rank.0, Peer { id, is_learner, name, client_urls, round_trip })
    });
    observation.members = peers.collect();
    observation.incarnation = node.incarnation();
    observation.until = now;
    observation.goals = node.goals();
    observation.timeout = node.raft().tuning().election_timeout_min();
    observation.heartbeat = node.raft().tuning().heartbeat_interval();
    observation.plan = node.plan();
    observation.is_leader = node.raft().is_leader();
    observation.is_leaderless = node.raft().trusted_leader().is_none();
    observation.spent = Spent {
        commits: costs.commits,
        overlaps: costs.overlaps,
        log_syncs: costs.syncs,
        log_sync_us: costs.sync_time.0,
        syncs: laconic_wal::syncs(),
        bytes_written: costs.written,
        min_quorum_messages: minimum.quorum_messages,
        min_follower_messages: minimum.follower_messages,
        min_idle_messages: minimum.idle_messages,
        min_syncs: minimum.syncs,
        min_bytes_sent: minimum.bytes_sent,
        min_bytes_written: minimum.bytes_written,
    };
}

/// All that this member has counted since its start.
async fn observe(handle: &Handle, detail: Detail) -> Result<Observation, Error> {
    let mut observation = Observation {
        cluster: format!("{:x}", handle.identity.cluster_id),
        rank: handle.identity.me().0,
        limits: handle.flags.profile().budget,
        ..handle.profiler.with_usage(|usage| usage.observe(detail))
    };
    let unix = std::time::SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
    observation.started_us =
        (unix.as_micros() as u64).saturating_sub(handle.profiler.clock.now().0);
    let completed = handle.with_node(move |node, now| {
        complete(&mut observation, node, now);
        observation
    });
    completed.await
}

async fn with_storage(handle: &Handle, observation: Observation) -> Result<Observation, Error> {
    let quota = handle.flags.quota();
    let storage = handle.scan(move |state| Ok(Storage::of(&state.keys, quota))).await?;
    Ok(Observation { storage: Some(storage), ..observation })
}

async fn body(handle: &Handle, uri: &Uri) -> Result<Vec<u8>, Error> {
    if uri.path() == RECORDS {
        let records = handle.ask(DriverEvent::Recent).await?;
        return Ok(records.iter().flat_map(frame::encode).collect());
    }
    let has = |word| uri.query().is_some_and(|query| query.split('&').any(|part| part == word));
    let detail = if has("details") { Detail::Full } else { Detail::Summary };
    let mut observation = observe(handle, detail).await?;
    if has("storage") {
        observation = with_storage(handle, observation).await?;
    }
    serde_json::to_vec(&observation).map_err(|_| Error::Stopped)
}

/// Answers a request for [`OBSERVATION`] or [`RECORDS`]. The caller must be allowed to read keys.
pub async fn answer(handle: &Handle, uri: &Uri) -> Response<Body> {
    let body = body(handle, uri).await;
    let status = if body.is_ok() { StatusCode::OK } else { StatusCode::SERVICE_UNAVAILABLE };
    let body = http_body_util::Full::from(body.unwrap_or_else(|error| error.to_string().into()));
    let mut response = Response::new(Body::new(body));
    *response.status_mut() = status;
    response
}

/// Whether a saved observation says what fills the quota. Counting that takes long.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum StorageCount {
    Include,
    Skip,
}

/// Stores the observation in the folders of `--out` and `--black-box`.
pub async fn save(handle: &Handle, storage: StorageCount) -> Result<(), Error> {
    let folders = Vec::from_iter(handle.flags.out.iter().chain(&handle.flags.black_box).cloned());
    if folders.is_empty() {
        return Ok(());
    }
    let mut observation = observe(handle, Detail::Full).await?;
    if storage == StorageCount::Include {
        observation = with_storage(handle, observation).await?;
    }
    let write = move || {
        for path in folders {
            if let Err(error) = folder::save(&path, &observation) {
                tracing::warn!("{}: cannot store the budget: {error}", path.display());
            }
        }
    };
    tasks::blocking(write).await.ok_or(Error::Stopped)
}

/// Saves regularly until the member stops, unless nothing has happened: an idle member writes
/// nothing.
pub async fn keep_saving(handle: Arc<Handle>) {
    if handle.subscribe_to_views().wait_for(|view| view.is_ready).await.is_err() {
        return;
    }
    let mut saved = None;
    loop {
        let activity = handle.profiler.with_usage(|usage| usage.activity());
        let progress = Some((handle.view().state.index, activity));
        if progress != saved {
            if save(&handle, StorageCount::Skip).await.is_err() {
                return;
            }
            saved = progress;
        }
        tokio::time::sleep(SAVE_EVERY).await;
    }
}
