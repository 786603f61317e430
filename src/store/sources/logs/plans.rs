//! Finds the times in which a member waited for a planned step: for the other members to start,
//! for a new member to join, or for its own turn to stop. Only later lines show that it was
//! planned.

use std::collections::{BTreeMap, BTreeSet};

use laconic_doctor::Kind;
use laconic_history::Period;
use laconic_raft::Micros;

use super::entry::LogEvent;
use super::journal::Record;

/// A new member may take this long to start.
const TIME_TO_JOIN: Micros = Micros::from_seconds(180);
/// Members that are started together may be this far apart.
pub const TIME_TO_START: Micros = Micros::from_seconds(60);
/// Members that are stopped together may be this far apart.
pub const TIME_TO_STOP: Micros = Micros::from_seconds(15);
/// A leader is elected within this time after such a start or join.
const TIME_TO_ELECT: Micros = Micros::from_seconds(10);
/// A leader that is stopped closes its connections within this time after its leadership transfer.
const TIME_TO_HAND_OVER: Micros = Micros::from_seconds(3);
/// A lower bound for the election timeout. After a crash, the election comes much later than this
/// after the closed connections.
const SHORTEST_TIMEOUT: Micros = Micros::from_millis(300);

/// The planned steps in one member's log.
#[derive(Default)]
pub struct PlannedOperations {
    /// When the member waited for the first answer of each peer.
    peer_waits: Vec<(u64, Period)>,
    /// The periods in which the member had no leader because of a planned step.
    leaderless_periods: Vec<Period>,
    /// The periods before the member's own orderly stops, in which the other members may have
    /// stopped already.
    shutdowns: Vec<Period>,
    /// When the process got ready during whose start the log begins.
    first_ready: Option<Micros>,
    /// The starts of this member with an empty directory.
    first_starts: BTreeSet<Micros>,
    /// When each peer closed its connections.
    departures: BTreeSet<(u64, Micros)>,
    removals: BTreeSet<(u64, Micros)>,
}

/// One process of the member, as far as its lines have been read.
#[derive(Default)]
struct Process {
    /// When the process started, or `None` if it started before its log began, and had already got
    /// ready by then.
    started: Option<Micros>,
    is_first_start: bool,
    is_ready: bool,
    reached_peers: BTreeSet<u64>,
    /// The peers that have gone, and are neither back nor removed.
    missing_peers: BTreeSet<u64>,
    /// When the last missing peer came back.
    all_peers_up_since: Micros,
}

impl Process {
    /// The process with which `records` begin. If they show it getting ready, they begin during its
    /// start.
    fn first_of(records: &[Record]) -> Process {
        let mut entries = records.iter().map(|record| &record.entry);
        let step = entries.find(|it| matches!(it, LogEvent::Start { .. } | LogEvent::Ready));
        let is_starting = matches!(step, Some(LogEvent::Ready));
        let started = records.first().filter(|_| is_starting).map(|record| record.first_at);
        Process { started, is_ready: !is_starting, ..Process::default() }
    }

    /// The time from the process's start to `until`, if other members may take that long to start
    /// too.
    fn usual_wait(&self, until: Micros) -> Option<Period> {
        let longest = if self.is_first_start { TIME_TO_JOIN } else { TIME_TO_START };
        let wait = Period::new(self.started?, until + Micros(1));
        (wait.length() < longest).then_some(wait)
    }

    /// Records that the peer with this `id` is no longer missing at the time `at`.
    fn stop_missing(&mut self, id: u64, at: Micros) {
        if self.missing_peers.remove(&id) {
            self.all_peers_up_since = at;
        }
    }

    /// The part of a `join` in which only the new member can have been missing for a majority.
    fn wait_for(&self, join: Period) -> Option<Period> {
        let wait = Period::new(join.from.max(self.all_peers_up_since), join.until + TIME_TO_ELECT);
        self.missing_peers.is_empty().then_some(wait)
    }
}

