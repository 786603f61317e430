//! Span files of replicas (`LACONIC_SPANS`). They are brought onto the run's clock and drawn on
//! rows of their own.
//!
//! tracing-chrome writes these files: one event on each line, `B` and `E` for the two ends of a
//! span, times in microseconds since the file's beginning. The anchors at the beginning say what
//! the machine's clock showed, and which replica's file it is. The clock was read before the anchor
//! was written, so the anchor with the smallest difference is the best one. If a replica was
//! killed, its file may end in the middle of a line. It is read up to there.

use std::io::{BufRead, Lines};
use std::iter::{from_fn, once};
use std::ops::Range;

use laconic_model::message_times::{Side, TimeSamples};
use laconic_raft::Kind;
use serde::Deserialize;
use serde_json::Value;

use super::chrome::{ChromeFile, Slice, SliceTime};
use super::rows::Part;

/// Why a file cannot be read as a span file.
#[derive(Debug, thiserror::Error, PartialEq, Eq)]
pub enum BadSpans {
    /// It does not begin with anchors.
    #[error("not a span file (it does not begin with anchors)")]
    Foreign,
}

/// The spans of one replica, read as they are drawn.
pub struct SpanFile {
    rank: u8,
    spans: Box<dyn Iterator<Item = ClosedSpan>>,
}

/// One span, in nanoseconds on the run's clock. It comes after the spans within it.
pub struct ClosedSpan {
    /// Its name.
    pub name: String,
    /// Its fields, as an object.
    pub fields: Value,
    /// When it began and ended.
    pub time: Range<u64>,
}

/// Pairs the ends of the spans in `events`. Spans before the beginning of the run are left out, and
/// so are spans that had not ended when the replica did.
fn closed(events: impl Iterator<Item = Event>, offset_ns: i64) -> impl Iterator<Item = ClosedSpan> {
    let mut open: Vec<Event> = Vec::new();
    let at = move |event: &Event| u64::try_from(event.nanoseconds().checked_add(offset_ns)?).ok();
    events.filter_map(move |event| match event.ph.as_str() {
        "B" => {
            open.push(event);
            None
        }
        "E" => {
            let begun = open.pop()?;
            let time = at(&begun)?..at(&event)?;
            Some(ClosedSpan { time, name: begun.name, fields: begun.args })
        }
        _ => None,
    })
}

/// One line of the file.
#[derive(Debug, Deserialize)]
struct Event {
    ph: String,
    #[serde(default)]
    name: String,
    #[serde(default)]
    ts: f64,
    #[serde(default)]
    args: Value,
}

impl Event {
    fn nanoseconds(&self) -> i64 {
        (self.ts * 1_000.0).round() as i64
    }

    /// A number among the arguments, all of which are texts.
    fn number(&self, name: &str) -> Option<i64> {
        self.args[name].as_str()?.parse().ok()
    }
}

impl SpanFile {
    /// Begins to read `input`. Time 0 of the run is `run_start_us` on the machine's clock. `None`
    /// if the file ends before its replica's first anchor.
    ///
    /// # Errors
    /// If it is not a span file.
    pub fn open(input: Box<dyn BufRead>, run_start_us: u64) -> Result<Option<SpanFile>, BadSpans> {
        let mut lines = input.lines();
        match lines.next() {
            None => return Ok(None),
            Some(Ok(line)) if line == "[" => {}
            _ => return Err(BadSpans::Foreign),
        }
        let start_us = i64::try_from(run_start_us).map_err(|_| BadSpans::Foreign)?;
        let mut closest: Option<(i64, u8)> = None;
        while let Some(event) = next_event(&mut lines) {
            if event.name == "anchor" {
                let rank = event.number("rank").and_then(|rank| u8::try_from(rank).ok());
                let clock_us = event.number("clock_us").ok_or(BadSpans::Foreign)?;
                let machine_ns = clock_us.saturating_sub(start_us).saturating_mul(1_000);
                let offset_ns = machine_ns.saturating_sub(event.nanoseconds());
                let anchor = (offset_ns, rank.ok_or(BadSpans::Foreign)?);
                closest = closest.max(Some(anchor));
            } else if event.ph == "B" {
                let (offset_ns, rank) = closest.ok_or(BadSpans::Foreign)?;
                let events = once(event).chain(from_fn(move || next_event(&mut lines)));
                return Ok(Some(SpanFile { rank, spans: Box::new(closed(events, offset_ns)) }));
            }
        }
        Ok(closest.map(|(_, rank)| SpanFile::of(rank, Vec::new())))
    }

    /// One track with `spans` of the member with this `rank`.
    pub fn of(rank: u8, spans: Vec<ClosedSpan>) -> SpanFile {
        SpanFile { rank, spans: Box::new(spans.into_iter()) }
    }

    /// The replica's rank.
    pub fn rank(&self) -> u8 {
        self.rank
    }

    /// Adds the times of the replica's messages to `samples`.
    pub fn time_messages(self, samples: &mut TimeSamples) {
        // Only the step within a `receive` says what has arrived.
        let mut arrived = None;
        for ClosedSpan { name, fields, time } in self.spans {
            let kind = fields["kind"].as_str().and_then(|name| name.parse::<Kind>().ok());
            let took = time.end.saturating_sub(time.start);
            match (name.as_str(), kind) {
                ("step", _) => arrived = kind,
                ("receive", _) => {
                    if let Some(kind) = arrived.take() {
                        samples.add(kind.name(), Side::Receive, 1, took);
                    }
                }
                // A message has one of each, and counts once.
                ("encode", Some(kind)) => samples.add(kind.name(), Side::Send, 0, took),
                ("send", Some(kind)) => samples.add(kind.name(), Side::Send, 1, took),
                _ => {}
            }
        }
    }

    /// Draws the spans on a track of their own.
    pub(super) fn draw<W: std::io::Write>(self, name: &str, chrome: &mut ChromeFile<W>) {
        let row = chrome.new_row(Part::Details, &format!("{name} spans"));
        for ClosedSpan { name, fields, time } in self.spans {
            let width = time.end.saturating_sub(time.start).max(1);
            let slice = Slice { category: "span", name, details: fields, tips: Vec::new() };
            chrome.slice(row, SliceTime { begin: time.start, width }, &slice);
        }
    }
}

/// The event on the next line; `None` where the file ends, or the line is cut off.
fn next_event(lines: &mut Lines<Box<dyn BufRead>>) -> Option<Event> {
    let line = lines.next()?.ok()?;
    serde_json::from_str(line.trim_end_matches(',')).ok()
}
