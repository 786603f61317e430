//! Hands out what a member has counted: to `laconic budget`, `top`, `trace` and `postmortem`, to a
//! folder, and as series with names.

use std::fmt::Write as _;
use std::sync::Arc;
use std::time::Duration;

use hyper::{Response, StatusCode, Uri};
use laconic_mvcc::Error;
use laconic_mvcc::api::Member;
use laconic_mvcc::node::Node;
use laconic_raft::Micros;
use laconic_records::{frame, type_name};
use laconic_store_budget::{Observation, Peer, Report, Sent, Spent, Storage, folder};
use tonic::body::Body;

use crate::handle::{Event, Handle};

pub const OBSERVATION: &str = "/laconic/observation";
pub const RECORDS: &str = "/laconic/records";
/// The length that precedes each frame on a connection.
const FRAMING_BYTES: u64 = 4;
const SAVE_EVERY: Duration = Duration::from_secs(10);

fn complete(observation: &mut Observation, node: &Node, now: Micros) {
    let (costs, tuning, minimum) = (node.costs(), node.raft().tuning(), node.costs().minimum);
    let sent = costs.sent.iter().map(|(&(purpose, kind, why), traffic)| Sent {
        purpose,
        kind: type_name(kind, why).into(),
        cause: why.cause().name().into(),
        messages: traffic.messages,
        bytes: traffic.bytes + FRAMING_BYTES * traffic.messages,
    });
    observation.sent.clear();
    for row in sent {
        // Acknowledgements and refusals share a row.
        match observation.sent.iter_mut().find(|known| known.is_like(&row)) {
            Some(known) => known.add(&row),
            None => observation.sent.push(row),
        }
    }
    let peers = node.state().members.current().map(|(rank, member)| {
        let round_trip = node.round_trip(rank).filter(|_| node.raft().is_leader());
        let Member { id, name, client_urls, is_learner, .. } = member.clone();
        (rank.0, Peer { id, is_learner, name, client_urls, round_trip })
    });
    observation.members = peers.collect();
    (observation.incarnation, observation.until) = (node.incarnation(), now);
    (observation.is_leader, observation.goals) = (node.raft().is_leader(), node.goals());
    (observation.timeout, observation.heartbeat) =
        (tuning.election_timeout_min(), tuning.heartbeat_interval());
    observation.plan = node.plan();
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
async fn observe(handle: &Handle, has_details: bool) -> Result<Observation, Error> {
    let mut observation = Observation {
        cluster: format!("{:x}", handle.identity.cluster_id),
        rank: handle.identity.me().0,
        limits: handle.flags.profile().budget,
        ..handle.profiler.with_usage(|usage| usage.observe(has_details))
    };
    let unix = std::time::SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
    observation.started_us =
        (unix.as_micros() as u64).saturating_sub(handle.profiler.clock.now().0);
    let completed = handle.ask(|reply| {
        Event::call(move |node, now| {
            complete(&mut observation, node, now);
            let _ = reply.send(Ok(observation));
        })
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
        let records = handle.ask(Event::Recent).await?;
        return Ok(records.iter().flat_map(frame::encode).collect());
    }
    let has = |word| uri.query().is_some_and(|query| query.split('&').any(|part| part == word));
    let mut observation = observe(handle, has("details")).await?;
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

/// Stores the observation in the folders of `--out` and `--black-box`. Counting the storage takes
/// long, so only a leader that stops does it.
pub async fn save(handle: &Handle, counts_storage: bool) -> Result<(), Error> {
    let folders = Vec::from_iter(handle.flags.out.iter().chain(&handle.flags.black_box).cloned());
    if folders.is_empty() {
        return Ok(());
    }
    let mut observation = observe(handle, true).await?;
    if counts_storage {
        observation = with_storage(handle, observation).await?;
    }
    let write = move || {
        for path in folders {
            if let Err(error) = folder::save(&path, &observation) {
                tracing::warn!("{}: cannot store the budget: {error}", path.display());
            }
        }
    };
    tokio::task::spawn_blocking(write).await.map_err(|_| Error::Stopped)
}

/// Saves regularly, unless nothing has happened: an idle member writes nothing.
pub async fn keep_saving(handle: Arc<Handle>) -> Result<(), Error> {
    let mut saved = (0, 0);
    handle.views.clone().wait_for(|view| view.is_ready).await.map_err(|_| Error::Stopped)?;
    loop {
        let progress = (handle.view().state.index, handle.profiler.with_usage(|it| it.activity()));
        if std::mem::replace(&mut saved, progress) != progress {
            save(&handle, false).await?;
        }
        tokio::time::sleep(SAVE_EVERY).await;
    }
}

/// The series of `--metrics-names`, in Prometheus' text format.
pub fn named_series(handle: &Handle) -> String {
    let (mut text, count) = (String::new(), handle.flags.metrics_names.into());
    if count == 0 {
        return text;
    }
    let observation = handle.profiler.with_usage(|usage| usage.observe(false));
    for (label, rows) in Report::busiest_rows(&observation, count) {
        for (counter, place) in [("requests", 0), ("commits", 1), ("watch_events", 2)] {
            let name = format!("laconic_{label}_{counter}_total");
            let _ = writeln!(text, "# TYPE {name} counter");
            for (value, tally) in &rows {
                let value = value.replace('\\', r"\\").replace('"', "\\\"");
                let sum = [tally.requests, tally.commits, tally.events][place];
                let _ = writeln!(text, "{name}{{{label}=\"{value}\"}} {sum}");
            }
        }
    }
    text
}
