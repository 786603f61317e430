//! One gRPC call: decoding, admission and errors.

use std::error::Error as _;
use std::sync::{Arc, LazyLock, OnceLock};
use std::time::Duration;

use futures_util::{StreamExt, stream};
use http_body_util::BodyExt;
use laconic_mvcc::Error;
use metrics::{Counter, counter};
use prost::Message;
use prost::bytes::Bytes;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::body::Body;
use tonic::codec::CompressionEncoding::Gzip;
use tonic::server::Grpc;
use tonic::{Code, Status, Streaming};
use tonic_prost::ProstCodec;
use tower::service_fn;

use super::access::{self, CREDENTIALS, Credentials};
use super::backlog::{Backlog, Share};
use super::meter::{Meter, timeout_of};
use super::retry::learner_code;
use crate::account::Account;
use crate::handle::Handle;

/// gRPC accepts this much more than the largest request, as in etcd.
const OVERHEAD_BYTES: usize = 512 << 10;
/// A stream that requires a leader is closed after this time without one.
const LEADERLESS_FOR: Duration = Duration::from_secs(3);
/// These calls may never end, so a stopping member ends them.
const OPEN_ENDED: [&str; 5] = ["/Watch", "/LeaseKeepAlive", "/Observe", "/Lock", "/Campaign"];
/// Before that, it gives them this time. Many are short, such as a single renewal.
const OPEN_ENDED_GRACE: Duration = Duration::from_millis(500);

static SENT_BYTES: LazyLock<Counter> =
    LazyLock::new(|| counter!("etcd_network_client_grpc_sent_bytes_total"));
static RECEIVED_BYTES: LazyLock<Counter> =
    LazyLock::new(|| counter!("etcd_network_client_grpc_received_bytes_total"));

pub type Answer = hyper::Response<Body>;

/// An operator needs these calls most when the cluster has lost its quorum.
pub fn needs_no_quorum(path: &str) -> bool {
    matches!(
        path.strip_prefix("/etcdserverpb."),
        Some("Maintenance/Status" | "Maintenance/Snapshot" | "Auth/Authenticate")
    )
}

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

/// A part of a response, and what must last until it is sent.
struct Chunk {
    bytes: Bytes,
    _kept: (Share, Arc<Account>),
}

impl AsRef<[u8]> for Chunk {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

pub fn status(error: Error) -> Status {
    let code = match error {
        Error::EmptyKey
        | Error::KeyNotFound
        | Error::ValueProvided
        | Error::LeaseProvided
        | Error::TooManyOps
        | Error::DuplicateKey
        | Error::InvalidSort
        | Error::TooLarge
        | Error::UserEmpty
        | Error::RoleEmpty
        | Error::AuthFailed
        | Error::PermissionNotGiven
        | Error::InvalidAuthChange
        | Error::OldAuthRevision
        | Error::BadUrls => Code::InvalidArgument,
        Error::Compacted | Error::FutureRevision | Error::TtlTooLarge => Code::OutOfRange,
        Error::NoSpace
        | Error::ReadsTooMuch
        | Error::ResponseTooLarge
        | Error::TooManyRequests
        | Error::TooManyMembers => Code::ResourceExhausted,
        Error::LeaseNotFound | Error::MemberNotFound | Error::UnknownService => Code::NotFound,
        Error::LeaseExists
        | Error::PeerUrlExists
        | Error::NotEnoughStarted
        | Error::NotLearner
        | Error::LearnerNotReady
        | Error::TooManyLearners
        | Error::NotLeader
        | Error::RootUserMissing
        | Error::RootRoleMissing
        | Error::UserExists
        | Error::UserNotFound
        | Error::RoleExists
        | Error::RoleNotFound
        | Error::RoleNotGranted
        | Error::PermissionNotGranted
        | Error::AuthNotEnabled
        | Error::NotUpgraded
        | Error::BadTransferee => Code::FailedPrecondition,
        Error::NotForLearner
        | Error::NoLeader
        | Error::Timeout
        | Error::Stopped
        | Error::Unhealthy => Code::Unavailable,
        Error::PermissionDenied => Code::PermissionDenied,
        Error::InvalidToken => Code::Unauthenticated,
        Error::StreamIsSorted | Error::StreamIsFiltered => Code::Unimplemented,
        Error::Corrupt | Error::Unreadable => Code::DataLoss,
        Error::SessionNotFound
        | Error::SessionExpired
        | Error::NotElected
        | Error::NoCandidate
        | Error::NoPasswordUser
        | Error::PasswordTooLong
        | Error::CannotSign
        | Error::NoLeaderKey => Code::Unknown,
    };
    Status::new(code, error.to_string())
}

/// etcd's gRPC library has another code for a message above its limit.
fn like_etcd(status: Status) -> Status {
    if status.code() == Code::OutOfRange {
        Status::resource_exhausted(format!(
            "grpc: received message larger than max: {}",
            status.message()
        ))
    } else {
        status
    }
}

/// The requests of a stream.
pub struct Requests<T> {
    stream: Streaming<T>,
    /// Why a request could not be read. The stream ends with this error.
    failure: Arc<OnceLock<Status>>,
}

impl<T: Message> Requests<T> {
    /// The next request; `None` once the client has stopped sending, or has sent a bad one.
    pub async fn next(&mut self) -> Option<T> {
        match self.stream.message().await {
            Ok(request) => return request.inspect(count_received),
            // Only a broken connection or a cancellation has a source.
            Err(status) if status.source().is_some() => {}
            Err(status) => drop(self.failure.set(like_etcd(status))),
        }
        None
    }

