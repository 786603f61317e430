//! Reads a member's Chrome trace back, for `laconic trace`.

use std::collections::HashMap;
use std::io::{self, BufRead, Read};

use base64::prelude::{BASE64_STANDARD, Engine};
use laconic_instruments::trace::ClosedSpan;
use laconic_raft::Micros;
use laconic_records::frame::{self, FRAME_BYTES};
use laconic_records::{Record, VERSION};
use serde::Deserialize;
use serde_json::Value;

use super::events::{MEMBER, MESSAGE, RECORDS, message_label};

/// The largest plausible time, about a century. A larger time is damage, and its nanoseconds could
/// overflow.
const MAX_TIME_US: u64 = 4_000_000_000_000_000;

/// The content of one file of `--chrome-trace`.
#[derive(Default)]
pub struct MemberTrace {
    /// The member's name.
    pub name: String,
    /// The Unix time from which the spans count. Version 0.3.0 did not write it, nor any records.
    pub started_at: Option<Micros>,
    /// The names that the member knew, by rank.
    pub names: Vec<String>,
    /// The records' times are Unix times.
    pub records: Vec<Record>,
    /// Each span that has ended, after its stages.
    pub spans: Vec<Vec<ClosedSpan>>,
    /// The first line that was skipped, and why. A last line that is cut off does not count.
    pub damage: Option<String>,
    /// Whether a line before the first record was skipped.
    pub has_damaged_start: bool,
}

/// One line of the file.
#[derive(Deserialize)]
struct Event {
    ph: String,
    name: String,
    #[serde(default)]
    cat: String,
    #[serde(default)]
    ts: f64,
    #[serde(default)]
    id: Value,
    #[serde(default)]
    args: Value,
}

impl Event {
    fn parse(line: &[u8]) -> Option<Event> {
        let event: Event = serde_json::from_slice(line.strip_suffix(b",").unwrap_or(line)).ok()?;
        (0.0..MAX_TIME_US as f64).contains(&event.ts).then_some(event)
    }
}

/// The spans of one ID while some are open.
#[derive(Default)]
struct Tree {
    /// The names of the open spans, and when they began, in nanoseconds.
    open_spans: Vec<(String, u64)>,
    closed_spans: Vec<ClosedSpan>,
}

impl MemberTrace {
    /// Reads `input`. `None` if it does not begin like a member's trace.
    ///
    /// # Errors
    /// If `input` cannot be read.
    pub fn read(mut input: impl BufRead) -> io::Result<Option<MemberTrace>> {
        let mut opening = Vec::new();
        input.by_ref().take(2).read_to_end(&mut opening)?;
        if opening != b"[\n" {
            return Ok(None);
        }
        let mut lines = input.split(b'\n');
        let first = lines.next().transpose()?.and_then(|line| Event::parse(&line));
        let Some(mut trace) = first.and_then(MemberTrace::begin) else { return Ok(None) };
        let mut trees = HashMap::new();
        let mut problem = None;
        for (line, number) in lines.zip(3..) {
            let line = line?;
            // A bad line counts as damage only if another line follows. A bad last line may just be
            // incomplete.
            trace.damage = trace.damage.or(problem.take());
            // Stop at the closing bracket. A running member may since have overwritten it with more
            // events, so the bytes after it are unreliable.
            if line == b"]" {
                break;
            }
            let added = Event::parse(&line).ok_or("not an event of a trace");
            let added = added.and_then(|event| trace.add(event, &mut trees));
            trace.has_damaged_start |= added.is_err() && trace.records.is_empty();
            problem = added.err().map(|reason| format!("line {number}: {reason}"));
        }
        Ok(Some(trace))
    }

    fn begin(Event { name, args, .. }: Event) -> Option<MemberTrace> {
        let started_at = match name.as_str() {
            MEMBER => Some(Micros(args["started_us"].as_u64().filter(|it| *it < MAX_TIME_US)?)),
            "process_name" => None,
            _ => return None,
        };
        let name = args["name"].as_str()?.to_owned();
        Some(MemberTrace { name, started_at, ..MemberTrace::default() })
    }

    fn add(&mut self, event: Event, trees: &mut HashMap<Value, Tree>) -> Result<(), &'static str> {
        // A float holds a Unix time only to about a microsecond, and viewers use floats.
        let at_ns = event.ts.round() as u64 * 1_000;
        match event.ph.as_str() {
            "M" if event.name == RECORDS => self.add_records(&event.args)?,
            _ if event.cat == MESSAGE => {}
            "b" => trees.entry(event.id).or_default().open_spans.push((event.name, at_ns)),
            "e" => self.close(event, at_ns, trees),
            _ => {}
        }
        Ok(())
    }

    fn close(&mut self, event: Event, at_ns: u64, trees: &mut HashMap<Value, Tree>) {
        // The span may have begun in the file before this one.
        let Some(tree) = trees.get_mut(&event.id) else { return };
        let Some(place) = tree.open_spans.iter().rposition(|(name, _)| *name == event.name) else {
            return;
        };
        let (name, began_ns) = tree.open_spans.remove(place);
        let name = message_label(&name, &event.args).unwrap_or(name);
        tree.closed_spans.push(ClosedSpan { name, fields: event.args, time: began_ns..at_ns });
        if tree.open_spans.is_empty() {
            self.spans.extend(trees.remove(&event.id).map(|tree| tree.closed_spans));
        }
    }

    fn add_records(&mut self, args: &Value) -> Result<(), &'static str> {
        const DAMAGED: &str = "its records are damaged";
        if args["version"].as_u64().ok_or(DAMAGED)? > VERSION.into() {
            return Err("its records are of a newer version of Laconic");
        }
        self.names = Vec::deserialize(&args["names"]).map_err(|_| DAMAGED)?;
        let text = args["frames"].as_str().ok_or(DAMAGED)?;
        let bytes = BASE64_STANDARD.decode(text).map_err(|_| DAMAGED)?;
        for frame in bytes.chunks(FRAME_BYTES) {
            let record = frame.try_into().ok().and_then(frame::decode);
            self.records.push(record.ok_or(DAMAGED)?);
        }
        Ok(())
    }
}
