//! The `tracing` spans of sampled requests. A request's span is entered whenever a thread works on
//! it. Its stages say what it waited for in between.

use laconic_raft::Micros;
use laconic_records::MonotonicClock;
use tracing::{Id, Level, Span, Subscriber};
use tracing_subscriber::filter::Targets;
use tracing_subscriber::layer::Context;
use tracing_subscriber::registry::{ExtensionsMut, LookupSpan};
use tracing_subscriber::{Layer, Registry};

/// The log ignores this target, and the spans ignore the log's level.
const TARGET: &str = "spans";
/// Later entries extend the last run, so that a span's memory is bounded.
const MAX_RUNS: usize = 16;

/// When a span was entered and left.
struct Runs {
    clock: MonotonicClock,
    times: Vec<(Micros, Micros)>,
}

struct Timer;

fn update<S: for<'a> LookupSpan<'a> + Subscriber>(
    id: &Id,
    context: Context<S>,
    change: impl FnOnce(&mut Vec<(Micros, Micros)>, Micros),
) {
    if let Some(span) = context.span(id)
        && let Some(Runs { clock, times }) = span.extensions_mut().get_mut()
    {
        change(times, clock.now());
    }
}

impl<S: for<'a> LookupSpan<'a> + Subscriber> Layer<S> for Timer {
    fn on_enter(&self, id: &Id, context: Context<S>) {
        update(id, context, |times, now| {
            if times.len() < MAX_RUNS {
                times.push((now, now));
            }
        });
    }

    fn on_exit(&self, id: &Id, context: Context<S>) {
        update(id, context, |times, now| {
            if let Some((_, ended)) = times.last_mut() {
                *ended = now;
            }
        });
    }
}

/// Times the spans.
pub fn layer<S: for<'a> LookupSpan<'a> + Subscriber>() -> impl Layer<S> {
    Timer.with_filter(Targets::new().with_target(TARGET, Level::INFO))
}

fn with_extensions<T>(span: &Span, call: impl FnOnce(ExtensionsMut) -> T) -> Option<T> {
    span.with_subscriber(|(id, all)| {
        Some(call(all.downcast_ref::<Registry>()?.span(id)?.extensions_mut()))
    })?
}

/// The span of a request that is sampled.
pub fn open(operation: &str, clock: MonotonicClock) -> Span {
    let span = tracing::info_span!(target: TARGET, parent: None, "request", operation);
    with_extensions(&span, |mut all| all.insert(Runs { clock, times: Vec::new() }));
    span
}

/// When each run in `span` began and ended. A request that is not sampled has none.
pub fn take_runs(span: &Span) -> Vec<(Micros, Micros)> {
    let runs = with_extensions(span, |mut all| all.remove::<Runs>());
    runs.flatten().map_or(Vec::new(), |runs| runs.times)
}
