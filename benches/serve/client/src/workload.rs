//! What each workload prepares and repeats. The numbers of fields are those of etcd's `rpc.proto`.

use std::ops::Range;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use tokio::sync::Notify;
use tokio::time::timeout;

use crate::grpc::{Connection, Stream, call};
use crate::protobuf::{bytes, fields, number};

const SMALL_BYTES: u64 = 256;
const OBJECT_BYTES: u64 = 4_096;
const HASH_BYTES: usize = 32;
const PAGE_KEYS: u64 = 500;
const WRITTEN_KEYS: u64 = 100_003;
const READ_KEYS: u64 = 10_000;
const PUTS_PER_FILL: u64 = 100;
const WATCHERS_PER_STREAM: u64 = 10;
const EVENT_TIMEOUT: Duration = Duration::from_secs(10);

/// Seeds the keys and values of all clients.
static DRAWS: AtomicU64 = AtomicU64::new(0);
/// The events that all watchers have received.
static EVENTS: AtomicU64 = AtomicU64::new(0);
/// [`ALL_ARRIVED`] is notified when [`EVENTS`] reaches this number.
static AWAITED_EVENTS: AtomicU64 = AtomicU64::new(0);
static ALL_ARRIVED: Notify = Notify::const_new();

fn key(n: u64) -> Vec<u8> {
    format!("/registry/pods/default/pod-{n:09}").into()
}

/// Bytes that no store can compress, from xorshift.
fn noise(size: u64) -> Vec<u8> {
    let mut state = DRAWS.fetch_add(1, Relaxed).wrapping_mul(0x9e37_79b9_7f4a_7c15) | 1;
    let step = |_| {
        state ^= state << 13;
        state ^= state >> 7;
        state ^= state << 17;
        state.to_le_bytes()
    };
    (0..size / 8).flat_map(step).collect()
}

fn put_request(n: u64, size: u64) -> Vec<u8> {
    [bytes(1, &key(n)), bytes(2, &noise(size))].concat()
}

/// A put among a transaction's operations for success.
fn put_operation(n: u64, size: u64) -> Vec<u8> {
    bytes(2, &bytes(2, &put_request(n, size)))
}

async fn fill(to: &Connection, keys: Range<u64>, size: u64) {
    for first in keys.step_by(PUTS_PER_FILL as usize) {
        let puts = (first..first + PUTS_PER_FILL).flat_map(|n| put_operation(n, size));
        call(to, "KV/Txn", &Vec::from_iter(puts)).await.expect("the store takes the keys");
    }
}

/// Watches `keys` on one stream, and counts their events from then on.
async fn watch(to: &Connection, keys: Vec<u64>) -> Option<()> {
    let create = |n: u64| bytes(1, &bytes(1, &key(n)));
    let mut stream = Stream::open(to, "Watch/Watch", &create(keys[0]), false).await?;
    stream.next().await?;
    for n in &keys[1..] {
        stream.send(&create(*n))?;
        stream.next().await?;
    }
    tokio::spawn(async move {
        while let Some(response) = stream.next().await {
            for _event in fields(&response, 11) {
                let received = EVENTS.fetch_add(1, Relaxed) + 1;
                if received == AWAITED_EVENTS.load(Relaxed) {
                    ALL_ARRIVED.notify_one();
                }
            }
        }
    });
    Some(())
}

/// Creates the keys or watchers that the workload `name` needs.
pub async fn prepare(name: &str, size: u64, members: &[Connection]) {
    match name {
        "get" => fill(&members[0], 0..READ_KEYS, size).await,
        "list" | "keys" | "snapshot" => fill(&members[0], 0..size, SMALL_BYTES).await,
        "objects" | "backup" => fill(&members[0], 0..size, OBJECT_BYTES).await,
        "grow" => fill(&members[0], size / 10..size, OBJECT_BYTES).await,
        "watchers" | "fan-out" => {
            for (stream, member) in (0..size / WATCHERS_PER_STREAM).zip(members.iter().cycle()) {
                let own = stream * WATCHERS_PER_STREAM..(stream + 1) * WATCHERS_PER_STREAM;
                let keys = own.map(|n| if name == "fan-out" { 0 } else { n });
                watch(member, keys.collect()).await.expect("the store takes the watchers");
            }
        }
        _ => {}
    }
}

/// One of the clients, which has one operation in flight.
pub struct Client {
    id: u64,
    member: Connection,
    /// The revision of its last update.
    revision: u64,
}

impl Client {
    pub fn new(id: u64, member: Connection) -> Client {
        Client { id, member, revision: 0 }
    }

    /// Does one operation of the workload `name`. It gives `None` if that fails.
    pub async fn step(&mut self, name: &str, size: u64) -> Option<()> {
        let drawn = DRAWS.fetch_add(1, Relaxed).wrapping_mul(2_654_435_761);
        let any = drawn % WRITTEN_KEYS;
        match name {
            "empty" => call(&self.member, "grpc.health.v1.Health/Check", &[]).await.map(drop),
            "put" => self.put(any, size).await,
            "watchers" | "keys" | "objects" => self.put(any % size, SMALL_BYTES).await,
            "write" => self.put(drawn % size, OBJECT_BYTES).await,
            "get" => self.get(any % READ_KEYS).await,
            "read" => self.get(drawn % size).await,
            "page" => self.page(drawn % (size - PAGE_KEYS)).await,
            "list" => self.list(size).await,
            "snapshot" | "backup" => self.snapshot().await,
            "update" => self.update(size).await,
            "fan-out" => self.put_for_watchers(size).await,
            _ => panic!("there is no workload {name}"),
        }
    }

    async fn put(&self, n: u64, size: u64) -> Option<()> {
        call(&self.member, "KV/Put", &put_request(n, size)).await.map(drop)
    }

    async fn get(&self, n: u64) -> Option<()> {
        let response = call(&self.member, "KV/Range", &bytes(1, &key(n))).await?;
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
        let by_mod_revision = number(2, 2);
        let compare = [by_mod_revision, bytes(3, &key(self.id)), number(6, self.revision)];
        let request = [bytes(1, &compare.concat()), put_operation(self.id, size)];
        let response = call(&self.member, "KV/Txn", &request.concat()).await?;
        let has_succeeded = !fields(&response, 2).is_empty();
        let header = fields(&response, 1)[0].bytes;
        self.revision = fields(header, 3)[0].number;
        has_succeeded.then_some(())
    }

    /// Puts the watched key, and waits until all `watchers` have the event.
    async fn put_for_watchers(&self, watchers: u64) -> Option<()> {
        let goal = EVENTS.load(Relaxed) + watchers;
        AWAITED_EVENTS.store(goal, Relaxed);
        self.put(0, SMALL_BYTES).await?;
        timeout(EVENT_TIMEOUT, ALL_ARRIVED.notified()).await.ok()
    }
}
