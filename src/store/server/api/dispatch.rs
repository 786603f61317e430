//! A client's connection. One port serves gRPC, the JSON gateway and plain HTTP.

use std::convert::Infallible;
use std::io::{self, Cursor};
use std::pin::pin;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use hyper::body::Incoming;
use hyper::header::CONTENT_TYPE;
use hyper::http::request::Parts;
use hyper::server::conn::{http1, http2};
use hyper::service::service_fn;
use hyper::{HeaderMap, Request, StatusCode};
use hyper_util::rt::{TokioExecutor, TokioIo};
use laconic_common::tls::der;
use laconic_history::{ErrorKind, Operation, RequestError, ResourceKind};
use laconic_mvcc::Error;
use laconic_mvcc::permissions::RequiredPermission;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWriteExt};
use tokio::time::{Instant, sleep_until, timeout};
use tokio_util::sync::CancellationToken;
use tonic::Status;
use tonic::body::Body;

use super::answers::{ConnectionBacklog, HttpResponse, ResponseBody, Transport};
use super::context::Api;
use super::gateway::{self, browsers};
use super::grpc::access::{self, CREDENTIALS, Credentials};
use super::grpc::{self, Call, Client, Method, Route};
use super::{evidence, pages};
use crate::connections::authority;
use crate::connections::cork::Corked;
use crate::connections::keep_alive::KeepAlive;
use crate::connections::limit::IdleConnections;
use crate::connections::listen::{
    Connection, ConnectionHandler, ConnectionInfo, HANDSHAKE_TIMEOUT, Stream, reject,
};
use crate::connections::unread_body;
use crate::member::contact::Availability;
use crate::member::view::View;
use crate::security::unauthenticated::{CountedStream, Protocol};
use crate::tasks;
use crate::telemetry::metrics::Rejection;
use crate::telemetry::sensors::client_resources::ResourceGuard;

/// An idle HTTP/1 connection keeps its read buffer, which must hold the headers of a request.
const HTTP1_BUFFER_BYTES: usize = 32 << 10;
/// How long a client that must try another member may take to receive its last response.
const LAST_RESPONSE_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a member that is not ready and has no leader delays an HTTP/2 handshake.
const LEADERLESS_DELAY: Duration = Duration::from_millis(500);
/// The HTTP/2 window of a connection. h2 closes a connection whose unread small frames, at 256
/// bytes each, fill half of this window, and a client with many leases sends one frame for each
/// lease. So the window is large enough that a stream's own window of 1 MiB stops the client first.
const CONNECTION_WINDOW_BYTES: u32 = 256 << 20;
/// h2 closes a connection after this many resets of streams. After a stall, the socket's buffer
/// can hold thousands of requests that the client has cancelled.
const MAX_RESETS: usize = 100_000;
/// A GOAWAY frame whose last stream is 0: no call was started. hyper cannot send it.
const GOAWAY_NOTHING_STARTED: &[u8] =
    b"\0\0\x20\x07\0\0\0\0\0\0\0\0\0\0\0\0\0this member is not ready";

/// The number of connections that have been accepted.
static CONNECTIONS: AtomicU64 = AtomicU64::new(0);

/// The services that a port offers.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum PortKind {
    /// gRPC, the gateway and all pages.
    Clients,
    /// Only metrics and health checks.
    Metrics,
}

/// The state of a connection whose client must try another member.
#[derive(Clone, Copy, PartialEq, Eq)]
enum GoAwayState {
    /// The connection has started no call that needs a quorum, so the client may repeat them all.
    NothingStarted,
    /// The connection may have writes in progress, which the client must not repeat.
    AfterRunningCalls,
}

/// Serves the connections of one kind of port.
#[derive(Clone)]
pub struct ClientService {
    api: Arc<Api>,
    kind: PortKind,
    idle_connections: Arc<IdleConnections>,
    /// By this time a member that has just started should know a leader.
    leader_expected_by: Instant,
}

