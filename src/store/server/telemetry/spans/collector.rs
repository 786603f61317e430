//! Sends batches of spans to a collector, with gRPC and without TLS, as etcd does.

use std::error::Error;
use std::io;
use std::sync::Mutex;
use std::time::Duration;

use h2::client::SendRequest;
use hyper::Request;
use hyper::http::uri::Authority;
use metrics::counter;
use opentelemetry_proto::tonic::collector::trace::v1::ExportTraceServiceRequest;
use opentelemetry_proto::transform::common::tonic::ResourceAttributesWithSchema;
use opentelemetry_proto::transform::trace::tonic::group_spans_by_resource_and_scope;
use opentelemetry_sdk::Resource;
use opentelemetry_sdk::error::{OTelSdkError, OTelSdkResult};
use opentelemetry_sdk::trace::{SpanData, SpanExporter};
use prost::Message;
use prost::bytes::Bytes;
use tokio::net::TcpStream;
use tokio::runtime::{Builder, Runtime};
use tokio::task::JoinSet;
use tonic::Code;

use crate::tasks::locked;
use crate::telemetry::metrics::families::SPANS_EXPORTED;

const METHOD: &str = "opentelemetry.proto.collector.trace.v1.TraceService/Export";
/// OpenTelemetry's default for one export.
const TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Debug)]
struct Connection {
    sender: SendRequest<Bytes>,
    /// Dropping this closes the socket, also if the collector has stopped reading.
    _task: JoinSet<()>,
}

impl Connection {
    async fn open(address: &Authority) -> Result<Connection, Box<dyn Error>> {
        let stream = TcpStream::connect(address.as_str()).await?;
        stream.set_nodelay(true)?;
        let (sender, connection) = h2::client::handshake(stream).await?;
        let mut task = JoinSet::new();
        // Its error is also that of the next call.
        task.spawn(async { drop(connection.await) });
        Ok(Connection { sender, _task: task })
    }

    async fn call(&self, address: &Authority, message: Bytes) -> Result<(), Box<dyn Error>> {
        let request = Request::post(format!("http://{address}/{METHOD}"))
            .header("content-type", "application/grpc")
            .header("te", "trailers")
            .body(())?;
        let (response, mut output) =
            self.sender.clone().ready().await?.send_request(request, false)?;
        output.send_data(message, true)?;
        let (head, mut body) = response.await?.into_parts();
        while let Some(chunk) = body.data().await {
            body.flow_control().release_capacity(chunk?.len())?;
        }
        let trailers = body.trailers().await?.unwrap_or(head.headers);
        let status = trailers.get("grpc-status").ok_or("it does not speak gRPC")?;
        match Code::from_bytes(status.as_bytes()) {
            Code::Ok => Ok(()),
            code => Err(format!("it answers {code:?}").into()),
        }
    }
}

#[derive(Debug, Default)]
struct Link {
    connection: Option<Connection>,
    has_failed: bool,
}

impl Link {
    async fn send(&mut self, address: &Authority, message: Bytes) -> Result<(), Box<dyn Error>> {
        // The collector may have closed the old connection while it was idle.
        if let Some(old) = self.connection.take()
            && old.call(address, message.clone()).await.is_ok()
        {
            self.connection = Some(old);
            return Ok(());
        }
        let new = Connection::open(address).await?;
        new.call(address, message).await?;
        self.connection = Some(new);
        Ok(())
    }
}

/// The exporter of the batch processor. It runs, and may block, on that processor's thread.
#[derive(Debug)]
pub struct Collector {
    address: Authority,
    resource: ResourceAttributesWithSchema,
    link: Mutex<Link>,
    runtime: Runtime,
}

impl Collector {
    pub fn new(address: Authority, resource: &Resource) -> io::Result<Collector> {
        let runtime = Builder::new_current_thread().enable_all().build()?;
        Ok(Collector { address, resource: resource.into(), link: Mutex::default(), runtime })
    }

    /// The batch as one uncompressed message of gRPC.
    fn encode(&self, batch: Vec<SpanData>) -> Bytes {
        let resource_spans = group_spans_by_resource_and_scope(batch, &self.resource);
        let request = ExportTraceServiceRequest { resource_spans }.encode_to_vec();
        [&[0][..], &(request.len() as u32).to_be_bytes(), &request].concat().into()
    }
}

impl SpanExporter for Collector {
    async fn export(&self, batch: Vec<SpanData>) -> OTelSdkResult {
        let spans = batch.len() as u64;
        let mut link = locked(&self.link);
        let sending = link.send(&self.address, self.encode(batch));
        let sent = self.runtime.block_on(async { tokio::time::timeout(TIMEOUT, sending).await });
        let sent = sent.unwrap_or_else(|_| Err("it does not answer".into()));

        let collector = self.address.as_str();
        let had_failed = std::mem::replace(&mut link.has_failed, sent.is_err());
        match &sent {
            Err(error) if !had_failed => tracing::warn!(collector, "cannot export spans: {error}"),
            Ok(()) if had_failed => tracing::info!(collector, "spans are exported again"),
            _ => {}
        }
        let outcome = if sent.is_ok() { "ok" } else { "fail" };
        counter!(SPANS_EXPORTED, "outcome" => outcome).increment(spans);
        sent.map_err(|error| OTelSdkError::InternalFailure(error.to_string()))
    }
}
