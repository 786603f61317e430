//! Writes the trace file: events of the Chrome trace format, one on each line, slices on tracks,
//! and the tracks where lost messages end.

use std::collections::BTreeMap;
use std::io::{self, Write};
use std::ops::Range;

use laconic_raft::Micros;
use laconic_records::Fate;
use serde::Serialize;
use serde_json::{Value, json};

use super::arrows::Arrows;
use super::nanos::Nanos;
use super::rows::{HEADING, Part, Row, Rows, label};

/// Largest width of a slice whose end is not recorded, in nanoseconds.
const WIDEST_NS: u64 = 10_000;
/// The maximum number of slices in the same microsecond. Further ones move into the next.
const MAX_IN_ONE: usize = 250;

/// One end of an arrow, in a slice.
#[derive(Clone, Debug)]
pub(super) struct Tip {
    /// The arrow.
    pub arrow: Arrow,
    /// Whether the arrow starts in this slice.
    pub starts: bool,
}

/// An arrow. Category, name and ID are the same at both ends.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Arrow {
    id: u64,
    /// The kind of arrow.
    pub category: &'static str,
    /// What the arrow stands for.
    pub name: String,
}

/// A slice to be drawn, with the arrows that start and end in it.
#[derive(Clone, Debug)]
pub(super) struct Slice {
    /// The kind of slice: `handling`, `sync`, `request`, `role`, `flight` and so on.
    pub category: &'static str,
    /// The slice's name.
    pub name: String,
    /// The details that viewers show when it is selected.
    pub details: Value,
    /// The ends of arrows in it.
    pub tips: Vec<Tip>,
}

impl Slice {
    /// A slice without details or arrows.
    pub fn new(category: &'static str, name: String) -> Slice {
        Slice { category, name, details: json!({}), tips: Vec::new() }
    }
}

/// The ways in which an arrow does not reach a receiver.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum LostArrow {
    /// A message between replicas, by its fate.
    Message(Fate),
    /// A message that was received no later than it was sent, by clocks that disagree.
    AgainstTheClock,
    /// A message without a receipt, in a run that has no simulator to say why.
    Unexplained,
    Request,
    Answer,
    Waiting,
}

impl LostArrow {
    const fn name(self) -> &'static str {
        match self {
            LostArrow::Message(fate) => match fate {
                Fate::Dropped => "lost: dropped",
                Fate::CutOff => "lost: cut off by a partition",
                Fate::Dead => "lost: sent to a dead replica",
                Fate::Blocked => "lost: refused by a full socket",
                Fate::UnreadByReceiver => "lost: forwarded, not received",
                Fate::UnreadBySimulator | Fate::LostInSocket => "lost: never read by the simulator",
                Fate::Delivered | Fate::Stale | Fate::Duplicate | Fate::Implausible => "received",
            },
            LostArrow::AgainstTheClock => "arrived before it was sent (clock skew)",
            LostArrow::Unexplained => "no receipt recorded",
            LostArrow::Request => "lost: requests never received",
            LostArrow::Answer => "lost: answers never received",
            LostArrow::Waiting => "lost: never completed",
        }
    }
}

/// Slices of one row whose widths are known only when the next comes.
#[derive(Debug)]
pub(super) struct Track {
    row: Row,
    at: Micros,
    pending: Vec<Slice>,
}

impl Track {
    pub fn new(row: Row) -> Track {
        Track { row, at: Micros(0), pending: Vec::new() }
    }

    /// Adds a slice that begins at `at`. Times never decrease.
    pub fn add<W: Write>(&mut self, at: Micros, slice: Slice, chrome: &mut ChromeFile<W>) {
        // Perfetto reads a time with a fraction as a float. For a Unix time that is so coarse that
        // the slices of one microsecond would overlap.
        let most = if chrome.origin_ns == 0 { MAX_IN_ONE } else { 1 };
        let full = self.pending.len() == most;
        let at = at.max(self.at + Micros(u64::from(full)));
        if at > self.at {
            self.lay_out(Some(at), chrome);
        }
        self.at = at;
        self.pending.push(slice);
    }

    /// The slices that are not drawn yet: those of the latest moment.
    pub fn pending(&mut self) -> &mut [Slice] {
        &mut self.pending
    }

