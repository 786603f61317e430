//! Sends batches of spans to a collector with gRPC.

use std::error::Error;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};
use std::{fmt, io};

use h2::client::SendRequest;
use hyper::Request;
use laconic_common::net;
use metrics::counter;
use opentelemetry_proto::tonic::collector::trace::v1::ExportTraceServiceRequest;
use opentelemetry_proto::transform::common::tonic::ResourceAttributesWithSchema;
use opentelemetry_proto::transform::trace::tonic::group_spans_by_resource_and_scope;
use opentelemetry_sdk::Resource;
use opentelemetry_sdk::error::{OTelSdkError, OTelSdkResult};
use opentelemetry_sdk::trace::{SpanData, SpanExporter};
use prost::Message;
use prost::bytes::Bytes;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::runtime::{Builder, Runtime};
use tokio::task::JoinSet;

use super::destination::Destination;
use super::outcome::{Outcome, status_in};
use super::rpc::add_conventions;
use crate::tasks::locked;
use crate::telemetry::metrics::families::SPANS_EXPORTED;

const METHOD: &str = "opentelemetry.proto.collector.trace.v1.TraceService/Export";
const MAX_ANSWER_BYTES: usize = 64 << 10;
/// A batch is sent again for this long, as in etcd. The pause between two attempts doubles.
const RETRY_TIME: Duration = Duration::from_secs(60);
const INITIAL_RETRY_DELAY: Duration = Duration::from_millis(500);
const MAX_RETRY_DELAY: Duration = Duration::from_secs(8);

trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}
impl<T: AsyncRead + AsyncWrite + Send + Unpin> Stream for T {}

struct Connection {
    sender: SendRequest<Bytes>,
    /// Dropping this closes the socket, also if the collector has stopped reading.
    _task: JoinSet<()>,
}

impl Connection {
    async fn open(destination: &Destination) -> Result<Connection, Box<dyn Error>> {
        let host = destination.address.host().trim_matches(['[', ']']).to_owned();
        let port = destination.address.port_u16().ok_or("the address has no port")?;
        let stream = net::connect(&host, port).await?;
        stream.set_nodelay(true)?;
        let stream: Box<dyn Stream> = match &destination.tls {
            Some(tls) => Box::new(tls.connect(host.try_into()?, stream).await?),
            None => Box::new(stream),
        };
        let (sender, connection) = h2::client::handshake(stream).await?;
        let mut task = JoinSet::new();
        // The connection's error is also that of the next call.
        task.spawn(async { drop(connection.await) });
        Ok(Connection { sender, _task: task })
    }

    /// Sends one export request. An `Err` means that the connection has failed.
    async fn call(
        &self,
        destination: &Destination,
        message: Bytes,
    ) -> Result<Outcome, Box<dyn Error>> {
        let scheme = if destination.tls.is_some() { "https" } else { "http" };
        let mut request = Request::post(format!("{scheme}://{}/{METHOD}", destination.address))
            .header("content-type", "application/grpc")
            .header("te", "trailers")
            .body(())?;
        request.headers_mut().extend(destination.headers.clone());
        let (response, mut output) =
            self.sender.clone().ready().await?.send_request(request, false)?;
        output.send_data(message, true)?;
        let (head, mut body) = response.await?.into_parts();
        let mut answer = Vec::new();
        while let Some(chunk) = body.data().await.transpose()? {
            body.flow_control().release_capacity(chunk.len())?;
            answer.extend(chunk.into_iter().take(MAX_ANSWER_BYTES - answer.len()));
        }
        let trailers = body.trailers().await?.unwrap_or(head.headers);
        let status = status_in(trailers).ok_or("it does not speak gRPC")?;
        Ok(Outcome::of(&status, &answer))
    }
}

#[derive(Default)]
struct CollectorConnection {
    connection: Option<Connection>,
    has_failed: bool,
}

impl CollectorConnection {
    async fn send(
        &mut self,
        destination: &Destination,
        message: Bytes,
    ) -> Result<Outcome, Box<dyn Error>> {
        // The collector may have closed the old connection while it was idle.
        if let Some(old) = self.connection.take()
            && let Ok(outcome) = old.call(destination, message.clone()).await
        {
            self.connection = Some(old);
            return Ok(outcome);
        }
        let new = Connection::open(destination).await?;
        let outcome = new.call(destination, message).await?;
        self.connection = Some(new);
        Ok(outcome)
    }
}

