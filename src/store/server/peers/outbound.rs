//! This member's links to its peers: their addresses, their queues, and the dialling of
//! connections.

use std::collections::BTreeMap;
use std::io::{self, Write};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Instant;

use laconic_history::counts::Histogram;
use laconic_history::counts::member_name;
use laconic_history::{Event, Link, Slice};
use laconic_mvcc::frame::VERSION;
use laconic_mvcc::snapshot::Snapshot;
use laconic_mvcc::state::{MemberSlot, Members, RANKS};
use laconic_raft::{Member, Micros};
use metrics::counter;
use tokio::io::AsyncReadExt;
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore, mpsc, watch};
use tokio::time::timeout;
use tracing::Span;

use super::blocking::{BlockingConnection, SILENCE_TIMEOUT};
use super::callback::Callbacks;
use super::handshake::{
    DIAL_TIMEOUT, DialledConnection, Hello, OutgoingConnection, TOO_OLD, TrafficKind, dial_again,
    write_message,
};
use super::incoming::IncomingConnections;
use super::meter::LinkMeter;
use super::stalemate::WaitingMembers;
use super::wire::MAX_FRAME_BYTES;
use crate::flags::Flags;
use crate::member::contact::{Links, PeerLiveness};
use crate::member::events::DriverEvent;
use crate::member::handle::NodeHandle;
use crate::member::values::RepairWait;
use crate::security::tls::Tls;
use crate::tasks;
use crate::telemetry::Telemetry;
use crate::telemetry::metrics::families;
use crate::telemetry::spans::{Parent, span_below};

/// The limits of the queue to one member. Further frames are dropped, and the core resends.
const QUEUE_FRAMES: usize = 16_384;
const QUEUE_BYTES: u32 = MAX_FRAME_BYTES;
/// How many other URLs of a member are tried after those that it has named last.
const MAX_EARLIER_URLS: usize = 8;

pub(super) struct QueuedFrame {
    pub bytes: Vec<u8>,
    pub at: Instant,
    pub span: Span,
    pub _queue_permit: OwnedSemaphorePermit,
}

/// This member's side of its connections with one rank.
pub(super) struct PeerLink {
    /// The latest known member with this rank.
    pub slot: watch::Sender<Option<MemberSlot>>,
    queue: mpsc::Sender<QueuedFrame>,
    queue_permits: Arc<Semaphore>,
    /// Signalled when that member has connected to this one, so it is up.
    pub peer_came_up: Notify,
    /// Signalled when an answer is missing, so the connection may be dead.
    pub check_requested: Notify,
    pub incoming: IncomingConnections,
    pub callbacks: Callbacks,
    pub liveness: PeerLiveness,
    pub meter: LinkMeter,
}

impl PeerLink {
    /// A link without a member, and the other end of its queue.
    fn new() -> (PeerLink, mpsc::Receiver<QueuedFrame>) {
        let (queue, queued) = mpsc::channel(QUEUE_FRAMES);
        let link = PeerLink {
            slot: watch::Sender::new(None),
            queue,
            queue_permits: Arc::new(Semaphore::new(QUEUE_BYTES as usize)),
            peer_came_up: Notify::new(),
            check_requested: Notify::new(),
            incoming: IncomingConnections::default(),
            callbacks: Callbacks::default(),
            liveness: PeerLiveness::default(),
            meter: LinkMeter::default(),
        };
        (link, queued)
    }
}

/// The links to all ranks.
pub struct Peers {
    pub(super) handle: Arc<NodeHandle>,
    pub(super) flags: Arc<Flags>,
    pub(super) telemetry: Telemetry,
    pub(super) tls: Option<Arc<Tls>>,
    pub(super) waiting_members: WaitingMembers,
    links: Vec<PeerLink>,
}

impl Links for Peers {
    fn liveness(&self, member: Member) -> &PeerLiveness {
        &self.links[member.rank()].liveness
    }

    fn check(&self, member: Member) {
        Peers::check(self, member);
    }
}

impl Peers {
    /// Starts to connect. `logged` are the members after the whole log, committed or not.
    pub fn start(
        handle: Arc<NodeHandle>,
        flags: Arc<Flags>,
        telemetry: Telemetry,
        tls: Option<Arc<Tls>>,
        logged: &Members,
    ) -> Arc<Peers> {
        let (links, queues): (Vec<_>, Vec<_>) = (0..RANKS).map(|_| PeerLink::new()).unzip();
        let waiting_members = WaitingMembers::default();
        let peers = Arc::new(Peers { handle, flags, telemetry, tls, waiting_members, links });
        peers.update_members(&peers.handle.identity.known_members);
        peers.update_members(&peers.handle.view().state.members);
        for (rank, slot) in logged.slots_by_rank() {
            peers.add_urls(rank, slot);
        }
        for (rank, queued) in (0..).map(Member).zip(queues) {
            if rank != peers.handle.identity.me() {
                tasks::spawn(peers.clone().keep_connected(rank, queued));
                tasks::spawn(peers.clone().keep_calling_back(rank, TrafficKind::Frames));
                tasks::spawn(peers.clone().keep_calling_back(rank, TrafficKind::SideChannel));
            }
        }
        peers
    }