    /// Draws the pending slices, up to `next`.
    pub fn lay_out<W: Write>(&mut self, next: Option<Micros>, chrome: &mut ChromeFile<W>) {
        let pending = std::mem::take(&mut self.pending);
        let Some(last) = pending.len().checked_sub(1) else {
            return;
        };
        let share = 1_000 / pending.len() as u64;
        let start = self.at.0 * 1_000;
        let room = next.map_or(WIDEST_NS, |next| next.since(self.at).0.saturating_mul(1_000));
        for (order, slice) in (0u64..).zip(pending) {
            let begin = start + order * share;
            let end =
                if order as usize == last { start + room.min(WIDEST_NS) } else { begin + share };
            // Slightly narrower, so that no rounding makes slices overlap.
            let width = (end - begin) * 3 / 4;
            chrome.slice(self.row, SliceTime { begin, width }, &slice);
        }
    }
}

/// A span of time, in nanoseconds.
#[derive(Clone, Copy, Debug)]
pub(super) struct SliceTime {
    pub begin: u64,
    pub width: u64,
}

/// A part of the run, both ends included. What is outside is not drawn.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Window {
    from_ns: u64,
    to_ns: u64,
}

impl Window {
    /// The whole run.
    pub const ALL: Window = Window { from_ns: 0, to_ns: u64::MAX };

    /// The part between two moments.
    pub const fn new(from: Micros, to: Micros) -> Window {
        Window { from_ns: from.0.saturating_mul(1_000), to_ns: to.0.saturating_mul(1_000) }
    }

    fn has(self, at_ns: u64) -> bool {
        (self.from_ns..=self.to_ns).contains(&at_ns)
    }

    /// The part of `span` within the window; `None` if there is none. A span that begins in the
    /// window may end a little later, so that arrows have room.
    fn cut(self, span: SliceTime) -> Option<SliceTime> {
        let begin = span.begin.max(self.from_ns);
        let end = (span.begin + span.width).min(self.to_ns.saturating_add(WIDEST_NS));
        let within = begin < end && begin <= self.to_ns;
        within.then(|| SliceTime { begin, width: end - begin })
    }
}

/// An event of the format. Fields that are `None` are left out.
#[derive(Default, Serialize)]
struct ChromeEvent<'a> {
    ph: &'a str,
    name: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    cat: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    ts: Option<Nanos>,
    #[serde(skip_serializing_if = "Option::is_none")]
    dur: Option<Nanos>,
    pid: u32,
    tid: u32,
    #[serde(skip_serializing_if = "Option::is_none")]
    id: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    bp: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    s: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    args: Option<&'a Value>,
}

/// The trace file, and the state that everything drawn shares.
#[derive(Debug)]
pub(super) struct ChromeFile<W: Write> {
    out: W,
    failed: Option<io::Error>,
    begun: bool,
    arrows: u64,
    rows: Rows,
    moments: Option<Row>,
    lost: BTreeMap<LostArrow, Track>,
    window: Window,
    /// What is added to every time.
    origin_ns: u64,
    /// In a window: ends of arrows whose other end is not known yet.
    half_arrows: BTreeMap<u64, (Row, u64, Tip)>,
    /// Arrows that end after the window.
    beyond: Vec<Arrow>,
    /// The values of counters before the window.
    counted_before: BTreeMap<String, (String, u64)>,
}

impl<W: Write> ChromeFile<W> {
    /// Begins the file, with its `title`. It shows the run's time 0 as `origin`.
    pub fn begin(out: W, title: &str, window: Window, origin: Micros) -> ChromeFile<W> {
        let mut chrome = ChromeFile {
            out,
            failed: None,
            begun: false,
            arrows: 0,
            rows: Rows::new(),
            moments: None,
            lost: BTreeMap::new(),
            window,
            origin_ns: origin.0.saturating_mul(1_000),
            half_arrows: BTreeMap::new(),
            beyond: Vec::new(),
            counted_before: BTreeMap::new(),
        };
        chrome.write(|out| out.write_all(b"{\"displayTimeUnit\":\"ns\",\"traceEvents\":[\n"));
        chrome.describe(Row(0), "process_name", &json!({"name": label(title)}));
        chrome
    }

