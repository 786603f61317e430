//! The requests of a store's clients, counted where they are answered. Records cannot tell: a call
//! may be refused before it needs consensus, or fail although its entry was committed.

use std::time::Duration;

use laconic_records::{AnswerKind, OperationKind};
use metrics::Counter;

use super::exporter::Exporter;
use super::family::{CLIENT_REQUESTS, REQUEST_DURATION};
use super::histogram::SharedHistogram;

/// The values of the two labels, in the order of their enums.
pub(super) const OPERATIONS: [&str; 2] = ["get", "put"];
pub(super) const OUTCOMES: [AnswerKind; 3] =
    [AnswerKind::Ok, AnswerKind::Fail, AnswerKind::Redirect];

/// The numbers and durations of a member's answers. Any thread may add to them.
pub struct Calls {
    exporter: Exporter,
    answered: [[(Counter, SharedHistogram); OUTCOMES.len()]; OPERATIONS.len()],
}

impl Calls {
    /// The series in a member's `exporter`.
    pub fn new(exporter: Exporter) -> Calls {
        let series = |operation| {
            OUTCOMES.map(|outcome| {
                let labels = [operation, outcome.name()];
                let duration = exporter.shared_histogram(&REQUEST_DURATION, &labels);
                (exporter.counter(&CLIENT_REQUESTS, &labels), duration)
            })
        };
        Calls { answered: OPERATIONS.map(series), exporter }
    }

    /// Counts an answer. A call that waits on purpose, as for a lock, has no duration.
    pub fn count(&self, operation: OperationKind, outcome: AnswerKind, took: Option<Duration>) {
        let (count, duration) = &self.answered[operation as usize][outcome as usize];
        count.increment(1);
        if let Some(took) = took {
            duration.observe(took);
        }
    }

    /// The durations at these indexes of operation and outcome.
    pub(super) fn durations(&self, [operation, outcome]: [usize; 2]) -> &SharedHistogram {
        &self.answered[operation][outcome].1
    }

    pub(super) const fn exporter(&self) -> &Exporter {
        &self.exporter
    }
}
