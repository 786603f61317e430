//! The connections on which this member sends: one to each other member, and one for each snapshot.

use std::io::{self, Write};
use std::sync::Arc;
use std::time::{Duration, Instant};

use laconic_mvcc::snapshot::Snapshot;
use laconic_mvcc::state::{Members, RANKS, Slot};
use laconic_raft::Member;
use metrics::counter;
use tokio::io::{AsyncReadExt, AsyncWriteExt, BufStream};
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore, mpsc, watch};
use tokio::time::timeout;
use tokio_util::io::SyncIoBridge;

use super::handshake::{Hello, dial, write_message};
use crate::handle::{Event, Handle};
use crate::listen::Connection;
use crate::tls::Tls;

/// The limits of the queue to one member. Further frames are dropped, and the core resends.
const QUEUE_FRAMES: usize = 16_384;
pub const QUEUE_BYTES: u32 = 80 << 20;
/// A frame that has waited this long for a connection is dropped.
const STALE_AFTER: Duration = Duration::from_secs(2);
const REDIAL_AFTER: Duration = Duration::from_millis(500);
/// How long a follower may take to confirm a snapshot after its last byte.
const CONFIRM_TIMEOUT: Duration = Duration::from_secs(30);

struct Queued {
    bytes: Vec<u8>,
    at: Instant,
    _room: OwnedSemaphorePermit,
}

struct Link {
    /// The latest known member with this rank.
    slot: watch::Sender<Option<Slot>>,
    queue: mpsc::Sender<Queued>,
    room: Arc<Semaphore>,
    /// Signalled when that member has connected to this one, so it is up.
    is_up: Notify,
}

/// The links to all ranks.
pub struct Peers {
    pub(super) handle: Arc<Handle>,
    pub(super) tls: Option<Arc<Tls>>,
    links: Vec<Link>,
}

impl Peers {
    pub fn start(handle: Arc<Handle>, tls: Option<Arc<Tls>>) -> Arc<Peers> {
        let link = |_| {
            let (queue, queued) = mpsc::channel(QUEUE_FRAMES);
            let room = Arc::new(Semaphore::new(QUEUE_BYTES as usize));
            (Link { slot: watch::Sender::new(None), queue, room, is_up: Notify::new() }, queued)
        };
        let (links, queues): (Vec<_>, Vec<_>) = (0..RANKS).map(link).unzip();
        let peers = Arc::new(Peers { handle, tls, links });
        peers.learn(&peers.handle.identity.known);
        peers.learn(&peers.handle.view().state.members);
        for (rank, queued) in (0..).map(Member).zip(queues) {
            if rank != peers.handle.identity.me() {
                tokio::spawn(peers.clone().keep_connected(rank, queued));
            }
        }
        peers
    }

    /// Updates the members' addresses.
    pub fn learn(&self, members: &Members) {
        members.ranked().for_each(|(rank, slot)| self.set_slot(rank, slot));
    }

    /// A member has connected. Its own word counts, because this member's log may be far behind.
    pub(super) fn on_hello(&self, rank: Member, slot: &Slot) {
        let link = &self.links[rank.rank()];
        let is_newer = link.slot.borrow().as_ref().is_none_or(|known| known.since < slot.since);
        if is_newer || (!self.handle.is_leader() && !self.handle.view().connected.contains(rank)) {
            self.set_slot(rank, slot);
        }
        link.is_up.notify_one();
    }

    fn set_slot(&self, rank: Member, slot: &Slot) {
        self.links[rank.rank()].slot.send_if_modified(|known| {
            let is_news =
                known.as_ref().is_none_or(|known| known.since <= slot.since && known != slot);
            is_news.then(|| *known = Some(slot.clone())).is_some()
        });
    }

    fn slot(&self, rank: Member) -> Option<Slot> {
        self.links[rank.rank()].slot.borrow().clone()
    }

    pub fn send(&self, to: Member, bytes: Vec<u8>) {
        let link = &self.links[to.rank()];
        if let Ok(_room) = link.room.clone().try_acquire_many_owned(bytes.len() as u32) {
            let _ = link.queue.try_send(Queued { bytes, at: Instant::now(), _room });
        }
    }

