//! The lines of one origin: their times, and the members that have written them.

use laconic_doctor::messages::{MessageEffect, Row};
use laconic_history::{LogLevel, unix_now};
use laconic_raft::Micros;

use super::entry::LogEvent;
use super::journal::{Journal, Record, SECOND};
use super::members::Members;
use super::message::Message;
use super::naming::Origin;
use crate::configuration::Preamble;
use crate::lines::{DecodedLine, Line, Prefix};
use crate::registry::{Registry, parse_id};

/// How many lines after a panic are searched for the place where it has happened.
const TOP_FRAMES: u32 = 12;
/// Time zones differ by multiples of this.
const ZONE_STEP_US: i64 = 900_000_000;

/// The most complete form of timestamp that the lines so far have had.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
enum TimestampPrecision {
    #[default]
    None,
    WithoutYear,
    Full,
}

/// A sign that the following lines may belong to another member. The later variants are the surer
/// signs.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
enum Boundary {
    #[default]
    None,
    /// A start, or a pause between two lines.
    Break,
    /// The time has gone back.
    BackwardJump,
}

/// The lines of one origin.
#[derive(Default)]
pub struct Stream {
    pub origin: Origin,
    /// Whether the form of some line shows that etcd has written it.
    pub is_of_etcd: bool,
    /// Whether some line is known to be etcd's by more than etcd's name in its prefix.
    pub has_etcd_line: bool,
    /// Whether some line is a panic, or names one of etcd's faults.
    pub has_fault: bool,
    /// The journal of the last line, and those of other members. A paste can have several.
    current_journal: Journal,
    other_journals: Vec<Journal>,
    /// The index of the record of a start or of a jump in time, if no line has named its writer
    /// since.
    unattributed_record: Option<usize>,
    /// The surest sign since the last line that has named its writer.
    boundary: Boundary,
    /// Whether the lines of several members are interleaved, so that a line's position does not
    /// identify its writer.
    is_interleaved: bool,
    timestamp_precision: TimestampPrecision,
    last_line_at: Micros,
    /// How far etcd's own times are ahead of the journal's, which have no year and no zone.
    journal_offset_us: Option<i64>,
    stack_frames_left: u32,
    /// What the lines since the last start have said about the configuration.
    preamble: Preamble,
}

/// The ID of the member that has written `line`, if the line has it.
fn writer_of(line: &Line) -> Option<u64> {
    let of_raft = || {
        let (id, _) = line.message.trim_start_matches("raft.node: ").split_once(' ')?;
        parse_id(id).filter(|_| id.len() >= 12)
    };
    let of_error = || {
        let text = line.message.clone() + line.fields.text("error");
        parse_id(text.strip_suffix(" has already been bootstrapped")?.rsplit(' ').next()?)
    };
    let named = line.fields.id("local-member-id").or_else(of_raft);
    if line.level == LogLevel::Fatal { named.or_else(of_error) } else { named }
}

impl Stream {
    pub fn new(origin: Origin) -> Stream {
        Stream { origin, last_line_at: unix_now(), ..Stream::default() }
    }

    pub fn has_assumed_times(&self) -> bool {
        self.timestamp_precision < TimestampPrecision::Full
    }

    /// The time of the stream's last line, if any line has a time.
    pub fn end(&self) -> Option<Micros> {
        (self.timestamp_precision > TimestampPrecision::None).then_some(self.last_line_at)
    }

    /// Moves the stream's lines to the time `at`, if none of them has a time.
    pub fn assume_time(&mut self, at: Micros) {
        if self.timestamp_precision == TimestampPrecision::None {
            self.shift_timestamps(at.0 as i64 - self.last_line_at.0 as i64);
        }
    }

    pub fn records(&self) -> usize {
        let journals = self.other_journals.iter().chain([&self.current_journal]);
        journals.map(|journal| journal.records.len()).sum()
    }

    pub fn downsample(&mut self) {
        self.other_journals
            .iter_mut()
            .chain([&mut self.current_journal])
            .for_each(Journal::downsample);
        self.unattributed_record = None;
    }

    pub fn into_journals(self) -> impl Iterator<Item = Journal> {
        let mut journals = self.other_journals;
        journals.push(self.current_journal);

        let mut records = Vec::new();
        for journal in &mut journals {
            if self.is_interleaved {
                let unnamed = journal.records.extract_if(.., |it| !it.has_writer_id);
                records.extend(unnamed.filter(|record| !record.entry.needs_writer()));
            } else if self.origin.labels.is_empty() {
                records.extend(journal.take_failure_of_other_member());
            }
        }
        journals.push(Journal { id: Some(Journal::UNKNOWN_WRITER), records });
        journals.into_iter().filter(|journal| !journal.records.is_empty())
    }

    /// Moves the lines so far, because a later line has shown their real times.
    fn shift_timestamps(&mut self, shift_us: i64) {
        let journals = self.other_journals.iter_mut().chain([&mut self.current_journal]);
        let times = journals
            .flat_map(|it| &mut it.records)
            .flat_map(|it| [&mut it.first_at, &mut it.last_at]);
        for time in times.chain([&mut self.last_line_at]) {
            time.0 = time.0.saturating_add_signed(shift_us);
        }
    }

