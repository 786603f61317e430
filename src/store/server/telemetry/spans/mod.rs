//! The member's `tracing` spans, and the three layers that read them.
//!
//! - `timing` always runs. It feeds `laconic trace`, and the budget's times of messages.
//! - `chrome` writes a file, and `otlp` sends to a `collector` at a `destination`. Each needs its
//!   flag. `rpc` adds the attributes that tracing tools expect of a call.
//!
//! Only sampled work gets a span. A field has a name, a number or a key's prefix, never a value.
//! Numbers are `i64`, the only integer of OTLP. Texts are `%`, or a Chrome trace quotes them.

mod chrome;
mod collector;
mod destination;
mod otlp;
mod outcome;
mod parent;
mod rpc;
mod timing;

use laconic_common::Failure;
use tracing::Level;
use tracing_subscriber::filter::Targets;
use tracing_subscriber::{Layer, Registry};

use crate::flags::Flags;
pub use chrome::{Backlog, MemberTrace};
pub use parent::Parent;
pub use timing::{keep_runs, message_times, take_runs, time_message};

/// The log ignores this target, and the spans ignore the log's level.
pub const TARGET: &str = "spans";

/// Opens a span below a [`Parent`], with a name and fields as for `info_span!`.
macro_rules! span_below {
    ($parent:expr, $($name_and_fields:tt)+) => {
        $parent.adopt(tracing::info_span!(
            target: $crate::telemetry::spans::TARGET, parent: None, $($name_and_fields)+
        ))
    };
}
pub(crate) use span_below;

/// Opens a stage of the span `$request`, if that is sampled. Stages must not overlap.
macro_rules! stage_of {
    ($request:expr, $($name_and_fields:tt)+) => {
        match $request.id() {
            Some(id) => tracing::info_span!(
                target: $crate::telemetry::spans::TARGET, parent: id, $($name_and_fields)+
            ),
            None => tracing::Span::none(),
        }
    };
}
pub(crate) use stage_of;

type SpanLayer = Box<dyn Layer<Registry> + Send + Sync>;

/// Writes and sends the last spans when it is dropped.
#[derive(Default)]
pub struct Outputs {
    chrome: Option<chrome::Flusher>,
    otlp: Option<otlp::Provider>,
}

/// The layers that `flags` ask for.
pub fn layers(flags: &Flags) -> Result<(Vec<SpanLayer>, Outputs), Failure> {
    let ours = || Targets::new().with_target(TARGET, Level::INFO);
    let mut layers = vec![timing::Timer.with_filter(ours()).boxed()];
    let mut outputs = Outputs::default();
    if let Some(directory) = &flags.chrome_trace {
        let opened = chrome::open(directory, &flags.name, flags.chrome_trace_bytes, ours());
        let place = format!("--chrome-trace {}", directory.display());
        let (layer, flusher) = opened.map_err(|error| Failure::input(place, error))?;
        layers.push(layer.boxed());
        outputs.chrome = Some(flusher);
    }
    if let Some(collector) = flags.collector() {
        let started = otlp::Provider::start(flags, destination::Destination::new(collector)?);
        let provider =
            started.map_err(|error| Failure::environment("cannot export spans", error))?;
        layers.push(provider.layer().with_filter(ours()).boxed());
        outputs.otlp = Some(provider);
    }
    Ok((layers, outputs))
}
