//! The stages of this member's sampled requests, while the node has them.

use std::collections::BTreeMap;

use laconic_mvcc::frame::TracedWrite;
use laconic_raft::Index;
use laconic_records::OperationKind;
use tracing::Span;

use crate::telemetry::spans::{Parent, stage_of};

/// The most requests that are traced at once, because each commit visits all of them.
const MAX_REQUESTS: usize = 256;

#[derive(Clone, Copy, PartialEq, Eq)]
enum RequestPhase {
    /// A write waits for a leader, or for its batch.
    Queue,
    /// A write waits for its commit. It has this entry, if that is known here.
    Commit(Option<Index>),
    Apply,
    /// A read waits for the leader's read index, and for a state that is recent enough.
    Confirm,
}

struct Request {
    phase: RequestPhase,
    phase_span: Span,
    span: Span,
}

impl Request {
    fn begin(&mut self, stage: RequestPhase) {
        self.phase = stage;
        // Close the previous stage's span before the next one opens.
        self.phase_span = Span::none();
        self.phase_span = match stage {
            RequestPhase::Queue => stage_of!(self.span, "queue"),
            RequestPhase::Commit(_) => stage_of!(self.span, "commit"),
            RequestPhase::Apply => stage_of!(self.span, "apply"),
            RequestPhase::Confirm => stage_of!(self.span, "confirm"),
        };
    }
}

/// The sampled requests, by their number in records.
#[derive(Default)]
pub struct Requests(BTreeMap<u64, Request>);

impl Requests {
    pub fn add(&mut self, number: u64, kind: OperationKind, span: &Span) {
        if self.0.len() < MAX_REQUESTS {
            let is_put = kind == OperationKind::Put;
            let phase = if is_put { RequestPhase::Queue } else { RequestPhase::Confirm };
            let mut request = Request { phase, phase_span: Span::none(), span: span.clone() };
            request.begin(phase);
            self.0.insert(number, request);
        }
    }

    /// Records that all queued writes are forwarded to the leader. Returns what the leader needs to
    /// continue their traces.
    pub fn on_forwarded(&mut self) -> Vec<TracedWrite> {
        let mut traced = Vec::new();
        for (number, request) in self.0.iter_mut().filter(|(_, it)| it.phase == RequestPhase::Queue)
        {
            request.begin(RequestPhase::Commit(None));
            let parent = Parent::of(&request.phase_span).header();
            traced.push(TracedWrite { request: *number, parent, ..TracedWrite::default() });
        }
        traced
    }

    /// Records that a write has its entry at `index`. If the write is sampled, returns the span of
    /// its stage.
    pub fn on_appended(&mut self, number: u64, index: Index) -> Option<Parent> {
        let request = self.0.get_mut(&number)?;
        match request.phase {
            RequestPhase::Queue => request.begin(RequestPhase::Commit(Some(index))),
            RequestPhase::Commit(_) => request.phase = RequestPhase::Commit(Some(index)),
            RequestPhase::Apply | RequestPhase::Confirm => return None,
        }
        Some(Parent::of(&request.phase_span))
    }

    pub fn on_committed(&mut self, through: Index) {
        for request in self.0.values_mut() {
            if matches!(request.phase, RequestPhase::Commit(Some(index)) if index <= through) {
                request.begin(RequestPhase::Apply);
            }
        }
    }

    pub fn on_answered(&mut self, number: u64) {
        self.0.remove(&number);
    }
}
