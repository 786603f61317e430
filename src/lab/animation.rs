//! The data that the page animates: the replicas' states over time, and the path of each request.

use std::collections::HashMap;

use laconic_raft::{Disposition, Event, Kind, Member, Micros, RoleName};
use laconic_records::{AnswerKind, ClientRequest, Fact, Record, RequestId, SIMULATOR, Sink};
use laconic_replica::Replica;
use serde::{Serialize, Serializer};

/// The limit on kept states and leases, and on kept requests. Later ones are not animated.
const MAX_KEPT: usize = 200_000;

/// A replica's state from a moment on.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(super) struct State {
    /// The time at which the state begins.
    at_us: u64,
    /// The number of the role: follower, pre-candidate, candidate, leader or [`DEAD`].
    role: u8,
    term: u64,
    /// The last index of the log.
    last_index: u64,
    commit: u64,
    /// The replica's leader, which may be itself.
    leader: Option<u8>,
}

/// The page reads a state as a list in this order.
impl Serialize for State {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let State { at_us, role, term, last_index, commit, leader } = self;
        (at_us, role, term, last_index, commit, leader).serialize(serializer)
    }
}

/// The role number of a dead replica in [`State`].
const DEAD: u8 = 4;

/// Until when a replica has a lease, or has promised not to vote: `[at_us, lease_until_us,
/// promise_until_us]`, 0 for none.
type Lease = (u64, u64, u64);

/// A client's request from its creation to its answer.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Request {
    created_at_us: u64,
    /// When the client read the answer; `None` if there was none.
    answered_at_us: Option<u64>,
    /// The replica that received the request, and when, in microseconds.
    taken: Option<(u8, u64)>,
    /// When a replica answered.
    replied_at_us: Option<u64>,
    /// The index of a put's entry; 0 if the request has none.
    index: u64,
    /// `get` or `put`.
    operation: &'static str,
    /// The kind of answer.
    answer: Option<&'static str>,
    /// The client's ID.
    client: String,
    key: String,
    /// The replica that answered. After a crash it can be the next leader.
    replied_by: Option<u8>,
}

/// The page reads a request as a list in this order.
impl Serialize for Request {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let list = (
            self.created_at_us,
            self.answered_at_us,
            self.taken,
            self.replied_at_us,
            self.index,
            self.operation,
            self.answer,
            &self.client,
            &self.key,
            self.replied_by,
        );
        list.serialize(serializer)
    }
}

/// What is known of a request from the replicas' records.
#[derive(Clone, Copy, Debug, Default)]
struct Seen {
    taken: Option<(u8, u64)>,
    replied: Option<(u8, u64)>,
    index: u64,
}

/// The data that the page animates.
#[derive(Debug, Default, Serialize)]
pub(super) struct Animation {
    /// By rank, the states in order of time.
    states: Vec<Vec<State>>,
    /// By rank, leases and promises in order of time; empty for a run that was kept.
    leases: Vec<Vec<Lease>>,
    /// By rank, `[at_us, index, term]`: from then on, entries from that index on have that term.
    terms: Vec<Vec<[u64; 3]>>,
    /// By rank, when the first election timer ends; empty for a run that was kept.
    pub timers: Vec<u64>,
    /// The requests, in order of creation.
    pub requests: Vec<Request>,
    #[serde(skip)]
    seen: HashMap<RequestId, Seen>,
    #[serde(skip)]
    kept: usize,
}

impl Animation {
    /// An empty animation for `replicas` replicas.
    pub fn new(replicas: usize) -> Animation {
        Animation {
            states: vec![vec![State::default()]; replicas],
            leases: vec![Vec::new(); replicas],
            terms: vec![Vec::new(); replicas],
            ..Animation::default()
        }
    }

    /// Changes a replica's state. Changes at the same moment merge into one state.
    fn change(&mut self, at: Micros, member: Member, change: impl FnOnce(&mut State)) {
        let Some(states) = self.states.get_mut(member.rank()) else {
            return;
        };
        let Some(last) = states.last().copied() else {
            return;
        };

        let mut next = State { at_us: at.0, ..last };
        let unchanged = next;
        change(&mut next);
        if next == unchanged {
            return;
        }

        if last.at_us == at.0 {
            states.pop();
        } else if self.kept >= MAX_KEPT {
            return;
        }
        self.kept += 1;
        states.push(next);
    }

