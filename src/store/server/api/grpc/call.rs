//! The logic that unary calls and streams share: whether this member may serve a call, and when it
//! ends one.

use std::sync::Arc;
use std::time::Duration;

use hyper::HeaderMap;
use hyper::header::HeaderName;
use laconic_history::{ErrorKind, Operation, RequestError, Timing};
use laconic_mvcc::Error;
use laconic_mvcc::permissions::RequiredPermission;
use tokio::time::{Instant, timeout_at};
use tonic::{Code, Status};

use super::access::{self, CREDENTIALS, Credentials};
use super::errors::{status, unreadable_request};
use super::meter::{CallMeter, timeout_of};
use super::method::{CallDuration, Method, Permission, WithoutQuorum};
use super::retry::{GoClient, learner_code, needs_first_token, not_started};
use crate::api::answers::CallKind;
use crate::api::context::Api;
use crate::member::contact::Availability;
use crate::member::view::View;
use crate::security::unauthenticated::{self, ConnectionAccount, UnauthenticatedCall};
use crate::tasks::BoxFuture;
use crate::telemetry::account::Account;
use crate::telemetry::sensors::client_links::{OpenStream, OpenStreams};

/// gRPC accepts this much more than the largest request, as in etcd.
const OVERHEAD_BYTES: usize = 512 << 10;
/// A stream that requires a leader is closed after this time without a quorum.
const LEADERLESS_TIMEOUT: Duration = Duration::from_secs(3);

// The header's name is parsed once here. Looking it up by a string would parse it in each call.
static HAS_LEADER_HEADER: HeaderName = HeaderName::from_static("hasleader");

/// Whether the client prefers an error to waiting for a leader.
pub fn requires_leader(headers: &HeaderMap) -> bool {
    headers.get(&HAS_LEADER_HEADER).is_some_and(|value| value == "true")
}

/// The largest gRPC message that this member reads from a user.
pub fn max_message_bytes(api: &Api) -> usize {
    api.flags.max_request_bytes as usize + OVERHEAD_BYTES
}

/// The client at the other end of a connection.
pub struct Client {
    /// The client's name in the statistics.
    pub name: Arc<str>,
    /// The number of the client's connection.
    pub connection: u64,
    pub credentials: Credentials,
    pub memory_account: Arc<ConnectionAccount>,
    pub streams: OpenStreams,
}

/// The state of a call before its body is read.
pub struct Call {
    api: Arc<Api>,
    account: Arc<Account>,
    credentials: Credentials,
    /// The call's memory account, if it has no user and its connection has one.
    unauthenticated_call: Option<Arc<UnauthenticatedCall>>,
    /// Counts the call among its connection's open streams, if the call is a stream.
    _stream: Option<OpenStream>,
    method: &'static Method,
    /// The client prefers an error to waiting for a leader, because it can try another member.
    requires_leader: bool,
    is_go_client: bool,
    learner_refusal_code: Code,
    timeout: Option<Duration>,
}

impl Call {
    /// Starts a call of `method`, and finds out who makes it.
    pub async fn open(
        api: Arc<Api>,
        client: &Client,
        method: &'static Method,
        headers: &HeaderMap,
    ) -> Call {
        let timing =
            if method.duration == CallDuration::Short { Timing::Timed } else { Timing::Untimed };
        let caller = api.profiler.caller(headers);
        let account = Account::open(&api.profiler, &client.name, method.operation, timing, caller);
        if let Some(name) = method.path.strip_prefix('/') {
            account.span().record("otel.name", name);
        }

        let go_client = GoClient::of(headers);
        let is_go_client = go_client.is_some();
        {
            let mut served = account.served();
            served.admin_action = method.admin_action;
            served.connection = client.connection;
            served.is_go_client = is_go_client;
        }

        let mut call = Call {
            account,
            api,
            credentials: client.credentials.with(headers),
            unauthenticated_call: None,
            _stream: method.is_open_ended().then(|| client.streams.open()),
            method,
            requires_leader: requires_leader(headers),
            is_go_client,
            learner_refusal_code: learner_code(go_client),
            timeout: timeout_of(headers),
        };
        if method.operation == Operation::Login {
            call.credentials.needs_token = needs_first_token(go_client);
        }
        if call.api.node.is_auth_enabled() {
            // Without the box, this step would enlarge the future of every call.
            Box::pin(call.identify(&client.memory_account)).await;
        }
        call
    }

