//! Measures the times in which a thread has entered a span.

use std::sync::{LazyLock, Mutex};

use laconic_model::message_times::{Side, TimeSamples};
use laconic_raft::Micros;
use laconic_records::MonotonicClock;
use rustix::time::{ClockId, clock_gettime};
use tracing::{Id, Span};
use tracing_subscriber::layer::Context;
use tracing_subscriber::registry::{ExtensionsMut, LookupSpan};
use tracing_subscriber::{Layer, Registry};

use crate::tasks::locked;

/// The most separate periods (runs) that are recorded for a span. Later periods extend the last
/// one, so that a span's memory is bounded.
const MAX_RUNS: usize = 16;

/// The CPU times of the sampled messages. This is global, like the process's one `tracing`
/// subscriber.
static MESSAGE_CPU_TIMES: LazyLock<Mutex<TimeSamples>> = LazyLock::new(Mutex::default);

/// The times that are measured for a span.
enum SpanTiming {
    /// When the span was entered and left.
    Runs { clock: MonotonicClock, times: Vec<(Micros, Micros)> },
    /// The CPU time of a message. Wall time would include whatever process the message wakes.
    Message { kind: &'static str, side: Side, entered_ns: u64, busy_ns: u64 },
}

fn thread_time_ns() -> u64 {
    let time = clock_gettime(ClockId::ThreadCPUTime);
    time.tv_sec as u64 * 1_000_000_000 + time.tv_nsec as u64
}

pub struct Timer;

fn update(id: &Id, context: Context<Registry>, change: fn(&mut SpanTiming)) {
    if let Some(span) = context.span(id)
        && let Some(timed) = span.extensions_mut().get_mut()
    {
        change(timed);
    }
}

impl Layer<Registry> for Timer {
    fn on_enter(&self, id: &Id, context: Context<Registry>) {
        update(id, context, |timed| match timed {
            SpanTiming::Runs { clock, times } if times.len() < MAX_RUNS => {
                let now = clock.now();
                times.push((now, now));
            }
            SpanTiming::Runs { .. } => {}
            SpanTiming::Message { entered_ns, .. } => *entered_ns = thread_time_ns(),
        });
    }

    fn on_exit(&self, id: &Id, context: Context<Registry>) {
        update(id, context, |timed| match timed {
            SpanTiming::Runs { clock, times } => {
                if let Some((_, ended)) = times.last_mut() {
                    *ended = clock.now();
                }
            }
            SpanTiming::Message { entered_ns, busy_ns, .. } => {
                *busy_ns += thread_time_ns().saturating_sub(*entered_ns);
            }
        });
    }

    fn on_close(&self, id: Id, context: Context<Registry>) {
        update(&id, context, |timed| {
            // Skip spans without CPU time. They belong to messages that were dropped from a queue
            // before they were handled.
            if let SpanTiming::Message { kind, side, busy_ns: busy_ns @ 1.., .. } = *timed {
                locked(&MESSAGE_CPU_TIMES).add(kind, side, 1, busy_ns);
            }
        });
    }
}

fn with_extensions<T>(span: &Span, call: impl FnOnce(ExtensionsMut) -> T) -> Option<T> {
    span.with_subscriber(|(id, all)| {
        Some(call(all.downcast_ref::<Registry>()?.span(id)?.extensions_mut()))
    })?
}

/// Lets `span` count for the messages of this `kind` when it closes.
pub fn time_message(span: &Span, kind: &'static str, side: Side) {
    let timed = SpanTiming::Message { kind, side, entered_ns: 0, busy_ns: 0 };
    with_extensions(span, |mut all| all.insert(timed));
}

/// The times of all messages that were sampled since the start.
pub fn message_times() -> TimeSamples {
    locked(&MESSAGE_CPU_TIMES).clone()
}

/// Lets `span` remember its runs on this `clock`.
pub fn keep_runs(span: &Span, clock: MonotonicClock) {
    with_extensions(span, |mut all| all.insert(SpanTiming::Runs { clock, times: Vec::new() }));
}

/// When each run in `span` began and ended. A request that is not sampled has none.
pub fn take_runs(span: &Span) -> Vec<(Micros, Micros)> {
    match with_extensions(span, |mut all| all.remove::<SpanTiming>()).flatten() {
        Some(SpanTiming::Runs { times, .. }) => times,
        _ => Vec::new(),
    }
}
