//! Backpressure: the admission gates in front of writes, linearizable reads and long reads
//! (rule R87).
//!
//! Together the gates admit fewer requests than the node accepts, which leaves room for all lease
//! renewals. Renewals pass no gate.

use std::hash::BuildHasher;
use std::pin::pin;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use laconic_history::counts::prefixes;
use laconic_history::{ServedRequest, Stage};
use laconic_mvcc::Error;
use laconic_mvcc::admission::{ConcurrencyLimit, Flow, MAX_WAITING_BYTES, RateLimiter, cost_of};
use laconic_mvcc::frame::{Query, ReadResult};
use laconic_raft::Micros;
use rustc_hash::FxBuildHasher;
use tokio::time::timeout;

use crate::member::gate::{AdmissionTicket, Gate};
use crate::member::handle::NodeHandle;
use crate::member::subscribers::Subscribers;
use crate::member::view::View;
use crate::telemetry::account::{self, Account, Profiler};

const MAX_READS: u64 = 1_024;
/// Each long read holds its result in memory, so only this many run at a time.
const MAX_SCANS: u64 = 8;
/// How long a large range read (a list) may block others at its gate. A list that is huge or waits
/// for the disk then lets the next one begin.
const LIST_TIME_SLICE: Duration = Duration::from_millis(2);

/// The resource of Kubernetes that `key` belongs to; empty for any other key.
fn kubernetes_resource_of(key: &[u8]) -> &[u8] {
    let mut prefixes = prefixes(key);
    if prefixes.next() != Some(b"/registry/") {
        return &[];
    }
    // A custom resource has its group's domain before its name.
    let first = prefixes.next().unwrap_or_default();
    if first.contains(&b'.') { prefixes.next().unwrap_or(first) } else { first }
}

fn flow_of(served: &ServedRequest) -> Flow {
    let resource = kubernetes_resource_of(&served.key);
    let subflow = FxBuildHasher.hash_one((served.connection, resource, &served.controller));
    Flow { client: FxBuildHasher.hash_one(&served.client), subflow }
}

/// The fair-queueing flow of the current call, and the memory of its request.
pub fn current_flow() -> (Flow, u64) {
    let flow = account::current().map(|account| flow_of(&account.served()));
    (flow.unwrap_or(Flow { client: 0, subflow: 0 }), account::request_bytes())
}

/// Admission control for the calls of clients.
pub struct Admission {
    node: Arc<NodeHandle>,
    subscribers: Arc<Subscribers>,
    profiler: Arc<Profiler>,
    /// Limits the memory of all large requests, in whatever stage they are.
    request_memory: Gate,
    writes: Gate,
    reads: Gate,
    lists: Gate,
    scans: Gate,
    sorts: Gate,
    pub rates: Mutex<RateLimiter>,
}

impl Admission {
    pub fn new(
        node: Arc<NodeHandle>,
        subscribers: Arc<Subscribers>,
        profiler: Arc<Profiler>,
    ) -> Admission {
        let cpus = std::thread::available_parallelism().map_or(1, usize::from) as u64;
        Admission {
            node,
            subscribers,
            profiler,
            request_memory: Gate::new(ConcurrencyLimit::fixed(MAX_WAITING_BYTES)),
            writes: Gate::new(ConcurrencyLimit::for_writes(cpus)),
            reads: Gate::new(ConcurrencyLimit::fixed(MAX_READS)),
            // Large range reads get half of the CPUs. The other half is left for the threads that
            // encode their results.
            lists: Gate::new(ConcurrencyLimit::fixed(cpus.div_ceil(2))),
            scans: Gate::new(ConcurrencyLimit::fixed(MAX_SCANS)),
            sorts: Gate::new(ConcurrencyLimit::fixed(1)),
            rates: Mutex::default(),
        }
    }