    /// Writes unless an earlier write failed. The first failure is reported at the end.
    fn write(&mut self, write: impl FnOnce(&mut W) -> io::Result<()>) {
        if self.failed.is_none() {
            self.failed = write(&mut self.out).err();
        }
    }

    fn event(&mut self, event: &ChromeEvent<'_>) {
        let separator: &[u8] = if std::mem::replace(&mut self.begun, true) { b",\n" } else { b"" };
        self.write(|out| {
            out.write_all(separator)?;
            serde_json::to_writer(out, event).map_err(io::Error::from)
        });
    }

    fn describe(&mut self, Row(tid): Row, name: &str, args: &Value) {
        self.event(&ChromeEvent {
            ph: "M",
            name,
            pid: HEADING,
            tid,
            args: Some(args),
            ..ChromeEvent::default()
        });
    }

    /// A new row, below the others of its `part`.
    pub fn new_row(&mut self, part: Part, name: &str) -> Row {
        let row = self.reserve_row(part);
        self.name_row(row, name);
        row
    }

    /// A new row that must get its name before its first slice.
    pub fn reserve_row(&mut self, part: Part) -> Row {
        self.rows.add(part)
    }

    pub fn name_row(&mut self, row: Row, name: &str) {
        self.describe(row, "thread_name", &json!({"name": label(name)}));
        self.describe(row, "thread_sort_index", &json!({"sort_index": row.0}));
    }

    /// A new arrow.
    pub fn new_arrow(&mut self, category: &'static str, name: impl Into<String>) -> Arrow {
        self.arrows += 1;
        Arrow { id: self.arrows, category, name: name.into() }
    }

    /// Draws a slice without arrows that lasted for `time`, unless that is empty.
    pub fn period(&mut self, row: Row, time: Range<Micros>, slice: &Slice) {
        let width = time.end.since(time.start).0 * 1_000;
        self.slice(row, SliceTime { begin: time.start.0 * 1_000, width }, slice);
    }

    /// Draws a slice of known width, and its ends of arrows at its beginning.
    pub fn slice(&mut self, row: Row, span: SliceTime, slice: &Slice) {
        let Some(shown) = self.window.cut(span) else {
            return slice.tips.iter().for_each(|tip| self.tip(row, span.begin, tip));
        };
        self.event(&ChromeEvent {
            ph: "X",
            name: &slice.name,
            cat: Some(slice.category),
            ts: Some(Nanos(self.origin_ns + shown.begin)),
            dur: Some(Nanos(shown.width)),
            pid: HEADING,
            tid: row.0,
            args: Some(&slice.details),
            ..ChromeEvent::default()
        });
        slice.tips.iter().for_each(|tip| self.tip(row, span.begin, tip));
    }

    /// Draws one end of an arrow, at the beginning of its slice. In a window only arrows that start
    /// in it are drawn, so the first end waits until the second is known.
    fn tip(&mut self, row: Row, at_ns: u64, tip: &Tip) {
        if self.window == Window::ALL {
            return self.draw_tip(row, at_ns, tip);
        }
        let one = (row, at_ns, tip.clone());
        let Some(other) = self.half_arrows.remove(&tip.arrow.id) else {
            self.half_arrows.insert(tip.arrow.id, one);
            return;
        };
        let (start, end) = if tip.starts { (one, other) } else { (other, one) };
        if !self.window.has(start.1) {
            return;
        }
        self.draw_tip(start.0, start.1, &start.2);
        if self.window.has(end.1) {
            self.draw_tip(end.0, end.1, &end.2);
        } else {
            self.beyond.push(end.2.arrow);
        }
    }

    /// Ends arrows that end after the window, on a track that says so.
    fn end_beyond(&mut self) {
        let arrows = std::mem::take(&mut self.beyond);
        if arrows.is_empty() {
            return;
        }
        let row = self.new_row(Part::Details, "ends after the window");
        let begin = self.window.to_ns.saturating_add(WIDEST_NS);
        self.event(&ChromeEvent {
            ph: "X",
            name: "ends after the window",
            cat: Some("window"),
            ts: Some(Nanos(self.origin_ns + begin)),
            dur: Some(Nanos(WIDEST_NS)),
            pid: HEADING,
            tid: row.0,
            ..ChromeEvent::default()
        });
        for arrow in arrows {
            self.draw_tip(row, begin, &Tip { arrow, starts: false });
        }
    }