    /// Notes the state of `replica`, its lease, and how long it has promised not to vote. Its own
    /// clock shows `local` at `now`.
    pub fn note(&mut self, now: Micros, local: Micros, replica: &Replica) {
        let status = replica.status();
        self.change(now, status.member, |state| {
            // Its last turn may have ended it.
            if state.role != DEAD {
                (state.role, state.term) = (status.role as u8, status.term);
                (state.last_index, state.commit) = (status.last.index, status.commit);
                state.leader = status.leader.map(|leader| leader.0);
            }
        });

        // Its clock may run faster or slower than the run's.
        let rate = now.0 as f64 / local.0.max(1) as f64;
        let on_the_runs_clock = |until: Micros| {
            let left = (until.since(local).0 as f64 * rate) as u64;
            if until > local { now.0 + left } else { 0 }
        };
        let lease = status.lease_until.map_or(0, on_the_runs_clock);
        let promise = on_the_runs_clock(status.promise_until);
        let leases = &mut self.leases[status.member.rank()];
        let is_new = leases.last().is_none_or(|last| (last.1, last.2) != (lease, promise));
        if is_new && self.kept < MAX_KEPT {
            self.kept += 1;
            leases.push((now.0, lease, promise));
        }
    }

    /// Follows a record of a run that was kept, whose replicas cannot be asked for their state.
    pub fn follow(&mut self, record: &Record) {
        self.record(record);
        self.change(record.at, record.source, |state| follow(state, record));
    }

    /// Completes the requests with what their clients saw.
    pub fn finish(&mut self, requests: &[ClientRequest]) {
        let seen = std::mem::take(&mut self.seen);
        let told = |request: &ClientRequest| {
            let Seen { taken, replied, index } =
                seen.get(&request.request).copied().unwrap_or_default();
            Request {
                created_at_us: request.invoked_at_us,
                answered_at_us: request.answered_at_us,
                taken,
                replied_at_us: replied.map(|(_, at_us)| at_us),
                index,
                operation: request.operation.name(),
                answer: request.answer.map(AnswerKind::name),
                client: request.client.to_string(),
                key: request.key.to_string(),
                replied_by: replied.map(|(rank, _)| rank),
            }
        };
        self.requests = requests.iter().take(MAX_KEPT).map(told).collect();
    }
}

impl Sink for Animation {
    fn record(&mut self, record: &Record) {
        let Record { at, source, fact } = *record;
        if let Fact::State(Event::Appended { first, term, .. }) = fact
            && let Some(terms) = self.terms.get_mut(source.rank())
            && terms.last().is_none_or(|last| last[2] != term || last[1] > first)
            && self.kept < MAX_KEPT
        {
            self.kept += 1;
            terms.push([at.0, first, term]);
        }
        match fact {
            Fact::Killed { member, .. } if source == SIMULATOR => {
                self.change(at, member, |state| {
                    state.role = DEAD;
                    state.leader = None;
                });
            }
            Fact::Began { term, last, .. } => self.change(at, source, |state| {
                let role = RoleName::Follower as u8;
                *state =
                    State { at_us: at.0, role, term, last_index: last, commit: 0, leader: None };
            }),
            Fact::Asked { request, .. } if self.seen.len() < MAX_KEPT => {
                let seen = self.seen.entry(request).or_default();
                seen.taken.get_or_insert((source.0, at.0));
            }
            Fact::Taken { request, index, .. } => {
                self.seen.entry(request).or_default().index = index;
            }
            Fact::Answered { request, .. } => {
                let seen = self.seen.entry(request).or_default();
                seen.replied.get_or_insert((source.0, at.0));
            }
            _ => {}
        }
    }
}

/// `state` after this record of its replica.
fn follow(state: &mut State, &Record { source: own, fact, .. }: &Record) {
    let State { role, term: current, last_index, commit, leader, .. } = state;
    let event = match fact {
        Fact::State(event) => event,
        // A replica that hears its old leader again has no event for that.
        Fact::Received { kind: Kind::Append, disposition: Disposition::Accepted, .. } => {
            return *role = RoleName::Follower as u8;
        }
        _ => return,
    };
    match event {
        Event::TermStarted { term } => {
            (*role, *current, *leader) = (RoleName::Follower as u8, term, None);
        }
        Event::LeaderHeard { leader: heard, term } => {
            (*role, *current, *leader) = (RoleName::Follower as u8, term, Some(heard.0));
        }
        Event::BecamePreCandidate { .. } => *role = RoleName::PreCandidate as u8,
        Event::BecameCandidate { term } => {
            (*role, *current, *leader) = (RoleName::Candidate as u8, term, None);
        }
        Event::BecameLeader { term, .. } => {
            (*role, *current, *leader) = (RoleName::Leader as u8, term, Some(own.0));
        }
        Event::SteppedDown { .. } => (*role, *leader) = (RoleName::Follower as u8, None),
        Event::Appended { last, .. } => *last_index = last,
        Event::Truncated { first, .. } => *last_index = first - 1,
        Event::Committed { through } => *commit = through,
        _ => {}
    }
}
