//! Checks answers and states against the model.
//!
//! The committed log gives the order of the writes. A history is linearizable if each write returns
//! the model's result at its entry, and each read sees all that was committed when it began.

use std::collections::BTreeMap;
use std::sync::Arc;

use laconic_mvcc::Error;
use laconic_mvcc::api::{KeyValue, Request};
use laconic_mvcc::command::{Caller, Command, Lease, NO_REQUEST, Write};
use laconic_mvcc::control::RequestKind;
use laconic_mvcc::frame::{Query, ReadResult};
use laconic_mvcc::node::RequestId;
use laconic_mvcc::permissions::RequiredPermission;
use laconic_mvcc::state::{Members, Outcome, State, Version};
use laconic_raft::{Configuration, Entry, Index, Member, Micros, Raft, Term};
use prost::Message;

use crate::model::Model;
use crate::model_users::Users;

/// What a client asks for.
#[derive(Clone, Debug)]
pub enum Call {
    Write(Write),
    Read(Request),
    Query(Query),
    /// A renewal of this lease in a cluster with authentication. As in the server, the member first
    /// makes a linearizable read of the users, to check the caller's permission.
    CheckedRenewal(i64),
}

impl Call {
    /// Whether this call is a read or a write; `None` if it is neither.
    pub const fn kind(&self) -> Option<RequestKind> {
        match self {
            Call::Write(_) => Some(RequestKind::Write),
            Call::Read(_) => Some(RequestKind::Read),
            Call::Query(_) | Call::CheckedRenewal(_) => None,
        }
    }
}

/// Who makes a call.
#[derive(Clone, Debug)]
pub enum Sender {
    /// The member itself, which may do everything.
    Member,
    /// A client, with its identity. `None` is an unauthenticated client.
    Client(Option<Caller>),
}

/// What a client gets if its call succeeds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reply {
    Written,
    Read(ReadResult),
}

/// A call that waits for its answer.
pub struct PendingCall {
    pub call: Call,
    pub sender: Sender,
    /// When the client sent the call. That is before `at` if the member's process was paused.
    pub sent_at: Micros,
    /// When the member took the call.
    pub at: Micros,
    /// The highest committed index when the call was made.
    pub commit: Index,
}

/// Identifies a request uniquely within a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct RequestName {
    /// The rank (index) of the member that received the request.
    pub origin: u32,
    pub incarnation: u32,
    pub request: RequestId,
}

/// A write in the committed log.
struct CommittedWrite {
    write: Write,
    caller: Option<Caller>,
    /// The result that the reference model predicts; `None` for a kind of write that the model does
    /// not cover.
    expected_result: Option<Result<Outcome, Error>>,
}

#[derive(Default)]
pub struct Judge {
    pub model: Model,
    /// The latest member list that any member has applied.
    pub members: Arc<Members>,
    /// The latest committed configuration entry.
    pub configuration: Option<Configuration>,
    pub leaders: BTreeMap<Term, Member>,
    /// How much faster than true time a clock may run, in parts per thousand.
    pub drift: u64,
    /// Whether a test has made the members' states diverge on purpose.
    pub expects_divergence: bool,
    /// Whether values on the disks may be damaged.
    pub expects_damage: bool,
    /// When each lease expired, by the index of its grant.
    pub lease_expired_at: BTreeMap<Index, Micros>,
    /// Until when each lease must last, given the grants and renewals that clients have seen. The
    /// key is the log index of the lease's grant.
    lease_guaranteed_until: BTreeMap<Index, Micros>,
    /// How many entries a follower has committed before its leader.
    pub early_commits: u64,
    /// The committed entries.
    pub log: Vec<Entry>,
    writes: BTreeMap<RequestName, CommittedWrite>,
    members_at: BTreeMap<Index, Arc<Members>>,
}

impl Judge {
    /// The highest index that any member has committed.
    pub fn commit(&self) -> Index {
        self.log.len() as Index
    }

