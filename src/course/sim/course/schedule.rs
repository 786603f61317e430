//! When requests and events are due (interface §4).

use laconic_raft::Micros;
use laconic_records::OperationKind;

use super::closed_loop::{ClosedLoop, Ready};
use crate::scenario::{Event, EventKind, Scenario};

/// How many requests are due together where the clients share keys: twice as many as there are
/// clients, so that each client has several requests in flight.
const SHARED_BURST: u64 = 16;

/// Something that is due.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Due {
    /// The next request is due.
    Request,
    /// The next request is due, because a closed-loop client has given its previous one up.
    RequestAfterTimeout,
    /// This event is due.
    Event(EventKind),
}

/// The requests and events still to come.
pub(super) struct Schedule {
    start_wait: Micros,
    lifetime: Micros,
    requests: u64,
    /// All requests up to a multiple of this are due together with the last of them.
    burst: u64,
    next_request: u64,
    /// An explicit list of requests, each with its time after `start_wait`.
    given: Option<Vec<(Micros, OperationKind)>>,
    /// If there are such clients, they decide when a request is due.
    closed_loop: Option<ClosedLoop>,
    events: Vec<Event>,
    next_event: usize,
}

impl Schedule {
    pub fn new(scenario: &Scenario) -> Schedule {
        let mut events = scenario.events.clone();
        events.sort_by_key(|event| event.at);
        Schedule {
            start_wait: scenario.start_wait,
            lifetime: scenario.lifetime,
            requests: scenario.requests,
            burst: match scenario.burst {
                0 if scenario.shared_keys => SHARED_BURST,
                burst => burst.max(1),
            },
            next_request: 0,
            given: None,
            closed_loop: scenario.clients.map(|count| ClosedLoop::new(count, scenario.start_wait)),
            events,
            next_event: 0,
        }
    }

    /// Replaces the scenario's requests with these, which must be sorted by time.
    pub fn give(&mut self, requests: Vec<(Micros, OperationKind)>) {
        self.requests = requests.len() as u64;
        self.given = Some(requests);
    }

    /// The kind of the latest request, if there is an explicit list.
    pub fn last_operation(&self) -> Option<OperationKind> {
        let place = self.next_request.checked_sub(1)? as usize;
        self.given.as_ref()?.get(place).map(|(_, operation)| *operation)
    }

    /// The time of the next request or event, and which it is. At equal times the request comes
    /// first.
    pub fn next(&self) -> Option<(Micros, Due)> {
        let request = self.next_request();
        let event = self.events.get(self.next_event);
        let event = event.map(|event| (self.start_wait + event.at, Due::Event(event.kind)));
        match (request, event) {
            (Some(request), Some(event)) if event.0 < request.0 => Some(event),
            (Some(request), _) => Some(request),
            (None, event) => event,
        }
    }

    /// Takes what is due next, if it was due before `now`.
    pub fn take_due(&mut self, now: Micros) -> Option<Due> {
        let (_, due) = self.next().filter(|&(at, _)| at < now)?;
        if let Due::Event(_) = due {
            self.next_event += 1;
            return Some(due);
        }

        if let Some(clients) = &mut self.closed_loop {
            clients.on_sent(now, self.next_request);
        }
        self.next_request += 1;
        Some(due)
    }

    /// Notes that the request with this number has got its `ok`.
    pub fn on_ok(&mut self, now: Micros, request: u64) {
        if let Some(clients) = &mut self.closed_loop {
            clients.on_ok(now, request);
        }
    }

    fn next_request(&self) -> Option<(Micros, Due)> {
        if self.next_request >= self.requests {
            return None;
        }
        let Some(clients) = &self.closed_loop else {
            return Some((self.due(self.next_request), Due::Request));
        };

        let (at, ready) = clients.next().filter(|(at, _)| *at < self.start_wait + self.lifetime)?;
        Some((at, if ready == Ready::TimedOut { Due::RequestAfterTimeout } else { Due::Request }))
    }

    fn due(&self, request: u64) -> Micros {
        if let Some(given) = &self.given {
            return self.start_wait + given[request as usize].0;
        }
        let request = u128::from(request - request % self.burst);
        let offset = request * u128::from(self.lifetime.0) / u128::from(self.requests);
        self.start_wait + Micros(offset as u64)
    }
}
