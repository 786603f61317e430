//! The clients that wait for the node's answers.

use std::collections::HashMap;

use laconic_mvcc::Error;
use laconic_mvcc::frame::ReadResult;
use laconic_mvcc::measure::Timeline;
use laconic_mvcc::node::RequestId;
use laconic_mvcc::state::Outcome;

use crate::handle::Waiter;
use crate::metrics::SERIES;

/// Each request's client, from the time that the node takes the request until it answers.
#[derive(Default)]
pub struct Waiting {
    writes: HashMap<RequestId, Waiter<Outcome>>,
    reads: HashMap<RequestId, Waiter<ReadResult>>,
}

fn add<T>(waiters: &mut HashMap<RequestId, Waiter<T>>, id: RequestId, waiter: Waiter<T>) {
    let replaced = waiters.insert(id, waiter);
    assert!(replaced.is_none(), "the node never uses a request's ID twice");
}

impl Waiting {
    pub fn add_write(&mut self, id: RequestId, waiter: Waiter<Outcome>) {
        add(&mut self.writes, id, waiter);
    }

    pub fn add_read(&mut self, id: RequestId, waiter: Waiter<ReadResult>) {
        add(&mut self.reads, id, waiter);
    }

    pub fn write_count(&self) -> usize {
        self.writes.len()
    }

    /// Whether the write `id` had a client, and that client has stopped waiting.
    pub fn is_abandoned(&self, id: RequestId) -> bool {
        self.writes.get(&id).is_some_and(Waiter::has_left)
    }

    pub fn on_written(
        &mut self,
        id: RequestId,
        result: Result<Outcome, Error>,
        timeline: Timeline,
    ) {
        let is_overloaded = matches!(result, Err(Error::Timeout | Error::TooManyRequests));
        if is_overloaded || self.is_abandoned(id) {
            SERIES.failed_writes.increment(1);
        }
        // The node's own writes have no client.
        if let Some(waiter) = self.writes.remove(&id) {
            waiter.answer_write(result, timeline);
        }
    }

    /// Answers a read that may now use the view.
    pub fn on_read(
        &mut self,
        id: RequestId,
        result: Result<ReadResult, Error>,
        timeline: Timeline,
    ) {
        if let Some(waiter) = self.reads.remove(&id) {
            waiter.answer_read(result, timeline);
        }
    }
}
