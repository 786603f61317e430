//! Checks that a follower learns of a commit at once if one of its clients waits for it, and
//! otherwise after a short delay (rule R75).

use laconic_mvcc::api::{Bytes, DeleteRangeRequest, PutRequest, Request};
use laconic_mvcc::command::Write;
use laconic_mvcc::node::{Action, Node};
use laconic_mvcc::watch::Subscription;
use laconic_raft::Micros;

use crate::cluster::{Cluster, Process};
use crate::judge::Call;

/// In a calm cluster, a message arrives and its entries are applied within this time.
pub const DELIVERY_TIME: Micros = Micros::from_millis(1);
const ROUNDS: usize = 4;

fn write(request: Request) -> Call {
    Call::Write(Write::Keys(request.into()))
}

/// A put of this key.
pub fn put_at(key: &str) -> Call {
    write(Request::Put(PutRequest { key: key.to_owned().into(), ..PutRequest::default() }))
}

impl Process {
    /// Runs one turn of the node's event loop. Also checks that a leader never delays telling its
    /// followers of a commit for long, whatever the faults.
    pub fn turn(&mut self, clock: Micros) -> Vec<Action> {
        self.node.set_watch_interest(self.watch_index.interest());
        let actions = self.node.turn(clock);

        // A follower that is behind in two consecutive turns may have caught up in between: in one
        // turn, it can be sent all earlier commits and then miss a new one.
        let raft = self.node.raft();
        let behind = raft.lacks_commit();
        let earlier_commit = std::mem::replace(&mut self.commit_of_last_turn, raft.commit());
        self.behind_since.retain(|follower, _| {
            behind.contains(*follower) && raft.commit_sent_to(*follower) < earlier_commit
        });

        for follower in behind.iter() {
            let since = *self.behind_since.entry(follower).or_insert(clock);
            let due_at = since + Node::LONGEST_NOTICE_DELAY;
            assert!(self.node.deadline() <= due_at, "a leader holds back a commit for too long");
            assert!(clock < due_at, "a leader misses the time for a commit notice");
        }
        actions
    }
}

impl Cluster {
    /// Starts a watch on `key` at `host`. The watch ends when the result is dropped.
    pub fn wait_for_key(&mut self, host: usize, key: &str) -> Subscription {
        let key = Bytes::from(key.to_owned());
        let waiter = self.process(host).watch_index.subscribe(&key, &Bytes::new(), || ());
        self.input(host, |_, _| {});
        waiter
    }

    /// A learner refuses watchers, as etcd's does.
    fn serves_watchers(&self, host: usize) -> bool {
        let id = self.hosts[host].id;
        self.judge.members.current().any(|(_, member)| member.id == id && !member.is_learner)
    }

    /// Whether `host` has applied all that is committed.
    pub fn is_current(&self, host: usize) -> bool {
        self.node(host).state().index == self.judge.commit()
    }
}

/// Checks that, in a healthy cluster, a write at any member promptly reaches a new watcher at any
/// other member.
pub fn check(cluster: &mut Cluster) {
    // Remove the workload's watchers, because their members would ask for prompt notice of every
    // key.
    cluster.watches.clear();
    for round in 0..ROUNDS {
        let watching = cluster.any_running().expect("the members run");
        let writing = cluster.any_running().expect("the members run");
        let key = format!("topics/{round}/key");
        let is_early = cluster.one_in(2);
        let early = is_early.then(|| cluster.wait_for_key(watching, &key));
        cluster.run_for(DELIVERY_TIME);
        cluster.call(writing, put_at(&key)).expect("a calm cluster serves");
        let _waiter = early.unwrap_or_else(|| cluster.wait_for_key(watching, &key));
        // If the watcher starts after the write, its member must first tell the leader, which takes
        // one more message.
        cluster.run_for(DELIVERY_TIME + DELIVERY_TIME);
        if cluster.serves_watchers(watching) {
            assert!(cluster.is_current(watching), "a watcher waits for a commit notice");
        }

        cluster.run_for(Node::LONGEST_NOTICE_DELAY);
        let are_current = cluster.running().into_iter().all(|host| cluster.is_current(host));
        assert!(are_current, "a follower without watchers stays behind");
    }
    let (key, range_end) = ("topics/".into(), "topics0".into());
    let all = DeleteRangeRequest { key, range_end, ..DeleteRangeRequest::default() };
    let host = cluster.any_running().expect("the members run");
    cluster.call(host, write(Request::DeleteRange(all))).expect("a calm cluster serves");
}
