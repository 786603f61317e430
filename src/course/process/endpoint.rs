//! What a replica serves over HTTP, beside its loop. The loop never waits for it. A request asks
//! the loop for fresh figures, and the loop publishes them between two turns. The request waits a
//! short time and then gets the newest figures that there are.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use laconic_instruments::metrics::exposition::Format;
use laconic_instruments::metrics::{MetricsHandle, ProcessGauges};
use laconic_instruments::scrape::{Page, Pages};
use tokio::sync::watch;

use super::waiting::Waker;

/// How long a scrape waits for fresh gauges.
const PUBLISH_PATIENCE: Duration = Duration::from_millis(200);

/// What the loop and the endpoint share.
pub(super) struct PublishSignal {
    /// Whether a request needs fresh figures.
    is_wanted: AtomicBool,
    /// Wakes the loop.
    waker: Waker,
    /// The state as JSON, as it was last published.
    status: watch::Sender<Arc<str>>,
}

impl PublishSignal {
    /// Starts with nothing published. `waker` wakes the loop.
    pub fn new(waker: Waker) -> Arc<PublishSignal> {
        let status = watch::Sender::new(Arc::from("{}"));
        Arc::new(PublishSignal { is_wanted: AtomicBool::new(false), waker, status })
    }

    /// Whether a request has needed fresh figures since this was last called.
    pub fn is_wanted(&self) -> bool {
        self.is_wanted.swap(false, Ordering::Acquire)
    }

    /// Publishes `status`. The gauges must be set to the same state before.
    pub fn publish(&self, status: String) {
        self.status.send_replace(status.into());
    }

    /// Asks the loop to publish, and waits until it has, at most for [`PUBLISH_PATIENCE`].
    async fn fresh(&self) -> Arc<str> {
        let mut published = self.status.subscribe();
        self.is_wanted.store(true, Ordering::Release);
        self.waker.wake();
        // The loop may be busy or may have ended: then its last figures are served.
        let _ = tokio::time::timeout(PUBLISH_PATIENCE, published.changed()).await;
        self.status.borrow().clone()
    }
}

/// What a replica serves.
pub(super) struct ReplicaPages {
    /// Renders the metrics.
    pub metrics: MetricsHandle,
    /// Figures of the process. Reading them takes long, so only the endpoint's thread does it.
    pub process: ProcessGauges,
    /// The signal that it shares with the loop.
    pub publish_signal: Arc<PublishSignal>,
}

impl Pages for ReplicaPages {
    const PATHS: &'static str = "there are /metrics, /status and /healthz";

    async fn page(&self, path: &str, format: Format) -> Option<Page> {
        let (kind, body) = match path {
            "/metrics" => {
                self.publish_signal.fresh().await;
                self.process.publish();
                (format.content_type(), self.metrics.render(format))
            }
            "/status" => {
                let status = self.publish_signal.fresh().await;
                ("application/json", format!("{status}\n"))
            }
            "/healthz" => ("text/plain", "ok\n".to_owned()),
            _ => return None,
        };
        Some(Page { kind, body })
    }
}
