//! A gate applies backpressure: it admits requests up to a concurrency limit, and queues the others
//! fairly (rule R87).

use laconic_raft::Micros;

use super::cost::cost_of;
use super::queue::{FairQueue, Flow, QueuePosition};
use super::window::ConcurrencyLimit;
use super::write::CompletedWrite;

/// The most requests that may wait at a gate.
pub const MAX_WAITING: usize = 10_000;
/// The most memory that the requests waiting at a gate may take.
pub const MAX_WAITING_BYTES: u64 = 64 << 20;

struct WaitingRequest<T> {
    cost: u64,
    bytes: u64,
    request: T,
}

/// Limits the requests in progress for one resource, and queues the rest. `T` is the type of a
/// waiting request.
pub struct AdmissionGate<T> {
    window: ConcurrencyLimit,
    /// The total cost of the admitted requests that have not finished.
    cost_in_progress: u64,
    /// The largest cost among those requests. It is 0 again once a request of that cost has
    /// finished.
    largest_cost: u64,
    queue: FairQueue<WaitingRequest<T>>,
    waiting_bytes: u64,
}

impl<T> AdmissionGate<T> {
    /// An idle gate.
    pub fn new(window: ConcurrencyLimit) -> AdmissionGate<T> {
        AdmissionGate {
            window,
            cost_in_progress: 0,
            largest_cost: 0,
            queue: FairQueue::default(),
            waiting_bytes: 0,
        }
    }

    /// How many requests wait.
    pub fn queue_length(&self) -> usize {
        self.queue.count()
    }

    /// The total cost of the admitted requests that have not finished.
    pub const fn cost_in_progress(&self) -> u64 {
        self.cost_in_progress
    }

    /// Admits a request of this `cost`, unless it must wait.
    pub fn try_admit(&mut self, cost: u64) -> bool {
        assert!(cost > 0, "a request costs nothing");
        let is_admitted = self.has_capacity() && self.queue_length() == 0;
        if is_admitted {
            self.charge(cost);
        }
        is_admitted
    }

    /// Queues `request`. If the queue is full, the newest requests of the flow with the most queued
    /// work are dropped.
    pub fn enqueue(&mut self, flow: Flow, cost: u64, bytes: u64, request: T) -> QueuePosition {
        self.waiting_bytes += bytes;
        let place = self.queue.push(flow, cost, WaitingRequest { cost, bytes, request });
        while self.is_overfull() {
            self.waiting_bytes -= self.queue.pop_heaviest().expect("the queue is full").bytes;
        }
        place
    }

    /// Drops the request at `place`, if it still waits.
    pub fn withdraw(&mut self, place: QueuePosition) {
        self.waiting_bytes -= self.queue.remove(place).map_or(0, |waiting| waiting.bytes);
    }

    /// Reports the latency of a finished write to the adaptive concurrency limit. Its
    /// `concurrent_cost` is [`AdmissionGate::cost_in_progress`] just after its admission.
    pub fn on_write_completed(&mut self, now: Micros, mut ended: CompletedWrite) {
        // Later writes delay this write too, if they share its batch.
        ended.concurrent_cost = ended.concurrent_cost.max(self.cost_in_progress);

        // The member counts as overloaded only if more work waits than the concurrency limit. With
        // a shorter queue, a higher limit still helps, by making batches larger.
        let waiting_cost = self.queue_length() as u64 + cost_of(self.waiting_bytes);
        self.window.on_write_completed(now, ended, waiting_cost > self.window.size());
    }

    /// Counts a request of this `cost` as in progress, even if there is no room for it.
    pub fn charge(&mut self, cost: u64) {
        self.cost_in_progress += cost;
        self.largest_cost = self.largest_cost.max(cost);
    }

    /// Frees the `cost` of a finished request, and calls `admit` for each waiting request that now
    /// fits.
    pub fn release(&mut self, cost: u64, mut admit: impl FnMut(T)) {
        self.cost_in_progress -= cost;
        if cost == self.largest_cost {
            self.largest_cost = 0;
        }
        while self.has_capacity()
            && let Some(WaitingRequest { cost, bytes, request }) = self.queue.pop()
        {
            self.charge(cost);
            self.waiting_bytes -= bytes;
            admit(request);
        }
    }

    fn has_capacity(&self) -> bool {
        self.cost_in_progress < self.window.size_beside(self.largest_cost)
    }

    fn is_overfull(&self) -> bool {
        self.queue_length() > MAX_WAITING || self.waiting_bytes > MAX_WAITING_BYTES
    }
}
