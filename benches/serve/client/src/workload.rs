//! What each workload prepares and repeats. The numbers of fields are those of etcd's `rpc.proto`.

use std::net::SocketAddr;
use std::ops::Range;
use std::sync::atomic::Ordering::Relaxed;

use crate::gateway::Gateway;
use crate::grpc::{Connection, Stream, call};
use crate::keys::{self, DRAWS, SMALL_BYTES, fill, key, put_operation, put_request};
use crate::protobuf::{bytes, fields, number};
use crate::{leases, watchers};

const OBJECT_BYTES: u64 = 4_096;
const HASH_BYTES: usize = 32;
const PAGE_KEYS: u64 = 500;
const WRITTEN_KEYS: u64 = 100_003;
const READ_KEYS: u64 = 10_000;
/// No other workload writes the keys from these numbers on.
const UPDATED_KEYS: u64 = 800_000_000;
const DELETED_KEYS: u64 = 900_000_000;

/// Logs in as `root`, whose password is its name. Returns the token.
pub async fn log_in(to: &Connection) -> Option<Vec<u8>> {
    let request = [bytes(1, b"root"), bytes(2, b"root")].concat();
    let response = call(to, "Auth/Authenticate", &request).await?;
    Some(fields(&response, 2).first()?.bytes.to_vec())
}

/// Creates the keys or watchers that the workload `name` needs.
pub async fn prepare(name: &str, size: u64, members: &[Connection]) -> Option<()> {
    let first = &members[0];
    match name {
        "get" => fill(first, 0..READ_KEYS, size).await,
        "list" | "keys" | "snapshot" => fill(first, 0..size, SMALL_BYTES).await,
        "objects" | "backup" => fill(first, 0..size, OBJECT_BYTES).await,
        "grow" => fill(first, size / 10..size, OBJECT_BYTES).await,
        "watchers" => watchers::create(members, size, |watcher| watcher).await,
        "fan-out" => watchers::create(members, size, |_| 0).await,
        "history" => watchers::write_history(first, size).await,
        _ => Some(()),
    }
}

/// One of the clients, which has one operation in flight.
pub struct Client {
    id: u64,
    address: SocketAddr,
    member: Connection,
    gateway: Option<Gateway>,
    /// The revision of its last update.
    revision: u64,
    lease: Option<u64>,
}

impl Client {
    pub fn new(id: u64, address: SocketAddr, member: Connection) -> Client {
        Client { id, address, member, gateway: None, revision: 0, lease: None }
    }

    /// Does one operation of the workload `name`. It gives `None` if that fails.
    pub async fn step(&mut self, name: &str, size: u64) -> Option<()> {
        if let Some(name) = name.strip_prefix("http-") {
            return self.gateway().await?.step(name).await;
        }
        let drawn = DRAWS.fetch_add(1, Relaxed).wrapping_mul(2_654_435_761);
        let any = drawn % WRITTEN_KEYS;
        let to = &self.member.clone();
        match name {
            "empty" => call(to, "grpc.health.v1.Health/Check", &[]).await.map(drop),
            "status" => call(to, "Maintenance/Status", &[]).await.map(drop),
            // The size is the field `linearizable`, which etcd's own client sets.
            "members" => call(to, "Cluster/MemberList", &number(1, size)).await.map(drop),
            "login" => log_in(to).await.map(drop),
            "put" => self.put(any, size).await,
            "watchers" | "keys" | "objects" => self.put(any % size, SMALL_BYTES).await,
            "write" => self.put(drawn % size, OBJECT_BYTES).await,
            "update" => self.update(size).await,
            "put-and-delete" => self.put_and_delete().await,
            "get" => self.get(any % READ_KEYS, &[]).await,
            "read" => self.get(drawn % size, &[]).await,
            "serializable" => self.get(drawn % size, &number(7, 1)).await,
            "page" => self.page(drawn % (size - PAGE_KEYS)).await,
            "list" => self.list(size).await,
            "count" => self.count(0..size).await,
            "newest" => self.newest(0..size).await,
            "snapshot" | "backup" => self.snapshot().await,
            "fan-out" => watchers::fan_out(to, size).await,
            "history" => watchers::read_history(to, size).await,
            "lease" => leases::use_once(to, DELETED_KEYS + self.id).await,
            "renew" => leases::renew(to, self.lease().await?).await,
            "lock" => leases::lock_and_unlock(to, self.lease().await?).await,
            _ => panic!("there is no workload {name}"),
        }
    }