    fn draw_tip(&mut self, row: Row, at_ns: u64, tip: &Tip) {
        self.event(&ChromeEvent {
            ph: if tip.starts { "s" } else { "f" },
            name: &tip.arrow.name,
            cat: Some(tip.arrow.category),
            ts: Some(Nanos(self.origin_ns + at_ns)),
            pid: HEADING,
            tid: row.0,
            id: Some(format!("0x{:x}", tip.arrow.id)),
            bp: (!tip.starts).then_some("e"),
            ..ChromeEvent::default()
        });
    }

    /// Marks a moment of the run.
    pub fn moment(&mut self, at: Micros, name: &str) {
        if !self.window.has(at.0 * 1_000) {
            return;
        }
        let moments = self.moments;
        let row = moments.unwrap_or_else(|| self.new_row(Part::Details, "moments"));
        self.moments = Some(row);
        self.instant(at, row, "moment", name, None);
    }

    /// Marks a moment on a row: a category and a name, and the details that viewers show.
    pub fn instant(
        &mut self,
        at: Micros,
        row: Row,
        category: &'static str,
        name: &str,
        details: Option<&Value>,
    ) {
        if !self.window.has(at.0 * 1_000) {
            return;
        }
        self.event(&ChromeEvent {
            ph: "i",
            name,
            cat: Some(category),
            ts: Some(Nanos(self.origin_ns + at.0 * 1_000)),
            pid: HEADING,
            tid: row.0,
            s: Some("t"),
            args: details,
            ..ChromeEvent::default()
        });
    }

    /// Draws a counter's new value. In a window the counter begins with the value that it had
    /// before. Viewers show the unit after the name.
    pub fn counter(&mut self, at: Micros, name: &str, unit: &str, value: u64) {
        let at_ns = at.0 * 1_000;
        if at_ns < self.window.from_ns {
            self.counted_before.insert(name.to_owned(), (unit.to_owned(), value));
            return;
        }
        if !self.counted_before.is_empty()
            && let Some((_, before)) = self.counted_before.remove(name)
        {
            self.draw_counter(self.window.from_ns, name, unit, before);
        }
        if self.window.has(at_ns) {
            self.draw_counter(at_ns, name, unit, value);
        }
    }

    fn draw_counter(&mut self, at_ns: u64, name: &str, unit: &str, value: u64) {
        self.event(&ChromeEvent {
            ph: "C",
            name,
            cat: Some("counter"),
            ts: Some(Nanos(self.origin_ns + at_ns)),
            pid: HEADING,
            args: Some(&json!({unit: value})),
            ..ChromeEvent::default()
        });
    }

    /// Ends an arrow that began at `since` where it was lost, at time `at`.
    pub fn lose(&mut self, loss: LostArrow, since: Micros, at: Micros, arrow: Arrow) {
        let track = self.lost.remove(&loss);
        let mut track =
            track.unwrap_or_else(|| Track::new(self.new_row(Part::Details, loss.name())));
        let name = arrow.name.clone();
        let tips = vec![Tip { arrow, starts: false }];
        let slice = Slice { category: "lost", name, details: json!({}), tips };
        track.add(at.max(since + Micros(1)), slice, self);
        self.lost.insert(loss, track);
    }

    /// Completes the file.
    ///
    /// # Errors
    /// The first write that failed.
    pub fn finish(mut self, arrows: &Arrows) -> io::Result<()> {
        for (_, mut track) in std::mem::take(&mut self.lost) {
            track.lay_out(None, &mut self);
        }
        for (name, (unit, value)) in std::mem::take(&mut self.counted_before) {
            self.draw_counter(self.window.from_ns, &name, &unit, value);
        }
        self.end_beyond();
        let summary = json!({"laconic_version": env!("CARGO_PKG_VERSION"), "messages": arrows});
        self.write(|out| writeln!(out, "\n],\"otherData\":{summary}}}"));
        self.write(Write::flush);
        self.failed.map_or(Ok(()), Err)
    }
}
