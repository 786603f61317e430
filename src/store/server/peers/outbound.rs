//! The connections on which this member sends: one to each other member, and one for each snapshot.

use std::io::{self, Write};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use laconic_mvcc::frame::VERSION;
use laconic_mvcc::snapshot::Snapshot;
use laconic_mvcc::state::{Members, RANKS, Slot};
use laconic_raft::Member;
use laconic_store_budget::member_name;
use metrics::counter;
use tokio::io::{AsyncReadExt, AsyncWrite, AsyncWriteExt, BufStream};
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore, mpsc, watch};
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use super::blocking::{Blocking, SILENCE_TIMEOUT};
use super::handshake::{Hello, TOO_OLD, dial, write_message};
use super::wire::{MAX_FRAME_BYTES, translate, watch_receipts};
use crate::handle::{Event, Handle, LinkState};
use crate::listen::Connection;
use crate::tls::Tls;

/// The limits of the queue to one member. Further frames are dropped, and the core resends.
const QUEUE_FRAMES: usize = 16_384;
const QUEUE_BYTES: u32 = MAX_FRAME_BYTES;
/// A frame that has waited this long for a connection is dropped.
const STALE_AFTER: Duration = Duration::from_secs(2);
const REDIAL_AFTER: Duration = Duration::from_millis(500);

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
    /// Signalled when an answer is missing, so the connection may be dead.
    doubt: Notify,
    /// Closes the connection on which that member sends.
    inbound: Mutex<CancellationToken>,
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
            let (slot, (is_up, doubt, inbound)) = (watch::Sender::new(None), Default::default());
            (Link { slot, queue, room, is_up, doubt, inbound }, queued)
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

    /// Closes the last connection from `rank`, which may be dead without closing by itself. Returns
    /// what will close the new one.
    pub(super) fn replace_inbound(&self, rank: Member) -> CancellationToken {
        let inbound = self.links[rank.rank()].inbound.lock();
        let mut inbound = inbound.unwrap_or_else(PoisonError::into_inner);
        std::mem::take(&mut *inbound).cancel();
        inbound.clone()
    }

    /// Makes sure that the connection to `member` still delivers.
    pub fn check(&self, member: Member) {
        self.links[member.rank()].doubt.notify_one();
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

    /// Returns the connection and its version of the protocol.
    async fn connect(
        &self,
        to: &Slot,
        is_for_snapshot: bool,
    ) -> io::Result<(BufStream<Connection>, u32)> {
        let identity = &self.handle.identity;
        let own = self.slot(identity.me()).filter(|slot| slot.since == identity.since);
        let slot = own.or_else(|| identity.known.slots.get(identity.me().rank()).cloned());
        let hello = Hello {
            cluster_id: identity.cluster_id,
            to: to.member.id,
            rank: identity.rank,
            slot,
            version: VERSION,
            origin: identity.origin,
            is_for_snapshot,
        };
        let (stream, welcome) = dial(&to.member.peer_urls, self.tls.as_deref(), &hello).await?;
        if welcome.is_removed {
            self.handle.send(Event::Removed).await;
            return Err(io::Error::other("it no longer accepts this member"));
        }
        // A member of version 1 does not check this.
        if let Some(conflict) = identity.origin.conflict(welcome.origin) {
            return Err(io::Error::other(conflict));
        }
        if welcome.version < 2 && self.handle.view().state.auth.is_used() {
            return Err(io::Error::other(TOO_OLD));
        }
        Ok((stream, welcome.version.max(1)))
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
            let name = member_name(&slot.member.name, slot.member.id);
            let failures = counter!("etcd_network_peer_sent_failures_total", "To" => id.clone());
            match self.connect(&slot, false).await {
                Ok((stream, version)) => {
                    tracing::info!("connected to member {name}");
                    last_error.clear();
                    self.handle.send(Event::Link(rank, LinkState::Open { version })).await;
                    let is_replaced = |now: &Option<Slot>| {
                        now.as_ref().is_some_and(|now| now.since != slot.since)
                    };
                    let (input, output) = tokio::io::split(stream);
                    let ask = || self.send(rank, Vec::new());
                    tokio::select! {
                        biased;
                        ended = watch_receipts(input, version, &link.doubt, ask) => {
                            if ended.is_err_and(|error| error.kind() == io::ErrorKind::TimedOut) {
                                tracing::warn!("the connection to member {name} has gone silent");
                            }
                        }
                        _ = pump(output, version, &mut queued, id.clone()) => {}
                        _ = slots.wait_for(is_replaced) => {}
                    }
                    self.handle.send(Event::Link(rank, LinkState::Closed)).await;
                }
                Err(error) => {
                    failures.increment(1);
                    if std::mem::replace(&mut last_error, error.to_string()) != last_error {
                        tracing::warn!("cannot reach member {name}: {error}");
                        self.handle.send(Event::Link(rank, LinkState::Unreachable)).await;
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
        let (id, name) =
            (format!("{:x}", slot.member.id), member_name(&slot.member.name, slot.member.id));
        let sent = counter!("etcd_network_peer_sent_bytes_total", "To" => id);
        let transfer = async {
            let (mut stream, version) = self.connect(&slot, true).await?;
            write_message(&mut stream, &translate(frame, version).unwrap_or_default()).await?;
            let mut out = Blocking(stream);
            let encode = move || {
                snapshot.encode(|piece| {
                    out.write_all(piece).inspect(|()| sent.increment(piece.len() as u64))
                })?;
                out.flush().map(|()| out.0)
            };
            let mut stream = tokio::task::spawn_blocking(encode).await??;
            // The last megabytes may still be in the kernels' buffers.
            timeout(2 * SILENCE_TIMEOUT, stream.read_u8()).await?
        };
        match transfer.await {
            Ok(_) => tracing::info!(index, "sent a snapshot to member {name}"),
            Err(error) => tracing::warn!("cannot send a snapshot to member {name}: {error}"),
        }
        self.handle.send(Event::call(move |node, now| node.on_snapshot_sent(now, to, index))).await;
    }
}

/// Writes queued frames until the connection closes. No frame is ever sent twice (rule R49).
async fn pump(
    mut stream: impl AsyncWrite + Unpin,
    version: u32,
    queued: &mut mpsc::Receiver<Queued>,
    id: String,
) -> io::Result<()> {
    let (sent, opened) =
        (counter!("etcd_network_peer_sent_bytes_total", "To" => id), Instant::now());
    while let Some(Queued { bytes, at, _room }) = queued.recv().await {
        if at + STALE_AFTER > opened
            && let Some(bytes) = translate(bytes, version)
        {
            write_message(&mut stream, &bytes).await?;
            sent.increment(bytes.len() as u64);
        }
        if queued.is_empty() {
            stream.flush().await?;
        }
    }
    Ok(())
}
