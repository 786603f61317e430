//! The table of gRPC methods. One row says all that the server knows about a method. To be served
//! in JSON too, a method also needs its messages in the gateway's `schema.txt`.

use std::sync::{LazyLock, OnceLock};

use laconic_history::{AdminAction, Operation};
use laconic_records::OperationKind::{Get, Put};
use rustc_hash::FxHashMap;

use super::meter::RequestAccounting::{self, *};
use super::meter::StreamingKind;
use super::method::CallDuration::{self, *};
use super::method::Method;
use super::method::Permission::{self, *};
use super::method::WithoutQuorum::{self, *};
use super::{auth, backup, cluster, election, health, kv, lease, limits, maintenance};
use super::{range_stream, stream, unary, watch};
use Handler::*;

/// How a method is served.
#[derive(Clone, Copy)]
pub enum Handler {
    Unary(unary::StartHandlerFn),
    ServerStream(stream::StartHandlerFn),
    BidiStream(stream::StartHandlerFn),
    Unimplemented,
}

/// The path and the handler, and then the fields of [`Method`].
type RouteRow = (
    &'static str,
    Handler,
    Permission,
    WithoutQuorum,
    CallDuration,
    RequestAccounting,
    Operation,
    Option<AdminAction>,
);

#[rustfmt::skip]
const ROUTE_TABLE: &[RouteRow] = &[
    ("/etcdserverpb.KV/Range", Unary(|it| it.pass_to(kv::range)),
        PerRequest, ReadsLocally, Short, Timed(Get), Operation::Range, None),
    ("/etcdserverpb.KV/RangeStream", ServerStream(|it| it.pass_to(range_stream::range_stream)),
        PerRequest, ReadsLocally, Short, Waiting(Get), Operation::Range, None),
    ("/etcdserverpb.KV/Put", Unary(|it| it.pass_to(kv::put)),
        PerRequest, Refuses, Short, Timed(Put), Operation::Put, None),
    ("/etcdserverpb.KV/DeleteRange", Unary(|it| it.pass_to(kv::delete_range)),
        PerRequest, Refuses, Short, Timed(Put), Operation::Delete, None),
    ("/etcdserverpb.KV/Txn", Unary(|it| it.pass_to_txn(kv::txn)),
        PerRequest, RunsHandler, Short, Timed(Put), Operation::Txn, None),
    ("/etcdserverpb.KV/Compact", Unary(|it| it.pass_to(kv::compact)),
        Root, Refuses, Short, Timed(Put), Operation::Compact, Some(AdminAction::Compaction)),

    ("/etcdserverpb.Watch/Watch", BidiStream(|it| it.pass_to(watch::watch)),
        PerRequest, RedirectsGoClient, UntilStopped, OpenEnded, Operation::Watch, None),

    ("/etcdserverpb.Lease/LeaseGrant", Unary(|it| it.pass_to(lease::grant)),
        User, Refuses, Short, Timed(Put), Operation::LeaseGrant, None),
    ("/etcdserverpb.Lease/LeaseRevoke", Unary(|it| it.pass_to(lease::revoke)),
        User, Refuses, Short, Timed(Put), Operation::LeaseRevoke, None),
    ("/etcdserverpb.Lease/LeaseKeepAlive", BidiStream(|it| it.pass_to(lease::keep_alive)),
        User, Refuses, UntilDrained, OpenEnded, Operation::KeepAliveStream, None),
    ("/etcdserverpb.Lease/LeaseTimeToLive",
        Unary(|it| it.retry_with_memory_permit(lease::time_to_live)),
        User, Refuses, Short, Timed(Get), Operation::LeaseQuery, None),
    ("/etcdserverpb.Lease/LeaseLeases", Unary(|it| it.retry_with_memory_permit(lease::list)),
        User, Refuses, Short, Timed(Get), Operation::LeaseQuery, None),

    ("/etcdserverpb.Cluster/MemberAdd", Unary(|it| it.pass_to(cluster::add)),
        Root, RunsHandler, Short, NotCounted, Operation::Maintenance,
        Some(AdminAction::MemberChange)),
    ("/etcdserverpb.Cluster/MemberRemove", Unary(|it| it.pass_to(cluster::remove)),
        Root, RunsHandler, Short, NotCounted, Operation::Maintenance,
        Some(AdminAction::MemberChange)),
    ("/etcdserverpb.Cluster/MemberUpdate", Unary(|it| it.pass_to(cluster::update)),
        Root, RunsHandler, Short, NotCounted, Operation::Maintenance,
        Some(AdminAction::MemberChange)),
    ("/etcdserverpb.Cluster/MemberList", Unary(|it| it.pass_to(cluster::list)),
        User, RunsHandler, Short, NotCounted, Operation::Maintenance, None),
    ("/etcdserverpb.Cluster/MemberPromote", Unary(|it| it.pass_to(cluster::promote)),
        Root, RunsHandler, Short, NotCounted, Operation::Maintenance,
        Some(AdminAction::MemberChange)),

    ("/etcdserverpb.Maintenance/Alarm", Unary(|it| it.pass_to(maintenance::alarm)),
        CurrentUser, RunsHandler, Short, NotCounted, Operation::Maintenance, None),
    ("/etcdserverpb.Maintenance/Status", Unary(|it| it.pass_to(maintenance::status)),
        User, Answers, Short, NotCounted, Operation::Maintenance, None),
    ("/etcdserverpb.Maintenance/Defragment", Unary(|it| it.pass_to(maintenance::defragment)),
        Root, RunsHandler, Short, NotCounted, Operation::Defragment, None),
    ("/etcdserverpb.Maintenance/Hash", Unary(|it| it.pass_to(maintenance::hash)),
        Root, RunsHandler, Short, NotCounted, Operation::Maintenance, None),
    ("/etcdserverpb.Maintenance/HashKV", Unary(|it| it.pass_to(maintenance::hash)),
        Root, RunsHandler, Short, NotCounted, Operation::Maintenance, None),
    ("/etcdserverpb.Maintenance/Snapshot", ServerStream(|it| it.pass_to(backup::snapshot)),
        Root, Answers, Long, NotCounted, Operation::Backup, None),
    ("/etcdserverpb.Maintenance/MoveLeader", Unary(|it| it.pass_to(maintenance::move_leader)),
        Root, RunsHandler, Short, NotCounted, Operation::Maintenance,
        Some(AdminAction::LeaderMove)),

    ("/laconic.Limits/Set", Unary(|it| it.pass_to(limits::set)),
        Root, RunsHandler, Short, Timed(Put), Operation::Maintenance, None),
    ("/laconic.Limits/List", Unary(|it| it.pass_to(limits::list)),
        Root, RunsHandler, Short, Timed(Get), Operation::Maintenance, None),

    ("/v3lockpb.Lock/Lock", Unary(|it| it.pass_to(election::lock)),
        User, Refuses, UntilStopped, Waiting(Put), Operation::LockOrElection, None),
    ("/v3lockpb.Lock/Unlock", Unary(|it| it.pass_to(election::unlock)),
        User, Refuses, Short, Timed(Put), Operation::LockOrElection, None),

    ("/v3electionpb.Election/Campaign", Unary(|it| it.pass_to(election::campaign)),
        User, Refuses, UntilStopped, Waiting(Put), Operation::LockOrElection, None),
    ("/v3electionpb.Election/Proclaim", Unary(|it| it.pass_to(election::proclaim)),
        User, Refuses, Short, Timed(Put), Operation::LockOrElection, None),
    ("/v3electionpb.Election/Leader", Unary(|it| it.retry_with_memory_permit(election::leader)),
        User, Refuses, Short, Timed(Get), Operation::LockOrElection, None),
    ("/v3electionpb.Election/Observe", ServerStream(|it| it.pass_to(election::observe)),
        User, Refuses, UntilStopped, OpenEnded, Operation::LockOrElection, None),
    ("/v3electionpb.Election/Resign", Unary(|it| it.pass_to(election::resign)),
        User, Refuses, Short, Timed(Put), Operation::LockOrElection, None),

    ("/grpc.health.v1.Health/Check", Unary(|it| it.pass_to(health::check)),
        Public, ReportsNotServing, Short, NotCounted, Operation::Maintenance, None),
    ("/grpc.health.v1.Health/Watch", ServerStream(|it| it.pass_to(health::watch)),
        Public, ReportsNotServing, UntilStopped, NotCounted, Operation::Watch, None),

    ("/etcdserverpb.Auth/Authenticate", Unary(|it| it.pass_to(auth::authenticate)),
        Public, Answers, Short, Timed(Get), Operation::Login, None),
    ("/etcdserverpb.Auth/AuthStatus", Unary(|it| it.pass_to(auth::status)),
        Public, RunsHandler, Short, Timed(Get), Operation::Maintenance, None),
    ("/etcdserverpb.Auth/AuthEnable", Unary(|it| it.pass_to(auth::enable)),
        Root, RunsHandler, Short, Timed(Put), Operation::Maintenance, Some(AdminAction::Lockdown)),
    ("/etcdserverpb.Auth/AuthDisable", Unary(|it| it.pass_to(auth::disable)),
        Root, RunsHandler, Short, Timed(Put), Operation::Maintenance, None),
    ("/etcdserverpb.Auth/UserAdd", Unary(|it| it.pass_to(auth::add_user)),
        Root, RunsHandler, Short, Timed(Put), Operation::Maintenance, None),
    ("/etcdserverpb.Auth/UserGet", Unary(|it| it.pass_to(auth::get_user)),
        User, RunsHandler, Short, Timed(Get), Operation::Maintenance, None),
    ("/etcdserverpb.Auth/UserList", Unary(|it| it.pass_to(auth::list_users)),
        Root, RunsHandler, Short, Timed(Get), Operation::Maintenance, None),
    ("/etcdserverpb.Auth/UserDelete", Unary(|it| it.pass_to(auth::delete_user)),
        Root, RunsHandler, Short, Timed(Put), Operation::Maintenance,
        Some(AdminAction::UserChange)),
    ("/etcdserverpb.Auth/UserChangePassword", Unary(|it| it.pass_to(auth::change_password)),
        Root, RunsHandler, Short, Timed(Put), Operation::Maintenance,
        Some(AdminAction::UserChange)),
    ("/etcdserverpb.Auth/UserGrantRole", Unary(|it| it.pass_to(auth::grant_role)),
        Root, RunsHandler, Short, Timed(Put), Operation::Maintenance, None),
    ("/etcdserverpb.Auth/UserRevokeRole", Unary(|it| it.pass_to(auth::revoke_role)),
        Root, RunsHandler, Short, Timed(Put), Operation::Maintenance,
        Some(AdminAction::Revocation)),
    ("/etcdserverpb.Auth/RoleAdd", Unary(|it| it.pass_to(auth::add_role)),
        Root, RunsHandler, Short, Timed(Put), Operation::Maintenance, None),
    ("/etcdserverpb.Auth/RoleGet", Unary(|it| it.pass_to(auth::get_role)),
        User, RunsHandler, Short, Timed(Get), Operation::Maintenance, None),
    ("/etcdserverpb.Auth/RoleList", Unary(|it| it.pass_to(auth::list_roles)),
        Root, RunsHandler, Short, Timed(Get), Operation::Maintenance, None),
    ("/etcdserverpb.Auth/RoleDelete", Unary(|it| it.pass_to(auth::delete_role)),
        Root, RunsHandler, Short, Timed(Put), Operation::Maintenance,
        Some(AdminAction::Revocation)),
    ("/etcdserverpb.Auth/RoleGrantPermission", Unary(|it| it.pass_to(auth::grant_permission)),
        Root, RunsHandler, Short, Timed(Put), Operation::Maintenance, None),
    ("/etcdserverpb.Auth/RoleRevokePermission", Unary(|it| it.pass_to(auth::revoke_permission)),
        Root, RunsHandler, Short, Timed(Put), Operation::Maintenance,
        Some(AdminAction::Revocation)),
];

