//! Writes the spans as a Chrome trace with `tracing-chrome`, in bounded memory and disk space.
//!
//! - `events` has the file's events, and `reader` reads them back.
//! - `backlog` brings the node's records, which the file has beside the spans.

mod backlog;
mod events;
mod reader;

use std::fmt::Display;
use std::fs::{self, File};
use std::io::{self, Write};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicI64, Ordering};
use std::sync::mpsc::{RecvTimeoutError, Sender, channel};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use laconic_history::unix_now;
use serde_json::Value;
use tracing_chrome::{ChromeLayerBuilder, EventOrSpan, TraceStyle};
use tracing_subscriber::filter::{FilterExt, Targets, dynamic_filter_fn};
use tracing_subscriber::{Layer, Registry};

pub use backlog::Backlog;
use events::Relabeller;
pub use reader::MemberTrace;

/// The queue of `tracing-chrome` is unbounded, so no new span is passed to it while this many
/// events wait.
const MAX_QUEUED_EVENTS: i64 = 20_000;
/// The interval at which the trace is flushed. A member that is killed loses the events of this
/// time.
const FLUSH_INTERVAL: Duration = Duration::from_millis(100);
/// The most records in one trace event. Such an event has 9 kB, so it fits into the smallest file.
const MAX_RECORDS_IN_EVENT: usize = 100;
const FILE_TRAILER: &str = "\n]\n";

/// `NAME.json`, and `NAME.previous.json` before it. Each is valid JSON after every write.
struct Files {
    path: PathBuf,
    /// The beginning of each file. It is known once the library has started its clock.
    file_header: Arc<OnceLock<String>>,
    max_bytes_each: u64,
    /// The present file, and its length without [`FILE_TRAILER`]. Only the first event opens one,
    /// so a start that is refused leaves the files of a running member alone.
    current_file: Option<(File, u64)>,
}

impl Files {
    fn begin_next(&self) -> io::Result<(File, u64)> {
        if self.path.metadata().is_ok_and(|old| old.len() > 0) {
            fs::rename(&self.path, self.path.with_extension("previous.json"))?;
        }
        let mut file = File::create(&self.path)?;
        let head = self.file_header.wait();
        file.write_all(format!("{head}{FILE_TRAILER}").as_bytes())?;
        Ok((file, head.len() as u64))
    }

    /// Appends `events`, which each begin with a comma. If that fails, only they are lost.
    fn append(&mut self, events: &str) -> io::Result<()> {
        let text = format!("{events}{FILE_TRAILER}");
        let present = match self.current_file.take() {
            Some(it) if it.1 + text.len() as u64 <= self.max_bytes_each => it,
            _ => self.begin_next()?,
        };
        let (file, length) = self.current_file.insert(present);
        if let Err(error) = file.write_all_at(text.as_bytes(), *length) {
            file.set_len(*length + FILE_TRAILER.len() as u64)?;
            file.write_all_at(FILE_TRAILER.as_bytes(), *length)?;
            return Err(error);
        }
        *length += events.len() as u64;
        Ok(())
    }
}

/// Receives the text of `tracing-chrome`, which has one event on each line. Writing never fails,
/// because the library's thread would panic.
struct Writer {
    files: Files,
    buffer: Vec<u8>,
    relabeller: Relabeller,
    queued_events: Arc<AtomicI64>,
    has_warned: bool,
}

impl Writer {
    fn write_first(&mut self, bytes: usize) {
        let lines = Vec::from_iter(self.buffer.drain(..bytes));
        let mut events = String::new();
        for line in String::from_utf8_lossy(&lines).lines() {
            // Skip the lines without a timestamp. They are the JSON array's brackets, or the names
            // of threads, which this trace does not show.
            let event = serde_json::from_str::<Value>(line.trim_end_matches(',')).ok();
            let Some(event) = event.filter(|event| event.get("ts").is_some()) else { continue };
            self.queued_events.fetch_sub(1, Ordering::Relaxed);
            for event in self.relabeller.relabel(event) {
                events += &format!(",\n{event}");
            }
        }
        if !events.is_empty() {
            self.append(&events);
        }
    }

    fn write_records(&mut self) {
        let backlog = Backlog::take();
        for records in backlog.records.chunks(MAX_RECORDS_IN_EVENT) {
            self.append(&format!(",\n{}", events::of_records(records, &backlog.names)));
        }
        if backlog.is_full() {
            self.warn("the file is written too slowly");
        }
    }

    fn append(&mut self, events: &str) {
        if let Err(error) = self.files.append(events) {
            self.warn(error);
        }
    }

    fn warn(&mut self, reason: impl Display) {
        if !std::mem::replace(&mut self.has_warned, true) {
            let file = self.files.path.display();
            tracing::warn!(%file, "the Chrome trace loses spans: {reason}");
        }
    }
}

impl Write for Writer {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.buffer.extend(bytes);
        self.write_first(self.buffer.iter().rposition(|byte| *byte == b'\n').unwrap_or(0));
        Ok(bytes.len())
    }

    /// The library flushes only between events.
    fn flush(&mut self) -> io::Result<()> {
        self.write_first(self.buffer.len());
        self.write_records();
        Ok(())
    }
}

/// Flushes the trace ten times a second, and when it is dropped. It never waits for the disk.
pub struct Flusher {
    _running: Sender<()>,
}

/// The layer that writes the spans in `targets` of the member with this `name` into `directory`.
pub fn open(
    directory: &Path,
    name: &str,
    max_bytes: u64,
    targets: Targets,
) -> io::Result<(impl Layer<Registry> + use<>, Flusher)> {
    fs::create_dir_all(directory)?;
    // This fails if the member may not write there.
    tempfile::tempfile_in(directory)?;
    let path = directory.join(format!("{}.json", name.replace('/', "_")));
    let head = Arc::new(OnceLock::new());
    let max_bytes_each = max_bytes / 2;
    let files = Files { path, file_header: head.clone(), max_bytes_each, current_file: None };

    let queued = Arc::new(AtomicI64::new(0));
    let counted = queued.clone();
    // Count the queued events here, because `tracing-chrome` calls this function exactly once for
    // each event that it queues.
    let name_of = move |it: &EventOrSpan<Registry>| {
        counted.fetch_add(1, Ordering::Relaxed);
        match it {
            EventOrSpan::Event(event) => event.metadata().name().to_owned(),
            EventOrSpan::Span(span) => span.name().to_owned(),
        }
    };
    let writer = Writer {
        files,
        buffer: Vec::new(),
        relabeller: Relabeller::default(),
        queued_events: queued.clone(),
        has_warned: false,
    };
    let (layer, guard) = ChromeLayerBuilder::new()
        .writer(writer)
        .trace_style(TraceStyle::Async)
        .name_fn(Box::new(name_of))
        .include_args(true)
        .include_locations(false)
        .build();
    head.get_or_init(|| events::file_header(name, unix_now()));
    let (running, stopped) = channel();
    std::thread::Builder::new().name("trace".into()).spawn(move || {
        while stopped.recv_timeout(FLUSH_INTERVAL) == Err(RecvTimeoutError::Timeout) {
            guard.flush();
        }
    })?;
    let has_room =
        dynamic_filter_fn(move |_, _| queued.load(Ordering::Relaxed) < MAX_QUEUED_EVENTS);
    Ok((layer.with_filter(targets.and(has_room)), Flusher { _running: running }))
}