impl PlannedOperations {
    pub fn of(records: &[Record]) -> PlannedOperations {
        let mut plans = PlannedOperations::default();
        let mut process = Process::first_of(records);
        let ready = records.iter().find(|record| matches!(record.entry, LogEvent::Ready));
        plans.first_ready = ready.filter(|_| !process.is_ready).map(|record| record.last_at);
        let (mut added, mut removed) = (BTreeMap::new(), BTreeSet::new());
        for &Record { last_at: at, ref entry, .. } in records {
            let shutdown = Period::new(at.since(TIME_TO_STOP), at + Micros(1));
            match *entry {
                LogEvent::Start { .. } => {
                    process = Process { started: Some(at), ..Process::default() }
                }
                LogEvent::FirstStart => {
                    plans.first_starts.extend(process.started);
                    process.is_first_start = true;
                }
                LogEvent::Ready if !process.is_ready => {
                    plans.leaderless_periods.extend(process.usual_wait(at));
                    process.is_ready = true;
                }
                // Only a ready member's lines show a new peer, because a starting member logs its
                // old peers as added again.
                LogEvent::MemberAdded(id) if process.is_ready => drop(added.insert(id, at)),
                LogEvent::PeerUp(id) => {
                    process.stop_missing(id, at);
                    if !process.reached_peers.insert(id) {
                        continue;
                    }
                    let since = added.remove(&id).filter(|since| *since + TIME_TO_JOIN > at);
                    let join = since.map(|since| Period::new(since, at + Micros(1)));
                    plans.leaderless_periods.extend(join.and_then(|join| process.wait_for(join)));
                    plans.peer_waits.extend(join.or(process.usual_wait(at)).map(|wait| (id, wait)));
                }
                LogEvent::PeerDown { id, .. } => {
                    plans.departures.insert((id, at));
                    if !added.contains_key(&id) && !removed.contains(&id) {
                        process.missing_peers.insert(id);
                    }
                }
                LogEvent::MemberRemoved(id) => {
                    plans.removals.insert((id, at));
                    removed.insert(id);
                    process.stop_missing(id, at);
                }
                LogEvent::Stop => plans.shutdowns.push(shutdown),
                LogEvent::Message(ref message) if message.is_about(Kind::MemberRemoved) => {
                    plans.shutdowns.push(shutdown);
                }
                _ => {}
            }
        }
        plans
    }

    pub fn is_first_start(&self, at: Micros) -> bool {
        self.first_starts.contains(&at)
    }

    /// Whether the time `at` is in a start whose first lines the log lacks.
    pub fn is_starting(&self, at: Micros) -> bool {
        self.first_ready.is_some_and(|ready| at < ready)
    }

    /// Whether the peer with this `id` is still expected to start or join at the time `at`.
    pub fn is_awaited(&self, id: u64, at: Micros) -> bool {
        self.peer_waits
            .iter()
            .any(|(peer, wait)| *peer == id && (wait.from..wait.until).contains(&at))
    }

    /// Whether the member is about to stop at the time `at`.
    pub fn is_shutting_down(&self, at: Micros) -> bool {
        self.shutdowns.iter().any(|time| (time.from..time.until).contains(&at))
    }

    /// Whether a planned step explains the lack of a leader at the time `at`.
    pub fn is_waiting(&self, at: Micros) -> bool {
        self.leaderless_periods.iter().any(|wait| (wait.from..wait.until).contains(&at))
    }

    /// Whether the leader with this `id` has left only when its successor was elected, at the time
    /// `at`. Only the two members themselves log such a leadership transfer.
    pub fn has_handed_over(&self, id: u64, at: Micros) -> bool {
        let times = (id, at.since(SHORTEST_TIMEOUT))..(id, at + TIME_TO_HAND_OVER);
        self.departures.range(times).next().is_some()
    }

    /// Whether the member with this `id` was removed just before an election at the time `at`.
    pub fn was_removed_before(&self, id: u64, at: Micros) -> bool {
        self.removals
            .range((id, at.since(TIME_TO_ELECT))..(id, at + TIME_TO_HAND_OVER))
            .next()
            .is_some()
    }
}
