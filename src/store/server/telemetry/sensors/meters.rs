//! The measurements of a member's threads for its history. The sampler reads them once a second.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use laconic_common::tls::der::Validity;
use laconic_history::counts::Histogram;
use laconic_history::{
    CompressedSlice, Event, Holder, Level, MemberHistory, NodeReading, Work, WorkMeter, unix_now,
};
use laconic_mvcc::Error;
use laconic_mvcc::node::Node;
use laconic_raft::Micros;

use super::client_resources::ClientResources;
use super::held_locks::Locks;
use crate::reply::{self, Reply};
use crate::tasks::locked;

/// A notice of this member's start or stop is sent only for this long, because the receiver takes
/// the notice's arrival as the time of the event.
const NOTICE_LIFETIME: Duration = Duration::from_secs(1);

/// Something for the sampler to do.
pub enum HistoryRequest {
    /// Reply with the member's state, and the time slices of its history that are at most this old.
    Read { age: Micros, reply: Reply<(MemberHistory, Vec<CompressedSlice>)> },
    /// Save everything, because the member ends with this event.
    Stop { event: Event, done: Reply<()> },
}

struct NodeFigures {
    reading: NodeReading,
    longest_turn: Micros,
}

/// The measurements of a member's threads for its history.
pub struct Meters {
    /// The writes of the log, and the jobs on the thread that applies entries.
    pub syncs: Mutex<WorkMeter>,
    pub apply_jobs: Mutex<WorkMeter>,
    pub client_resources: Arc<ClientResources>,
    pub locks: Locks,
    node: Mutex<NodeFigures>,
    /// When the oldest waiting request arrived.
    oldest_request_at: AtomicU64,
    /// Until when the member probes its links for a profiler.
    profiled_until: AtomicU64,
    /// The times of those probes, by rank.
    round_trips: Mutex<BTreeMap<u8, Histogram>>,
    /// The member's own certificates, by their files.
    certificates: Mutex<Vec<(String, Validity)>>,
    /// The Unix time at which the member last sent a whole backup.
    last_backup: Mutex<Option<Micros>>,
    /// The notice of this member's start or stop that is sent to the other members, and when it was
    /// set.
    lifecycle_notice: Mutex<(String, Instant)>,
    requests: Sender<HistoryRequest>,
}

impl Meters {
    /// The meters of a member with this `node`, and the sampler's end of their requests.
    pub fn new(node: &Node, now: Micros) -> (Meters, Receiver<HistoryRequest>) {
        let (requests, queued) = channel();
        let figures = NodeFigures { reading: NodeReading::of(node, now), longest_turn: Micros(0) };
        let meters = Meters {
            syncs: Mutex::default(),
            apply_jobs: Mutex::default(),
            client_resources: Arc::default(),
            locks: Locks::default(),
            node: Mutex::new(figures),
            oldest_request_at: AtomicU64::new(Micros::NEVER.0),
            profiled_until: AtomicU64::new(0),
            round_trips: Mutex::default(),
            certificates: Mutex::default(),
            last_backup: Mutex::default(),
            lifecycle_notice: Mutex::new((String::new(), Instant::now())),
            requests,
        };
        (meters, queued)
    }

    /// Stores the driver's latest `reading` of its node. `longest_turn` is the longest time since
    /// the previous reading in which the driver handled no event.
    pub fn set_node(&self, reading: NodeReading, longest_turn: Micros) {
        let mut figures = locked(&self.node);
        figures.reading = reading;
        figures.longest_turn = figures.longest_turn.max(longest_turn);
    }

    /// The latest reading, and the longest turn since the last call.
    pub fn take_node(&self) -> (NodeReading, Micros) {
        let mut figures = locked(&self.node);
        (figures.reading.clone(), std::mem::take(&mut figures.longest_turn))
    }

    pub fn set_oldest_request(&self, at: Option<Micros>) {
        self.oldest_request_at.store(at.unwrap_or(Micros::NEVER).0, Ordering::Relaxed);
    }

    /// How long the oldest request has waited.
    pub fn longest_wait(&self, now: Micros) -> Micros {
        now.since(Micros(self.oldest_request_at.load(Ordering::Relaxed)))
    }

    pub fn profile_until(&self, end: Micros) {
        self.profiled_until.store(end.0, Ordering::Relaxed);
    }

    /// Whether a profiler wants the round trips of all links.
    pub fn is_profiled(&self, now: Micros) -> bool {
        now.0 < self.profiled_until.load(Ordering::Relaxed)
    }

    /// Keeps the times of some probes for a profiler. At other times, a member probes only while
    /// something is slow, so those probes would misrepresent its links.
    pub fn add_round_trips(&self, now: Micros, recent: &BTreeMap<u8, Histogram>) {
        if !self.is_profiled(now) {
            return;
        }
        let mut all = locked(&self.round_trips);
        for (rank, times) in recent {
            all.entry(*rank).or_default().merge(times);
        }
    }

    pub fn round_trips(&self) -> BTreeMap<u8, Histogram> {
        locked(&self.round_trips).clone()
    }

    /// The syncs and the apply jobs since the last call.
    pub fn take_work(&self, now: Micros) -> (Work, Work) {
        (locked(&self.syncs).take(now), locked(&self.apply_jobs).take(now))
    }

    /// Sets the start or stop `event` that this member announces in its next connections to other
    /// members.
    pub fn set_lifecycle_notice(&self, event: &Event) {
        *locked(&self.lifecycle_notice) =
            (serde_json::to_string(event).unwrap_or_default(), Instant::now());
    }

    /// The current lifecycle notice as JSON. Empty once it is too old.
    pub fn lifecycle_notice(&self) -> String {
        let (lifecycle_notice, since) = &*locked(&self.lifecycle_notice);
        if since.elapsed() < NOTICE_LIFETIME { lifecycle_notice.clone() } else { String::new() }
    }

    pub fn set_last_backup(&self, at: Micros) {
        *locked(&self.last_backup) = Some(at);
    }

    pub fn last_backup(&self) -> Option<Micros> {
        *locked(&self.last_backup)
    }

    pub fn set_certificates(&self, validity_periods: Vec<(String, Validity)>) {
        *locked(&self.certificates) = validity_periods;
    }

    /// The certificate that expires first, of the member's own and that of this `client`.
    pub fn certificate_level(&self, client: Option<(String, Validity)>) -> Option<Level> {
        let own = locked(&self.certificates).clone().into_iter();
        let own = own.map(|(what, validity)| (Holder { what, ..Holder::default() }, validity));
        let client = client.map(|(who, validity)| (Holder { who, ..Holder::default() }, validity));
        let (holder, validity) = own.chain(client).min_by_key(|(_, validity)| validity.until)?;
        let age = (unix_now().0 / 1_000_000).saturating_sub(validity.from);
        Some(Level {
            holders: vec![holder],
            ..Level::new(age, validity.until.saturating_sub(validity.from))
        })
    }

    /// Sends the sampler a `request` that has a reply, and waits for that.
    pub async fn ask<T>(
        &self,
        request: impl FnOnce(Reply<T>) -> HistoryRequest,
    ) -> Result<T, Error> {
        let (reply, answer) = reply::channel();
        // If the sampler has stopped, this drops the reply.
        let _ = self.requests.send(request(reply));
        answer.await
    }
}
