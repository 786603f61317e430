//! Where a replica's records go: to a file, to the black box, to the log and into metrics. All are
//! folds over the same stream of records.

use std::fmt::Display;
use std::io;

use laconic_instruments::{Output, Sinks};
use laconic_model::tuning_file::Profile;
use laconic_raft::{Disposition, Micros};
use laconic_records::{Fact, Garbage, Membership, MonotonicClock, Record, Sink, Work};
use laconic_replica::Replica;
use laconic_wal::Room;
use tracing_subscriber::filter::LevelFilter;
use tracing_subscriber::filter::{ParseError, Targets};
use tracing_subscriber::fmt;
use tracing_subscriber::prelude::*;

use super::complaint::complain;
use super::environment::{BadEnvironment, Environment};
use super::spans::{SpanLayer, Spans, TARGET};
use super::telemetry::Telemetry;
use super::waiting::Waker;

/// Sends log lines that pass `filter` to stderr, without colours, and spans to `spans`. Log lines
/// and spans are kept apart.
pub(super) fn log_to_stderr(
    filter: Option<&str>,
    spans: Option<SpanLayer>,
) -> Result<(), BadEnvironment> {
    let parsed = log_filter(filter)?;
    let lines = fmt::layer()
        .with_writer(io::stderr)
        // Lines go into files and through the simulator, where colour codes are only in the way.
        .with_ansi(false)
        // If stderr is closed, the replica must go on.
        .log_internal_errors(false);
    tracing_subscriber::registry().with(spans).with(lines.with_filter(parsed)).init();
    Ok(())
}

/// Parses the filter of log lines.
pub(super) fn log_filter(filter: Option<&str>) -> Result<Targets, BadEnvironment> {
    let filter = filter.unwrap_or("warn");
    let bad = |reason: String| BadEnvironment::Log { filter: filter.to_owned(), reason };
    // The library takes any word as a module's name, and then shows nothing of it.
    let is_ours = |word: &str| word.parse::<LevelFilter>().is_ok() || word.starts_with("laconic");
    let mut words = filter.split(',').map(str::trim).filter(|word| !word.contains(['=', '[']));
    if let Some(word) = words.find(|word| !is_ours(word)) {
        return Err(bad(format!("{word:?} is not a level or a module of laconic")));
    }
    let targets: Targets = filter.parse().map_err(|reason: ParseError| bad(reason.to_string()))?;
    Ok(targets.with_target(TARGET, LevelFilter::OFF))
}

/// All instruments that get a replica's records.
pub(super) struct Instruments {
    sinks: Sinks<Option<Telemetry>>,
    garbage: GarbageLog,
    /// The spans. The loop also uses them.
    pub spans: Spans,
}

impl Instruments {
    /// Opens the record file, the black box and the metrics, if the environment asks for them. For
    /// each that fails there is one line on stderr, and the replica starts without it: a broken
    /// instrument must not stop a replica. `waker` wakes the loop when figures are wanted.
    pub fn open(
        environment: &Environment,
        members: &Membership,
        clock: &MonotonicClock,
        spans: Spans,
        profile: &Profile,
        waker: Waker,
    ) -> Instruments {
        let (out, boxes) = (environment.out.as_deref(), environment.black_box.as_deref());
        let mut sinks = Sinks::open(out, boxes, members, clock.start_us(), None, warn);
        // If the directory does not exist, that has just been reported.
        let out = out.filter(|out| out.is_dir());
        let address = environment.metrics_address.as_deref();
        sinks.metrics = Telemetry::open(address, out, members, profile, waker);
        Instruments { sinks, garbage: GarbageLog::default(), spans }
    }

    /// Whether a scrape has asked for fresh figures since the last call.
    pub fn is_publishing_wanted(&self) -> bool {
        self.sinks.metrics.as_ref().is_some_and(Telemetry::is_publishing_wanted)
    }

    /// Publishes the state of `replica` at `now` for the metrics.
    pub fn publish(&mut self, now: Micros, replica: &Replica) {
        if let Some(telemetry) = &mut self.sinks.metrics {
            telemetry.publish(now, replica);
        }
    }

    /// Publishes the disk's size and free space.
    pub fn publish_room(&mut self, room: Room) {
        if let Some(telemetry) = &mut self.sinks.metrics {
            telemetry.publish_room(room);
        }
    }

    /// Writes out what is buffered, the last figures, and the spans that can be written in time.
    /// Returns whether all records that were asked for are in their file.
    pub fn close(&mut self) -> bool {
        if let Some(telemetry) = &self.sinks.metrics {
            telemetry.write();
        }
        let is_complete = self.sinks.flush();
        self.spans.finish();
        is_complete
    }

    fn pass_on(&mut self, record: &Record) {
        self.sinks.record(record);
        match record.fact {
            Fact::Garbage { reason, .. } | Fact::Refused { reason, .. } => {
                self.garbage.on_garbage(record.at, reason);
            }
            Fact::Received { disposition: Disposition::Implausible, .. } => {
                self.garbage.on_garbage(record.at, Garbage::Contradiction);
            }
            fact => log(record, fact),
        }
    }
}

impl Sink for Instruments {
    fn record(&mut self, record: &Record) {
        let began = self.sinks.metrics.as_mut().and_then(|telemetry| telemetry.cost.begin());
        self.pass_on(record);
        if let Some(telemetry) = &mut self.sinks.metrics {
            telemetry.cost.end(began);
        }
    }

    fn begin(&mut self, work: Work<'_>) {
        self.spans.begin(work);
        self.sinks.begin(work);
    }

    fn end(&mut self) {
        self.spans.end();
    }
}

/// Names the variable that asked for a file that has failed.
fn warn(output: Output, error: &dyn Display) {
    let variable = if output == Output::Records { "LACONIC_OUT" } else { "LACONIC_BLACK_BOX" };
    complain(&format!("{variable}: {error}"));
}

/// Logs a record: a change of leader at `info`, everything at `debug`.
fn log(record: &Record, fact: Fact) {
    use laconic_raft::Event::{BecameLeader, LeaderHeard, SteppedDown};
    match fact {
        Fact::State(BecameLeader { term, .. }) => tracing::info!(term, "became leader"),
        Fact::State(SteppedDown { term, reason }) => {
            tracing::info!(term, reason = reason.name(), "stepped down");
        }
        Fact::State(LeaderHeard { leader, term }) => {
            tracing::info!(term, leader = leader.rank(), "heard from a new leader");
        }
        _ => tracing::debug!("{}", record.json_line()),
    }
}

/// Warns of dropped datagrams at most once a second, so that many of them do not cause many lines.
#[derive(Default)]
struct GarbageLog {
    dropped: u64,
    quiet_until: Micros,
}

impl GarbageLog {
    fn on_garbage(&mut self, now: Micros, reason: Garbage) {
        self.dropped += 1;
        if now >= self.quiet_until {
            self.quiet_until = now + Micros::from_seconds(1);
            let dropped = self.dropped;
            tracing::warn!(dropped, latest = reason.name(), "datagrams that cannot be used");
        }
    }
}
