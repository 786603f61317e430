//! Exports spans over OTLP, as etcd's `--enable-distributed-tracing` asks.
//!
//! A closed span goes into a bounded queue, or is dropped if that is full. The library's own thread
//! sends the queue, so a slow or dead collector delays no request.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use opentelemetry::trace::TracerProvider;
use opentelemetry::{Context, KeyValue};
use opentelemetry_sdk::Resource;
use opentelemetry_sdk::error::OTelSdkResult;
use opentelemetry_sdk::resource::EnvResourceDetector;
use opentelemetry_sdk::trace::{
    BatchConfigBuilder, BatchSpanProcessor, Sampler, SdkTracerProvider, Span, SpanData,
    SpanProcessor,
};
use tracing_subscriber::{Layer, Registry};

use super::collector::{Collector, count};
use super::destination::Destination;
use crate::flags::Flags;

const MAX_QUEUED_SPANS: usize = 4_096;
const EXPORT_INTERVAL: Duration = Duration::from_secs(1);
/// A member that stops waits this long for the collector.
const SHUTDOWN_EXPORT_TIMEOUT: Duration = Duration::from_millis(300);

/// Counts the spans that are dropped because the export queue is full. The OpenTelemetry SDK would
/// drop them without counting.
#[derive(Debug)]
struct Queue {
    batches: BatchSpanProcessor,
    queued_spans: Arc<AtomicUsize>,
}

impl SpanProcessor for Queue {
    fn on_start(&self, span: &mut Span, context: &Context) {
        self.batches.on_start(span, context);
    }

    fn on_end(&self, span: SpanData) {
        if !span.span_context.is_sampled() {
            return;
        }
        if self.queued_spans.fetch_add(1, Ordering::Relaxed) < MAX_QUEUED_SPANS {
            self.batches.on_end(span);
        } else {
            self.queued_spans.fetch_sub(1, Ordering::Relaxed);
            count("dropped", 1);
        }
    }

    fn force_flush(&self) -> OTelSdkResult {
        self.batches.force_flush()
    }

    fn shutdown_with_timeout(&self, timeout: Duration) -> OTelSdkResult {
        self.batches.shutdown_with_timeout(timeout)
    }

    fn set_resource(&mut self, resource: &Resource) {
        self.batches.set_resource(resource);
    }
}

/// The source of exported spans.
pub struct Provider(SdkTracerProvider);

impl Provider {
    pub fn start(flags: &Flags, destination: Destination) -> io::Result<Provider> {
        // A trace crosses members, so each needs a name even if the operator gives none.
        let instance = flags.distributed_tracing_instance_id.as_ref().unwrap_or(&flags.name);
        let resource = Resource::builder_empty()
            .with_detector(Box::new(EnvResourceDetector::new()))
            .with_service_name(flags.distributed_tracing_service_name.clone())
            .with_attribute(KeyValue::new("service.instance.id", instance.clone()))
            .build();
        let queued_spans = Arc::new(AtomicUsize::new(0));
        let collector = Collector::new(destination, &resource, queued_spans.clone())?;
        let batches = BatchConfigBuilder::default()
            .with_max_queue_size(MAX_QUEUED_SPANS)
            .with_scheduled_delay(EXPORT_INTERVAL);
        let processor = BatchSpanProcessor::builder(collector).with_batch_config(batches.build());
        // The SDK's sampler only follows the parent. The member makes the sampling decision
        // earlier, so that unsampled work creates no span at all.
        let provider = SdkTracerProvider::builder()
            .with_sampler(Sampler::ParentBased(Box::new(Sampler::AlwaysOn)))
            .with_span_processor(Queue { batches: processor.build(), queued_spans });
        Ok(Provider(provider.build()))
    }

    pub fn layer(&self) -> impl Layer<Registry> + use<> {
        tracing_opentelemetry::OpenTelemetryLayer::new(self.0.tracer("laconic"))
            .with_context_activation(false)
            .with_tracked_inactivity(false)
            .with_location(false)
            .with_threads(false)
            .with_target(false)
    }
}

impl Drop for Provider {
    fn drop(&mut self) {
        // The collector has logged why it fails.
        let _ = self.0.shutdown_with_timeout(SHUTDOWN_EXPORT_TIMEOUT);
    }
}
