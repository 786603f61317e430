//! The deadline of a call, and its metrics.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use hyper::HeaderMap;
use hyper::header::HeaderName;
use laconic_records::{AnswerKind, OperationKind};
use metrics::{Counter, Label, counter};
use tokio::time::{Instant, timeout_at};
use tonic::{Code, Status};

use crate::telemetry::metrics::families::{CALL_SECONDS, CALLS_HANDLED, CALLS_STARTED};
use crate::telemetry::metrics::{Latency, count_answer, histogram};

static TIMEOUT_HEADER: HeaderName = HeaderName::from_static("grpc-timeout");

/// The value of `grpc-timeout`: a number and a unit. A malformed one counts as none.
pub fn timeout_of(headers: &HeaderMap) -> Option<Duration> {
    let text = headers.get(&TIMEOUT_HEADER)?.to_str().ok()?;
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

/// Which sides of a call send a stream.
#[derive(Clone, Copy, strum::IntoStaticStr)]
#[strum(serialize_all = "snake_case")]
pub enum StreamingKind {
    Unary,
    ServerStream,
    BidiStream,
}

/// How the calls of a method count in the metrics of client requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RequestAccounting {
    /// A client waits for the call's response, so its latency is measured.
    Timed(OperationKind),
    /// The call waits on purpose, as for a lock. So its time means nothing, and its client may
    /// cancel it.
    Waiting(OperationKind),
    /// The call is a stream that stays open, so only an error counts.
    OpenEnded,
    /// The method is for operators and monitoring.
    NotCounted,
}

impl RequestAccounting {
    /// Counts a call that has ended with `code`.
    fn count(self, code: Code, took: Duration) {
        let outcome = if code == Code::Ok { AnswerKind::Ok } else { AnswerKind::Fail };
        match (self, code) {
            (RequestAccounting::Timed(operation), _) => {
                count_answer(operation, outcome, Some(took))
            }
            (RequestAccounting::NotCounted, _) | (RequestAccounting::OpenEnded, Code::Ok) => {}
            // The client has stopped waiting, which is how such a call usually ends.
            (_, Code::Cancelled | Code::DeadlineExceeded) => {}
            (RequestAccounting::Waiting(operation), _) => count_answer(operation, outcome, None),
            (RequestAccounting::OpenEnded, _) => count_answer(OperationKind::Get, outcome, None),
        }
    }
}

/// The labels of a method, or of a method and a status, with these `values`.
fn labels(values: &[&str]) -> Vec<Label> {
    let names = ["grpc_type", "grpc_service", "grpc_method", "grpc_code"];
    names.into_iter().zip(values).map(|(name, value)| Label::new(name, value.to_string())).collect()
}

/// The metric handles of one method. They are cached, because looking them up by their labels would
/// slow every call down.
pub struct MethodSeries {
    kind: &'static str,
    service: &'static str,
    method: &'static str,
    accounting: RequestAccounting,
    started: Counter,
    /// The count of successful calls. It is registered at the first call, because etcd's dashboard
    /// subtracts it from the count of started calls.
    succeeded: Counter,
    /// The histogram of call durations. It is registered when the first call ends.
    seconds: OnceLock<Latency>,
}

impl MethodSeries {
    /// `path` is `/SERVICE/METHOD`.
    pub fn new(
        path: &'static str,
        shape: StreamingKind,
        counted: RequestAccounting,
    ) -> MethodSeries {
        let kind = shape.into();
        let (service, method) = path.trim_start_matches('/').split_once('/').unwrap_or_default();
        MethodSeries {
            kind,
            service,
            method,
            accounting: counted,
            started: counter!(CALLS_STARTED.name, labels(&[kind, service, method])),
            succeeded: counter!(CALLS_HANDLED.name, labels(&[kind, service, method, "OK"])),
            seconds: OnceLock::new(),
        }
    }

    fn count_end(&self, code: Code, took: Duration) {
        let MethodSeries { kind, service, method, .. } = self;
        let seconds = || Latency(histogram(&CALL_SECONDS, &[kind, service, method]));
        // etcd's alert on slow unary calls must not fire because a client waits for a lock.
        let is_candidate = self.accounting == RequestAccounting::Waiting(OperationKind::Put);
        if !is_candidate {
            self.seconds.get_or_init(seconds).observe(took);
        }
        let handled =
            |code: &str| counter!(CALLS_HANDLED.name, labels(&[kind, service, method, code]));
        // The labels have Go's names of the codes. Only two differ from tonic's.
        match code {
            Code::Ok => self.succeeded.increment(1),
            Code::Cancelled => handled("Canceled").increment(1),
            code => handled(&format!("{code:?}")).increment(1),
        }
    }
}

/// Counts a call when it starts, and when it ends or is dropped.
pub struct CallMeter {
    /// The method's metrics. `None` if instrumentation is off.
    series: Option<&'static MethodSeries>,
    started_at: Instant,
    timeout: Option<Duration>,
    /// The call's status code. A call that is dropped before it has one was cancelled.
    code: OnceLock<Code>,
    only_reads: AtomicBool,
}

impl CallMeter {
    /// Starts to measure a call. Without `series`, the meter only enforces the deadline.
    pub fn start(series: Option<&'static MethodSeries>, timeout: Option<Duration>) -> CallMeter {
        series.iter().for_each(|series| series.started.increment(1));
        CallMeter {
            series,
            started_at: Instant::now(),
            timeout,
            code: OnceLock::new(),
            only_reads: AtomicBool::new(false),
        }
    }

    /// Counts the call as a read, although its method can write.
    pub fn count_as_read(&self) {
        self.only_reads.store(true, Ordering::Relaxed);
    }

    /// Runs `call`, and drops it at the deadline.
    pub async fn run<T>(&self, call: impl Future<Output = Result<T, Status>>) -> Result<T, Status> {
        let result = match self.timeout {
            Some(timeout) => timeout_at(self.started_at + timeout, call)
                .await
                .unwrap_or_else(|_| Err(Status::deadline_exceeded("context deadline exceeded"))),
            None => call.await,
        };
        self.code.get_or_init(|| result.as_ref().map_or_else(Status::code, |_| Code::Ok));
        result
    }
}

impl Drop for CallMeter {
    fn drop(&mut self) {
        let Some(series) = &self.series else { return };
        let took = self.started_at.elapsed();
        // The client's timer started before ours, so it usually cancels the call first.
        let has_timed_out = self.timeout.is_some_and(|timeout| took >= timeout / 10 * 9);
        let code = match self.code.get().copied().unwrap_or(Code::Cancelled) {
            Code::Cancelled if has_timed_out => Code::DeadlineExceeded,
            code => code,
        };
        series.count_end(code, took);
        let only_reads = *self.only_reads.get_mut();
        let counted = if only_reads {
            RequestAccounting::Timed(OperationKind::Get)
        } else {
            series.accounting
        };
        counted.count(code, took);
    }
}
