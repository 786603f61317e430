//! The leaders' batches, on two rows: while they fill, and while they wait for their commit.

use std::collections::{BTreeMap, VecDeque};
use std::io::Write;

use laconic_raft::{Event, Index, Member, Micros};
use laconic_records::{Fact, Record};
use serde_json::json;

use super::chrome::{ChromeFile, Slice};
use super::periods::{Period, join};
use super::rows::{Part, Row};

/// The entries that leave together.
#[derive(Clone, Copy, Debug)]
struct Batch {
    first: Index,
    last: Index,
}

/// What a leader has not committed yet, the oldest first.
#[derive(Debug, Default)]
struct Pending {
    /// When entries were appended that no batch has carried, and the last index of each addition.
    unsent: VecDeque<(Micros, Index)>,
    /// When each batch was sent.
    sent: VecDeque<(Micros, Batch)>,
}

/// The batches of all leaders.
#[derive(Debug)]
pub(super) struct Batches {
    filling_row: Row,
    committing_row: Row,
    leaders: BTreeMap<Member, Pending>,
    filling: Vec<Period<Batch>>,
    committing: Vec<Period<Batch>>,
}

impl Batches {
    pub fn begin<W: Write>(chrome: &mut ChromeFile<W>) -> Batches {
        Batches {
            filling_row: chrome.new_row(Part::Overview, "batches filling"),
            committing_row: chrome.new_row(Part::Overview, "batches committing"),
            leaders: BTreeMap::new(),
            filling: Vec::new(),
            committing: Vec::new(),
        }
    }

    pub fn on_record(&mut self, &Record { at, source, fact }: &Record) {
        match fact {
            Fact::State(Event::BecameLeader { .. }) => {
                self.leaders.insert(source, Pending::default());
            }
            Fact::State(Event::SteppedDown { .. }) | Fact::Began { .. } => {
                self.leaders.remove(&source);
            }
            Fact::State(event) => self.on_event(at, source, event),
            _ => {}
        }
    }

    fn on_event(&mut self, at: Micros, source: Member, event: Event) {
        let Some(Pending { unsent, sent }) = self.leaders.get_mut(&source) else {
            return;
        };
        match event {
            Event::Appended { last, .. } => unsent.push_back((at, last)),
            Event::BatchSent { first, last } => {
                let batch = Batch { first, last };
                // The entry that opens a term may have left with a heartbeat.
                if let Some(&(since, _)) = unsent.iter().find(|(_, index)| *index >= first) {
                    self.filling.push(Period::new(since, at, batch));
                }
                unsent.drain(..unsent.partition_point(|(_, index)| *index <= last));
                sent.push_back((at, batch));
            }
            Event::Committed { through } => {
                let committed = sent.partition_point(|(_, batch)| batch.last <= through);
                for (since, batch) in sent.drain(..committed) {
                    self.committing.push(Period::new(since, at, batch));
                }
            }
            _ => {}
        }
    }

    pub fn finish<W: Write>(self, chrome: &mut ChromeFile<W>) {
        let rows = [(self.filling_row, self.filling), (self.committing_row, self.committing)];
        for (row, periods) in rows {
            for Period { time, item: batches } in join(periods) {
                chrome.period(row, time, &slice_of(&batches));
            }
        }
    }
}

/// The slice of `batches` that overlap. There is at least one.
fn slice_of(batches: &[Batch]) -> Slice {
    let entries: u64 = batches.iter().map(|it| (it.last + 1).saturating_sub(it.first)).sum();
    let name = match (entries, batches.len()) {
        (1, _) => "1 entry".to_owned(),
        (_, 1) => format!("{entries} entries"),
        (_, count) => format!("{entries} entries in {count} batches"),
    };
    let first = batches[0].first;
    let last = batches[batches.len() - 1].last;
    let details = json!({"batches": batches.len(), "first": first, "last": last});
    Slice { details, ..Slice::new("batch", name) }
}