/// The state that the requests of one connection share.
struct Session {
    service: ClientService,
    connection: ConnectionInfo,
    client: Client,
    backlog: Arc<ConnectionBacklog>,
    /// Whether this connection serves calls that need a quorum. The first such call decides.
    is_admitted: OnceLock<bool>,
    has_backup: AtomicBool,
    /// Cancelling this token ends the connection after its running calls.
    graceful_close: CancellationToken,
    /// Cancelling this token ends the connection at once with [`GOAWAY_NOTHING_STARTED`].
    immediate_close: CancellationToken,
}

impl ClientService {
    /// The handler for each connection on a port of this `kind`.
    pub fn for_port(
        api: Arc<Api>,
        kind: PortKind,
        idle_connections: Arc<IdleConnections>,
        elected_by: Instant,
    ) -> ConnectionHandler {
        let service = ClientService { api, kind, idle_connections, leader_expected_by: elected_by };
        Arc::new(move |connection, info| Box::pin(service.clone().serve(connection, info)))
    }

    fn has_grpc(&self) -> bool {
        self.kind == PortKind::Clients
    }

    async fn serve(self, mut connection: Connection, info: ConnectionInfo) {
        let leave = match self.kind {
            PortKind::Clients => self.api.stopping.child_token(),
            // A metrics port answers until the process exits.
            PortKind::Metrics => CancellationToken::new(),
        };
        // The first bytes tell HTTP/2 from HTTP/1. They are put back in front of the rest.
        let mut first = [0; 3];
        let start = timeout(HANDSHAKE_TIMEOUT, connection.read_exact(&mut first));
        let Some(Ok(Ok(_))) = leave.run_until_cancelled(start).await else { return };
        let (input, output) = tokio::io::split(connection);
        let input = Cursor::new(first).chain(input);
        let user = info.common_name().filter(|_| self.api.flags.client_cert_auth);
        let memory_account = self.api.subscribers.unauthenticated_limit.admit();
        let credentials = Credentials::new(info.address, user);
        let name = Arc::from(info.name());
        let _counted = self.has_grpc().then(|| self.count_connection(&name, &info));

        let is_http2 = authority::PREFACE.starts_with(&first);
        let close = CancellationToken::new();
        let transport =
            if is_http2 { Transport::Http2 } else { Transport::Http1 { close: close.clone() } };
        let backlog = ConnectionBacklog::new(self.api.response_ledger.clone(), transport);
        let session = Arc::new(Session {
            service: self,
            client: Client {
                name,
                connection: CONNECTIONS.fetch_add(1, Ordering::Relaxed),
                credentials,
                memory_account: memory_account.clone(),
                streams: info.streams.clone(),
            },
            connection: info,
            backlog,
            is_admitted: OnceLock::new(),
            has_backup: AtomicBool::new(false),
            graceful_close: leave,
            immediate_close: CancellationToken::new(),
        });

        let served = async {
            let memory_account = memory_account.clone();
            if is_http2 {
                let stream = tokio::io::join(authority::replace(input), output);
                session
                    .serve_http2(CountedStream::new(stream, Protocol::Http2, memory_account))
                    .await
            } else {
                let stream = tokio::io::join(input, output);
                let stream = CountedStream::new(stream, Protocol::Http1, memory_account);
                let served = session.serve_http1(stream);
                close.run_until_cancelled(served).await.unwrap_or(Ok(()))
            }
        };
        match memory_account.closed.run_until_cancelled(served).await {
            Some(Ok(())) => {}
            Some(Err(error)) => tracing::debug!("a client's connection failed: {error}"),
            None => {
                let detail = "requests without a user take too much memory";
                reject(Rejection::Unauthenticated, session.connection.address, detail);
            }
        }
    }

    /// Counts a connection for the history, until the result is dropped.
    fn count_connection(&self, client: &Arc<str>, info: &ConnectionInfo) -> ResourceGuard {
        self.api.profiler.with_usage(|usage| usage.add_action(client, Operation::Connect, &[]));
        let resource_guard =
            self.api.meters.client_resources.open(ResourceKind::Connections, client.clone());
        resource_guard.add(&[]);
        let validity = info.certificate.as_ref().and_then(der::validity);
        resource_guard.set_connection(validity, info.streams.clone());
        resource_guard
    }

