//! What only a look at a member's whole log shows, because later lines explain earlier ones.

use std::collections::{BTreeMap, BTreeSet};

use laconic_history::{LogLevel, Period};
use laconic_raft::Micros;

use super::entry::Entry;
use super::journal::{Record, SECOND};

const PREAMBLE: Micros = Micros::from_seconds(2);
/// A new member may take this long to start.
const TIME_TO_JOIN: Micros = Micros::from_seconds(180);
/// A leader is elected within this time after that.
const ELECTION: Micros = Micros::from_seconds(10);
/// A member without a leader or a peer complains within this time.
const MIN_CALM: Micros = Micros::from_seconds(10);
/// Fewer lines may have been picked out of a log.
const MIN_LINES: u64 = 10;

/// What a log shows of its member's health, if it shows no fault.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Proof {
    TooShort,
    /// It ends during a start or an election.
    Waiting,
    Serving,
}

impl Proof {
    pub fn of(records: &[Record]) -> Proof {
        let has = |fits: fn(&Entry) -> bool| records.iter().any(|record| fits(&record.entry));
        let is_long = matches!(records, [first, .., last] if first.first + MIN_CALM <= last.at);
        let is_whole = records.iter().map(|record| record.count).sum::<u64>() >= MIN_LINES;
        let has_worked = has(|entry| matches!(entry, Entry::Compacted(_) | Entry::Healthy));

        let is_proven =
            has(|it| matches!(it, Entry::Ready)) || (is_long && (is_whole || has_worked));
        if is_proven { Proof::Serving } else { Proof::TooShort }
    }
}

/// The times in which new members were on their way.
#[derive(Default)]
pub struct Joins {
    /// From the addition of each peer to its first answer.
    peers: BTreeMap<u64, Period>,
    /// The starts of this member with an empty folder.
    first_starts: BTreeSet<Micros>,
}

impl Joins {
    pub fn of(records: &[Record]) -> Joins {
        let mut joins = Joins::default();
        let (mut added, mut answered) = (BTreeMap::new(), BTreeSet::new());
        let mut last_start = None;
        let mut is_restarting = false;
        for Record { at, entry, .. } in records {
            match *entry {
                Entry::Start { .. } => (last_start, is_restarting) = (Some(*at), true),
                Entry::Founded => {
                    joins.first_starts.extend(last_start);
                    is_restarting = false;
                }
                Entry::Ready => is_restarting = false,
                // A member that restarts lists its old peers again.
                Entry::Added(id) if !is_restarting => drop(added.insert(id, *at)),
                Entry::PeerUp(id) => {
                    let is_first = answered.insert(id);
                    let since = added.get(&id).filter(|it| is_first && **it + TIME_TO_JOIN > *at);
                    joins.peers.extend(since.map(|since| (id, Period::new(*since, *at))));
                }
                _ => {}
            }
        }
        joins
    }

    pub fn is_first_start(&self, at: Micros) -> bool {
        self.first_starts.contains(&at)
    }

    pub fn is_joining(&self, id: u64, at: Micros) -> bool {
        self.peers.get(&id).is_some_and(|period| at <= period.until)
    }

    /// Whether the cluster waits for a new member `at` that time, or has just done so.
    pub fn is_forming(&self, at: Micros) -> bool {
        self.peers.values().any(|period| (period.from..period.until + ELECTION).contains(&at))
    }
}

/// Takes the lines in which a process reports its flags from the end of `records`, because they
/// would make the process before it look alive. Returns their warnings, moved to its `start`.
fn take_preamble(records: &mut Vec<Record>, start: Micros) -> Vec<Record> {
    let is_plain = |record: &Record| matches!(record.entry, Entry::Other);
    if records.len() < MIN_LINES as usize && records.iter().all(is_plain) {
        records.clear();
    }

    let is_warning =
        |it: &Record| matches!(&it.entry, Entry::Said(it) if it.level < LogLevel::Fatal);
    let is_preamble =
        |it: &&Record| (is_plain(it) || is_warning(it)) && it.first + PREAMBLE >= start;
    let length = records.iter().rev().take_while(is_preamble).count();
    let warnings = records.drain(records.len() - length..).filter(is_warning);
    warnings.map(|warning| Record { first: start, at: start, ..warning }).collect()
}

/// `records` without the preambles of starts. Of the fatal lines of one ending, the best stays.
pub fn without_noise(records: Vec<Record>) -> Vec<Record> {
    let mut kept = Vec::<Record>::with_capacity(records.len());
    let mut ending = None::<usize>;
    for record in records {
        match &record.entry {
            Entry::Start { .. } => {
                let warnings = take_preamble(&mut kept, record.at);
                kept.push(record);
                kept.extend(warnings);
                ending = None;
                continue;
            }
            Entry::Said(message) if message.level == LogLevel::Fatal => {
                let earlier =
                    ending.map(|it| &mut kept[it]).filter(|it| it.at + SECOND >= record.at);
                if let Some(Record { entry: Entry::Said(first), .. }) = earlier {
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
