//! An [`admission::Gate`] at which tasks wait.

use std::sync::{Arc, Mutex};

use laconic_mvcc::Error;
use laconic_mvcc::admission::{self, Flow, Place, Window};
use laconic_raft::Micros;
use tokio::sync::oneshot;

use crate::tasks::locked;

/// Guards one resource. A clone is the same gate. Requests are woken under its lock, so each is
/// always either in the queue or answered.
#[derive(Clone)]
pub struct Gate(Arc<Mutex<admission::Gate<oneshot::Sender<()>>>>);

fn wake(request: oneshot::Sender<()>) {
    request.send(()).expect("a ticket leaves the queue when it is dropped");
}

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
        Gate(Arc::new(Mutex::new(admission::Gate::new(window))))
    }

    /// How many requests wait.
    pub fn waiting(&self) -> usize {
        locked(&self.0).waiting()
    }

    /// A request of this `cost` and size arrives. Its `flow` is needed only if it must wait.
    pub fn arrive(&self, cost: u64, bytes: u64, flow: impl FnOnce() -> Flow) -> Ticket {
        let mut state = locked(&self.0);
        if state.try_admit(cost) {
            return Ticket { gate: self.clone(), cost, stage: Stage::Admitted };
        }
        let (sender, receiver) = oneshot::channel();
        let place = state.enqueue(flow(), cost, bytes, sender);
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
        state.measure(now, took, self.cost);
        state.release(self.cost, wake);
    }
}

impl Drop for Ticket {
    fn drop(&mut self) {
        match &mut self.stage {
            Stage::Ended => {}
            Stage::Admitted => locked(&self.gate.0).release(self.cost, wake),
            Stage::Waiting(place, receiver) => {
                let mut state = locked(&self.gate.0);
                state.withdraw(*place);
                // Its turn may just have come.
                if receiver.try_recv().is_ok() {
                    state.release(self.cost, wake);
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn arrive(gate: &Gate, client: u64) -> Ticket {
        gate.arrive(1, 0, || Flow { client, part: 0 })
    }

    #[tokio::test]
    async fn r87_a_full_gate_refuses_the_heaviest_client_and_loses_no_place() {
        let gate = Gate::new(Window::new(2, 2));
        let mut flood = Vec::from_iter((0..admission::MAX_WAITING + 2).map(|_| arrive(&gate, 1)));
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
