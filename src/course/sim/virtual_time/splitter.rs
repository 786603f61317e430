//! Where the records of a virtual run go.

use laconic_raft::Event;
use laconic_records::{Fact, Record, Sink};

use super::node::true_time;
use super::observer::Observer;
use crate::fold::RunFold;
use crate::recorder::Recorder;

/// Passes each record on to the fold, the recorder and the observer. It also keeps the events of
/// the current step for the invariants.
pub(super) struct RecordSplitter<'a> {
    pub fold: RunFold,
    pub recorder: Recorder,
    pub events: Vec<Event>,
    pub observer: &'a mut dyn Observer,
    /// By how much each replica's clock is too fast, in parts per million.
    pub drifts: &'a [i32],
}

impl Sink for RecordSplitter<'_> {
    fn record(&mut self, record: &Record) {
        if let Fact::State(event) = record.fact {
            self.events.push(event);
        }
        self.fold.record(record);
        // Convert to true time, so that records of different replicas can be ordered.
        let drift = self.drifts.get(record.source.rank()).copied().unwrap_or(0);
        let told = Record { at: true_time(record.at, drift.into()), ..*record };
        self.recorder.record(&told);
        self.observer.record(&told);
    }
}
