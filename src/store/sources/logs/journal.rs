//! The log events of one member, in a bounded amount of memory.

use std::mem::{Discriminant, discriminant};

use laconic_history::LogLevel;
use laconic_raft::Micros;
use rustc_hash::FxHashMap;

use super::entry::LogEvent;

pub const SECOND: Micros = Micros::from_seconds(1);
/// A process that stops writes its last lines within this time.
pub const SHUTDOWN_TIME: Micros = Micros::from_seconds(30);
/// Beyond this many different events in one interval, requests lose their keys and clients, and
/// unknown messages count as one.
const MAX_SUBJECTS: usize = 200;

/// The log lines of one interval that have the same meaning.
#[derive(Clone)]
pub struct Record {
    /// The time of the first line.
    pub first_at: Micros,
    /// The time of the last line.
    pub last_at: Micros,
    /// The length of the interval.
    pub interval: Micros,
    pub count: u64,
    pub entry: LogEvent,
    /// Whether the lines have the ID of the member that has written them.
    pub has_writer_id: bool,
}

impl Record {
    pub const fn new(last_at: Micros, entry: LogEvent, has_writer_id: bool) -> Record {
        Record { first_at: last_at, last_at, interval: SECOND, count: 1, entry, has_writer_id }
    }

    /// Adds an `earlier` record with the same key. Figures add up, and the later state stays.
    fn absorb(&mut self, earlier: Record) {
        self.first_at = self.first_at.min(earlier.first_at);
        self.count += earlier.count;
        self.has_writer_id &= earlier.has_writer_id;
        match (&mut self.entry, earlier.entry) {
            (LogEvent::SlowRequest(own), LogEvent::SlowRequest(other)) => {
                own.tally.add(&other.tally);
                own.longest_us = own.longest_us.max(other.longest_us);
            }
            (LogEvent::SlowSyncs(own), LogEvent::SlowSyncs(other)) => own.merge(&other),
            (
                LogEvent::LateHeartbeat { delay_us: own, .. },
                LogEvent::LateHeartbeat { delay_us: other, .. },
            ) => *own = other.max(*own),
            (LogEvent::FailedRequest(_, own), LogEvent::FailedRequest(_, other)) => {
                *own = other.max(*own)
            }
            (LogEvent::SlowStep(_, own), LogEvent::SlowStep(_, other)) => *own += other,
            _ => {}
        }
    }
}

/// The key by which events are merged: those with the same key can merge.
type Key = (Discriminant<LogEvent>, u64, String);

/// The merge key of `entry`. In an interval that `is_crowded`, the event loses its details.
fn key_of(entry: &mut LogEvent, is_crowded: bool) -> Key {
    let (number, text) = match &mut *entry {
        LogEvent::SlowRequest(request) => {
            if is_crowded {
                request.prefix.clear();
                request.client.iter_mut().for_each(String::clear);
            }
            let client = request.client.as_deref();
            let text = [request.operation.name(), &request.prefix, client.unwrap_or("")].join(" ");
            (client.is_some().into(), text)
        }
        LogEvent::FailedRequest(failures, _) => {
            if is_crowded {
                failures.who.clear();
            }
            (failures.kind as u64, failures.who.clone())
        }
        LogEvent::Message(it) if is_crowded => {
            (it.level as u64, it.row.map(|row| row.name.clone()).unwrap_or_default())
        }
        LogEvent::Message(it) => (it.peer.unwrap_or(it.level as u64), it.shape()),
        LogEvent::SlowStep(step, _) => (*step as u64, String::new()),
        LogEvent::AdminAction(act) => (*act as u64, String::new()),
        // Each election counts, also if the same member wins several.
        LogEvent::Leader { elected: Some((_, term)), .. } if !is_crowded => (*term, String::new()),
        other => (other.peer().filter(|_| !is_crowded).unwrap_or(0), String::new()),
    };
    (discriminant(entry), number, text)
}

/// Merges the `records`, which are in order, within each interval of this `width`.
fn merged(records: Vec<Record>, width: Micros) -> Vec<Record> {
    let mut kept = Vec::<Record>::new();
    let mut places = FxHashMap::default();
    for mut record in records.into_iter().rev() {
        if kept.last().is_some_and(|later| later.last_at.0 / width.0 != record.last_at.0 / width.0)
        {
            places.clear();
        }
        let mut key = key_of(&mut record.entry, false);
        if places.len() >= MAX_SUBJECTS && !places.contains_key(&key) {
            key = key_of(&mut record.entry, true);
        }

        let place = *places.entry(key).or_insert(kept.len());
        match kept.get_mut(place) {
            Some(later) => later.absorb(record),
            None => kept.push(Record { interval: width.max(record.interval), ..record }),
        }
    }
    kept.reverse();
    kept
}

/// The log events of one member in one stream.
#[derive(Default)]
pub struct Journal {
    pub id: Option<u64>,
    pub records: Vec<Record>,
}

impl Journal {
    /// The ID of the journal for the lines that any of several members may have written.
    pub const UNKNOWN_WRITER: u64 = u64::MAX;

    pub fn add(&mut self, record: Record) {
        // Keep only one uninformative line per second. That is enough to show that the member was
        // running.
        match (self.records.last_mut(), &record.entry) {
            (Some(last @ Record { entry: LogEvent::Other, .. }), LogEvent::Other)
                if last.last_at.0 / SECOND.0 == record.last_at.0 / SECOND.0 =>
            {
                last.last_at = record.last_at;
                last.has_writer_id |= record.has_writer_id;
                last.count += 1;
            }
            _ => self.records.push(record),
        }
    }

    /// Takes out an excerpt without IDs that has a failure, if another excerpt runs through the
    /// time of that failure. That one is of another member, and would seem to end the failure.
    pub fn take_failure_of_other_member(&mut self) -> Vec<Record> {
        let is_fatal =
            |it: &Record| matches!(&it.entry, LogEvent::Message(it) if it.level == LogLevel::Fatal);
        let excerpts = || self.records.chunk_by(|one, next| one.last_at <= next.last_at + SECOND);
        let runs_through = |excerpt: &[Record], at: Micros| {
            let is_start = |it: &Record| matches!(it.entry, LogEvent::Start { .. });
            excerpt[0].first_at + SECOND < at
                && at + SHUTDOWN_TIME < excerpt[excerpt.len() - 1].last_at
                && !excerpt.iter().any(|it| it.last_at >= at && (is_start(it) || is_fatal(it)))
        };

        let mut first = 0;
        for excerpt in excerpts() {
            let failure = excerpt.iter().rfind(|it| is_fatal(it));
            if failure.is_some_and(|it| excerpts().any(|other| runs_through(other, it.last_at)))
                && !excerpt.iter().any(|it| it.has_writer_id)
            {
                return self.records.drain(first..first + excerpt.len()).collect();
            }
            first += excerpt.len();
        }
        Vec::new()
    }

    /// Makes the times of all but the newest records coarser, until about a quarter of the records
    /// is left.
    pub fn downsample(&mut self) {
        self.records.sort_by_key(|record| record.last_at.0);
        let eighth = self.records.len() / 8;
        let newest = self.records.split_off(self.records.len() - eighth);

        let Some(Record { mut interval, .. }) = self.records.first().cloned() else { return };
        let end = self.records.last().map_or(interval, |last| last.last_at);
        while self.records.len() > eighth && interval <= end {
            self.records = merged(std::mem::take(&mut self.records), interval);
            interval = Micros(4 * interval.0);
        }
        self.records.extend(newest);
    }
}