/// The row for every other path.
const UNKNOWN_METHOD: RouteRow =
    ("", Unimplemented, Root, RunsHandler, Short, NotCounted, Operation::Maintenance, None);

/// A method with its handler.
pub struct Route {
    pub method: Method,
    pub(super) handler: Handler,
}

impl Route {
    /// The route for a call of `path`.
    pub fn of(path: &str) -> &'static Route {
        static BY_PATH: LazyLock<FxHashMap<&str, Route>> = LazyLock::new(|| {
            ROUTE_TABLE.iter().map(Route::new).map(|route| (route.method.path, route)).collect()
        });
        static UNKNOWN_ROUTE: LazyLock<Route> = LazyLock::new(|| Route::new(&UNKNOWN_METHOD));

        BY_PATH.get(path).unwrap_or_else(|| &UNKNOWN_ROUTE)
    }

    fn new(row: &RouteRow) -> Route {
        let &(path, handler, permission, without_quorum, duration, counted, operation, act) = row;
        let shape = match handler {
            Unary(_) | Unimplemented => StreamingKind::Unary,
            ServerStream(_) => StreamingKind::ServerStream,
            BidiStream(_) => StreamingKind::BidiStream,
        };

        let series = OnceLock::new();
        let method = Method {
            path,
            streaming_kind: shape,
            permission,
            without_quorum,
            duration,
            accounting: counted,
            operation,
            admin_action: act,
            series,
        };
        Route { method, handler }
    }
}
