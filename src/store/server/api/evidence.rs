//! Provides a member's statistics and history to `laconic doctor`, `budget`, `top`, `trace` and
//! `postmortem`, and saves them to a directory.

use std::sync::Arc;
use std::time::Duration;

use hyper::{Response, StatusCode, Uri};
use laconic_history::counts::{Observation, Peer, Storage};
use laconic_history::{
    CompressedSlice, MemberHistory, Quorum, StatsDetailLevel, directory, unix_now,
};
use laconic_mvcc::Error;
use laconic_mvcc::api::MemberInfo;
use laconic_raft::Micros;
use laconic_records::frame;
use tonic::body::Body;

use super::context::Api;
use crate::driver::compactor::Retention;
use crate::member::events::DriverEvent;
use crate::tasks;
use crate::telemetry::metrics::DiskFigures;
use crate::telemetry::sensors::kernel::count_disk_writes;
use crate::telemetry::sensors::meters::HistoryRequest;

/// The HTTP path of a member's statistics, as JSON.
pub const OBSERVATION_PATH: &str = "/laconic/observation";
/// The path of a member's latest records, as frames.
pub const RECORDS_PATH: &str = "/laconic/records";
/// The path of a member's history, as JSON.
pub const HISTORY_PATH: &str = "/laconic/history";
pub const PATHS: [&str; 3] = [OBSERVATION_PATH, RECORDS_PATH, HISTORY_PATH];
/// The HTTP path of a member's view of its quorum, as JSON. It needs no authentication.
pub const QUORUM_PATH: &str = "/laconic/quorum";
const DRIVER_TIMEOUT: Duration = Duration::from_secs(1);
/// How long the links are probed for a profiler: about 300 round trips of each link, unless the
/// profiler ends its observation earlier.
const MAX_PROBING_TIME: Micros = Micros::from_seconds(60);
const SAVE_INTERVAL: Duration = Duration::from_secs(10);

/// Collects all statistics that this member has counted since its start.
async fn observe(api: &Api, detail: StatsDetailLevel) -> Result<Observation, Error> {
    let usage = api.profiler.with_usage(|usage| usage.observe(detail));
    let mut node = api.node.ask(DriverEvent::ReadNode).await?;
    count_disk_writes(&mut node.spent);
    let syncs = tasks::locked(&api.meters.syncs);
    let (sync_times, sync_times_by_bytes) = (syncs.times().clone(), syncs.times_by_bytes().clone());
    drop(syncs);

    Ok(Observation {
        cluster: format!("{:x}", api.node.identity.cluster_id),
        started_us: unix_now().since(api.profiler.clock.now()).0,
        limits: api.flags.profile().limits(),
        profile_failover: api.flags.profile_failover(),
        sync_times,
        sync_times_by_bytes,
        round_trips: api.meters.round_trips(),
        stage_times: usage.stage_times,
        total: usage.total,
        clients: usage.clients,
        prefixes: usage.prefixes,
        operations: usage.operations,
        latencies: usage.latencies,
        events: usage.events,
        arrivals: usage.arrivals,
        exchanges: usage.exchanges,
        spans: usage.spans,
        ..node
    })
}

/// This member's history for the last `age`, up to now.
async fn history(api: &Api, age: Micros) -> Result<MemberHistory, Error> {
    // Refresh the node's statistics, but with a timeout. The history may be wanted precisely
    // because the driver thread is stuck, and its last statistics must then do.
    let _ = tokio::time::timeout(DRIVER_TIMEOUT, api.node.ask(DriverEvent::ReadNode)).await;
    let (state, slices) = api.meters.ask(|reply| HistoryRequest::Read { age, reply }).await?;
    let unpack = move || MemberHistory {
        slices: slices.iter().map(CompressedSlice::unpack).collect(),
        ..state
    };
    tasks::blocking(unpack).await.ok_or(Error::Stopped)
}

async fn with_storage(api: &Api, observation: Observation) -> Result<Observation, Error> {
    let quota = api.flags.quota();
    let storage = api.scan(move |state| Ok(Storage::of(&state.keys, quota))).await?;
    let compacts_itself = Retention::of(&api.flags).is_ok_and(|it| it.is_some());
    Ok(Observation { storage: Some(Storage { compacts_itself, ..storage }), ..observation })
}

