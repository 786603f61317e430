//! The deadline of a call, and its metrics.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::time::Duration;

use hyper::HeaderMap;
use metrics::{Counter, Histogram, counter, histogram};
use tokio::time::{Instant, timeout_at};
use tonic::{Code, Status};

use crate::exemplars;

/// The value of `grpc-timeout`: a number and a unit. A malformed one counts as none.
pub fn timeout_of(headers: &HeaderMap) -> Option<Duration> {
    let text = headers.get("grpc-timeout")?.to_str().ok()?;
    let (count, unit) = text.split_at_checked(text.len().checked_sub(1)?)?;
    let unit = match unit {
        "H" => Duration::from_secs(3_600),
        "M" => Duration::from_secs(60),
        "S" => Duration::from_secs(1),
        "m" => Duration::from_millis(1),
        "u" => Duration::from_micros(1),
        "n" => Duration::from_nanos(1),
        _ => return None,
    };
    unit.checked_mul(count.parse().ok()?)
}

const HANDLING: &str = "grpc_server_handling_seconds";

/// The series of one method. Finding them by their labels would slow every call down.
struct Series {
    labels: Vec<(&'static str, String)>,
    started: Counter,
    succeeded: OnceLock<Counter>,
    seconds: OnceLock<Histogram>,
}

impl Series {
    /// `path` is `/SERVICE/METHOD`, of a method that exists.
    fn of(kind: &str, path: &str) -> Arc<Series> {
        static ALL: Mutex<BTreeMap<String, Arc<Series>>> = Mutex::new(BTreeMap::new());
        let mut all = ALL.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(series) = all.get(path) {
            return series.clone();
        }
        let (service, method) = path.trim_start_matches('/').split_once('/').unwrap_or_default();
        let labels = [("grpc_type", kind), ("grpc_service", service), ("grpc_method", method)];
        let labels = Vec::from(labels.map(|(name, value)| (name, value.to_owned())));
        let started = counter!("grpc_server_started_total", &labels);
        let (succeeded, seconds) = Default::default();
        let series = Arc::new(Series { labels, started, succeeded, seconds });
        all.entry(path.to_owned()).or_insert(series).clone()
    }

    fn handled(&self, code: String) -> Counter {
        counter!("grpc_server_handled_total", &[&self.labels[..], &[("grpc_code", code)]].concat())
    }
}

/// Counts a call when it starts, and when it ends or is dropped.
pub struct Meter {
    series: Arc<Series>,
    began: Instant,
    timeout: Option<Duration>,
    code: Option<Code>,
}

impl Meter {
    pub fn start(kind: &str, path: &str, timeout: Option<Duration>) -> Meter {
        let series = Series::of(kind, path);
        series.started.increment(1);
        Meter { series, began: Instant::now(), timeout, code: None }
    }

    /// Runs `call`, and drops it at the deadline.
    pub async fn run<T>(
        mut self,
        call: impl Future<Output = Result<T, Status>>,
    ) -> Result<T, Status> {
        let result = match self.timeout {
            Some(timeout) => timeout_at(self.began + timeout, call)
                .await
                .unwrap_or_else(|_| Err(Status::deadline_exceeded("context deadline exceeded"))),
            None => call.await,
        };
        self.code = Some(result.as_ref().map_or_else(Status::code, |_| Code::Ok));
        result
    }
}

impl Drop for Meter {
    fn drop(&mut self) {
        let (series, elapsed) = (&self.series, self.began.elapsed());
        series.seconds.get_or_init(|| histogram!(HANDLING, &series.labels)).record(elapsed);
        exemplars::note(HANDLING, &series.labels, elapsed);
        // The client's timer started before ours, so it usually cancels the call first.
        let has_timed_out = self.timeout.is_some_and(|timeout| elapsed >= timeout / 10 * 9);
        let code = match self.code {
            Some(Code::Ok) => {
                return series.succeeded.get_or_init(|| series.handled("OK".into())).increment(1);
            }
            None | Some(Code::Cancelled) if has_timed_out => "DeadlineExceeded".to_owned(),
            None | Some(Code::Cancelled) => "Canceled".to_owned(),
            Some(code) => format!("{code:?}"),
        };
        series.handled(code).increment(1);
    }
}