    /// Updates the members' addresses.
    pub fn update_members(&self, members: &Members) {
        for (rank, slot) in members.slots_by_rank() {
            self.set_slot(rank, slot);
        }
    }

    /// Handles a member that has connected. Its own description of itself is trusted, because this
    /// member's log may be far behind.
    pub(super) fn on_hello(&self, rank: Member, slot: &MemberSlot) {
        let link = &self.links[rank.rank()];
        let is_newer = link
            .slot
            .borrow()
            .as_ref()
            .is_none_or(|known| known.first_incarnation < slot.first_incarnation);
        // A follower that cannot reach the member may have outdated URLs for it. A leader's member
        // list is always current.
        let may_have_moved =
            !self.handle.is_leader() && !self.handle.view().connected.contains(rank);
        if is_newer {
            self.set_slot(rank, slot);
        } else if may_have_moved {
            self.add_urls(rank, slot);
        }
        link.peer_came_up.notify_one();
    }

    pub(super) fn link(&self, rank: Member) -> &PeerLink {
        &self.links[rank.rank()]
    }

    /// Makes sure that the connection to `member` still delivers.
    pub fn check(&self, member: Member) {
        self.links[member.rank()].check_requested.notify_one();
    }

    pub(super) fn meter(&self, member: Member) -> &LinkMeter {
        &self.links[member.rank()].meter
    }

    /// Measures the round trip to `member` by asking for a receipt. Unlike a check, this never
    /// closes the connection.
    fn probe(&self, member: Member) {
        if self.meter(member).begin_probe(self.telemetry.profiler.clock.now()) {
            self.send(member, Vec::new(), Span::none());
        }
    }

    /// Probes all links, because a request is overdue or the cluster is being profiled.
    pub fn probe_all(&self) {
        (0..RANKS as u8).map(Member).for_each(|member| self.probe(member));
    }

    /// Probes the links that may have been slow during the period of `slice`.
    pub fn probe_suspicious(&self, slice: &Slice, latency_goal: Micros) {
        slice.links_to_probe(latency_goal).for_each(|rank| self.probe(Member(rank)));
    }

    /// The figures of the links to the other current members, since the last call.
    pub fn take_links(&self, now: Micros) -> BTreeMap<u8, Link> {
        let all = (0..).zip(&self.links).map(|(rank, link)| {
            let queue = u64::from(QUEUE_BYTES) - link.queue_permits.available_permits() as u64;
            (rank, link.meter.take(now, queue))
        });
        let members = self.handle.view().state.members.clone();
        let is_current = |rank: u8| members.current().any(|(member, _)| member.0 == rank);
        all.filter(|(rank, _)| is_current(*rank) && *rank != self.handle.identity.me().0).collect()
    }

    /// The times of the probes to each rank, since the last call.
    pub fn take_round_trips(&self) -> BTreeMap<u8, Histogram> {
        let all = (0..).zip(&self.links).map(|(rank, link)| (rank, link.meter.take_round_trips()));
        all.filter(|(_, times)| !times.is_empty()).collect()
    }

    fn set_slot(&self, rank: Member, slot: &MemberSlot) {
        self.links[rank.rank()].slot.send_if_modified(|known| {
            let is_news = known.as_ref().is_none_or(|known| {
                known.first_incarnation <= slot.first_incarnation && known != slot
            });
            if is_news {
                *known = Some(slot.clone());
            }
            is_news
        });
    }

    /// Tries the URLs in `slot` first, if it is the known member of `rank`. Until the state shows
    /// which URLs are current, the known ones stay too.
    fn add_urls(&self, rank: Member, slot: &MemberSlot) {
        let Some(mut known) = self.slot_of_rank(rank) else { return };
        if known.member.id != slot.member.id {
            return;
        }
        let urls = &mut known.member.peer_urls;
        urls.retain(|url| !slot.member.peer_urls.contains(url));
        urls.truncate(MAX_EARLIER_URLS);
        urls.splice(..0, slot.member.peer_urls.iter().cloned());
        self.set_slot(rank, &known);
    }

    pub(super) fn slot_of_rank(&self, rank: Member) -> Option<MemberSlot> {
        self.links[rank.rank()].slot.borrow().clone()
    }

    /// Queues a frame. If the queue is full, the frame is lost, as on any network.
    pub fn send(&self, to: Member, bytes: Vec<u8>, span: Span) {
        let link = &self.links[to.rank()];
        if let Ok(_queue_permit) =
            link.queue_permits.clone().try_acquire_many_owned(bytes.len() as u32)
        {
            let _ =
                link.queue.try_send(QueuedFrame { bytes, at: Instant::now(), span, _queue_permit });
        }
    }

