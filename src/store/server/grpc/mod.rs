//! etcd's gRPC services, one in each file.

mod backlog;
mod backup;
mod call;
mod cluster;
mod election;
mod kv;
mod lease;
mod maintenance;
mod meter;
mod retry;
mod watch;

use std::sync::Arc;

use hyper::Request;
use hyper::body::Incoming;
use tonic::Status;

use crate::handle::Handle;
pub use backlog::Backlog;
use call::Call;
pub use call::{Answer, needs_no_quorum};
pub use retry::{is_go_client, not_started};

pub async fn route(
    handle: Arc<Handle>,
    client: &Arc<str>,
    backlog: &Backlog,
    request: Request<Incoming>,
) -> Answer {
    let uri = request.uri().clone();
    let call = Call::new(handle, client, request);
    match uri.path().strip_prefix("/etcdserverpb.").unwrap_or(uri.path()) {
        "KV/Range" => call.large(kv::range, |_| true, backlog).await,
        "KV/Put" => call.unary(kv::put).await,
        "KV/DeleteRange" => call.unary(kv::delete_range).await,
        "KV/Txn" => call.large(kv::txn, kv::only_reads, backlog).await,
        "KV/Compact" => call.unary(kv::compact).await,
        "Watch/Watch" => call.stream(watch::watch).await,
        "Lease/LeaseGrant" => call.unary(lease::grant).await,
        "Lease/LeaseRevoke" => call.unary(lease::revoke).await,
        "Lease/LeaseKeepAlive" => call.stream(lease::keep_alive).await,
        "Lease/LeaseTimeToLive" => call.unary(lease::time_to_live).await,
        "Lease/LeaseLeases" => call.unary(lease::list).await,
        "Cluster/MemberAdd" => call.unary(cluster::add).await,
        "Cluster/MemberRemove" => call.unary(cluster::remove).await,
        "Cluster/MemberUpdate" => call.unary(cluster::update).await,
        "Cluster/MemberList" => call.unary(cluster::list).await,
        "Cluster/MemberPromote" => call.unary(cluster::promote).await,
        "Maintenance/Alarm" => call.unary(maintenance::alarm).await,
        "Maintenance/Status" => call.unary(maintenance::status).await,
        "Maintenance/Defragment" => call.unary(maintenance::defragment).await,
        "Maintenance/Hash" | "Maintenance/HashKV" => call.unary(maintenance::hash).await,
        "Maintenance/Snapshot" => call.stream(backup::snapshot).await,
        "Maintenance/MoveLeader" => call.unary(maintenance::move_leader).await,
        "/v3lockpb.Lock/Lock" => call.unary(election::lock).await,
        "/v3lockpb.Lock/Unlock" => call.unary(election::unlock).await,
        "/v3electionpb.Election/Campaign" => call.unary(election::campaign).await,
        "/v3electionpb.Election/Proclaim" => call.unary(election::proclaim).await,
        "/v3electionpb.Election/Leader" => call.unary(election::leader).await,
        "/v3electionpb.Election/Observe" => call.stream(election::observe).await,
        "/v3electionpb.Election/Resign" => call.unary(election::resign).await,
        "/grpc.health.v1.Health/Check" => call.unary(maintenance::health).await,
        path if path.starts_with("Auth/") => {
            Status::unimplemented("Laconic has no users and roles: use client certificates")
                .into_http()
        }
        _ => {
            Status::unimplemented(format!("Laconic does not implement {}", uri.path())).into_http()
        }
    }
}
