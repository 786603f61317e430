//! What unary calls and streams share: whether this member may serve a call, and when it ends one.

use std::sync::Arc;
use std::time::Duration;

use hyper::Request;
use laconic_mvcc::Error;
use laconic_store_budget::Timing;
use tonic::body::Body;
use tonic::codec::CompressionEncoding::Gzip;
use tonic::server::Grpc;

use super::access::{self, CREDENTIALS, Credentials};
use super::codec::{Encode, ResponseCodec};
use super::meter::{CallKind, Meter, timeout_of};
use crate::account::Account;
use crate::handle::Handle;
use crate::tasks::BoxFuture;

/// gRPC accepts this much more than the largest request, as in etcd.
const OVERHEAD_BYTES: usize = 512 << 10;
/// A stream that requires a leader is closed after this time without one.
const LEADERLESS_FOR: Duration = Duration::from_secs(3);
/// How long a stopping member lets an open-ended call run. Many are short, such as one renewal.
const OPEN_ENDED_GRACE: Duration = Duration::from_millis(500);

pub type Answer = hyper::Response<Body>;

/// An operator needs these calls most when the cluster has lost its quorum.
pub fn needs_no_quorum(path: &str) -> bool {
    matches!(
        path.strip_prefix("/etcdserverpb."),
        Some("Maintenance/Status" | "Maintenance/Snapshot" | "Auth/Authenticate")
    )
}

/// Whether a call of the method at `path` may never end by itself.
fn is_open_ended(path: &str) -> bool {
    let methods = ["/Watch", "/LeaseKeepAlive", "/Observe", "/Lock", "/Campaign"];
    methods.iter().any(|method| path.ends_with(method))
}

/// The largest gRPC message that this member reads.
pub fn max_message_bytes(handle: &Handle) -> usize {
    handle.flags.max_request_bytes as usize + OVERHEAD_BYTES
}

/// What the budget calls the method at `path`.
fn operation(path: &str) -> &'static str {
    match path.rsplit('/').next().unwrap_or_default() {
        "Range" | "RangeStream" => "range",
        "Put" => "put",
        "DeleteRange" => "delete",
        "Txn" => "txn",
        "Compact" => "compact",
        "Watch" => "watch",
        "LeaseGrant" => "lease grant",
        "LeaseRevoke" => "lease revoke",
        "LeaseKeepAlive" => "keep-alive stream",
        "LeaseTimeToLive" | "LeaseLeases" => "lease query",
        "Authenticate" => "login",
        _ if path.starts_with("/v3") => "lock or election",
        _ => "maintenance",
    }
}

/// What is known of a call before its body is read.
#[derive(Clone)]
pub struct Call {
    handle: Arc<Handle>,
    account: Arc<Account>,
    credentials: Credentials,
    uri: hyper::Uri,
    /// The client prefers an error to waiting for a leader, because it can try another member.
    requires_leader: bool,
    uses_gzip: bool,
    timeout: Option<Duration>,
}

impl Call {
    pub fn new(
        handle: Arc<Handle>,
        client: &Arc<str>,
        credentials: &Credentials,
        request: &Request<Body>,
    ) -> Call {
        let headers = request.headers();
        let path = request.uri().path();
        let waits_on_purpose = is_open_ended(path) || path.ends_with("/Snapshot");
        let timing = if waits_on_purpose { Timing::Untimed } else { Timing::Timed };
        Call {
            account: Account::open(&handle.profiler, client, operation(path), timing),
            handle,
            credentials: credentials.with(headers),
            uri: request.uri().clone(),
            requires_leader: headers.get("hasleader").is_some_and(|value| value == "true"),
            uses_gzip: headers.get("grpc-encoding").is_some_and(|name| name == "gzip"),
            timeout: timeout_of(headers),
        }
    }

    pub fn handle(&self) -> &Arc<Handle> {
        &self.handle
    }

    pub fn account(&self) -> &Arc<Account> {
        &self.account
    }

    /// Starts the call's deadline and its metrics.
    pub fn meter(&self, kind: CallKind) -> Meter {
        Meter::start(kind, self.uri.path(), self.timeout)
    }

    /// tonic's framing for this call, with responses of type `R`.
    pub fn framing<R: Encode>(&self) -> Grpc<ResponseCodec<R>> {
        let max_bytes = max_message_bytes(&self.handle);
        let framing = Grpc::new(ResponseCodec::new()).max_decoding_message_size(max_bytes);
        // Many clients accept gzip without wanting it. As in Go, the request decides.
        if self.uses_gzip { framing.accept_compressed(Gzip).send_compressed(Gzip) } else { framing }
    }

    /// Runs `handler` if this member may serve the call, and the client may make it.
    pub async fn serve<T>(&self, handler: BoxFuture<Result<T, Error>>) -> Result<T, Error> {
        let handle = &self.handle;
        let path = self.uri.path();
        if self.requires_leader && handle.view().leader.is_none() {
            return Err(Error::NoLeader);
        }
        // A range is refused later, unless it is serializable.
        let is_for_learners = needs_no_quorum(path) || path.contains("KV/Range");
        if !is_for_learners && handle.is_learner() {
            return Err(Error::NotForLearner);
        }
        let permitted = CREDENTIALS.scope(self.credentials.clone(), async {
            if handle.is_auth_enabled() {
                // Without the box, this rare step would enlarge the future of every call.
                Box::pin(access::require(handle, access::need_of(path))).await?;
            }
            handler.await
        });
        let stopped = async {
            handle.stopping.cancelled().await;
            tokio::time::sleep(OPEN_ENDED_GRACE).await;
        };
        tokio::select! {
            biased;
            result = self.account.run(permitted) => result,
            () = stopped, if is_open_ended(path) => Err(Error::Stopped),
        }
    }

    /// Ends when the call requires a leader, and there has been none for [`LEADERLESS_FOR`].
    pub async fn until_leaderless(&self) {
        if !self.requires_leader {
            return std::future::pending().await;
        }
        let mut changes = self.handle.subscribe_to_rare_changes();
        let has_leader = |(): &()| self.handle.view().leader.is_some();
        while changes.wait_for(|it| !has_leader(it)).await.is_ok() {
            let elected = changes.wait_for(has_leader);
            if tokio::time::timeout(LEADERLESS_FOR, elected).await.is_err() {
                return;
            }
        }
    }
}
