//! The clients that wait for the node's answers.

use laconic_mvcc::Error;
use laconic_mvcc::admission::WritePath;
use laconic_mvcc::frame::ReadResult;
use laconic_mvcc::measure::RequestTimeline;
use laconic_mvcc::node::RequestId;
use laconic_mvcc::state::Outcome;
use rustc_hash::FxHashMap;
use tokio::runtime::Runtime;
use tokio::sync::mpsc;

use crate::member::events::Waiter;
use crate::tasks;
use crate::telemetry::metrics::SERIES;

/// The node's answer to one client.
enum Answer {
    Write(Waiter<Outcome>, Result<Outcome, Error>, RequestTimeline, WritePath),
    Read(Waiter<ReadResult>, Result<ReadResult, Error>, RequestTimeline),
}

impl Answer {
    fn deliver(self) {
        match self {
            Answer::Write(waiter, result, timeline, path) => {
                waiter.answer_write(result, timeline, path)
            }
            Answer::Read(waiter, result, timeline) => waiter.answer_read(result, timeline),
        }
    }
}

/// Each request's client, from the time that the node takes the request until it answers.
pub struct WaitingClients {
    writes: FxHashMap<RequestId, Waiter<Outcome>>,
    reads: FxHashMap<RequestId, Waiter<ReadResult>>,
    /// The responses of this turn. They are delivered together, so that the clients' threads are
    /// woken only once.
    answers: Vec<Answer>,
    batches: mpsc::UnboundedSender<Vec<Answer>>,
}

fn add<T>(waiters: &mut FxHashMap<RequestId, Waiter<T>>, id: RequestId, waiter: Waiter<T>) {
    let replaced = waiters.insert(id, waiter);
    assert!(replaced.is_none(), "the node never uses a request's ID twice");
}

impl WaitingClients {
    /// No client waits yet. The answers are delivered on `client_threads`.
    pub fn new(client_threads: &Runtime) -> WaitingClients {
        // This channel needs no bound, because the number of requests in progress is limited.
        let (batches, mut queued) = mpsc::unbounded_channel::<Vec<Answer>>();
        tasks::spawn_on(client_threads, async move {
            while let Some(batch) = queued.recv().await {
                batch.into_iter().for_each(Answer::deliver);
            }
        });
        let (writes, reads) = Default::default();
        WaitingClients { writes, reads, answers: Vec::new(), batches }
    }

    fn answer(&mut self, is_client: bool, answer: Answer) {
        if is_client { self.answers.push(answer) } else { answer.deliver() }
    }

    /// Delivers the answers of this turn.
    pub fn flush(&mut self) {
        if !self.answers.is_empty() {
            // This fails only if the process is about to exit.
            let _ = self.batches.send(std::mem::take(&mut self.answers));
        }
    }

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
        self.writes.get(&id).is_some_and(Waiter::is_abandoned)
    }

    pub fn on_written(
        &mut self,
        id: RequestId,
        result: Result<Outcome, Error>,
        timeline: RequestTimeline,
        path: WritePath,
    ) {
        let is_overloaded = matches!(result, Err(Error::Timeout | Error::TooManyRequests));
        if is_overloaded || self.is_abandoned(id) {
            SERIES.failed_writes.increment(1);
        }
        // The node's own writes have no client.
        if let Some(waiter) = self.writes.remove(&id) {
            self.answer(waiter.is_client(), Answer::Write(waiter, result, timeline, path));
        }
    }

    /// Answers a read that may now use the view.
    pub fn on_read(
        &mut self,
        id: RequestId,
        result: Result<ReadResult, Error>,
        timeline: RequestTimeline,
    ) {
        if let Some(waiter) = self.reads.remove(&id) {
            self.answer(waiter.is_client(), Answer::Read(waiter, result, timeline));
        }
    }
}