    /// How many requests wait at each gate.
    pub fn queue_lengths(&self) -> [(&'static str, usize); 5] {
        let Admission { writes, reads, lists, scans, sorts, .. } = self;
        let gates =
            [("write", writes), ("read", reads), ("list", lists), ("scan", scans), ("sort", sorts)];
        gates.map(|(name, gate)| (name, gate.waiting()))
    }

    /// Queues a large request, whose call has this `account`, for the memory of its `bytes`.
    /// Returns its admission ticket.
    pub fn request(&self, account: &Account, bytes: u64) -> AdmissionTicket {
        self.request_memory.admit_or_queue(bytes, || (flow_of(&account.served()), bytes))
    }

    /// Whether large requests are waiting for memory, because they take more than half of their
    /// limit.
    pub fn is_memory_short(&self) -> bool {
        self.request_memory.waiting() > 0
    }

    /// Runs `write`, which has this many `bytes`, once its gate admits it.
    pub async fn write<T, F: Future<Output = Result<T, Error>>>(
        &self,
        bytes: u64,
        cost_to_apply: u64,
        write: impl FnOnce(AdmissionTicket) -> F,
    ) -> Result<T, Error> {
        self.run(self.writes.admit_or_queue(cost_of(bytes) + cost_to_apply, current_flow), write)
            .await
    }

    /// Returns a view of the state that has every write that was acknowledged before this call.
    pub async fn linearizable(&self) -> Result<Arc<View>, Error> {
        self.run(self.read(), |ticket| self.node.linearizable(Some(ticket))).await
    }

    /// Sends a query to the leader. Queries share their gate with the linearizable reads.
    pub async fn query(&self, query: Query) -> Result<ReadResult, Error> {
        self.run(self.read(), |ticket| self.node.query(query, Some(ticket))).await
    }

    /// Queues a linearizable read at its gate. A large request counts as several, because it stays
    /// in memory while the leader is asked.
    fn read(&self) -> AdmissionTicket {
        self.reads.admit_or_queue(cost_of(account::request_bytes()), current_flow)
    }

    /// Waits until a read that sorts many values is admitted. Such a read may hold the whole store
    /// in memory, although its response is small.
    pub async fn sort(&self) -> Result<AdmissionTicket, Error> {
        let began = self.profiler.clock.now();
        let mut ticket = self.sorts.admit_or_queue(1, current_flow);
        ticket.wait().await?;
        self.count_wait(began);
        Ok(ticket)
    }

    /// Runs `read`, which has a large response, once its gate admits it. More such reads at once
    /// would only take the CPUs from the writes.
    pub async fn list<T>(&self, read: impl Future<Output = Result<T, Error>>) -> Result<T, Error> {
        let began = self.profiler.clock.now();
        let mut ticket = self.lists.admit_or_queue(1, current_flow);
        ticket.wait().await?;
        self.count_wait(began);
        let mut read = pin!(read);
        let in_turn = timeout(LIST_TIME_SLICE, &mut read).await;
        drop(ticket);
        let Ok(result) = in_turn else { return read.await };
        if self.lists.waiting() > 0 {
            // Yield, so that the next large range read can start while this result is encoded.
            tokio::task::yield_now().await;
        }
        result
    }

    /// Queues the current call at the gate for long reads, and returns its ticket.
    pub fn scan(&self) -> AdmissionTicket {
        self.scans.admit_or_queue(1, current_flow)
    }

    async fn run<T, F: Future<Output = Result<T, Error>>>(
        &self,
        mut ticket: AdmissionTicket,
        work: impl FnOnce(AdmissionTicket) -> F,
    ) -> Result<T, Error> {
        if !ticket.must_wait() {
            return work(ticket).await;
        }
        let in_turn = async {
            self.wait(&mut ticket).await?;
            work(ticket).await
        };
        // The box keeps this rare path from enlarging the future of every call.
        Box::pin(timeout(self.node.request_timeout(), in_turn)).await.unwrap_or(Err(Error::Timeout))
    }

    /// Waits until `ticket` is admitted. Fails if this member cannot serve, so that the client
    /// tries another member (rule R72).
    async fn wait(&self, ticket: &mut AdmissionTicket) -> Result<(), Error> {
        let began = self.profiler.clock.now();
        let mut changes = self.subscribers.subscribe_to_rare_changes();
        let result = loop {
            if self.node.cannot_serve() {
                break Err(Error::CutOff);
            }
            tokio::select! {
                biased;
                result = ticket.wait() => break result,
                changed = changes.changed() => changed.map_err(|_| Error::Stopped)?,
            }
        };
        self.count_wait(began);
        result
    }

    fn count_wait(&self, began: Micros) {
        let waited = self.profiler.clock.now().since(began);
        account::update(|served| served.add_stage_time(Stage::Queue, waited));
    }
}

#[test]
fn only_kubernetes_has_resources() {
    assert_eq!(kubernetes_resource_of(b"/registry/pods/shop/a"), b"/registry/pods/");
    let resource = kubernetes_resource_of(b"/registry/acme.io/orders/shop/a");
    assert_eq!(resource, b"/registry/acme.io/orders/");
    assert_eq!(kubernetes_resource_of(b"/jobs/a/b"), b"");
}
