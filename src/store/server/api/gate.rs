//! Lets a window of requests in, and the others wait fairly (rule R87).

use std::sync::{Arc, Mutex};

use laconic_mvcc::Error;
use laconic_mvcc::admission::{FairQueue, Flow, Place, Window};
use laconic_raft::Micros;
use tokio::sync::oneshot;

use crate::tasks::locked;

/// A request costs 1, and 1 more for each such part of its size.
pub const BYTES_PER_COST: u64 = 2_048;
/// The most requests that may wait, and their largest size.
const MAX_WAITING: usize = 10_000;
const MAX_WAITING_BYTES: u64 = 64 << 20;

struct State {
    window: Window,
    /// The cost of the requests that were let in, and have not ended.
    in_progress: u64,
    /// The cost of each waiting request, and how to wake it. That is done under this lock, so a
    /// request is always either here or answered.
    queue: FairQueue<(u64, oneshot::Sender<()>)>,
}

impl State {
    fn release(&mut self, cost: u64) {
        self.in_progress -= cost;
        while self.in_progress < self.window.size()
            && let Some((cost, sender)) = self.queue.pop()
        {
            self.in_progress += cost;
            sender.send(()).expect("a ticket leaves the queue when it is dropped");
        }
    }

    fn is_overfull(&self) -> bool {
        let bytes = (self.queue.cost() - self.queue.count() as u64) * BYTES_PER_COST;
        self.queue.count() > MAX_WAITING || bytes > MAX_WAITING_BYTES
    }
}

/// Guards one resource. A clone is the same gate.
#[derive(Clone)]
pub struct Gate(Arc<Mutex<State>>);

/// A request at a gate. It waits or is in progress until this is dropped.
pub struct Ticket {
    gate: Gate,
    cost: u64,
    stage: Stage,
}

enum Stage {
    Waiting(Place, oneshot::Receiver<()>),
    Admitted,
    Ended,
}

impl Gate {
    pub fn new(window: Window) -> Gate {
        let state = State { window, in_progress: 0, queue: FairQueue::default() };
        Gate(Arc::new(Mutex::new(state)))
    }

    /// How many requests wait.
    pub fn waiting(&self) -> usize {
        locked(&self.0).queue.count()
    }

    /// A request of this `cost` arrives. Its `flow` is needed only if it must wait.
    pub fn arrive(&self, cost: u64, flow: impl FnOnce() -> Flow) -> Ticket {
        assert!(cost > 0, "a request costs nothing");
        let mut state = locked(&self.0);
        if state.in_progress < state.window.size() && state.queue.count() == 0 {
            state.in_progress += cost;
            return Ticket { gate: self.clone(), cost, stage: Stage::Admitted };
        }
        let (sender, receiver) = oneshot::channel();
        let place = state.queue.push(flow(), cost, (cost, sender));
        while state.is_overfull() {
            state.queue.pop_heaviest();
        }
        Ticket { gate: self.clone(), cost, stage: Stage::Waiting(place, receiver) }
    }
}

impl Ticket {
    pub const fn must_wait(&self) -> bool {
        matches!(self.stage, Stage::Waiting(..))
    }

    /// Waits for its turn.
    pub async fn wait(&mut self) -> Result<(), Error> {
        let Stage::Waiting(_, receiver) = &mut self.stage else { return Ok(()) };
        let answer = receiver.await;
        self.stage = if answer.is_ok() { Stage::Admitted } else { Stage::Ended };
        answer.map_err(|_| Error::TooManyRequests)
    }

    /// Its request has succeeded `now`, after it `took` this long from its turn.
    pub fn finish(mut self, now: Micros, took: Micros) {
        assert!(matches!(self.stage, Stage::Admitted), "a request has run before its turn");
        self.stage = Stage::Ended;
        let mut state = locked(&self.gate.0);
        state.window.on_ended(now, took);
        state.release(self.cost);
    }
}

impl Drop for Ticket {
    fn drop(&mut self) {
        match &mut self.stage {
            Stage::Ended => {}
            Stage::Admitted => locked(&self.gate.0).release(self.cost),
            Stage::Waiting(place, receiver) => {
                let mut state = locked(&self.gate.0);
                state.queue.remove(*place);
                // Its turn may just have come.
                if receiver.try_recv().is_ok() {
                    state.release(self.cost);
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn arrive(gate: &Gate, client: u64) -> Ticket {
        gate.arrive(1, || Flow { client, part: 0 })
    }

    #[tokio::test]
    async fn r87_a_full_gate_refuses_the_heaviest_client_and_loses_no_place() {
        let gate = Gate::new(Window::new(2, 2));
        let mut flood = Vec::from_iter((0..MAX_WAITING + 2).map(|_| arrive(&gate, 1)));
        let mut quiet = arrive(&gate, 2);
        assert_eq!(flood.pop().unwrap().wait().await, Err(Error::TooManyRequests));
        flood.drain(..2);
        assert_eq!(quiet.wait().await, Ok(()));

        // Clients leave before and after their turn.
        drop((flood.split_off(5_000), flood, quiet));
        let tickets = [1, 2, 3].map(|client| arrive(&gate, client));
        assert_eq!(tickets.each_ref().map(Ticket::must_wait), [false, false, true]);
    }
}