    /// Delays the HTTP/2 handshake while this member is not ready, as etcd does, because a gRPC
    /// client uses its other endpoints until the handshake completes. The delay is short if the
    /// member has no leader or cannot serve: it may then never be ready, and the operator must be
    /// able to connect to take a backup.
    async fn delay_handshake(&self) {
        let mut views = self.api.node.subscribe_to_views();
        let until = Instant::now() + LEADERLESS_DELAY;
        let can_serve =
            |view: &Arc<View>| view.is_ready && view.availability != Availability::CannotServe;
        tokio::select! {
            _ = views.wait_for(can_serve) => return,
            () = sleep_until(until.max(self.leader_expected_by)) => {}
        }
        let _ = views.wait_for(|view| view.is_ready || view.leader.is_none()).await;
    }
}

/// Waits until the client closes its side. Closing first would answer the client's next frame with
/// a TCP reset, and the client would lose what it has not received yet.
async fn until_closed(mut stream: impl AsyncRead + Unpin) -> io::Result<()> {
    tokio::io::copy(&mut stream, &mut tokio::io::sink()).await.map(drop)
}

impl Session {
    async fn serve_http1(self: &Arc<Self>, stream: impl Stream) -> io::Result<()> {
        let keep_alive = KeepAlive::new();
        let service = service_fn(|request: Request<Incoming>| {
            let serving = keep_alive.on_request();
            let (head, body) = request.into_parts();
            let (body, unread) = unread_body::lend(body);
            let answer = self.clone().answer(Request::from_parts(head, Body::new(body)));
            async move {
                let Ok(mut answer) = answer.await;
                unread.discard(answer.headers_mut()).await;
                answer.body_mut().keep_active(serving);
                Ok::<_, Infallible>(answer)
            }
        });
        let mut builder = http1::Builder::new();
        builder.header_read_timeout(None);
        // Without vectored writes, hyper may copy a whole response into its own buffer, which the
        // memory limit for responses does not cover.
        builder.writev(true);
        builder.max_buf_size(HTTP1_BUFFER_BYTES);

        let serve = async {
            let stream = TokioIo::new(keep_alive.observe(stream));
            let mut served = pin!(builder.serve_connection(stream, service));
            if let Some(result) = self.graceful_close.run_until_cancelled(&mut served).await {
                return result;
            }
            served.as_mut().graceful_shutdown();
            served.await
        };
        tokio::select! {
            biased;
            result = serve => result.map_err(io::Error::other),
            () = keep_alive.until_overdue(&self.service.idle_connections, &self.graceful_close) => {
                Err(io::Error::other("the headers of a request have not arrived in time"))
            }
        }
    }

    async fn serve_http2(self: &Arc<Self>, stream: impl Stream) -> io::Result<()> {
        if self.service.has_grpc() {
            let delay = timeout(HANDSHAKE_TIMEOUT, self.service.delay_handshake());
            if self.graceful_close.run_until_cancelled(delay).await.is_none() {
                return Ok(());
            }
        }
        let streams = self.service.api.flags.max_concurrent_streams;
        let mut builder = http2::Builder::new(TokioExecutor::new());
        builder
            // etcd's gRPC responses have no date either, and encoding it takes time.
            .auto_date_header(false)
            .max_concurrent_streams((streams > 0).then_some(streams))
            .initial_connection_window_size(CONNECTION_WINDOW_BYTES)
            .max_pending_accept_reset_streams(MAX_RESETS)
            .max_local_error_reset_streams(MAX_RESETS);
        // hyper and tokio would copy this large future several times.
        let service = service_fn(|request: Request<Incoming>| {
            Box::pin(self.clone().answer(request.map(Body::new)))
        });
        let corked = Corked::new(stream);
        let serve = async {
            let mut served = pin!(builder.serve_connection(TokioIo::new(&corked), service));
            // Poll the connection after the other ready tasks, so that all their responses are sent
            // in one write.
            let batched = tasks::with_low_priority(&mut served);
            if let Some(result) = self.graceful_close.run_until_cancelled(batched).await {
                return result.map_err(io::Error::other);
            }
            served.as_mut().graceful_shutdown();
            served.await.map_err(io::Error::other)?;
            // Wait for the client to close first, because the last response may still be in flight.
            timeout(LAST_RESPONSE_TIMEOUT, until_closed(&corked)).await?
        };
        if let Some(result) = self.immediate_close.run_until_cancelled(corked.run(serve)).await {
            return result;
        }
        let refuse = async {
            let mut stream = &corked;
            stream.write_all(GOAWAY_NOTHING_STARTED).await?;
            stream.shutdown().await?;
            until_closed(stream).await
        };
        timeout(LEADERLESS_DELAY, refuse).await?
    }

