//! The workloads of the Watch service.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use tokio::sync::Notify;
use tokio::time::timeout;

use crate::grpc::{Connection, Stream, call};
use crate::keys::{self, SMALL_BYTES, fill, key, put_request};
use crate::protobuf::{bytes, fields, number};

const WATCHERS_PER_STREAM: u64 = 10;
const EVENT_TIMEOUT: Duration = Duration::from_secs(10);

/// The events that all watchers have received.
static EVENTS: AtomicU64 = AtomicU64::new(0);
/// [`ALL_ARRIVED`] is notified when [`EVENTS`] reaches this number.
static AWAITED_EVENTS: AtomicU64 = AtomicU64::new(0);
static ALL_ARRIVED: Notify = Notify::const_new();
/// The revision of the first event that [`write_history`] has caused.
static HISTORY_FROM: AtomicU64 = AtomicU64::new(0);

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

/// Creates `count` watchers. `key_of` gives the number of each one's key.
pub async fn create(members: &[Connection], count: u64, key_of: fn(u64) -> u64) -> Option<()> {
    for (stream, member) in (0..count / WATCHERS_PER_STREAM).zip(members.iter().cycle()) {
        let own = stream * WATCHERS_PER_STREAM..(stream + 1) * WATCHERS_PER_STREAM;
        watch(member, own.map(key_of).collect()).await?;
    }
    Some(())
}

/// Puts the watched key, and waits until all `watchers` have the event.
pub async fn fan_out(to: &Connection, watchers: u64) -> Option<()> {
    let goal = EVENTS.load(Relaxed) + watchers;
    AWAITED_EVENTS.store(goal, Relaxed);
    call(to, "KV/Put", &put_request(0, SMALL_BYTES)).await?;
    timeout(EVENT_TIMEOUT, ALL_ARRIVED.notified()).await.ok()
}

pub async fn write_history(to: &Connection, events: u64) -> Option<()> {
    let response = call(to, "KV/Put", &put_request(0, SMALL_BYTES)).await?;
    HISTORY_FROM.store(keys::revision(&response) + 1, Relaxed);
    fill(to, 0..events, SMALL_BYTES).await
}

/// Receives the events of [`write_history`] with a new watcher.
pub async fn read_history(to: &Connection, events: u64) -> Option<()> {
    let create = [keys::range(0..events), number(3, HISTORY_FROM.load(Relaxed))].concat();
    let mut stream = Stream::open(to, "Watch/Watch", &bytes(1, &create), false).await?;
    let mut received = 0;
    while received < events {
        received += fields(&stream.next().await?, 11).len() as u64;
    }
    Some(())
}
