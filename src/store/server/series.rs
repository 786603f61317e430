//! More of etcd's series: those that a scrape can read from a view, or from a plain counter.

use std::sync::atomic::{AtomicU64, Ordering};

use laconic_mvcc::api::{Request, Response};
use metrics::{counter, gauge};

use crate::flags::ETCD_MINOR_VERSION;
use crate::handle::Handle;

/// A number that requests change. They never look it up in the registry.
pub struct Count(AtomicU64);

impl Count {
    const fn new() -> Count {
        Count(AtomicU64::new(0))
    }

    pub fn add(&self, count: u64) {
        self.0.fetch_add(count, Ordering::Relaxed);
    }

    fn get(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}

static RANGES: Count = Count::new();
static PUTS: Count = Count::new();
static DELETIONS: Count = Count::new();
static TRANSACTIONS: Count = Count::new();
static PUT_BYTES: Count = Count::new();
pub static GRANTS: Count = Count::new();
pub static REVOCATIONS: Count = Count::new();
pub static RENEWALS: Count = Count::new();
pub static HEALTHY: Count = Count::new();
pub static UNHEALTHY: Count = Count::new();
pub static PROMOTIONS: Count = Count::new();
pub static EVENTS: Count = Count::new();
static STREAMS_OPENED: Count = Count::new();
static STREAMS_CLOSED: Count = Count::new();

/// Counts a watch stream while it lives.
pub struct WatchStream(());

impl WatchStream {
    pub fn open() -> WatchStream {
        STREAMS_OPENED.add(1);
        WatchStream(())
    }
}

impl Drop for WatchStream {
    fn drop(&mut self) {
        STREAMS_CLOSED.add(1);
    }
}

/// Counts the operations that a request has carried out.
pub fn count_operations(response: &Response) {
    match response {
        Response::Range(_) => RANGES.add(1),
        Response::Put(_) => PUTS.add(1),
        Response::DeleteRange(_) => DELETIONS.add(1),
        Response::Txn(txn) => {
            TRANSACTIONS.add(1);
            txn.responses.iter().flat_map(|op| &op.response).for_each(count_operations);
        }
    }
}

/// Counts the keys and values that a write asks to put, in either branch.
pub fn count_put_bytes(request: &Request) {
    match request {
        Request::Put(put) => PUT_BYTES.add((put.key.len() + put.value.len()) as u64),
        Request::Txn(txn) => {
            let all = txn.success.iter().chain(&txn.failure).flat_map(|op| &op.request);
            all.for_each(count_put_bytes);
        }
        Request::Range(_) | Request::DeleteRange(_) => {}
    }
}

pub fn publish(handle: &Handle) {
    for (name, count) in [
        ("etcd_mvcc_range_total", &RANGES),
        ("etcd_mvcc_put_total", &PUTS),
        ("etcd_mvcc_delete_total", &DELETIONS),
        ("etcd_mvcc_txn_total", &TRANSACTIONS),
        ("etcd_debugging_mvcc_events_total", &EVENTS),
        ("etcd_debugging_lease_granted_total", &GRANTS),
        ("etcd_debugging_lease_revoked_total", &REVOCATIONS),
        ("etcd_debugging_lease_renewed_total", &RENEWALS),
        ("etcd_server_health_success", &HEALTHY),
        ("etcd_server_health_failures", &UNHEALTHY),
        ("etcd_server_learner_promote_successes", &PROMOTIONS),
    ] {
        counter!(name).absolute(count.get());
    }
    let (view, own) = (handle.view(), format!("{:x}", handle.identity.member_id));
    let closed = STREAMS_CLOSED.get();
    gauge!("etcd_debugging_mvcc_watch_stream_total")
        .set(STREAMS_OPENED.get() as f64 - closed as f64);
    gauge!("etcd_debugging_mvcc_total_put_size_in_bytes").set(PUT_BYTES.get() as f64);
    gauge!("etcd_debugging_auth_revision").set(view.state.auth.revision() as f64);
    gauge!("etcd_server_id", "server_id" => own.clone()).set(1);
    gauge!("etcd_cluster_version", "cluster_version" => ETCD_MINOR_VERSION).set(1);
    for (rank, slot) in view.state.members.ranked() {
        let labels = [("Local", own.clone()), ("Remote", format!("{:x}", slot.member.id))];
        let is_member = slot.removed_at == 0;
        gauge!("etcd_network_known_peers", &labels).set(u8::from(is_member));
        if rank != handle.identity.me() {
            let is_active = is_member && view.connected.contains(rank);
            gauge!("etcd_network_active_peers", &labels).set(u8::from(is_active));
        }
    }
}
