//! The server's recorder, and the series that requests change.

use std::sync::LazyLock;

use laconic_instruments::metrics::family::Family;
use laconic_instruments::metrics::{Exporter, SharedHistogram};
use laconic_mvcc::api::{Request, Response};
use metrics::{Counter, Gauge, counter, gauge};
use strum::{IntoStaticStr, VariantArray};

use super::families::*;
use super::latency::Latency;

/// The recorder of all metrics. It can be global because a process runs only one member.
static EXPORTER: LazyLock<Exporter> = LazyLock::new(Exporter::default);

/// Lets `counter!` and `gauge!` reach `/metrics`. A series that is made earlier counts nothing.
pub fn install_recorder() {
    metrics::set_global_recorder(EXPORTER.recorder()).expect("a process runs one member");
    describe();
    LazyLock::force(&SERIES);
}

pub fn exporter() -> &'static Exporter {
    &EXPORTER
}

/// The series of `family` with these label `values`. Finding it takes a lock.
pub fn histogram(family: &'static Family, values: &[&str]) -> SharedHistogram {
    EXPORTER.shared_histogram(family, values)
}

/// The series that are changed without a lock. They exist from the first scrape, so that
/// `increase()` sees their first event.
pub static SERIES: LazyLock<Series> = LazyLock::new(Series::new);

pub struct Series {
    pub writes_at_leader: Counter,
    pub writes_at_follower: Counter,
    pub reads_at_leader: Counter,
    pub reads_at_follower: Counter,
    pub failed_writes: Counter,
    pub limit_refusals: Counter,
    pub leader_changes: Counter,
    pub entry_syncs: Counter,
    pub state_syncs: Counter,
    pub snapshot_syncs: Counter,
    pub catch_up_syncs: Counter,
    pub repaired_values: Counter,
    pub repaired_states: Counter,
    pub sync_time: Latency,
    pub apply_time: Latency,
    pub client_bytes_sent: Counter,
    pub client_bytes_received: Counter,
    pub events: Counter,
    pub grants: Counter,
    pub revocations: Counter,
    pub renewals: Counter,
    pub promotions: Counter,
    pub healthy: Counter,
    pub unhealthy: Counter,
    ranges: Counter,
    puts: Counter,
    deletions: Counter,
    transactions: Counter,
    put_bytes: Gauge,
    watch_streams: Gauge,
}

impl Series {
    fn new() -> Series {
        for reason in Rejection::VARIANTS {
            reason.counter().increment(0);
        }
        Series {
            writes_at_leader: counter!(REQUESTS.name, "operation" => "write", "at" => "leader"),
            writes_at_follower: counter!(REQUESTS.name, "operation" => "write", "at" => "follower"),
            reads_at_leader: counter!(REQUESTS.name, "operation" => "read", "at" => "leader"),
            reads_at_follower: counter!(REQUESTS.name, "operation" => "read", "at" => "follower"),
            failed_writes: counter!(FAILED_WRITES.name),
            limit_refusals: counter!(LIMIT_REFUSALS.name),
            leader_changes: counter!(LEADER_CHANGES.name),
            entry_syncs: counter!(SYNCS.name, "cause" => "entries"),
            state_syncs: counter!(SYNCS.name, "cause" => "state"),
            snapshot_syncs: counter!(SYNCS.name, "cause" => "snapshot"),
            catch_up_syncs: counter!(SYNCS.name, "cause" => "catch_up"),
            repaired_values: counter!(REPAIRS.name, "kind" => "value"),
            repaired_states: counter!(REPAIRS.name, "kind" => "state"),
            sync_time: Latency(histogram(&SYNC_SECONDS, &[])),
            apply_time: Latency(histogram(&APPLY_SECONDS, &[])),
            client_bytes_sent: counter!(CLIENT_BYTES_SENT.name),
            client_bytes_received: counter!(CLIENT_BYTES_RECEIVED.name),
            events: counter!(EVENTS.name),
            grants: counter!(GRANTS.name),
            revocations: counter!(REVOCATIONS.name),
            renewals: counter!(RENEWALS.name),
            promotions: counter!(PROMOTIONS.name),
            healthy: counter!(HEALTHY.name),
            unhealthy: counter!(UNHEALTHY.name),
            ranges: counter!(RANGES.name),
            puts: counter!(PUTS.name),
            deletions: counter!(DELETIONS.name),
            transactions: counter!(TRANSACTIONS.name),
            put_bytes: gauge!(PUT_BYTES.name),
            watch_streams: gauge!(WATCH_STREAMS.name),
        }
    }

    /// Counts the operations that a request has carried out.
    pub fn count_operations(&self, response: &Response) {
        match response {
            Response::Range(_) => self.ranges.increment(1),
            Response::Put(_) => self.puts.increment(1),
            Response::DeleteRange(_) => self.deletions.increment(1),
            Response::Txn(txn) => {
                self.transactions.increment(1);
                for inner in txn.responses.iter().flat_map(|op| &op.response) {
                    self.count_operations(inner);
                }
            }
        }
    }

    /// Counts the keys and values that a write asks to put, in either branch.
    pub fn count_put_bytes(&self, request: &Request) {
        match request {
            Request::Put(put) => self.put_bytes.increment((put.key.len() + put.value.len()) as f64),
            Request::Txn(txn) => {
                for inner in txn.operations() {
                    self.count_put_bytes(inner);
                }
            }
            Request::Range(_) | Request::DeleteRange(_) => {}
        }
    }
}

/// Why a connection was rejected.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, IntoStaticStr, VariantArray)]
#[strum(serialize_all = "snake_case")]
pub enum Rejection {
    /// The connection's TLS handshake failed, or the port has no TLS.
    Tls,
    /// The connection used no TLS on a port that needs it.
    Plaintext,
    /// The connection came to a peer port, but not from a member of this cluster.
    Cluster,
    /// There were too many connections.
    Limit,
    /// The connection had named no user, and such connections took too much memory (rule R70).
    #[strum(serialize = "without_user")]
    Unauthenticated,
}

impl Rejection {
    pub fn name(self) -> &'static str {
        self.into()
    }

    pub fn counter(self) -> Counter {
        counter!(REJECTED.name, "reason" => self.name())
    }
}

/// Counts a watch stream while it lives.
pub struct WatchStream(());

impl WatchStream {
    pub fn open() -> WatchStream {
        SERIES.watch_streams.increment(1);
        WatchStream(())
    }
}

impl Drop for WatchStream {
    fn drop(&mut self) {
        SERIES.watch_streams.decrement(1);
    }
}