    /// The time of a line: its `own`, that of its `prefix`, or that of the line before it.
    fn time_of(&mut self, own: Option<Micros>, prefix: Prefix) -> Micros {
        let full = own.or_else(|| prefix.time());
        if self.journal_offset_us.is_none()
            && let Some((full, short)) = full.zip(prefix.time_without_year())
        {
            let steps =
                (full.0 as i64 - short.0 as i64 + ZONE_STEP_US / 2).div_euclid(ZONE_STEP_US);
            self.journal_offset_us = Some(steps * ZONE_STEP_US);
            if self.timestamp_precision == TimestampPrecision::WithoutYear {
                self.shift_timestamps(steps * ZONE_STEP_US);
            }
        }
        let offset_us = self.journal_offset_us.unwrap_or(0);
        let short = || Some(Micros(prefix.time_without_year()?.0.saturating_add_signed(offset_us)));
        let Some(at) = full.or_else(short) else { return self.last_line_at };

        self.assume_time(at);
        self.timestamp_precision = self.timestamp_precision.max(if full.is_some() {
            TimestampPrecision::Full
        } else {
            TimestampPrecision::WithoutYear
        });

        // A time in whole seconds must not put its line before the previous line.
        let is_rounded = at.0 % SECOND.0 == 0 && at + SECOND >= self.last_line_at;
        if is_rounded { at.max(self.last_line_at) } else { at }
    }

    /// Moves on to a line of the time `at`, and records whether another member's log may begin
    /// there.
    fn advance_to(&mut self, at: Micros, entry: &LogEvent) {
        let is_start = matches!(entry, LogEvent::Start { .. });
        let is_jump = at + SECOND < self.last_line_at;
        if is_start || is_jump {
            self.unattributed_record = Some(self.current_journal.records.len());
        }

        if is_jump {
            self.boundary = Boundary::BackwardJump;
        } else if is_start || at > self.last_line_at + SECOND {
            self.boundary = self.boundary.max(Boundary::Break);
        }
        self.last_line_at = at;
    }

    /// Makes the journal of the member with this `id` the current one.
    fn switch_to_member(&mut self, id: u64) {
        let unclaimed =
            self.unattributed_record.take().unwrap_or(self.current_journal.records.len());
        let boundary = std::mem::take(&mut self.boundary);
        if *self.current_journal.id.get_or_insert(id) == id
            || self.other_journals.len() >= Registry::MAX_MEMBERS
        {
            return;
        }

        let known = self.other_journals.iter().position(|journal| journal.id == Some(id));
        // Decide whether several members' lines are interleaved. A new ID after a break may just be
        // a replaced member, but an ID that was seen before needs a jump in time to explain it.
        let expected = if known.is_some() { Boundary::BackwardJump } else { Boundary::Break };
        self.is_interleaved |= boundary < expected;

        let mut next = known.map_or_default(|place| self.other_journals.swap_remove(place));
        next.id = Some(id);
        next.records.extend(self.current_journal.records.drain(unclaimed..));
        self.other_journals.push(std::mem::replace(&mut self.current_journal, next));
    }

    /// Gives the last panic the cause that a `frame` of its stack shows, unless it has a cause.
    fn add_frame(&mut self, frame: &str) {
        if self.stack_frames_left > 0
            && let Some(LogEvent::Message(panic)) =
                self.current_journal.records.last_mut().map(|it| &mut it.entry)
        {
            self.stack_frames_left -= 1;
            panic.row = panic.row.or_else(|| Row::find(frame, LogLevel::Fatal));
        }
    }

    /// Adds a line, and records in `members` what it says about the cluster.
    pub fn add(
        &mut self,
        DecodedLine { prefix, mut line, is_of_etcd }: DecodedLine,
        members: &mut Members,
    ) {
        if line.is_part_of_stack() {
            self.is_of_etcd |= self.has_fault && line.message.contains("/etcdmain");
            return self.add_frame(&line.message);
        }
        // Before etcd 3.5.15, this message does not say which port was called, so infer that from
        // the caller's address.
        if line.message == "rejected connection"
            && members.is_from_peer(&line, self.current_journal.id)
        {
            line.message = "rejected connection on peer endpoint".into();
        }

        let mut entry = LogEvent::of(&line);
        match &mut entry {
            LogEvent::Start { setup, .. } => {
                std::mem::take(&mut self.preamble).add_to(&mut setup.timers);
            }
            LogEvent::Other => self.preamble.read(&line),
            _ => {}
        }
        let message = entry.needs_message().then(|| Message::of(&line)).flatten();
        let row = message.as_ref().and_then(|message| message.row);
        if line.level == LogLevel::Unstated && !is_of_etcd {
            // A line in this form can come from any program, so it counts only if its message is
            // one that only etcd has.
            let is_telling = |row: &Row| {
                row.effect == MessageEffect::Stop
                    || (row.effect == MessageEffect::Leaderless && self.is_of_etcd)
            };
            if !row.is_some_and(is_telling)
                || prefix.program().is_some_and(|_| !line.message.contains("etcd"))
            {
                return;
            }
        }
        let is_known = !matches!(
            entry,
            LogEvent::Other
                | LogEvent::RedundantLine
                | LogEvent::FailedRequest(..)
                | LogEvent::Setting(_)
        );
        self.is_of_etcd |= is_of_etcd || is_known;
        self.has_etcd_line |= is_known || (is_of_etcd && line.level != LogLevel::Unstated);
        self.has_fault |= row.is_some()
            || line.level == LogLevel::Fatal
            || matches!(entry, LogEvent::FailedRequest(..));
        self.stack_frames_left = if line.level == LogLevel::Fatal { TOP_FRAMES } else { 0 };

        let at = self.time_of(line.at, prefix);
        self.advance_to(at, &entry);
        let writer = writer_of(&line);
        if let Some(id) = writer {
            self.switch_to_member(id);
        }

        members.learn(at, &line, &entry);
        if message.is_none() || !matches!(entry, LogEvent::Other) {
            self.current_journal.add(Record::new(at, entry, writer.is_some()));
        }
        if let Some(message) = message {
            members.ids.extend(message.peer);
            self.current_journal.add(Record::new(at, LogEvent::Message(message), writer.is_some()));
        }
    }
}
