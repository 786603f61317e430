//! The facts that need a look at a member's whole log, because later lines explain earlier ones.

use laconic_doctor::Kind;
use laconic_history::LogLevel;
use laconic_raft::Micros;

use super::entry::LogEvent;
use super::journal::{Record, SECOND};

const PREAMBLE: Micros = Micros::from_seconds(2);
/// A clock that is merely corrected goes back by less than this.
const MIN_CLOCK_STEP: Micros = Micros::from_seconds(10);
/// A member without a leader or a peer logs a complaint within this time.
const MIN_QUIET_TIME: Micros = Micros::from_seconds(10);
/// A log with fewer lines may be a hand-picked excerpt.
const MIN_LINES: u64 = 10;

/// What a log shows of its member's health, if it shows no fault.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum HealthEvidence {
    TooShort,
    /// The log ends during a start or an election.
    Waiting,
    Serving,
}

impl HealthEvidence {
    pub fn of(records: &[Record]) -> HealthEvidence {
        let has = |fits: fn(&LogEvent) -> bool| records.iter().any(|record| fits(&record.entry));
        let is_long =
            matches!(records, [first, .., last] if first.first_at + MIN_QUIET_TIME <= last.last_at);
        let is_whole = records.iter().map(|record| record.count).sum::<u64>() >= MIN_LINES;
        let has_worked = has(|entry| matches!(entry, LogEvent::Compacted(_) | LogEvent::Healthy));

        let is_proven =
            has(|it| matches!(it, LogEvent::Ready)) || (is_long && (is_whole || has_worked));
        if is_proven { HealthEvidence::Serving } else { HealthEvidence::TooShort }
    }
}

/// The leader at the start of a log that begins in the middle of a member's life. `own` is that
/// member's ID.
pub fn first_leader(records: &[Record], own: u64) -> Option<u64> {
    let mut signs = records.iter().filter_map(|record| match record.entry {
        LogEvent::Leader { former, .. } => Some(former),
        LogEvent::LateHeartbeat { .. } => Some(Some(own)),
        LogEvent::Start { .. } | LogEvent::MayHaveLeader => Some(None),
        _ => None,
    });
    signs.next().flatten()
}

/// Keeps `records` in the order of their file, if their member's clock was set back. Sorted by
/// their times, the faults of that clock would come first, and seem to be over.
pub fn correct_clock_step(records: &mut Vec<Record>) {
    let is_step =
        |place: &usize| records[*place].last_at + MIN_CLOCK_STEP < records[place - 1].last_at;
    let [step] = Vec::from_iter((1..records.len()).filter(is_step))[..] else { return };
    let stepped_at = records[step - 1].last_at;
    let size = stepped_at.since(records[step].first_at);
    let length = records[step..].iter().take_while(|record| record.last_at < stepped_at).count();
    let is_corrected = step + length < records.len();
    let behind = &mut records[step..step + length];

    // Require a logged clock fault. Time also jumps back in rotated log files that were joined in
    // the wrong order.
    let is_fault =
        |it: &Record| matches!(&it.entry, LogEvent::Message(it) if it.is_about(Kind::ClockSkew));
    let Some(fault) = behind.iter().rposition(is_fault) else { return };
    for record in behind.iter_mut() {
        record.first_at += size;
        record.last_at += size;
    }

    // If the log never shows the clock being corrected, extend the fault to the log's end. The
    // clock stays wrong even if no further certificate is rejected.
    if !is_corrected {
        let (fault, end) = (behind[fault].clone(), behind[length - 1].last_at);
        records.push(Record { first_at: fault.last_at, last_at: end, count: 0, ..fault });
    }
}

/// Removes from the end of `records` the lines in which a starting process reports its flags,
/// because they would make the previous process look alive. Returns their warnings, moved to the
/// new process's `start`.
fn take_preamble(records: &mut Vec<Record>, start: Micros) -> Vec<Record> {
    let is_plain = |record: &Record| matches!(record.entry, LogEvent::Other);
    if records.len() < MIN_LINES as usize && records.iter().all(is_plain) {
        records.clear();
    }

    let is_warning =
        |it: &Record| matches!(&it.entry, LogEvent::Message(it) if it.level < LogLevel::Fatal);
    let is_preamble =
        |it: &&Record| (is_plain(it) || is_warning(it)) && it.first_at + PREAMBLE >= start;
    let length = records.iter().rev().take_while(is_preamble).count();
    let warnings = records.drain(records.len() - length..).filter(is_warning);
    warnings.map(|warning| Record { first_at: start, last_at: start, ..warning }).collect()
}

/// `records` without the lines that precede each start. Of the fatal lines of one exit, only the
/// most informative stays.
pub fn without_preambles(records: Vec<Record>) -> Vec<Record> {
    let mut kept = Vec::<Record>::with_capacity(records.len());
    let mut ending = None::<usize>;
    for record in records {
        match &record.entry {
            LogEvent::Start { .. } => {
                let warnings = take_preamble(&mut kept, record.last_at);
                kept.push(record);
                kept.extend(warnings);
                ending = None;
                continue;
            }
            LogEvent::Message(message) if message.level == LogLevel::Fatal => {
                let earlier = ending
                    .map(|it| &mut kept[it])
                    .filter(|it| it.last_at + SECOND >= record.last_at);
                if let Some(Record { entry: LogEvent::Message(first), .. }) = earlier {
                    if first.row.is_none() && message.row.is_some() {
                        first.clone_from(message);
                    }
                    continue;
                }
                ending = Some(kept.len());
            }
            _ => {}
        }
        kept.push(record);
    }
    kept
}