async fn response_body(api: &Api, uri: &Uri) -> Result<Vec<u8>, Error> {
    if uri.path() == RECORDS_PATH {
        let records = api.node.ask(DriverEvent::RecentRecords).await?;
        return Ok(records.iter().flat_map(frame::encode).collect());
    }
    let words = || uri.query().unwrap_or_default().split('&');
    let has = |word| words().any(|given| given == word);
    if uri.path() == HISTORY_PATH {
        let age = words().find_map(|word| word.strip_prefix("age_us=")?.parse().ok());
        let mut history = history(api, age.map_or(Micros::NEVER, Micros)).await?;
        if has("storage") {
            history.state = with_storage(api, history.state).await?;
        }
        let encoded = tasks::blocking(move || serde_json::to_vec(&history).ok()).await;
        return encoded.flatten().ok_or(Error::Stopped);
    }
    let detail = if has("details") { StatsDetailLevel::Full } else { StatsDetailLevel::Summary };
    if has("probe") {
        api.meters.profile_until(api.profiler.clock.now() + MAX_PROBING_TIME);
    } else if detail == StatsDetailLevel::Full {
        api.meters.profile_until(Micros(0));
    }
    let mut observation = observe(api, detail).await?;
    if has("storage") {
        observation = with_storage(api, observation).await?;
    }
    serde_json::to_vec(&observation).map_err(|_| Error::Stopped)
}

/// Answers a request for one of [`PATHS`]. The caller must be allowed to read keys.
pub async fn answer(api: &Api, uri: &Uri) -> Response<Body> {
    let body = response_body(api, uri).await;
    let status = if body.is_ok() { StatusCode::OK } else { StatusCode::SERVICE_UNAVAILABLE };
    let body = http_body_util::Full::from(body.unwrap_or_else(|error| error.to_string().into()));
    let mut response = Response::new(Body::new(body));
    *response.status_mut() = status;
    response
}

/// Answers a request for [`QUORUM_PATH`]. The public `/status`, `/health` and `/metrics` show the
/// same.
pub fn quorum(api: &Api) -> Response<Body> {
    let view = api.node.view();
    let identity = &api.node.identity;
    // After a restart without a quorum, the identity may know more members than the state does.
    let members = if view.is_ready { &*view.state.members } else { &identity.known_members };
    let peer = |member: &MemberInfo| Peer {
        id: member.id,
        name: member.name.clone(),
        is_learner: member.is_learner,
        ..Peer::default()
    };
    let quorum = Quorum {
        cluster: format!("{:x}", identity.cluster_id),
        rank: identity.me().0,
        members: members.current().map(|(rank, member)| (rank.0, peer(member))).collect(),
        connected: view.connected.iter().map(|rank| rank.0).collect(),
        has_leader: view.leader.is_some(),
        lacks_directory: DiskFigures::get().lacks_directory,
    };
    Response::new(Body::new(serde_json::to_string(&quorum).unwrap_or_default()))
}

/// Whether a saved observation includes the storage used by each prefix. Counting that takes long.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum StorageCount {
    Include,
    Skip,
}

/// Stores the observation in the directories of `--out` and `--black-box`.
pub async fn save(api: &Api, storage: StorageCount) -> Result<(), Error> {
    let directories = Vec::from_iter(api.flags.out.iter().chain(&api.flags.black_box).cloned());
    if directories.is_empty() {
        return Ok(());
    }
    let mut observation = observe(api, StatsDetailLevel::Full).await?;
    if storage == StorageCount::Include {
        observation = with_storage(api, observation).await?;
    }
    let write = move || {
        for path in directories {
            if let Err(error) = directory::save(&path, &observation) {
                tracing::warn!("{}: cannot store the budget: {error}", path.display());
            }
        }
    };
    tasks::blocking(write).await.ok_or(Error::Stopped)
}

/// Saves the observation regularly until the member stops. An idle member writes nothing.
pub async fn save_periodically(api: Arc<Api>) {
    if api.node.subscribe_to_views().wait_for(|view| view.is_ready).await.is_err() {
        return;
    }
    let mut saved = None;
    loop {
        let activity = api.profiler.with_usage(|usage| usage.activity());
        let progress = Some((api.node.view().state.index, activity));
        if progress != saved {
            if save(&api, StorageCount::Skip).await.is_err() {
                return;
            }
            saved = progress;
        }
        tokio::time::sleep(SAVE_INTERVAL).await;
    }
}