    /// Decides whether the call has a user, and so whether it gets a user's limits (rule R70).
    async fn identify(&mut self, memory_account: &Arc<ConnectionAccount>) {
        let mut refusal = self.credentials.auth_error_in(&self.api, &self.api.node.view().state);
        // Count a call without a valid user towards the memory limit for such calls. On a
        // connection that never authenticated, the connection has counted it already.
        let unauthenticated_call = (refusal.is_some() && !memory_account.is_unauthenticated())
            .then(|| memory_account.open_call());
        if refusal.is_some() && self.method.permission != Permission::Public {
            let required = access::require(&self.api, RequiredPermission::User);
            refusal = CREDENTIALS.scope(self.credentials.clone(), required).await.err();
        }
        match refusal {
            None => {
                memory_account.on_authenticated();
                if let Some(user) = self.credentials.user_of_token() {
                    self.account.served().client = user.into();
                }
            }
            Some(error) => {
                self.credentials.refuse(error);
                self.unauthenticated_call = unauthenticated_call;
            }
        }
    }

    pub const fn method(&self) -> &'static Method {
        self.method
    }

    /// The largest message that this call may send.
    pub fn max_message_bytes(&self) -> usize {
        match self.credentials.auth_error() {
            Some(_) => unauthenticated::MAX_MESSAGE_BYTES,
            None => max_message_bytes(&self.api),
        }
    }

    /// The status for a request that could not be read. A client whose token has expired must learn
    /// of that, and not of the lower size limit for unauthenticated calls.
    pub fn unreadable_request_status(&self, cause: Status) -> Status {
        let is_too_large = matches!(cause.code(), Code::OutOfRange | Code::ResourceExhausted);
        if let Some(error) = self.credentials.auth_error()
            && is_too_large
            && self.method.permission != Permission::Public
        {
            self.account.fail(error.into());
            return status(error);
        }
        let status = unreadable_request(cause);
        self.count_bad_request(&status);
        status
    }

    /// Counts that the call ends with `status`, unless it has a more exact error or its client
    /// left.
    pub fn count_bad_request(&self, status: &Status) {
        let has_left = std::error::Error::source(status).is_some();
        let kind = match status.code() {
            Code::ResourceExhausted => ErrorKind::TooLarge,
            Code::Cancelled | Code::DeadlineExceeded => return,
            _ if has_left => return,
            _ => ErrorKind::Mistake,
        };
        self.account.span().record("code", status.code() as i64);
        self.account.fail(RequestError::new(kind, status.message().to_owned()));
    }

    /// The gRPC status for an `error` of this call, in the form that makes its client try another
    /// member where that helps.
    pub fn status(&self, error: Error, kind: CallKind) -> Status {
        self.account.span().record("code", status(error).code() as i64);
        match (error, kind) {
            // These are not counted as errors: a client logs in to learn whether it must, and a
            // stream ends when either side stops.
            (Error::AuthNotEnabled, _) | (Error::Stopped, CallKind::Stream) => {
                self.account.on_answered(0)
            }
            _ => self.account.fail(error.into()),
        }
        match (error, kind) {
            (Error::NotForLearner, CallKind::Unary) => {
                Status::new(self.learner_refusal_code, error.to_string())
            }
            // The error text that names the exceeded limit was stored in the call's account.
            (Error::PrefixFull | Error::PrefixTooFast, _) => {
                let text = self.account.served().error.as_ref().map(|error| error.text.clone());
                text.map_or_else(|| status(error), Status::resource_exhausted)
            }
            (Error::CutOff, CallKind::Unary) if self.is_go_client => not_started(),
            // etcd's Go client retries a write at another member only if it gets the text of the
            // "not started" status.
            (Error::FilesGone, CallKind::Unary)
                if self.is_go_client && self.has_other_members() =>
            {
                not_started()
            }
            (Error::CutOff, _) if self.requires_leader => status(Error::NoLeader),
            _ => status(error),
        }
    }

    fn has_other_members(&self) -> bool {
        self.api.node.view().configuration.voters.len() > 1
    }

    /// Completes when an unauthenticated call is evicted to make room for others. Never completes
    /// for other calls.
    pub async fn until_evicted(&self) -> Status {
        match &self.unauthenticated_call {
            Some(unauthenticated_call) => unauthenticated_call.evicted.cancelled().await,
            None => std::future::pending().await,
        }
        self.status(Error::TooManyRequests, CallKind::Unary)
    }

    pub fn api(&self) -> &Arc<Api> {
        &self.api
    }

    pub fn account(&self) -> &Arc<Account> {
        &self.account
    }

    /// Starts the call's deadline and its metrics.
    pub fn meter(&self, kind: CallKind) -> CallMeter {
        if let (CallKind::Unary, Some(timeout)) = (kind, self.timeout) {
            self.account.set_timeout(timeout);
        }
        let series = (!self.api.profiler.is_disabled).then(|| self.method.series());
        CallMeter::start(series, self.timeout)
    }

    /// Runs `handler` if this member may serve the call, and the client may make it.
    pub async fn serve<T>(&self, handler: BoxFuture<Result<T, Error>>) -> Result<T, Error> {
        let api = &self.api;
        // Check this separately from a missing leader: a member whose disk has failed cannot serve,
        // but still knows its leader.
        if self.requires_leader && api.node.cannot_serve() {
            return Err(Error::CutOff);
        }
        if self.requires_leader && api.node.view().leader.is_none() {
            Box::pin(self.wait_for_election()).await?;
        }
        if api.node.is_learner() && !self.method.is_for_learners() {
            return Err(Error::NotForLearner);
        }

        let permitted = CREDENTIALS.scope(self.credentials.clone(), async {
            if api.node.has_users_or_roles() {
                // Without the box, this rare step would enlarge the future of every call.
                Box::pin(access::admit(api, self.method.permission)).await?;
            }
            handler.await
        });

        let is_interrupted = self.method.duration == CallDuration::UntilStopped;
        tokio::select! {
            biased;
            result = self.account.run(permitted) => result,
            () = api.until_open_calls_end(), if is_interrupted => Err(Error::Stopped),
        }
    }

    /// Waits for a leader while one may come within the failover goal. The clients of a dead leader
    /// arrive during the election, and many give up for good after "no leader".
    async fn wait_for_election(&self) -> Result<(), Error> {
        let mut changes = self.api.subscribers.subscribe_to_rare_changes();
        loop {
            let View { leader, availability, is_ready, .. } = *self.api.node.view();
            match availability {
                _ if leader.is_some() => return Ok(()),
                Availability::CannotServe => return Err(Error::CutOff),
                Availability::Available if is_ready => {}
                Availability::Available | Availability::LastSurvivor => {
                    return Err(Error::NoLeader);
                }
            }
            changes.changed().await.map_err(|_| Error::Stopped)?;
        }
    }

    /// Completes with the error that sends a stream to another member: when it requires a leader,
    /// and none has been possible for [`LEADERLESS_TIMEOUT`], or as soon as this member cannot
    /// serve. The Go client resumes a watch by itself, so such a watch need not require a leader.
    pub async fn until_leaderless(&self) -> Error {
        let is_resumed =
            self.is_go_client && self.method.without_quorum == WithoutQuorum::RedirectsGoClient;
        if !self.requires_leader && !is_resumed {
            return std::future::pending().await;
        }
        let mut changes = self.api.subscribers.subscribe_to_rare_changes();
        let mut deadline = None;
        while !self.api.node.cannot_serve() {
            let lacks_quorum = self.api.node.view().availability == Availability::LastSurvivor;
            let lacks_leader = self.requires_leader && lacks_quorum;
            deadline =
                lacks_leader.then(|| deadline.unwrap_or(Instant::now() + LEADERLESS_TIMEOUT));
            let changed = changes.changed();
            let has_ended = match deadline {
                Some(deadline) => timeout_at(deadline, changed).await.is_err(),
                None => changed.await.is_err(),
            };
            if has_ended {
                return Error::NoLeader;
            }
        }
        Error::CutOff
    }
}
