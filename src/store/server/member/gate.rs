//! An [`admission::AdmissionGate`] at which tasks wait.

use std::future::poll_fn;
use std::pin::Pin;
use std::sync::{Arc, LazyLock, Mutex};
use std::task::{Context, Poll, ready};
use std::time::{Duration, Instant};

use laconic_mvcc::Error;
use laconic_mvcc::admission::{
    self, CompletedWrite, ConcurrencyLimit, Flow, QueuePosition, WritePath,
};
use laconic_raft::Micros;
use tokio::sync::oneshot;

use crate::tasks::locked;

/// The time origin for the gates' concurrency limits.
static CLOCK_ORIGIN: LazyLock<Instant> = LazyLock::new(Instant::now);

/// An admission gate for one resource, at which tasks wait. Clones share the gate. Requests are
/// woken under its lock, so each is always either in the queue or answered.
#[derive(Clone)]
pub struct Gate(Arc<Mutex<admission::AdmissionGate<oneshot::Sender<()>>>>);

fn wake(request: oneshot::Sender<()>) {
    request.send(()).expect("a ticket leaves the queue when it is dropped");
}

/// A request's admission ticket. The request waits or is in progress until the ticket is dropped.
/// The thread that does the work keeps the ticket, so a client that leaves makes no room for
/// further work.
pub struct AdmissionTicket {
    gate: Gate,
    cost: u64,
    state: TicketState,
}

enum TicketState {
    Waiting(QueuePosition, oneshot::Receiver<()>),
    Admitted { at: Instant, concurrent_cost: u64 },
    Ended,
}

impl TicketState {
    /// The state of a request that `gate` has just admitted.
    fn admitted_by<T>(gate: &admission::AdmissionGate<T>) -> TicketState {
        TicketState::Admitted { at: Instant::now(), concurrent_cost: gate.cost_in_progress() }
    }
}

impl Gate {
    pub fn new(window: ConcurrencyLimit) -> Gate {
        Gate(Arc::new(Mutex::new(admission::AdmissionGate::new(window))))
    }

    /// How many requests wait.
    pub fn waiting(&self) -> usize {
        locked(&self.0).queue_length()
    }

    /// Admits or queues a request of this `cost`. If it must wait, `sender` returns its flow and
    /// its size.
    pub fn admit_or_queue(
        &self,
        cost: u64,
        sender: impl FnOnce() -> (Flow, u64),
    ) -> AdmissionTicket {
        let mut state = locked(&self.0);
        let stage = if state.try_admit(cost) {
            TicketState::admitted_by(&state)
        } else {
            let (flow, bytes) = sender();
            let (sender, receiver) = oneshot::channel();
            TicketState::Waiting(state.enqueue(flow, cost, bytes, sender), receiver)
        };
        self.ticket(cost, stage)
    }

    /// The ticket for a request of this `cost`, unless that request would have to wait.
    pub fn try_admit(&self, cost: u64) -> Option<AdmissionTicket> {
        let mut gate = locked(&self.0);
        gate.try_admit(cost).then(|| self.ticket(cost, TicketState::admitted_by(&gate)))
    }

    /// Admits a request of this `cost` at once, even if the concurrency limit is reached.
    pub fn force_admit(&self, cost: u64) -> AdmissionTicket {
        let mut gate = locked(&self.0);
        gate.charge(cost);
        self.ticket(cost, TicketState::admitted_by(&gate))
    }

    fn ticket(&self, cost: u64, state: TicketState) -> AdmissionTicket {
        AdmissionTicket { gate: self.clone(), cost, state }
    }
}

impl AdmissionTicket {
    pub const fn must_wait(&self) -> bool {
        matches!(self.state, TicketState::Waiting(..))
    }

    /// Waits until the request is admitted.
    pub async fn wait(&mut self) -> Result<(), Error> {
        poll_fn(|context| self.poll_admission(context)).await
    }

    /// Whether the request's turn has come, or a full queue has refused it.
    pub fn poll_admission(&mut self, context: &mut Context) -> Poll<Result<(), Error>> {
        if let TicketState::Waiting(_, receiver) = &mut self.state {
            self.state = match ready!(Pin::new(receiver).poll(context)) {
                Ok(()) => TicketState::admitted_by(&locked(&self.gate.0)),
                Err(_) => TicketState::Ended,
            };
        }
        let is_refused = matches!(self.state, TicketState::Ended);
        Poll::Ready(if is_refused { Err(Error::TooManyRequests) } else { Ok(()) })
    }

    /// Replaces the estimated cost with which the request was admitted by the real `cost`.
    pub fn set_cost(&mut self, cost: u64) {
        assert!(
            matches!(self.state, TicketState::Admitted { .. }),
            "a waiting request has a result"
        );
        let mut state = locked(&self.gate.0);
        state.charge(cost);
        state.release(std::mem::replace(&mut self.cost, cost), wake);
    }

    /// Reports that the request's write has succeeded. The gate adapts its concurrency limit to the
    /// write's latency and its `path`.
    pub fn finish(mut self, path: WritePath) {
        let TicketState::Admitted { at, concurrent_cost } =
            std::mem::replace(&mut self.state, TicketState::Ended)
        else {
            unreachable!("a request has run before its turn")
        };
        let micros = |time: Duration| Micros(time.as_micros() as u64);
        let now = Instant::now();
        let took = micros(now - at);
        let mut state = locked(&self.gate.0);
        let write = CompletedWrite { cost: self.cost, concurrent_cost, latency: took, path };
        state.on_write_completed(micros(now - *CLOCK_ORIGIN), write);
        state.release(self.cost, wake);
    }
}

impl Drop for AdmissionTicket {
    fn drop(&mut self) {
        match &mut self.state {
            TicketState::Ended => {}
            TicketState::Admitted { .. } => locked(&self.gate.0).release(self.cost, wake),
            TicketState::Waiting(place, receiver) => {
                let mut state = locked(&self.gate.0);
                state.withdraw(*place);
                // The request may just have been admitted.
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

    fn arrive(gate: &Gate, client: u64) -> AdmissionTicket {
        gate.admit_or_queue(1, || (Flow { client, subflow: 0 }, 0))
    }

    #[tokio::test]
    async fn r87_a_full_gate_refuses_the_heaviest_client_and_loses_no_place() {
        let gate = Gate::new(ConcurrencyLimit::fixed(2));
        let mut flood = Vec::from_iter((0..admission::MAX_WAITING + 2).map(|_| arrive(&gate, 1)));
        let mut quiet = arrive(&gate, 2);
        assert_eq!(flood.pop().unwrap().wait().await, Err(Error::TooManyRequests));
        flood.drain(..2);
        assert_eq!(quiet.wait().await, Ok(()));

        // Clients leave before and after their turn.
        drop((flood.split_off(5_000), flood, quiet));
        let tickets = [1, 2, 3].map(|client| arrive(&gate, client));
        assert_eq!(tickets.each_ref().map(AdmissionTicket::must_wait), [false, false, true]);
    }
}
