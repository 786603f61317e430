//! The handler of each gRPC method. A new method also needs its permission in `access`, and its
//! messages in the gateway's `schema.txt`.

use super::backlog::Size;
use super::{auth, backup, cluster, election, health, kv, lease, limits, maintenance};
use super::{range_stream, stream, unary, watch};

/// How a method is served.
pub enum Route {
    Unary(unary::Start),
    Stream(stream::Start),
}

/// The route of the method at `path`; `None` if Laconic does not have it.
pub fn find(path: &str) -> Option<Route> {
    use Route::{Stream, Unary};
    Some(match path.strip_prefix("/etcdserverpb.").unwrap_or(path) {
        "KV/Range" => Unary(|input| input.pass_to_large(kv::range, |_| Size::LargeRead)),
        "KV/RangeStream" => Stream(|input| input.pass_to(range_stream::range_stream)),
        "KV/Put" => Unary(|input| input.pass_to_large(kv::put, |it| Size::of_write(it.prev_kv))),
        "KV/DeleteRange" => {
            Unary(|input| input.pass_to_large(kv::delete_range, |it| Size::of_write(it.prev_kv)))
        }
        "KV/Txn" => Unary(|input| input.pass_to_large(kv::txn, kv::size_of_txn)),
        "KV/Compact" => Unary(|input| input.pass_to(kv::compact)),
        "Watch/Watch" => Stream(|input| input.pass_to(watch::watch)),
        "Lease/LeaseGrant" => Unary(|input| input.pass_to(lease::grant)),
        "Lease/LeaseRevoke" => Unary(|input| input.pass_to(lease::revoke)),
        "Lease/LeaseKeepAlive" => Stream(|input| input.pass_to(lease::keep_alive)),
        "Lease/LeaseTimeToLive" => Unary(|input| input.pass_to(lease::time_to_live)),
        "Lease/LeaseLeases" => Unary(|input| input.pass_to(lease::list)),
        "Cluster/MemberAdd" => Unary(|input| input.pass_to(cluster::add)),
        "Cluster/MemberRemove" => Unary(|input| input.pass_to(cluster::remove)),
        "Cluster/MemberUpdate" => Unary(|input| input.pass_to(cluster::update)),
        "Cluster/MemberList" => Unary(|input| input.pass_to(cluster::list)),
        "Cluster/MemberPromote" => Unary(|input| input.pass_to(cluster::promote)),
        "Maintenance/Alarm" => Unary(|input| input.pass_to(maintenance::alarm)),
        "Maintenance/Status" => Unary(|input| input.pass_to(maintenance::status)),
        "Maintenance/Defragment" => Unary(|input| input.pass_to(maintenance::defragment)),
        "Maintenance/Hash" | "Maintenance/HashKV" => {
            Unary(|input| input.pass_to(maintenance::hash))
        }
        "Maintenance/Snapshot" => Stream(|input| input.pass_to(backup::snapshot)),
        "Maintenance/MoveLeader" => Unary(|input| input.pass_to(maintenance::move_leader)),
        "/laconic.Limits/Set" => Unary(|input| input.pass_to(limits::set)),
        "/laconic.Limits/List" => Unary(|input| input.pass_to(limits::list)),
        "/v3lockpb.Lock/Lock" => Unary(|input| input.pass_to(election::lock)),
        "/v3lockpb.Lock/Unlock" => Unary(|input| input.pass_to(election::unlock)),
        "/v3electionpb.Election/Campaign" => Unary(|input| input.pass_to(election::campaign)),
        "/v3electionpb.Election/Proclaim" => Unary(|input| input.pass_to(election::proclaim)),
        "/v3electionpb.Election/Leader" => Unary(|input| input.pass_to(election::leader)),
        "/v3electionpb.Election/Observe" => Stream(|input| input.pass_to(election::observe)),
        "/v3electionpb.Election/Resign" => Unary(|input| input.pass_to(election::resign)),
        "/grpc.health.v1.Health/Check" => Unary(|input| input.pass_to(health::check)),
        "/grpc.health.v1.Health/Watch" => Stream(|input| input.pass_to(health::watch)),
        "Auth/Authenticate" => Unary(|input| input.pass_to(auth::authenticate)),
        "Auth/AuthStatus" => Unary(|input| input.pass_to(auth::status)),
        "Auth/AuthEnable" => Unary(|input| input.pass_to(auth::enable)),
        "Auth/AuthDisable" => Unary(|input| input.pass_to(auth::disable)),
        "Auth/UserAdd" => Unary(|input| input.pass_to(auth::add_user)),
        "Auth/UserGet" => Unary(|input| input.pass_to(auth::get_user)),
        "Auth/UserList" => Unary(|input| input.pass_to(auth::list_users)),
        "Auth/UserDelete" => Unary(|input| input.pass_to(auth::delete_user)),
        "Auth/UserChangePassword" => Unary(|input| input.pass_to(auth::change_password)),
        "Auth/UserGrantRole" => Unary(|input| input.pass_to(auth::grant_role)),
        "Auth/UserRevokeRole" => Unary(|input| input.pass_to(auth::revoke_role)),
        "Auth/RoleAdd" => Unary(|input| input.pass_to(auth::add_role)),
        "Auth/RoleGet" => Unary(|input| input.pass_to(auth::get_role)),
        "Auth/RoleList" => Unary(|input| input.pass_to(auth::list_roles)),
        "Auth/RoleDelete" => Unary(|input| input.pass_to(auth::delete_role)),
        "Auth/RoleGrantPermission" => Unary(|input| input.pass_to(auth::grant_permission)),
        "Auth/RoleRevokePermission" => Unary(|input| input.pass_to(auth::revoke_permission)),
        _ => return None,
    })
}
