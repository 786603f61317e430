//! Self-clocked fair queueing (Golestani, INFOCOM 1994).
//!
//! Each request gets the virtual time at which it would end if all flows were served at once. The
//! request with the earliest time goes first. The latest time belongs to the flow with the most
//! work in the queue.

use std::collections::BTreeMap;

/// A flow in the sense of fair queueing: requests that are served in order. Clients get equal
/// shares, and so do the flows of one client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Flow {
    /// A number that identifies the client.
    pub client: u64,
    /// A number that identifies the client's connection and the requested resource.
    pub subflow: u64,
}

/// Where a request is in the queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct QueuePosition {
    virtual_finish: u64,
    serial: u64,
}

struct QueuedRequest<T> {
    flow: Flow,
    virtual_start: u64,
    item: T,
}

/// The requests of one flow.
#[derive(Default)]
struct FlowBacklog {
    count: usize,
    /// The virtual finish time of the flow's last request.
    virtual_finish: u64,
}

/// A queue in which a request waits behind its own flow, and hardly behind others.
pub struct FairQueue<T> {
    waiting: BTreeMap<QueuePosition, QueuedRequest<T>>,
    /// The backlog of each flow, by client and then by subflow. Only flows with waiting requests
    /// are listed.
    backlogs: BTreeMap<u64, BTreeMap<u64, FlowBacklog>>,
    virtual_time: u64,
    serial: u64,
}

impl<T> Default for FairQueue<T> {
    fn default() -> FairQueue<T> {
        FairQueue {
            waiting: BTreeMap::new(),
            backlogs: BTreeMap::new(),
            virtual_time: 0,
            serial: 0,
        }
    }
}

impl<T> FairQueue<T> {
    /// How many requests wait.
    pub fn count(&self) -> usize {
        self.waiting.len()
    }

    /// Whether any request of `flow` waits.
    fn has(&self, flow: Flow) -> bool {
        self.backlogs.get(&flow.client).is_some_and(|parts| parts.contains_key(&flow.subflow))
    }

    /// Adds a request.
    pub fn push(&mut self, flow: Flow, cost: u64, item: T) -> QueuePosition {
        // A client's flows split that client's share, so that opening more connections gains it
        // nothing.
        let is_new = !self.has(flow);
        let parts = self.backlogs.entry(flow.client).or_default();
        let sharers = parts.len() as u64 + u64::from(is_new);
        let backlog = parts.entry(flow.subflow).or_default();
        let start = backlog.virtual_finish.max(self.virtual_time);
        backlog.virtual_finish = start + cost * sharers;
        backlog.count += 1;
        self.serial += 1;
        let place = QueuePosition { virtual_finish: backlog.virtual_finish, serial: self.serial };
        self.waiting.insert(place, QueuedRequest { flow, virtual_start: start, item });
        place
    }

    /// Takes the request whose turn it is.
    pub fn pop(&mut self) -> Option<T> {
        let place = *self.waiting.first_key_value()?.0;
        self.virtual_time = place.virtual_finish;
        self.remove(place)
    }

    /// Removes the newest request of the flow that has the most work in the queue.
    pub fn pop_heaviest(&mut self) -> Option<T> {
        self.remove(*self.waiting.last_key_value()?.0)
    }

    /// Takes the request at `place`, if it still waits.
    pub fn remove(&mut self, place: QueuePosition) -> Option<T> {
        let QueuedRequest { flow, virtual_start: start, item } = self.waiting.remove(&place)?;
        let parts = self.backlogs.get_mut(&flow.client).expect("its client has a backlog");
        let backlog = parts.get_mut(&flow.subflow).expect("its flow has a backlog");
        backlog.count -= 1;
        // A flow is not charged for a request that was dropped from the queue.
        if backlog.virtual_finish == place.virtual_finish {
            backlog.virtual_finish = start;
        }
        if backlog.count == 0 {
            parts.remove(&flow.subflow);
        }
        if parts.is_empty() {
            self.backlogs.remove(&flow.client);
        }
        Some(item)
    }
}