/// Counts this many `spans` under their `outcome`.
pub fn count(outcome: &'static str, spans: u64) {
    counter!(SPANS_EXPORTED.name, "outcome" => outcome).increment(spans);
}

/// The exporter of the batch processor. It runs, and may block, on that processor's thread.
pub struct Collector {
    destination: Destination,
    resource: ResourceAttributesWithSchema,
    /// How many spans wait in the processor's queue.
    queued_spans: Arc<AtomicUsize>,
    link: Mutex<CollectorConnection>,
    runtime: Runtime,
}

/// The debug output leaves out the HTTP headers, which may contain secrets.
impl fmt::Debug for Collector {
    fn fmt(&self, out: &mut fmt::Formatter) -> fmt::Result {
        write!(out, "the collector at {}", self.destination.address)
    }
}

impl Collector {
    pub fn new(
        destination: Destination,
        resource: &Resource,
        queued_spans: Arc<AtomicUsize>,
    ) -> io::Result<Collector> {
        let runtime = Builder::new_current_thread().enable_all().build()?;
        Ok(Collector {
            destination,
            resource: resource.into(),
            queued_spans,
            link: Mutex::default(),
            runtime,
        })
    }

    /// The batch as one uncompressed message of gRPC.
    fn encode(&self, mut batch: Vec<SpanData>) -> Bytes {
        batch.iter_mut().for_each(add_conventions);
        let resource_spans = group_spans_by_resource_and_scope(batch, &self.resource);
        let request = ExportTraceServiceRequest { resource_spans }.encode_to_vec();
        [&[0][..], &(request.len() as u32).to_be_bytes(), &request].concat().into()
    }

    /// Sends `message` once, and logs the first failure in a row.
    fn try_export(&self, message: Bytes) -> Outcome {
        let mut link = locked(&self.link);
        let sending = link.send(&self.destination, message);
        let sent = self
            .runtime
            .block_on(async { tokio::time::timeout(self.destination.timeout, sending).await });
        let sent = sent.unwrap_or_else(|_| Err("it does not answer".into()));
        let outcome =
            sent.unwrap_or_else(|error| Outcome::Failed { cause: error.to_string(), delay: None });
        let failure = match &outcome {
            Outcome::Accepted { rejected: 0 } => None,
            Outcome::Accepted { rejected } => Some(format!("it rejects {rejected} of a batch")),
            Outcome::Failed { cause, .. } => Some(cause.clone()),
            Outcome::Refused(code) => Some(format!("it answers {code:?}")),
        };
        let collector = self.destination.address.as_str();
        match (std::mem::replace(&mut link.has_failed, failure.is_some()), failure) {
            (false, Some(cause)) => tracing::warn!(collector, "cannot export spans: {cause}"),
            (true, None) => tracing::info!(collector, "spans are exported again"),
            _ => {}
        }
        outcome
    }
}

impl SpanExporter for Collector {
    async fn export(&self, batch: Vec<SpanData>) -> OTelSdkResult {
        self.queued_spans.fetch_sub(batch.len(), Ordering::Relaxed);
        let spans = batch.len() as u64;
        let message = self.encode(batch);
        let (began, mut pause) = (Instant::now(), INITIAL_RETRY_DELAY);
        let rejected = loop {
            match self.try_export(message.clone()) {
                Outcome::Accepted { rejected } => break rejected.min(spans),
                Outcome::Refused(_) => break spans,
                Outcome::Failed { cause, delay } => {
                    count("fail", spans);
                    pause = pause.max(delay.unwrap_or_default());
                    if began.elapsed().saturating_add(pause) > RETRY_TIME {
                        count("dropped", spans);
                        return Err(OTelSdkError::InternalFailure(cause));
                    }
                }
            }
            std::thread::sleep(pause);
            pause = MAX_RETRY_DELAY.min(2 * pause);
        };
        count("ok", spans - rejected);
        count("rejected", rejected);
        Ok(())
    }
}
