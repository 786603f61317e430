//! Lets a window of requests in, and the others wait fairly (rule R87).

use laconic_raft::Micros;

use super::queue::{FairQueue, Flow, Place};
use super::window::Window;

/// This many bytes take a member about as long as one small write.
const BYTES_PER_COST: u64 = 6_000;
/// The most requests that may wait at a gate.
pub const MAX_WAITING: usize = 10_000;
const MAX_WAITING_BYTES: u64 = 64 << 20;

/// What a write of this size costs. A small request costs 1.
pub const fn cost_of(bytes: u64) -> u64 {
    1 + bytes / BYTES_PER_COST
}

/// Guards one resource. A waiting request is a `T`.
pub struct Gate<T> {
    window: Window,
    /// The cost of the requests that were let in, and have not ended.
    in_progress: u64,
    queue: FairQueue<(u64, T)>,
}

impl<T> Gate<T> {
    /// An idle gate.
    pub fn new(window: Window) -> Gate<T> {
        Gate { window, in_progress: 0, queue: FairQueue::default() }
    }

    /// How many requests wait.
    pub fn waiting(&self) -> usize {
        self.queue.count()
    }

    /// Admits a request of this `cost`, unless it must wait.
    pub fn try_admit(&mut self, cost: u64) -> bool {
        assert!(cost > 0, "a request costs nothing");
        let is_admitted = self.has_room() && self.waiting() == 0;
        if is_admitted {
            self.in_progress += cost;
        }
        is_admitted
    }

    /// Lets `request` wait. A full queue drops the latest requests of its heaviest flow.
    pub fn enqueue(&mut self, flow: Flow, cost: u64, request: T) -> Place {
        let place = self.queue.push(flow, cost, (cost, request));
        while self.is_overfull() {
            self.queue.pop_heaviest();
        }
        place
    }

    /// Drops the request at `place`, if it still waits.
    pub fn withdraw(&mut self, place: Place) {
        self.queue.remove(place);
    }

    /// A request of this `cost` has succeeded `now`, after it `took` this long from its admission.
    pub fn measure(&mut self, now: Micros, took: Micros, cost: u64) {
        self.window.on_ended(now, took, cost);
    }

    /// Frees the `cost` of an admitted request, and calls `admit` for those that fit now.
    pub fn release(&mut self, cost: u64, mut admit: impl FnMut(T)) {
        self.in_progress -= cost;
        while self.has_room()
            && let Some((cost, request)) = self.queue.pop()
        {
            self.in_progress += cost;
            admit(request);
        }
    }

    const fn has_room(&self) -> bool {
        self.in_progress < self.window.size()
    }

    fn is_overfull(&self) -> bool {
        let bytes = (self.queue.cost() - self.waiting() as u64) * BYTES_PER_COST;
        self.waiting() > MAX_WAITING || bytes > MAX_WAITING_BYTES
    }
}
