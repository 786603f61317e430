//! Checks that the work for watchers grows with the events that they get, and that permission
//! checks stay quick for a user with many permissions (rules R62 and R69). The check counts
//! algorithmic steps on a copy of a member's state, with many more keys than the reference model
//! could handle.

use laconic_mvcc::api::*;
use laconic_mvcc::command::{AuthChange, Caller, Write};
use laconic_mvcc::permissions::RequiredPermission;
use laconic_mvcc::state::{Alarms, Revision, State, in_range};
use laconic_mvcc::watch::{WatchIndex, Watchers};

use crate::cluster::Cluster;

const KEYS: u64 = 1_100;
/// A lease ID that the workload, whose IDs are small, never uses.
const LEASE: i64 = 1_000;
/// How many items one search of the key history may visit, besides the changes that it finds.
const SEARCH_STEPS: u64 = 200;

fn key(number: u64) -> Bytes {
    format!("~{number:04}").into()
}

fn apply(state: &mut State, write: impl Into<Write>) {
    state.apply(write.into()).expect("a write to the copy succeeds");
}

fn put_all(state: &mut State, numbers: impl Iterator<Item = u64>) {
    let put = |number| PutRequest { key: key(number), lease: LEASE, ..PutRequest::default() };
    let success = numbers.map(|number| Request::Put(put(number)).into()).collect();
    apply(state, Write::Keys(Request::Txn(TxnRequest { success, ..TxnRequest::default() }).into()));
}

/// Watchers of single keys and of small ranges, on one stream.
struct Stream {
    watchers: Watchers,
    /// How many events the watchers must get: one put and one deletion of each key.
    expected: u64,
    received: u64,
    /// How many times a watcher of this stream has searched the key history.
    searches: u64,
}

impl Stream {
    fn read(&mut self, state: &State) {
        loop {
            let responses = self.watchers.poll(&state.keys).expect("the values are empty");
            if responses.is_empty() {
                return;
            }
            for response in responses {
                let mut ranges = self.watchers.ranges();
                let (_, start, end) =
                    ranges.find(|it| it.0 == response.watch_id).expect("a watcher");
                let mut keys = response.events.iter().flat_map(|event| &event.kv);
                assert!(keys.all(|kv| in_range(&kv.key, start, end)), "a watcher gets other keys");
                self.received += response.events.len() as u64;
                self.searches += 1;
            }
        }
    }

    fn check(&self) {
        assert_eq!(self.received, self.expected, "watchers get the wrong number of events");
        let steps = self.watchers.steps();
        let allowed = self.received + self.searches * SEARCH_STEPS;
        assert!(steps <= allowed, "watchers take {steps} steps for {} events", self.received);
    }
}

impl Cluster {
    /// Checks that the work for watchers stays bounded when many keys are put, and then deleted at
    /// once. Some watchers read their events, some start at a past revision, and some never read.
    pub fn check_scaling(&mut self) {
        let Some(host) = self.any_running() else { return };
        let mut state = self.node(host).state().clone();
        state.alarms = Alarms::default();
        let index = WatchIndex::default();
        index.advance(&state.keys);
        let first = state.keys.revision() + 1;
        let mut live = self.draw_stream(&index, &state, first);
        let mut unread = Watchers::new(&index, usize::MAX, || ());
        let all = WatchCreateRequest { key: key(0), range_end: key(KEYS), ..Default::default() };
        for _ in 0..20 + self.random.below(50) {
            unread.create(&state.keys, all.clone());
        }

        apply(&mut state, Write::Grant(LeaseGrantRequest { id: LEASE, ttl: 10 }));
        // This factor has no divisor in common with the number of keys, so it shuffles them.
        let factor = [1, 7, 389][self.random.below(3) as usize];
        let batch = 20 + self.random.below(100);
        for from in (0..KEYS).step_by(batch as usize) {
            put_all(&mut state, (from..KEYS.min(from + batch)).map(|at| at * factor % KEYS));
            index.advance(&state.keys);
            if self.one_in(4) {
                live.read(&state);
            }
        }
        self.check_many_permissions(state.clone());
        apply(&mut state, Write::Revoke(LEASE));
        index.advance(&state.keys);

        let mut late = self.draw_stream(&index, &state, first);
        for stream in [&mut live, &mut late] {
            stream.read(&state);
            stream.check();
        }
        let allowed = 2 * KEYS + live.searches + unread.count() as u64;
        assert!(index.steps() <= allowed, "the index of watchers takes {} steps", index.steps());
        *self.counts.entry("watchers in the check of scaling").or_default() +=
            late.watchers.count() as u64;
    }

    fn draw_stream(&mut self, index: &WatchIndex, state: &State, start: Revision) -> Stream {
        let mut watchers = Watchers::new(index, usize::MAX, || ());
        let mut expected = 0;
        for _ in 0..20 + self.random.below(80) {
            let number = self.random.below(KEYS - 10);
            let width = if self.one_in(2) { 1 } else { 2 + self.random.below(8) };
            let range_end = if width == 1 { Bytes::new() } else { key(number + width) };
            let request = WatchCreateRequest {
                key: key(number),
                range_end,
                start_revision: start,
                ..WatchCreateRequest::default()
            };
            watchers.create(&state.keys, request);
            expected += 2 * width;
        }
        Stream { watchers, expected, received: 0, searches: 0 }
    }

    /// Checks that a user with many permissions can renew a lease in few steps, although each of
    /// the lease's keys needs a permission.
    fn check_many_permissions(&mut self, mut state: State) {
        state.auth = Default::default();
        for name in ["root", "crowd"].map(String::from) {
            apply(&mut state, AuthChange::AddUser(User { name: name.clone(), ..User::default() }));
            apply(&mut state, AuthChange::AddRole(name.clone()));
            let grant = UserRoleRequest { user: name.clone(), role: name };
            apply(&mut state, AuthChange::GrantRole(grant));
        }
        apply(&mut state, AuthChange::Enable(true));
        let width = 10 + self.random.below(40);
        let has_gap = self.one_in(4);
        for from in (0..KEYS).step_by(width as usize) {
            let is_short = has_gap && from == width;
            let range_end = key(if is_short { from + width - 1 } else { from + width });
            let given = Permission { kind: permission::READ_WRITE, key: key(from), range_end };
            let grant = GrantPermissionRequest { role: "crowd".into(), permission: Some(given) };
            apply(&mut state, AuthChange::GrantPermission(grant));
        }
        let caller = Caller { user: "crowd".into(), ..Caller::default() };
        let verdict = state.authorize(Some(&caller), RequiredPermission::WriteLease(LEASE));
        assert_eq!(verdict.is_ok(), !has_gap, "the check of a lease's keys is wrong");
        let again = state.authorize_if_quick(Some(&caller), RequiredPermission::WriteLease(LEASE));
        assert_eq!(again, Some(verdict), "the check of a lease takes a step for each key");
    }
}
