//! etcd's gRPC services, one in each file.

pub mod access;
mod auth;
mod backlog;
mod backup;
mod call;
mod cluster;
mod election;
mod health;
mod kv;
mod lease;
mod maintenance;
mod meter;
mod range_stream;
mod retry;
mod watch;
mod watch_guard;

use std::sync::Arc;

use hyper::Request;
use tonic::Status;
use tonic::body::Body;

use crate::handle::Handle;
pub use backlog::Backlog;
use call::Call;
pub use call::{Answer, max_message_bytes, needs_no_quorum};
pub use retry::{is_go_client, not_started};

pub async fn route(
    handle: Arc<Handle>,
    client: &Arc<str>,
    credentials: &access::Credentials,
    backlog: &Backlog,
    request: Request<Body>,
) -> Answer {
    let uri = request.uri().clone();
    let call = Call::new(handle, client, credentials, request);
    match uri.path().strip_prefix("/etcdserverpb.").unwrap_or(uri.path()) {
        "KV/Range" => call.large(kv::range, |_| true, backlog).await,
        "KV/RangeStream" => call.stream(range_stream::range_stream).await,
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
        "/grpc.health.v1.Health/Check" => call.unary(health::check).await,
        "/grpc.health.v1.Health/Watch" => call.stream(health::watch).await,
        path if path.starts_with("Auth/") => Box::pin(route_auth(call, path)).await,
        _ => unimplemented(uri.path()),
    }
}

async fn route_auth(call: Call, path: &str) -> Answer {
    match path {
        "Auth/Authenticate" => call.unary(auth::authenticate).await,
        "Auth/AuthStatus" => call.unary(auth::status).await,
        "Auth/AuthEnable" => call.unary(auth::enable).await,
        "Auth/AuthDisable" => call.unary(auth::disable).await,
        "Auth/UserAdd" => call.unary(auth::add_user).await,
        "Auth/UserGet" => call.unary(auth::get_user).await,
        "Auth/UserList" => call.unary(auth::list_users).await,
        "Auth/UserDelete" => call.unary(auth::delete_user).await,
        "Auth/UserChangePassword" => call.unary(auth::change_password).await,
        "Auth/UserGrantRole" => call.unary(auth::grant_role).await,
        "Auth/UserRevokeRole" => call.unary(auth::revoke_role).await,
        "Auth/RoleAdd" => call.unary(auth::add_role).await,
        "Auth/RoleGet" => call.unary(auth::get_role).await,
        "Auth/RoleList" => call.unary(auth::list_roles).await,
        "Auth/RoleDelete" => call.unary(auth::delete_role).await,
        "Auth/RoleGrantPermission" => call.unary(auth::grant_permission).await,
        "Auth/RoleRevokePermission" => call.unary(auth::revoke_permission).await,
        _ => unimplemented(path),
    }
}

fn unimplemented(path: &str) -> Answer {
    Status::unimplemented(format!("Laconic does not implement {path}")).into_http()
}