    /// Whether a request was too large or could not be decoded. The handler must then return.
    pub fn has_failed(&self) -> bool {
        self.failure.get().is_some()
    }
}

fn count_received(request: &impl Message) {
    RECEIVED_BYTES.increment(request.encoded_len() as u64);
}

fn count_sent(response: &impl Message) -> usize {
    let bytes = response.encoded_len();
    SENT_BYTES.increment(bytes as u64);
    bytes
}

/// The responses of a stream.
pub struct Responses<T>(mpsc::Sender<Vec<Result<T, Status>>>);

impl<T: Message> Responses<T> {
    /// Sends a response when the client has room for it.
    pub async fn send(&self, response: T) -> Result<(), Error> {
        self.send_all(vec![response]).await
    }

    /// The same for several, which then share one write to the connection.
    pub async fn send_all(&self, responses: Vec<T>) -> Result<(), Error> {
        SENT_BYTES.increment(responses.iter().map(|it| it.encoded_len() as u64).sum());
        self.0.send(responses.into_iter().map(Ok).collect()).await.map_err(|_| Error::Stopped)
    }
}

/// What is known of a call before its body is read.
#[derive(Clone)]
struct Head {
    handle: Arc<Handle>,
    account: Arc<Account>,
    credentials: Credentials,
    uri: hyper::Uri,
    requires_leader: bool,
    timeout: Option<Duration>,
}

impl Head {
    fn meter(&self, kind: &str) -> Meter {
        Meter::start(kind, self.uri.path(), self.timeout)
    }

    /// Runs `handler` if this member may serve the call, and the client may make it.
    async fn serve<T, F>(&self, handler: impl FnOnce() -> F) -> Result<T, Error>
    where
        F: Future<Output = Result<T, Error>>,
    {
        let (handle, path) = (&self.handle, self.uri.path());
        if self.requires_leader && handle.view().leader.is_none() {
            return Err(Error::NoLeader);
        }
        let is_for_learners = needs_no_quorum(path) || path.contains("KV/Range");
        if !is_for_learners && handle.view().is_learner(handle.identity.member_id) {
            return Err(Error::NotForLearner);
        }
        let stopped = async {
            handle.stopping.cancelled().await;
            tokio::time::sleep(OPEN_ENDED_GRACE).await;
        };
        let handler = CREDENTIALS.scope(self.credentials.clone(), async {
            if handle.views.borrow().state.auth.is_enabled {
                Box::pin(access::require(handle, access::need_of(path))).await?;
            }
            // Each layer above would copy a large future.
            Box::pin(handler()).await
        });
        tokio::select! {
            biased;
            result = self.account.run(handler) => result,
            () = stopped, if OPEN_ENDED.iter().any(|end| path.ends_with(end)) => {
                Err(Error::Stopped)
            }
        }
    }

    async fn until_leaderless(&self) {
        let mut changes = self.handle.rare_changes.subscribe();
        let has_leader = |(): &()| self.handle.view().leader.is_some();
        while changes.wait_for(|it| !has_leader(it)).await.is_ok()
            && tokio::time::timeout(LEADERLESS_FOR, changes.wait_for(has_leader)).await.is_ok()
        {
        }
    }
}

pub struct Call {
    head: Head,
    request: hyper::Request<Body>,
}

impl Call {
    pub fn new(
        handle: Arc<Handle>,
        client: &Arc<str>,
        credentials: &Credentials,
        request: hyper::Request<Body>,
    ) -> Call {
        let requires_leader =
            request.headers().get("hasleader").is_some_and(|value| value == "true");
        let (uri, timeout) = (request.uri().clone(), timeout_of(request.headers()));
        let is_timed =
            !OPEN_ENDED.iter().chain(&["/Snapshot"]).any(|end| uri.path().ends_with(end));
        let account = Account::open(&handle.profiler, client, operation(uri.path()), is_timed);
        let credentials = credentials.with(request.headers());
        Call { head: Head { handle, account, credentials, uri, requires_leader, timeout }, request }
    }