    /// Checks a member's role, and the entries that it has committed after `checked`.
    pub fn check_core(&mut self, now: Micros, raft: &Raft, checked: Index) {
        assert!(
            !raft.has_diverged() || self.expects_divergence,
            "a leader lacks committed entries"
        );
        if raft.is_leader() {
            let first = *self.leaders.entry(raft.term()).or_insert(raft.member());
            assert_eq!(first, raft.member(), "a term has two leaders");
        }
        for index in checked.max(raft.log().cleaned_through()) + 1..=raft.commit() {
            let entry = raft.log().entry(index).expect("a committed entry is in the log");
            match self.log.get(index as usize - 1) {
                Some(first) => assert_eq!(first, entry, "two entries are committed at {index}"),
                None => self.append(now, entry),
            }
        }
    }

    /// Adopts the committed entries of the earlier cluster from which this cluster was restored.
    pub fn inherit<'a>(&mut self, entries: impl IntoIterator<Item = &'a Entry>) {
        for entry in entries {
            self.log.push(entry.clone());
            let is_command = Configuration::decode(&entry.command).is_none();
            let command = Command::decode(&*entry.command).ok().filter(|_| is_command);
            self.model.apply(&command.unwrap_or_default());
        }
        let leases = self.model.latest().leases.clone();
        for lease in leases.into_values() {
            self.record_lease_guarantee(lease, Micros(0));
        }
    }

    fn append(&mut self, now: Micros, entry: &Entry) {
        self.log.push(entry.clone());
        let mut command = Command::default();
        match Configuration::decode(&entry.command) {
            Some(configuration) => self.configuration = Some(configuration),
            None => command.merge(&*entry.command).expect("an entry is a command"),
        }
        let result = self.model.apply(&command);
        let Some(write) = command.write else { return };
        match (&write, &result) {
            (Write::Grant(new), Some(Ok(_))) => {
                self.record_lease_guarantee(self.model.latest().leases[&new.id], now)
            }
            (Write::Expire(lease), Some(Ok(_))) => {
                self.lease_expired_at.insert(lease.granted, now);
                self.check_expiry(*lease);
            }
            (Write::Alarm(_), _) => assert!(self.expects_divergence, "a false alarm is raised"),
            _ => {}
        }
        let Command { origin, incarnation, request, .. } = command;
        if request != NO_REQUEST {
            let name = RequestName { origin, incarnation, request };
            let caller = command.caller.map(|caller| *caller);
            let earlier =
                self.writes.insert(name, CommittedWrite { write, caller, expected_result: result });
            assert!(earlier.is_none(), "a write is applied twice: {name:?}");
        }
    }

    /// Records that `lease` must not expire before its full TTL has passed since `from`, as
    /// measured by the fastest clock.
    fn record_lease_guarantee(&mut self, lease: Lease, from: Micros) {
        let length = Micros(lease.ttl as u64 * 1_000_000_000 / (1_000 + self.drift));
        let until = self.lease_guaranteed_until.entry(lease.granted).or_default();
        *until = (from + length).max(*until);
        self.check_expiry(lease);
    }

    fn check_expiry(&self, lease: Lease) {
        let until = &self.lease_guaranteed_until[&lease.granted];
        let expired = self.lease_expired_at.get(&lease.granted);
        assert!(expired.is_none_or(|at| at >= until), "{lease:?} expires before {until} s");
    }

    pub fn check_state(&mut self, state: &State) {
        let point = &self.model.states[state.index as usize];
        let keys = &state.keys;
        let has_keys_of = |at: i64| {
            let model = &self.model.keys[at as usize];
            // Compare without reading the value from disk. A read would start a repair, and the
            // member must find the damage by itself.
            let is_right = |version: &Version, right: &KeyValue| {
                if self.expects_damage && version.has_value(&right.value) {
                    return version.with_value(right.value.clone()) == *right;
                }
                keys.load(version).as_ref() == Ok(right)
            };
            let mut versions = keys.range(&[], &[0], at);
            let has_next = |right| versions.next().is_some_and(|it| is_right(it, right));
            model.values().all(has_next) && versions.next().is_none()
        };
        let is_equal = (keys.revision(), keys.compacted()) == (point.revision, point.compacted)
            && has_keys_of(point.revision)
            && state.leases.iter().eq(point.leases.values().copied());
        assert!(is_equal || self.expects_divergence, "the state at {} is wrong", state.index);
        let limits =
            state.limits.all().iter().map(|it| (&it.limit.prefix, it.limit.max_bytes, it.bytes));
        let expected =
            point.limits.iter().map(|(it, max)| (it, *max, self.model.bytes_under(point, it)));
        assert!(limits.eq(expected), "the limits at {} are wrong", state.index);
        assert_eq!(Users::of(&state.auth), *point.users, "the users at {} are wrong", state.index);
        if self.members_at.last_key_value().is_none_or(|(last, _)| *last < state.index) {
            self.members = state.members.clone();
        }
        let first = self.members_at.entry(state.index).or_insert(state.members.clone());
        assert_eq!(*first, state.members, "the members at {} differ", state.index);
    }

    /// Checks the answer to a write that did not time out.
    pub fn check_write(
        &self,
        name: RequestName,
        asked: &PendingCall,
        result: &Result<Outcome, Error>,
    ) {
        let CommittedWrite { write, caller, expected_result } =
            self.writes.get(&name).expect("an answered write is committed");
        let is_same = matches!(&asked.call, Call::Write(own) if own == write);
        assert!(is_same, "a write was changed: {name:?}");
        if let Sender::Client(client) = &asked.sender {
            assert_eq!(caller, client, "an entry names the wrong caller");
        }
        if let Some(expected_result) = expected_result.as_ref().filter(|_| !self.expects_divergence)
        {
            assert_eq!(result, expected_result, "the answer to {write:?} is wrong");
        }
    }

    /// Checks that a read of the users and roles from `state` is linearizable. The keys in that
    /// state may be older.
    pub fn check_users(&self, asked: &PendingCall, state: &State) {
        let users = Users::of(&state.auth);
        let mut during = self.model.states[asked.commit as usize..].iter();
        assert!(during.any(|point| *point.users == users), "a read of the users is stale");
    }

    /// Checks a read that is answered from `state`, or a query that is answered with `result`.
    pub fn check_read(&mut self, asked: &PendingCall, state: &State, result: ReadResult) {
        let first = asked.commit as usize;
        let last = match result {
            // A renewal does not wait until its member has applied the log.
            ReadResult::Renewed { .. } => self.commit() as usize,
            _ => state.index as usize,
        };
        assert!(first <= last, "a read is stale: it sees index {last}, not {first}");
        // Every state that a lease had during the call, newest first.
        let points = self.model.states[first..=last].iter().rev();
        let during = |id| points.map(move |point| point.leases.get(&id).copied());
        match (&asked.call, result) {
            (Call::Read(request), ReadResult::Confirmed) => {
                let caller = match &asked.sender {
                    Sender::Member => state.auth.internal_caller(),
                    Sender::Client(caller) => caller.clone(),
                };
                // The server checks a read in this way, against the state that answers it.
                let permitted = state.authorize(caller.as_ref(), RequiredPermission::Keys(request));
                let answer = permitted.and_then(|()| state.read(request));
                let expected = self.model.read(state.index, caller.as_ref(), request);
                assert_eq!(answer, expected, "the answer to {request:?} is wrong");
            }
            (&Call::Query(Query::Renew(id) | Query::TimeToLive(id)), ReadResult::LeaseNotFound) => {
                assert!(during(id).any(|lease| lease.is_none()), "lease {id} is reported missing");
            }
            (&Call::Query(Query::Renew(id)), ReadResult::Renewed { ttl }) => {
                let lease = during(id).flatten().find(|lease| lease.ttl == ttl);
                self.record_lease_guarantee(lease.expect("a renewed lease exists"), asked.at);
            }
            (&Call::Query(Query::TimeToLive(id)), ReadResult::TimeToLive { .. }) => {
                assert!(during(id).any(|lease| lease.is_some()), "lease {id} is reported alive");
            }
            (call, result) => panic!("a call gets the result of another: {result:?} for {call:?}"),
        }
    }
}
