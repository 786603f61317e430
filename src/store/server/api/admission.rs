//! The gates in front of the log, the leader's confirmations and the long reads (rule R87).
//!
//! Together they admit fewer requests than the node takes, and leave it room for all renewals of
//! leases. Those pass no gate.

use std::hash::BuildHasher;
use std::pin::pin;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use laconic_history::Stage;
use laconic_history::counts::prefixes;
use laconic_mvcc::Error;
use laconic_mvcc::admission::{Flow, Rates, Window, cost_of};
use laconic_mvcc::frame::{Query, ReadResult};
use laconic_raft::Micros;
use rustc_hash::FxBuildHasher;
use tokio::time::timeout;

use super::gate::{Gate, Ticket};
use crate::member::audience::Audience;
use crate::member::handle::Handle;
use crate::member::view::View;
use crate::telemetry::account::{self, Profiler};

const MAX_READS: u64 = 1_024;
/// Each long read holds its result in memory, so only this many run at a time.
const MAX_SCANS: u64 = 8;
/// A list has its turn for this long. One that is huge or waits for the disk lets others begin.
const LIST_TURN: Duration = Duration::from_millis(2);

/// The resource of Kubernetes that `key` belongs to; empty for any other key.
fn resource(key: &[u8]) -> &[u8] {
    let mut prefixes = prefixes(key);
    if prefixes.next() != Some(b"/registry/") {
        return &[];
    }
    // A custom resource has its group's domain before its name.
    let first = prefixes.next().unwrap_or_default();
    if first.contains(&b'.') { prefixes.next().unwrap_or(first) } else { first }
}

/// The flow of the current call.
fn flow() -> Flow {
    let mut flow = Flow { client: 0, part: 0 };
    account::update(|served| {
        flow.client = FxBuildHasher.hash_one(&served.client);
        flow.part =
            FxBuildHasher.hash_one((served.connection, resource(&served.key), &served.controller));
    });
    flow
}

/// Admits the calls of clients.
pub struct Admission {
    node: Arc<Handle>,
    audience: Arc<Audience>,
    profiler: Arc<Profiler>,
    writes: Gate,
    reads: Gate,
    lists: Gate,
    scans: Gate,
    pub rates: Mutex<Rates>,
}

impl Admission {
    pub fn new(node: Arc<Handle>, audience: Arc<Audience>, profiler: Arc<Profiler>) -> Admission {
        let cpus = std::thread::available_parallelism().map_or(1, usize::from) as u64;
        Admission {
            node,
            audience,
            profiler,
            writes: Gate::new(Window::for_writes(cpus)),
            reads: Gate::new(Window::new(MAX_READS, MAX_READS)),
            // The threads that encode the results have the other half of the CPUs.
            lists: Gate::new(Window::new(cpus.div_ceil(2), cpus.div_ceil(2))),
            scans: Gate::new(Window::new(MAX_SCANS, MAX_SCANS)),
            rates: Mutex::default(),
        }
    }

    /// How many requests wait at each gate.
    pub fn waiting(&self) -> [(&'static str, usize); 4] {
        let Admission { writes, reads, lists, scans, .. } = self;
        let gates = [("write", writes), ("read", reads), ("list", lists), ("scan", scans)];
        gates.map(|(name, gate)| (name, gate.waiting()))
    }

    /// Runs `write`, which has this many `bytes`, in its turn.
    pub async fn write<T, F: Future<Output = Result<T, Error>>>(
        &self,
        bytes: u64,
        cost_to_apply: u64,
        write: impl FnOnce() -> F,
    ) -> Result<T, Error> {
        self.run(self.writes.arrive(cost_of(bytes) + cost_to_apply, bytes, flow), write).await
    }

    /// A view that has every write that was answered before this call.
    pub async fn linearizable(&self) -> Result<Arc<View>, Error> {
        self.run(self.reads.arrive(1, 0, flow), || self.node.linearizable()).await
    }

    /// Asks the leader, in turn with the linearizable reads.
    pub async fn query(&self, query: Query) -> Result<ReadResult, Error> {
        self.run(self.reads.arrive(1, 0, flow), || self.node.query(query)).await
    }

    /// Runs `read`, which returns much, in its turn. More of them at once would only take the
    /// CPUs from the writes.
    pub async fn list<T>(&self, read: impl Future<Output = Result<T, Error>>) -> Result<T, Error> {
        let began = self.profiler.clock.now();
        let mut ticket = self.lists.arrive(1, 0, flow);
        ticket.wait().await?;
        self.count_wait(began);
        let mut read = pin!(read);
        let in_turn = timeout(LIST_TURN, &mut read).await;
        drop(ticket);
        let Ok(result) = in_turn else { return read.await };
        if self.lists.waiting() > 0 {
            // The next list is then read while this one is encoded.
            tokio::task::yield_now().await;
        }
        result
    }

    /// The current call's place among the long reads.
    pub fn scan(&self) -> Ticket {
        self.scans.arrive(1, 0, flow)
    }

    async fn run<T, F: Future<Output = Result<T, Error>>>(
        &self,
        mut ticket: Ticket,
        work: impl FnOnce() -> F,
    ) -> Result<T, Error> {
        if !ticket.must_wait() {
            return self.measure(ticket, work).await;
        }
        let in_turn = async {
            self.wait(&mut ticket).await?;
            self.measure(ticket, work).await
        };
        // The box keeps this rare path from enlarging the future of every call.
        Box::pin(timeout(self.node.request_timeout(), in_turn)).await.unwrap_or(Err(Error::Timeout))
    }

    async fn measure<T, F: Future<Output = Result<T, Error>>>(
        &self,
        ticket: Ticket,
        work: impl FnOnce() -> F,
    ) -> Result<T, Error> {
        let began = self.profiler.clock.now();
        let result = work().await?;
        let now = self.profiler.clock.now();
        ticket.finish(now, now.since(began));
        Ok(result)
    }

    /// Waits for the turn of `ticket`. A member that is cut off sends its client away (rule R72).
    async fn wait(&self, ticket: &mut Ticket) -> Result<(), Error> {
        let began = self.profiler.clock.now();
        let mut changes = self.audience.subscribe_to_rare_changes();
        let result = loop {
            if self.node.is_cut_off() {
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
        account::update(|served| served.spend(Stage::Queue, waited));
    }
}

#[test]
fn only_kubernetes_has_resources() {
    assert_eq!(resource(b"/registry/pods/shop/a"), b"/registry/pods/");
    assert_eq!(resource(b"/registry/acme.io/orders/shop/a"), b"/registry/acme.io/orders/");
    assert_eq!(resource(b"/jobs/a/b"), b"");
}
