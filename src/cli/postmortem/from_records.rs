//! The last failure of a kept run without black boxes, from its records: as much of each source as
//! a box would have kept, before the failure and after it.

use std::collections::{BTreeMap, VecDeque};
use std::path::Path;

use laconic_instruments::recorder::{BoxHeader, ReadBox, SLOTS, SeenLogs};
use laconic_raft::{Deposed, Event, Member, Micros};
use laconic_records::archive::{RunFiles, RunRecords};
use laconic_records::{Fact, Record, SIMULATOR};

use crate::cli::failure::Failure;

/// A member that is silent for this long before the end counts as failed. A live member answers
/// heartbeats more often.
const SILENCE: Micros = Micros::from_seconds(3);

/// The records of one source around the failure.
#[derive(Default)]
struct Around {
    before: VecDeque<Record>,
    after: Vec<Record>,
    /// Whether earlier ones were left out.
    is_cut: bool,
}

impl Around {
    fn add(&mut self, record: Record, failed_at: Micros) {
        if record.at > failed_at {
            if self.after.len() < SLOTS as usize {
                self.after.push(record);
            }
            return;
        }
        self.before.push_back(record);
        if self.before.len() > SLOTS as usize {
            self.before.pop_front();
            self.is_cut = true;
        }
    }

    fn records(self) -> Vec<Record> {
        self.before.into_iter().chain(self.after).collect()
    }
}

/// The last replica to fail, and the time. A simulator records kills. With `has_silence`, a member
/// that stays silent also counts, as does a leader that is silent until it is replaced.
fn last_failure(records: &mut RunRecords, has_silence: bool) -> Option<(Member, Micros)> {
    let mut killed = None;
    let mut heard = BTreeMap::new();
    let mut end = Micros(0);
    let mut deposed = None;
    for record in records {
        end = record.at;
        match record.fact {
            Fact::Killed { member, .. } => killed = Some((member, record.at)),
            Fact::State(Event::SteppedDown { reason: Deposed::Silent, .. }) => {
                deposed = Some((record.source, record.at));
            }
            Fact::Sent { .. } => {
                heard.insert(record.source, record.at);
            }
            _ => {}
        }
    }
    let silent = heard.into_iter().filter(|(_, at)| has_silence && end.since(*at) >= SILENCE);
    let silent = silent.min_by_key(|(_, at)| *at);
    killed.or_else(|| silent.into_iter().chain(deposed).max_by_key(|(_, at)| *at))
}

/// The input of a postmortem, recovered from records.
pub(super) struct Recovered {
    /// As if each replica had left a black box.
    pub boxes: Vec<(String, ReadBox)>,
    /// The simulator's records.
    pub simulator: Option<(u64, Vec<Record>)>,
    /// What could not be read, one line each.
    pub problems: Vec<String>,
}

/// Collects the records around the last failure of the run in `directory`.
pub(super) fn collect(directory: &Path, files: RunFiles) -> Result<Recovered, Failure> {
    let open = || RunRecords::open(directory).map_err(Failure::input);
    let is_captured = files.foreign && !files.real;
    let mut records = open()?;
    let Some((failed, failed_at)) = last_failure(&mut records, is_captured) else {
        let words = "no failure found: no replica was killed or fell silent";
        return Err(Failure::input_at(directory, words));
    };
    let problems = records.problems().to_vec();
    let mut recovered = Recovered { boxes: Vec::new(), simulator: None, problems };
    let mut logs = files.foreign.then(|| SeenLogs::new(files.replicas));
    let mut sources: BTreeMap<Member, Around> = BTreeMap::new();
    for record in open()? {
        let is_end =
            matches!(record.fact, Fact::State(Event::SteppedDown { reason: Deposed::Silent, .. }));
        if record.source == failed && (record.at > failed_at || is_end) {
            // A capture does not show what a failed member still received. Keep its state as it was
            // at the failure.
            continue;
        }
        let source = sources.entry(record.source).or_default();
        source.add(record, failed_at);
        if let Some(shown) = logs.as_mut().and_then(|logs| logs.shown_by(&record)) {
            source.add(shown, failed_at);
        }
    }
    for (source, around) in sources {
        if source == SIMULATOR {
            recovered.simulator = Some((0, around.records()));
            continue;
        }
        // Nothing is known of a program's state before its first message.
        let from_the_start = !around.is_cut && !files.foreign;
        let header = BoxHeader { source, replicas: files.replicas as u8, clock_start_us: 0 };
        let first_number = if from_the_start { 1 } else { 2 };
        let records = around.records();
        let read = ReadBox { header, first_number, records, torn: false, damaged_slots: 0 };
        recovered.boxes.push((source.to_string(), read));
    }
    Ok(recovered)
}
