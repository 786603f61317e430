//! Closed-loop clients (the scenario key `clients`): each sends its next request when it has the
//! `ok` to its previous one.

use std::collections::{BTreeMap, VecDeque};

use laconic_raft::Micros;

/// A client gives a request up after this time. Otherwise each crash would silence the clients that
/// were waiting for the crashed replica.
const TIMEOUT: Micros = Micros::from_seconds(5);

/// Why a client is ready for another request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Ready {
    /// It waits for nothing.
    Idle,
    /// It has given its previous request up.
    TimedOut,
}

/// Each client is either idle or waiting.
pub(super) struct ClosedLoop {
    /// Since when each idle client is idle, the earliest first.
    idle: VecDeque<Micros>,
    /// When each waiting client gives up, by the number of its request.
    waiting: BTreeMap<u64, Micros>,
}

impl ClosedLoop {
    pub fn new(clients: u64, start: Micros) -> ClosedLoop {
        ClosedLoop { idle: (0..clients).map(|_| start).collect(), waiting: BTreeMap::new() }
    }

    /// When the next client is ready, unless an answer comes first.
    pub fn next(&self) -> Option<(Micros, Ready)> {
        let idle = self.idle.front().map(|since| (*since, Ready::Idle));
        let timeout = self.waiting.first_key_value().map(|(_, at)| (*at, Ready::TimedOut));
        idle.into_iter().chain(timeout).min_by_key(|(at, _)| *at)
    }

    /// The next client sends the request with this number.
    pub fn on_sent(&mut self, now: Micros, request: u64) {
        match self.next() {
            Some((_, Ready::Idle)) => drop(self.idle.pop_front()),
            _ => drop(self.waiting.pop_first()),
        }
        self.waiting.insert(request, now + TIMEOUT);
    }

    /// The request with this number has got its `ok`. Its client may have given up already.
    pub fn on_ok(&mut self, now: Micros, request: u64) {
        if self.waiting.remove(&request).is_some() {
            // An engine fires only what was due before its present time.
            self.idle.push_back(now.since(Micros(1)));
        }
    }
}

#[test]
fn a_late_answer_frees_no_second_client() {
    let mut clients = ClosedLoop::new(1, Micros(0));
    clients.on_sent(Micros(1), 0);
    assert_eq!(clients.next(), Some((TIMEOUT + Micros(1), Ready::TimedOut)));

    clients.on_sent(TIMEOUT + Micros(2), 1);
    clients.on_ok(TIMEOUT + Micros(3), 0);
    assert!(clients.idle.is_empty());

    clients.on_ok(TIMEOUT + Micros(5), 1);
    assert_eq!(clients.next(), Some((TIMEOUT + Micros(4), Ready::Idle)));
}