    async fn gateway(&mut self) -> Option<&mut Gateway> {
        if self.gateway.is_none() {
            self.gateway = Gateway::connect(self.address).await;
        }
        self.gateway.as_mut()
    }

    async fn lease(&mut self) -> Option<u64> {
        if self.lease.is_none() {
            self.lease = leases::grant(&self.member).await;
        }
        self.lease
    }

    async fn put(&self, n: u64, size: u64) -> Option<()> {
        call(&self.member, "KV/Put", &put_request(n, size)).await.map(drop)
    }

    async fn put_and_delete(&self) -> Option<()> {
        let first = DELETED_KEYS + self.id * keys::PUTS_PER_FILL;
        let own = first..first + keys::PUTS_PER_FILL;
        fill(&self.member, own.clone(), SMALL_BYTES).await?;
        call(&self.member, "KV/DeleteRange", &keys::range(own)).await.map(drop)
    }

    async fn get(&self, n: u64, options: &[u8]) -> Option<()> {
        let request = [&bytes(1, &key(n)), options].concat();
        let response = call(&self.member, "KV/Range", &request).await?;
        (fields(&response, 2).len() == 1).then_some(())
    }

    async fn count(&self, keys: Range<u64>) -> Option<()> {
        let count_only = number(9, 1);
        let request = [keys::range(keys.clone()), count_only].concat();
        let response = call(&self.member, "KV/Range", &request).await?;
        (fields(&response, 4).first()?.number == keys.end - keys.start).then_some(())
    }

    async fn newest(&self, keys: Range<u64>) -> Option<()> {
        let [limit, descending, by_mod_revision] = [number(3, 1), number(5, 2), number(6, 3)];
        let request = [keys::range(keys), limit, descending, by_mod_revision].concat();
        let response = call(&self.member, "KV/Range", &request).await?;
        (fields(&response, 2).len() == 1).then_some(())
    }

    async fn page(&self, first: u64) -> Option<()> {
        let range = [bytes(1, &key(first)), bytes(2, b"/registry/pods0"), number(3, PAGE_KEYS)];
        let response = call(&self.member, "KV/Range", &range.concat()).await?;
        (fields(&response, 2).len() as u64 == PAGE_KEYS).then_some(())
    }

    async fn list(&self, keys: u64) -> Option<()> {
        for first in (0..keys).step_by(PAGE_KEYS as usize) {
            self.page(first).await?;
        }
        Some(())
    }

    /// Reads a snapshot up to its hash.
    async fn snapshot(&self) -> Option<()> {
        let mut stream = Stream::open(&self.member, "Maintenance/Snapshot", &[], true).await?;
        let mut last = stream.next().await?;
        while let Some(response) = stream.next().await {
            last = response;
        }
        (fields(&last, 3).first()?.bytes.len() == HASH_BYTES).then_some(())
    }

    /// Kubernetes' compare-and-swap, on this client's own key.
    async fn update(&mut self, size: u64) -> Option<()> {
        let own = UPDATED_KEYS + self.id;
        let by_mod_revision = number(2, 2);
        let compare = [by_mod_revision, bytes(3, &key(own)), number(6, self.revision)];
        let request = [bytes(1, &compare.concat()), put_operation(own, size)];
        let response = call(&self.member, "KV/Txn", &request.concat()).await?;
        let has_succeeded = !fields(&response, 2).is_empty();
        self.revision = keys::revision(&response);
        has_succeeded.then_some(())
    }
}
