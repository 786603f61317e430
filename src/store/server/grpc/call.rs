//! One gRPC call: decoding, admission, errors and metrics.

use std::sync::Arc;
use std::time::{Duration, Instant};

use hyper::body::Incoming;
use laconic_mvcc::Error;
use metrics::{counter, histogram};
use prost::Message;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::body::Body;
use tonic::server::Grpc;
use tonic::{Code, Status, Streaming};
use tonic_prost::ProstCodec;
use tower::service_fn;

use super::backlog::{Backlog, Share};
use crate::handle::Handle;

/// gRPC accepts this much more than the largest request, as in etcd.
const OVERHEAD_BYTES: usize = 512 << 10;
/// A stream that requires a leader is closed after this time without one.
const LEADERLESS_FOR: Duration = Duration::from_secs(3);

pub type Answer = hyper::Response<Body>;

fn status(error: Error) -> Status {
    let code = match error {
        Error::EmptyKey
        | Error::KeyNotFound
        | Error::ValueProvided
        | Error::LeaseProvided
        | Error::TooManyOps
        | Error::DuplicateKey
        | Error::InvalidSort
        | Error::TooLarge
        | Error::BadUrls => Code::InvalidArgument,
        Error::Compacted | Error::FutureRevision | Error::TtlTooLarge => Code::OutOfRange,
        Error::NoSpace | Error::TooManyRequests | Error::TooManyMembers => Code::ResourceExhausted,
        Error::LeaseNotFound | Error::MemberNotFound => Code::NotFound,
        Error::LeaseExists
        | Error::PeerUrlExists
        | Error::NotEnoughStarted
        | Error::NotLearner
        | Error::LearnerNotReady
        | Error::TooManyLearners
        | Error::NotLeader
        | Error::BadTransferee => Code::FailedPrecondition,
        Error::NotForLearner
        | Error::NoLeader
        | Error::Timeout
        | Error::Stopped
        | Error::Unhealthy => Code::Unavailable,
        Error::Corrupt => Code::DataLoss,
        Error::SessionNotFound
        | Error::SessionExpired
        | Error::NotElected
        | Error::NoCandidate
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
pub struct Requests<T>(Streaming<T>);

impl<T: Message> Requests<T> {
    /// The next request; `None` once the client has stopped sending.
    pub async fn next(&mut self) -> Option<T> {
        self.0.message().await.ok().flatten().inspect(count_received)
    }
}

fn count_received(request: &impl Message) {
    counter!("etcd_network_client_grpc_received_bytes_total")
        .increment(request.encoded_len() as u64);
}

fn count_sent(response: &impl Message) {
    counter!("etcd_network_client_grpc_sent_bytes_total").increment(response.encoded_len() as u64);
}

/// The responses of a stream.
pub struct Responses<T>(mpsc::Sender<Result<T, Status>>);

impl<T: Message> Responses<T> {
    /// Sends a response when the client has room for it.
    pub async fn send(&self, response: T) -> Result<(), Error> {
        count_sent(&response);
        self.0.send(Ok(response)).await.map_err(|_| Error::Stopped)
    }
}

/// Counts a call when it starts, and when it ends or is dropped.
struct Meter {
    labels: Vec<(&'static str, String)>,
    began: Instant,
    code: Code,
}

impl Drop for Meter {
    fn drop(&mut self) {
        histogram!("grpc_server_handling_seconds", &self.labels).record(self.began.elapsed());
        let code = match self.code {
            Code::Ok => "OK".to_owned(),
            Code::Cancelled => "Canceled".to_owned(),
            code => format!("{code:?}"),
        };
        self.labels.push(("grpc_code", code));
        counter!("grpc_server_handled_total", &self.labels).increment(1);
    }
}

impl Meter {
    fn finish<T>(mut self, result: Result<T, Status>) -> Result<T, Status> {
        self.code = result.as_ref().map_or_else(Status::code, |_| Code::Ok);
        result
    }
}

/// What is known of a call before its body is read.
#[derive(Clone)]
struct Head {
    handle: Arc<Handle>,
    uri: hyper::Uri,
    requires_leader: bool,
}

impl Head {
    fn service_and_method(&self) -> (&str, &str) {
        self.uri.path().trim_start_matches('/').split_once('/').unwrap_or_default()
    }

    fn meter(&self, kind: &str) -> Meter {
        let (service, method) = self.service_and_method();
        let labels = [("grpc_type", kind), ("grpc_service", service), ("grpc_method", method)];
        let labels = Vec::from(labels.map(|(name, value)| (name, value.to_owned())));
        counter!("grpc_server_started_total", &labels).increment(1);
        Meter { labels, began: Instant::now(), code: Code::Cancelled }
    }

    async fn admit(&self) -> Result<(), Error> {
        let (handle, (_, method)) = (&self.handle, self.service_and_method());
        if self.requires_leader && handle.view().leader.is_none() {
            return Err(Error::NoLeader);
        }
        // An operator needs these most when the cluster has lost its quorum.
        if ["Status", "Snapshot"].contains(&method) {
            return Ok(());
        }
        if !handle.view().is_ready {
            handle.until(|view| view.is_ready).await?;
        }
        let is_refused = method != "Range" && handle.view().is_learner(handle.identity.member_id);
        if is_refused { Err(Error::NotForLearner) } else { Ok(()) }
    }

    async fn until_leaderless(&self) {
        let mut views = self.handle.views.clone();
        while views.wait_for(|view| view.leader.is_none()).await.is_ok()
            && tokio::time::timeout(LEADERLESS_FOR, views.wait_for(|view| view.leader.is_some()))
                .await
                .is_ok_and(|found| found.is_ok())
        {}
    }
}

pub struct Call {
    head: Head,
    request: hyper::Request<Incoming>,
}

impl Call {
    pub fn new(handle: Arc<Handle>, request: hyper::Request<Incoming>) -> Call {
        let requires_leader =
            request.headers().get("hasleader").is_some_and(|value| value == "true");
        Call { head: Head { handle, uri: request.uri().clone(), requires_leader }, request }
    }

    fn codec<Q: Message + Default + 'static, R: Message + 'static>(
        &self,
    ) -> Grpc<ProstCodec<R, Q>> {
        let most = self.head.handle.flags.max_request_bytes as usize + OVERHEAD_BYTES;
        Grpc::new(ProstCodec::default()).max_decoding_message_size(most)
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
        let service = service_fn(|request: tonic::Request<Streaming<Q>>| async move {
            let (meter, mut requests) = (head.meter("unary"), request.into_inner());
            let answer = async {
                let request = requests.message().await.map_err(like_etcd)?.inspect(count_received);
                let request = request.ok_or_else(|| Status::internal("the request is missing"))?;
                requests.trailers().await?;
                head.admit().await.map_err(status)?;
                handler(head.handle.clone(), request).await.map_err(status)
            };
            let (response, share) = meter.finish(answer.await)?;
            count_sent(&response);
            let mut response = tonic::Response::new(response);
            response.extensions_mut().insert(share);
            Ok(response)
        });
        let mut answer = Box::pin(codec.client_streaming(service, self.request)).await;
        match answer.extensions_mut().remove::<Option<Share>>().flatten() {
            Some(share) => answer.map(|body| share.attach(body)),
            None => answer,
        }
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
                let meter = head.meter("bidi_stream");
                let serve = async {
                    head.admit().await?;
                    handler(
                        head.handle.clone(),
                        Requests(request.into_inner()),
                        Responses(sender.clone()),
                    )
                    .await
                };
                let result = tokio::select! {
                    biased;
                    () = sender.closed() => return,
                    result = serve => result,
                    () = head.until_leaderless(), if head.requires_leader => Err(Error::NoLeader),
                };
                if let Err(status) = meter.finish(result.map_err(status)) {
                    let _ = sender.send(Err(status)).await;
                }
            });
            std::future::ready(Ok(tonic::Response::new(ReceiverStream::new(responses))))
        });
        Box::pin(codec.streaming(service, self.request)).await
    }
}