    /// This member's first message in a call to the member in `to`.
    pub(super) fn build_hello(&self, to: &MemberSlot, traffic: TrafficKind) -> Hello {
        let identity = &self.handle.identity;
        // A new member is not in its own state's member list yet, so fall back on the list in its
        // identity file.
        let own = self
            .slot_of_rank(identity.me())
            .filter(|slot| slot.first_incarnation == identity.first_incarnation);
        let slot = own.or_else(|| identity.known_members.slots.get(identity.me().rank()).cloned());
        Hello {
            cluster_id: identity.cluster_id,
            to: to.member.id,
            rank: identity.rank,
            slot,
            version: VERSION,
            origin: identity.origin,
            is_for_snapshot: traffic == TrafficKind::SideChannel,
            lifecycle_notice: self.telemetry.meters.lifecycle_notice(),
            ..Hello::default()
        }
    }

    /// Opens a connection, with the address `last_used` first.
    pub(super) async fn connect(
        &self,
        to: &MemberSlot,
        hello: &Hello,
        last_used: Option<SocketAddr>,
    ) -> io::Result<DialledConnection> {
        let tls = self.tls.as_deref();
        let dialled = dial_again(&to.member.peer_urls, tls, hello, last_used).await?;
        let hello_response = &dialled.hello_response;
        if hello_response.is_removed {
            self.handle.inbox.send(DriverEvent::Removed).await;
            return Err(io::Error::other("it no longer accepts this member"));
        }
        if hello_response.version < VERSION {
            return Err(io::Error::other(TOO_OLD));
        }
        Ok(dialled)
    }

    /// Whether this member should have a connection to the one in `slot`.
    pub(super) fn is_needed(&self, rank: Member, slot: &MemberSlot) -> bool {
        let view = self.handle.view();
        // A member that is being removed counts until the core's configuration has dropped it.
        let still_counts = !slot.is_removed() || view.configuration.has(rank);
        still_counts && !view.is_removed(rank, slot.first_incarnation)
    }

    /// Opens a connection for a snapshot to the member in `slot`, or lets that member open it.
    async fn connect_for_snapshot(
        &self,
        rank: Member,
        slot: &MemberSlot,
    ) -> io::Result<OutgoingConnection> {
        let callbacks = &self.link(rank).callbacks;
        let callback = async {
            if !callbacks.are_offered() {
                return None;
            }
            timeout(2 * DIAL_TIMEOUT, callbacks.ask(TrafficKind::SideChannel)).await.ok()
        };

        let hello = self.build_hello(slot, TrafficKind::SideChannel);
        let mut failure = None;
        let dialled = async {
            let dialled = self.connect(slot, &hello, None).await;
            dialled.map_err(|error| failure = Some(error))
        };
        tokio::select! {
            biased;
            Ok(dialled) = dialled => Ok(OutgoingConnection::dialled(slot, dialled)),
            Some(callback) = callback => Ok(callback),
            else => Err(failure.expect("the call has failed")),
        }
    }

    /// Sends `frame` and then `snapshot`. The node learns when that has ended, however it went.
    pub async fn send_snapshot(
        self: Arc<Peers>,
        to: Member,
        frame: Vec<u8>,
        snapshot: Box<Snapshot>,
    ) {
        let slot = self.slot_of_rank(to).unwrap_or_default();
        let snapshot = snapshot.pin();
        let handle = self.handle.clone();
        let index = snapshot.state.index;
        let name = member_name(&slot.member.name, slot.member.id);
        let id = format!("{:x}", slot.member.id);
        let sent = counter!(families::PEER_BYTES_SENT.name, "To" => id.clone());
        let _span = span_below!(Parent::Root, "send_snapshot", peer = %name, index = index as i64);
        let transfer = async {
            let OutgoingConnection { mut stream, .. } =
                self.connect_for_snapshot(to, &slot).await?;
            write_message(&mut stream, &frame).await?;
            let mut out = BlockingConnection(stream);
            let encode = move || {
                // All damaged values share one timeout for their repair. With one timeout each, the
                // receiver could give up on the transfer.
                let mut repair_wait = RepairWait::new(&handle);
                // A value that stays damaged is left out, and the receiver repairs it.
                let load = |wanted: &_| repair_wait.load(&snapshot.state.keys, wanted).ok();
                snapshot.encode(load, |piece| {
                    out.write_all(piece)?;
                    sent.increment(piece.len() as u64);
                    Ok::<(), io::Error>(())
                })?;
                out.flush().map(|()| out.0)
            };
            let mut stream = tasks::blocking(encode).await.ok_or(io::ErrorKind::Interrupted)??;
            // Wait for the receiver's confirmation with a longer timeout, because the last
            // megabytes may still be in the socket buffers.
            timeout(2 * SILENCE_TIMEOUT, stream.read_u8()).await?
        };
        let failure = transfer.await.err().map(|error| error.to_string());
        match &failure {
            None => tracing::info!(peer = name, index, "sent a snapshot to member {name}"),
            Some(error) => tracing::warn!(
                peer = name,
                index,
                "cannot send a snapshot to member {name}: {error}"
            ),
        }
        let failure = failure.unwrap_or_default();
        self.telemetry.profiler.record(Event::SnapshotSent { to: to.0, failure });
        self.handle.post_to_node(move |node, now| node.on_snapshot_sent(now, to, index)).await;
    }
}