    async fn connect(&self, to: &Slot) -> io::Result<BufStream<Connection>> {
        let identity = &self.handle.identity;
        let own = self.slot(identity.me()).filter(|slot| slot.since == identity.since);
        let slot = own.or_else(|| identity.known.slots.get(identity.me().rank()).cloned());
        let hello =
            Hello { cluster_id: identity.cluster_id, to: to.member.id, rank: identity.rank, slot };
        let (stream, welcome) = dial(&to.member.peer_urls, self.tls.as_deref(), &hello).await?;
        if welcome.is_removed {
            self.handle.send(Event::Removed).await;
            return Err(io::Error::other("it no longer accepts this member"));
        }
        Ok(stream)
    }

    async fn keep_connected(self: Arc<Peers>, rank: Member, mut queued: mpsc::Receiver<Queued>) {
        let link = &self.links[rank.rank()];
        let (mut slots, mut last_error) = (link.slot.subscribe(), String::new());
        loop {
            let is_needed = |slot: &Slot| {
                let view = self.handle.view();
                !view.is_removed(rank, slot.since)
                    && (slot.removed_at == 0 || view.configured.has(rank))
            };
            let Some(slot) = self.slot(rank).filter(is_needed) else {
                let _ = slots.changed().await;
                continue;
            };
            let id = format!("{:x}", slot.member.id);
            let failures = counter!("etcd_network_peer_sent_failures_total", "To" => id.clone());
            match self.connect(&slot).await {
                Ok(stream) => {
                    tracing::info!("connected to member {id}");
                    last_error.clear();
                    self.handle.send(Event::Connected(rank, true)).await;
                    let is_replaced = |now: &Option<Slot>| {
                        now.as_ref().is_some_and(|now| now.since != slot.since)
                    };
                    tokio::select! {
                        _ = pump(stream, &mut queued, id) => {}
                        _ = slots.wait_for(is_replaced) => {}
                    }
                    self.handle.send(Event::Connected(rank, false)).await;
                }
                Err(error) => {
                    failures.increment(1);
                    if std::mem::replace(&mut last_error, error.to_string()) != last_error {
                        tracing::warn!("cannot reach member {id}: {error}");
                    }
                    let _ = timeout(REDIAL_AFTER, link.is_up.notified()).await;
                }
            }
            // Without a pause, a member that closes each connection would cause a busy loop.
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    }

    pub async fn send_snapshot(
        self: Arc<Peers>,
        to: Member,
        frame: Vec<u8>,
        snapshot: Box<Snapshot>,
    ) {
        let (slot, index) = (self.slot(to).unwrap_or_default(), snapshot.state.index);
        let id = format!("{:x}", slot.member.id);
        let sent = counter!("etcd_network_peer_sent_bytes_total", "To" => id.clone());
        let transfer = async {
            let mut stream = self.connect(&slot).await?;
            write_message(&mut stream, &frame).await?;
            let mut out = SyncIoBridge::new(stream);
            let encode = move || {
                snapshot.encode(|piece| {
                    out.write_all(piece).inspect(|()| sent.increment(piece.len() as u64))
                })?;
                out.flush().map(|()| out.into_inner())
            };
            let mut stream = tokio::task::spawn_blocking(encode).await??;
            timeout(CONFIRM_TIMEOUT, stream.read_u8()).await?
        };
        match transfer.await {
            Ok(_) => tracing::info!(index, "sent a snapshot to member {id}"),
            Err(error) => tracing::warn!("cannot send a snapshot to member {id}: {error}"),
        }
        self.handle.send(Event::call(move |node, now| node.on_snapshot_sent(now, to))).await;
    }
}

/// Writes queued frames until the connection closes. No frame is ever sent twice (rule R49).
async fn pump(
    mut stream: BufStream<Connection>,
    queued: &mut mpsc::Receiver<Queued>,
    id: String,
) -> io::Result<()> {
    let (sent, opened) =
        (counter!("etcd_network_peer_sent_bytes_total", "To" => id), Instant::now());
    loop {
        let frame = tokio::select! {
            biased;
            _ = stream.read_u8() => None,
            frame = queued.recv() => frame,
        };
        let Some(frame) = frame else { return Ok(()) };
        if frame.at + STALE_AFTER > opened {
            write_message(&mut stream, &frame.bytes).await?;
            sent.increment(frame.bytes.len() as u64);
        }
        if queued.is_empty() {
            stream.flush().await?;
        }
    }
}