    async fn answer(self: Arc<Self>, request: Request<Body>) -> Result<HttpResponse, Infallible> {
        let memory_account = &self.client.memory_account;
        let unauthenticated_call =
            memory_account.is_unauthenticated().then(|| memory_account.open_call());
        let mut answer = self.dispatch(request).await;

        // Check again, because the call may just have authenticated the connection.
        if let Some(unauthenticated_call) =
            unauthenticated_call.filter(|_| memory_account.is_unauthenticated())
        {
            answer.body_mut().count_for(unauthenticated_call);
        }
        Ok(answer)
    }

    async fn dispatch(&self, request: Request<Body>) -> HttpResponse {
        let api = &self.service.api;
        let kind = request.headers().get(CONTENT_TYPE);
        let wants_grpc = kind.is_some_and(|kind| kind.as_bytes().starts_with(b"application/grpc"));
        let is_grpc = wants_grpc && self.service.has_grpc();
        // gRPC over HTTP/2 needs no protection against web pages. A browser makes such a call only
        // to the page's own origin, and uses HTTP/2 only with TLS. The certificate check then
        // prevents DNS rebinding.
        if is_grpc && request.version() == hyper::Version::HTTP_2 {
            return self.call(request).await;
        }
        let origin = browsers::allowed_origin(&api.flags, request.headers());
        // The boxes keep these futures from enlarging that of every gRPC call.
        let mut answer = match browsers::intercept(&api.flags, &self.connection, &request) {
            Some(answer) => answer.map(ResponseBody::from),
            None if is_grpc => Box::pin(self.call(request)).await,
            None => Box::pin(self.answer_http(request)).await,
        };
        if let Some(origin) = origin {
            browsers::add_cors_headers(origin, answer.headers_mut());
        }
        answer
    }

    async fn call(&self, request: Request<Body>) -> HttpResponse {
        let api = &self.service.api;
        let route = Route::of(request.uri().path());
        let method = &route.method;
        if let Some(leaving) = self.refusal(method, request.headers()) {
            let (head, _body) = request.into_parts();
            return Box::pin(self.redirect_client(method, &head, leaving)).await;
        }
        if method.operation == Operation::Backup {
            self.has_backup.store(true, Ordering::Relaxed);
        }

        let call = Call::open(api.clone(), &self.client, method, request.headers()).await;
        let answer = route.answer(call, &self.backlog, request).await;
        if api.node.cannot_serve() && grpc::was_redirected(&answer) {
            self.graceful_close.cancel();
        }
        answer
    }

    /// How to refuse a call that needs a quorum, if this member cannot serve it.
    fn refusal(&self, method: &Method, headers: &HeaderMap) -> Option<GoAwayState> {
        if !method.needs_ready_member() {
            return None;
        }

        let api = &self.service.api;
        // A client that requires a leader is not sent to another member here, because it expects
        // etcd's "no leader" error.
        let is_sent_away = api.node.cannot_serve()
            && !grpc::requires_leader(headers)
            && grpc::is_redirected(method, headers);
        if !self.is_admitted.get_or_init(|| api.node.view().is_ready && !is_sent_away) {
            Some(GoAwayState::NothingStarted)
        } else {
            is_sent_away.then_some(GoAwayState::AfterRunningCalls)
        }
    }