    fn codec<Q: Message + Default + 'static, R: Message + 'static>(
        &self,
    ) -> Grpc<ProstCodec<R, Q>> {
        let max = max_message_bytes(&self.head.handle);
        let codec = Grpc::new(ProstCodec::default()).max_decoding_message_size(max);
        // Many clients accept gzip without wanting it. As in Go, the request decides.
        if self.request.headers().get("grpc-encoding").is_some_and(|name| name == "gzip") {
            return codec.accept_compressed(Gzip).send_compressed(Gzip);
        }
        codec
    }

    /// Serves a call with one request and one response.
    pub async fn unary<Q, R, F>(self, handler: fn(Arc<Handle>, Q) -> F) -> Answer
    where
        Q: Message + Default + 'static,
        R: Message + 'static,
        F: Future<Output = Result<R, Error>> + Send,
    {
        self.answer(|handle, request| async move { Ok((handler(handle, request).await?, None)) })
            .await
    }

    /// The same, but the response waits for room in `backlog` if the request only reads.
    pub async fn large<Q, R, F>(
        self,
        handler: fn(Arc<Handle>, Q) -> F,
        is_read: fn(&Q) -> bool,
        backlog: &Backlog,
    ) -> Answer
    where
        Q: Message + Default + Clone + 'static,
        R: Message + 'static,
        F: Future<Output = Result<R, Error>> + Send,
    {
        let fitted = |handle: Arc<Handle>, request: Q| async move {
            if is_read(&request) {
                backlog.clone().fit(|| handler(handle.clone(), request.clone())).await
            } else {
                Ok((handler(handle, request).await?, None))
            }
        };
        self.answer(fitted).await
    }

    async fn answer<Q, R, F>(self, handler: impl Fn(Arc<Handle>, Q) -> F + Copy) -> Answer
    where
        Q: Message + Default + 'static,
        R: Message + 'static,
        F: Future<Output = Result<(R, Option<Share>), Error>> + Send,
    {
        let (mut codec, head) = (self.codec(), &self.head);
        let learner_code = learner_code(self.request.headers());
        let service = service_fn(|request: tonic::Request<Streaming<Q>>| async move {
            let (meter, mut requests) = (head.meter("unary"), request.into_inner());
            let answer = async {
                let request = requests.message().await.map_err(like_etcd)?.inspect(count_received);
                let request = request.ok_or_else(|| Status::internal("the request is missing"))?;
                requests.trailers().await?;
                let result = head.serve(|| handler(head.handle.clone(), request)).await;
                result.map_err(|error| match error {
                    Error::NotForLearner => Status::new(learner_code, error.to_string()),
                    _ => status(error),
                })
            };
            let (response, share) = meter.run(std::pin::pin!(answer)).await?;
            head.account.on_answered(count_sent(&response));
            let mut response = tonic::Response::new(response);
            response.extensions_mut().insert(share);
            Ok(response)
        });
        let mut answer = Box::pin(codec.client_streaming(service, self.request)).await;
        let Some(share) = answer.extensions_mut().remove::<Option<Share>>().flatten() else {
            return answer;
        };
        let kept = (share, head.account.clone());
        let attach = move |bytes| Bytes::from_owner(Chunk { bytes, _kept: kept.clone() });
        answer.map(|body| Body::new(body.map_frame(move |frame| frame.map_data(&attach))))
    }

    /// Serves a call with streams. The handler is dropped when the client leaves.
    pub async fn stream<Q, R, F>(
        self,
        handler: fn(Arc<Handle>, Requests<Q>, Responses<R>) -> F,
    ) -> Answer
    where
        Q: Message + Default + 'static,
        R: Message + 'static,
        F: Future<Output = Result<(), Error>> + Send + 'static,
    {
        let (mut codec, head) = (self.codec(), self.head);
        let service = service_fn(move |request: tonic::Request<Streaming<Q>>| {
            let (head, (sender, responses)) = (head.clone(), mpsc::channel(1));
            tokio::spawn(async move {
                let failure = Arc::new(OnceLock::new());
                let requests = Requests { stream: request.into_inner(), failure: failure.clone() };
                let serve = async {
                    let responses = Responses(sender.clone());
                    let handler = || handler(head.handle.clone(), requests, responses);
                    let result = tokio::select! {
                        biased;
                        () = sender.closed() => return Err(Status::cancelled("")),
                        result = head.serve(handler) => result,
                        () = head.until_leaderless(), if head.requires_leader => {
                            Err(Error::NoLeader)
                        }
                    };
                    failure.get().cloned().map_or(result.map_err(status), Err)
                };
                if let Err(status) = head.meter("bidi_stream").run(serve).await {
                    let _ = sender.send(vec![Err(status)]).await;
                }
            });
            std::future::ready(Ok(tonic::Response::new(
                ReceiverStream::new(responses).flat_map(stream::iter),
            )))
        });
        Box::pin(codec.streaming(service, self.request)).await
    }
}
