//! The data that the page animates: the replicas' states over time, and the path of each request.

use std::collections::HashMap;

use laconic_raft::{Event, Member, Micros, RoleName};
use laconic_records::{AnswerKind, ClientRequest, Fact, Record, RequestId, SIMULATOR, Sink};
use laconic_replica::Replica;
use serde::Serialize;

/// The limit on kept states and leases, and on kept requests. Later ones are not animated.
const MAX_KEPT: usize = 200_000;

/// A replica's state from a moment on. In JSON a list, in this order.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize)]
pub(super) struct State(
    /// Its start time, in microseconds.
    u64,
    /// Follower, pre-candidate, candidate, leader, dead.
    u8,
    /// Its term.
    u64,
    /// The last index of its log.
    u64,
    /// Its commit index.
    u64,
    /// Its leader, which may be itself.
    Option<u8>,
);

/// The role number of a dead replica in [`State`].
const DEAD: u8 = 4;

/// Until when a replica has a lease, or has promised not to vote: `[at_us, lease_until_us,
/// promise_until_us]`, 0 for none.
type Lease = (u64, u64, u64);

/// A client's request from its creation to its answer. Times are in microseconds. In JSON a list,
/// in this order.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub(super) struct Request(
    /// When it was created.
    u64,
    /// When its answer was read; none if there was none.
    Option<u64>,
    /// The replica that received it, and when.
    Option<(u8, u64)>,
    /// When a replica answered.
    Option<u64>,
    /// The index of a put's entry; 0 if it has none.
    u64,
    /// `get` or `put`.
    &'static str,
    /// The kind of answer.
    Option<&'static str>,
    /// The client's ID.
    String,
    /// The key.
    String,
    /// The replica that answered. After a crash it can be the next leader.
    Option<u8>,
);

/// What is known of a request from the replicas' records.
#[derive(Clone, Copy, Debug, Default)]
struct Seen {
    taken: Option<(u8, u64)>,
    replied: Option<(u8, u64)>,
    index: u64,
}

/// The data that the page animates.
#[derive(Debug, Serialize)]
pub(super) struct Stage {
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

impl Stage {
    /// An empty stage for `replicas` replicas.
    pub fn new(replicas: usize) -> Stage {
        Stage {
            states: vec![vec![State::default()]; replicas],
            leases: vec![Vec::new(); replicas],
            terms: vec![Vec::new(); replicas],
            timers: Vec::new(),
            requests: Vec::new(),
            seen: HashMap::new(),
            kept: 0,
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
        let mut next = State(at.0, last.1, last.2, last.3, last.4, last.5);
        let unchanged = next;
        change(&mut next);
        if next == unchanged {
            return;
        }
        if last.0 == at.0 {
            states.pop();
        } else if self.kept >= MAX_KEPT {
            return;
        }
        self.kept += 1;
        states.push(next);
    }

    /// Notes until when `replica` has a lease, and how long it has promised not to vote. Its own
    /// clock shows `local` at `now`.
    pub fn note_leases(&mut self, now: Micros, local: Micros, replica: &Replica) {
        let status = replica.status();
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

    /// Completes the requests with what their clients saw.
    pub fn finish(&mut self, requests: &[ClientRequest]) {
        let seen = std::mem::take(&mut self.seen);
        let told = |request: &ClientRequest| {
            let Seen { taken, replied, index } =
                seen.get(&request.request).copied().unwrap_or_default();
            Request(
                request.invoked_at_us,
                request.answered_at_us,
                taken,
                replied.map(|(_, at_us)| at_us),
                index,
                request.operation.name(),
                request.answer.map(AnswerKind::name),
                request.client.to_string(),
                request.key.to_string(),
                replied.map(|(rank, _)| rank),
            )
        };
        self.requests = requests.iter().take(MAX_KEPT).map(told).collect();
    }
}

impl Sink for Stage {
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
            Fact::State(event) => self.change(at, source, |state| follow(state, event, source)),
            Fact::Killed { member, .. } if source == SIMULATOR => {
                self.change(at, member, |state| (state.1, state.5) = (DEAD, None));
            }
            Fact::Began { term, last, .. } => self.change(at, source, |state| {
                *state = State(at.0, RoleName::Follower as u8, term, last, 0, None);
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

/// `state` after this event of the replica `own`.
fn follow(state: &mut State, event: Event, own: Member) {
    let State(_, role, current, last_index, commit, leader) = state;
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