    /// Counts a request for a version of the API that is not served.
    fn count_if_unserved(&self, path: &str) {
        let api = &self.service.api;
        let is_served = api.flags.enable_grpc_gateway && gateway::is_gateway_path(path);
        let version =
            path.split('/').nth(1).filter(|it| it.starts_with("v2") || it.starts_with("v3"));
        if let Some(version) = version.filter(|_| !is_served && self.service.has_grpc()) {
            let error =
                RequestError::new(ErrorKind::Unserved, format!("404: /{version} is not served"));
            api.profiler.count_error(&self.client.name, Operation::Http, &[], error);
        }
    }

    async fn answer_http(&self, request: Request<Body>) -> HttpResponse {
        self.count_if_unserved(request.uri().path());
        let api = &self.service.api;
        let has_grpc = self.service.has_grpc();
        let path = request.uri().path();
        // The diagnostic pages show key names, so they are served only on ports that offer gRPC,
        // and only over HTTP/2. That keeps web pages out, because browsers do not use HTTP/2
        // without TLS.
        let may_read_keys = has_grpc && request.version() == hyper::Version::HTTP_2;
        if may_read_keys && evidence::PATHS.contains(&path) {
            let (head, _body) = request.into_parts();
            return self.serve_diagnostics(&head).await.map(ResponseBody::from);
        }
        if may_read_keys && path == evidence::QUORUM_PATH {
            return evidence::quorum(api).map(ResponseBody::from);
        }
        let has_gateway = has_grpc && api.flags.enable_grpc_gateway;
        if !has_gateway || !gateway::is_gateway_path(path) {
            return pages::answer(api, request.uri(), request.headers())
                .await
                .map(ResponseBody::from);
        }
        let open = async |method: &'static Method, headers: HeaderMap| {
            if !api.node.view().is_ready && method.needs_ready_member() {
                return Err(Status::unavailable(Error::NoLeader.to_string()));
            }
            Ok(Call::open(api.clone(), &self.client, method, &headers).await)
        };
        gateway::answer(request, &self.backlog, open).await
    }

    /// Answers a request for the live budget, the history or the latest records.
    async fn serve_diagnostics(&self, request: &Parts) -> hyper::Response<Body> {
        let api = &self.service.api;
        let credentials = self.client.credentials.with(&request.headers);
        match CREDENTIALS
            .scope(credentials, access::require_with_current_users(api, RequiredPermission::Root))
            .await
        {
            Ok(()) => {
                if api.node.is_auth_enabled() {
                    self.client.memory_account.on_authenticated();
                }
                evidence::answer(api, &request.uri).await
            }
            Err(error @ (Error::CutOff | Error::Timeout)) => {
                pages::text(StatusCode::SERVICE_UNAVAILABLE, error)
            }
            Err(error) => pages::text(StatusCode::FORBIDDEN, error),
        }
    }

    /// Makes the client leave this connection and repeat its call, even if that is a write. gRPC
    /// libraries do so once after [`GOAWAY_NOTHING_STARTED`], but that frame would cut off a
    /// backup.
    async fn redirect_client(
        &self,
        method: &Method,
        request: &Parts,
        leaving: GoAwayState,
    ) -> HttpResponse {
        let error = RequestError::new(ErrorKind::Unavailable, "this member cannot serve now");
        self.service.api.profiler.count_error(&self.client.name, method.operation, &[], error);
        let is_http2 = request.version == hyper::Version::HTTP_2;
        // etcd's Go client retries the gRPC status below more often than it retries after a closed
        // connection, so it always gets the status.
        let prefers_status = grpc::is_go_client(&request.headers);
        let has_backup = self.has_backup.load(Ordering::Relaxed);
        if leaving == GoAwayState::NothingStarted && is_http2 && !prefers_status && !has_backup {
            self.immediate_close.cancel();
            // hyper drops this future with the connection.
            std::future::pending::<()>().await;
        }
        self.graceful_close.cancel();
        grpc::not_started().into_http()
    }
}
