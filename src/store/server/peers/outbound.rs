//! The connections on which this member sends: one to each other member, and one for each snapshot.

use std::collections::BTreeMap;
use std::io::{self, Write};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use laconic_history::counts::member_name;
use laconic_history::{Event, Link, Slice};
use laconic_mvcc::frame::{REPAIRS_SINCE, VERSION};
use laconic_mvcc::snapshot::Snapshot;
use laconic_mvcc::state::{Members, RANKS, Slot};
use laconic_raft::{Member, Micros};
use metrics::counter;
use tokio::io::{AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore, mpsc, watch};
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;
use tracing::{Instrument, Span};

use super::blocking::{Blocking, SILENCE_TIMEOUT};
use super::handshake::{Dialled, Hello, dial, write_message};
use super::meter::LinkMeter;
use super::stalemate::WaitingMembers;
use super::wire::{MAX_FRAME_BYTES, translate, watch_receipts};
use crate::flags::Flags;
use crate::member::contact::{Links, Signs};
use crate::member::events::{DriverEvent, LinkState};
use crate::member::handle::Handle;
use crate::member::values::Patience;
use crate::security::tls::Tls;
use crate::tasks::{self, locked};
use crate::telemetry::Telemetry;
use crate::telemetry::metrics::families;
use crate::telemetry::spans::{Parent, span_below};

/// The limits of the queue to one member. Further frames are dropped, and the core resends.
const QUEUE_FRAMES: usize = 16_384;
const QUEUE_BYTES: u32 = MAX_FRAME_BYTES;
/// A frame that has waited this long for a connection is dropped.
const STALE_AFTER: Duration = Duration::from_secs(2);
const REDIAL_AFTER: Duration = Duration::from_millis(500);
/// How many other URLs of a member are tried after those that it has named last.
const MAX_EARLIER_URLS: usize = 8;

struct Queued {
    bytes: Vec<u8>,
    at: Instant,
    span: Span,
    _room: OwnedSemaphorePermit,
}

/// This member's side of its connections with one rank.
struct PeerLink {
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
    signs: Signs,
    meter: LinkMeter,
}

impl PeerLink {
    /// A link without a member, and the other end of its queue.
    fn new() -> (PeerLink, mpsc::Receiver<Queued>) {
        let (queue, queued) = mpsc::channel(QUEUE_FRAMES);
        let link = PeerLink {
            slot: watch::Sender::new(None),
            queue,
            room: Arc::new(Semaphore::new(QUEUE_BYTES as usize)),
            is_up: Notify::new(),
            doubt: Notify::new(),
            inbound: Mutex::default(),
            signs: Signs::default(),
            meter: LinkMeter::default(),
        };
        (link, queued)
    }
}

/// What a connection carries.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Traffic {
    Frames,
    /// Only news, or a snapshot, which heartbeats must not wait behind.
    Beside,
}

/// The links to all ranks.
pub struct Peers {
    pub(super) handle: Arc<Handle>,
    pub(super) flags: Arc<Flags>,
    pub(super) telemetry: Telemetry,
    pub(super) tls: Option<Arc<Tls>>,
    pub(super) waiting_members: WaitingMembers,
    links: Vec<PeerLink>,
}

impl Links for Peers {
    fn signs(&self, member: Member) -> &Signs {
        &self.links[member.rank()].signs
    }

    fn check(&self, member: Member) {
        Peers::check(self, member);
    }
}

impl Peers {
    /// Starts to connect. `logged` are the members after the whole log, committed or not.
    pub fn start(
        handle: Arc<Handle>,
        flags: Arc<Flags>,
        telemetry: Telemetry,
        tls: Option<Arc<Tls>>,
        logged: &Members,
    ) -> Arc<Peers> {
        let (links, queues): (Vec<_>, Vec<_>) = (0..RANKS).map(|_| PeerLink::new()).unzip();
        let waiting_members = WaitingMembers::default();
        let peers = Arc::new(Peers { handle, flags, telemetry, tls, waiting_members, links });
        peers.learn(&peers.handle.identity.known);
        peers.learn(&peers.handle.view().state.members);
        for (rank, slot) in logged.ranked() {
            peers.add_urls(rank, slot);
        }
        for (rank, queued) in (0..).map(Member).zip(queues) {
            if rank != peers.handle.identity.me() {
                tasks::spawn(peers.clone().keep_connected(rank, queued));
            }
        }
        peers
    }

    /// Updates the members' addresses.
    pub fn learn(&self, members: &Members) {
        for (rank, slot) in members.ranked() {
            self.set_slot(rank, slot);
        }
    }

    /// A member has connected. Its own word counts, because this member's log may be far behind.
    pub(super) fn on_hello(&self, rank: Member, slot: &Slot) {
        let link = &self.links[rank.rank()];
        let is_newer = link.slot.borrow().as_ref().is_none_or(|known| known.since < slot.since);
        // A leader's list is current. A follower that cannot reach the member may have old URLs.
        let may_have_moved =
            !self.handle.is_leader() && !self.handle.view().connected.contains(rank);
        if is_newer {
            self.set_slot(rank, slot);
        } else if may_have_moved {
            self.add_urls(rank, slot);
        }
        link.is_up.notify_one();
    }

    /// Closes the last connection from `rank`, which may be dead without closing by itself. Returns
    /// what will close the new one.
    pub(super) fn replace_inbound(&self, rank: Member) -> CancellationToken {
        let mut inbound = locked(&self.links[rank.rank()].inbound);
        inbound.cancel();
        *inbound = CancellationToken::new();
        inbound.clone()
    }

    /// Makes sure that the connection to `member` still delivers.
    pub fn check(&self, member: Member) {
        self.links[member.rank()].doubt.notify_one();
    }

    pub(super) fn meter(&self, member: Member) -> &LinkMeter {
        &self.links[member.rank()].meter
    }

    /// Times a receipt from `member`. Unlike a check, this never closes the connection.
    fn probe(&self, member: Member) {
        if self.meter(member).begin_probe(self.telemetry.profiler.clock.now()) {
            self.send(member, Vec::new(), Span::none());
        }
    }

    /// Probes all links, because a request is overdue.
    pub fn probe_all(&self) {
        (0..RANKS as u8).map(Member).for_each(|member| self.probe(member));
    }

    /// Probes the links that may have been slow in `slice`.
    pub fn probe_suspicious(&self, slice: &Slice, latency_goal: Micros) {
        slice.links_to_probe(latency_goal).for_each(|rank| self.probe(Member(rank)));
    }

    /// The figures of the links to the other current members, since the last call.
    pub fn take_links(&self, now: Micros) -> BTreeMap<u8, Link> {
        let all = (0..).zip(&self.links).map(|(rank, link)| {
            let queue = u64::from(QUEUE_BYTES) - link.room.available_permits() as u64;
            (rank, link.meter.take(now, queue))
        });
        let members = self.handle.view().state.members.clone();
        let is_current = |rank: u8| members.current().any(|(member, _)| member.0 == rank);
        all.filter(|(rank, _)| is_current(*rank) && *rank != self.handle.identity.me().0).collect()
    }

    fn set_slot(&self, rank: Member, slot: &Slot) {
        self.links[rank.rank()].slot.send_if_modified(|known| {
            let is_news =
                known.as_ref().is_none_or(|known| known.since <= slot.since && known != slot);
            if is_news {
                *known = Some(slot.clone());
            }
            is_news
        });
    }

    /// Tries the URLs in `slot` first, if it is the known member of `rank`. Until the state shows
    /// which URLs are current, the known ones stay too.
    fn add_urls(&self, rank: Member, slot: &Slot) {
        let Some(mut known) = self.slot(rank) else { return };
        if known.member.id != slot.member.id {
            return;
        }
        let urls = &mut known.member.peer_urls;
        urls.retain(|url| !slot.member.peer_urls.contains(url));
        urls.truncate(MAX_EARLIER_URLS);
        urls.splice(..0, slot.member.peer_urls.iter().cloned());
        self.set_slot(rank, &known);
    }

    pub(super) fn slot(&self, rank: Member) -> Option<Slot> {
        self.links[rank.rank()].slot.borrow().clone()
    }

    /// Queues a frame. If the queue is full, the frame is lost, as on any network.
    pub fn send(&self, to: Member, bytes: Vec<u8>, span: Span) {
        let link = &self.links[to.rank()];
        if let Ok(_room) = link.room.clone().try_acquire_many_owned(bytes.len() as u32) {
            let _ = link.queue.try_send(Queued { bytes, at: Instant::now(), span, _room });
        }
    }

    /// Opens a connection. The version in its welcome is at least 1.
    pub(super) async fn connect(&self, to: &Slot, traffic: Traffic) -> io::Result<Dialled> {
        let identity = &self.handle.identity;
        // A new member's state does not list it yet.
        let own = self.slot(identity.me()).filter(|slot| slot.since == identity.since);
        let slot = own.or_else(|| identity.known.slots.get(identity.me().rank()).cloned());
        let hello = Hello {
            waits_at: None,
            cluster_id: identity.cluster_id,
            to: to.member.id,
            rank: identity.rank,
            slot,
            version: VERSION,
            origin: identity.origin,
            is_for_snapshot: traffic == Traffic::Beside,
            news: self.telemetry.meters.news(),
            name: String::new(),
        };
        let mut dialled = dial(&to.member.peer_urls, self.tls.as_deref(), &hello).await?;
        let welcome = &mut dialled.welcome;
        if welcome.is_removed {
            self.handle.inbox.send(DriverEvent::Removed).await;
            return Err(io::Error::other("it no longer accepts this member"));
        }
        // A member of version 1 does not check this.
        if let Some(conflict) = identity.origin.conflict(welcome.origin) {
            return Err(io::Error::other(conflict));
        }
        if let Some(reason) = self.handle.view().refusal_of(welcome.version) {
            return Err(io::Error::other(reason));
        }
        welcome.version = welcome.version.max(1);
        Ok(dialled)
    }

    /// Whether this member should have a connection to the one in `slot`.
    fn is_needed(&self, rank: Member, slot: &Slot) -> bool {
        let view = self.handle.view();
        // A member that is being removed counts until the core's configuration has dropped it.
        let still_counts = !slot.is_removed() || view.configured.has(rank);
        still_counts && !view.is_removed(rank, slot.since)
    }

    /// Connects to whichever member has `rank`, again and again.
    async fn keep_connected(self: Arc<Peers>, rank: Member, mut queued: mpsc::Receiver<Queued>) {
        let link = &self.links[rank.rank()];
        let mut slots = link.slot.subscribe();
        // A member that stays down is reported once.
        let mut last_error = None;
        loop {
            let Some(slot) = self.slot(rank).filter(|slot| self.is_needed(rank, slot)) else {
                let _ = slots.changed().await;
                continue;
            };
            let id = format!("{:x}", slot.member.id);
            let name = member_name(&slot.member.name, slot.member.id);
            let failures = counter!(families::PEER_FAILURES.name, "To" => id.clone());
            link.meter.on_dialling(self.telemetry.profiler.clock.now());
            let connected = self.connect(&slot, Traffic::Frames).await;
            let is_refused = |error: &io::Error| error.kind() == io::ErrorKind::ConnectionRefused;
            link.signs.set_down(connected.as_ref().is_err_and(is_refused));
            match connected {
                Ok(dialled) => {
                    tracing::info!(peer = name, "connected to member {name}");
                    last_error = None;
                    let is_replaced = |now: &Option<Slot>| {
                        now.as_ref().is_some_and(|now| now.since != slot.since)
                    };
                    let is_silent = tokio::select! {
                        biased;
                        is_silent = self.send_on(dialled, rank, &id, &mut queued) => is_silent,
                        _ = slots.wait_for(is_replaced) => false,
                    };
                    if is_silent {
                        tracing::warn!(
                            peer = name,
                            "the connection to member {name} has gone silent"
                        );
                    }
                    link.meter.on_closed(self.telemetry.profiler.clock.now());
                    self.report(rank, LinkState::Closed).await;
                }
                Err(error) => {
                    failures.increment(1);
                    link.meter.on_failed(&error);
                    let state = if is_refused(&error) {
                        LinkState::Refused
                    } else {
                        LinkState::Unreachable
                    };
                    // A process that is ending can still take one call. The next call is refused.
                    let may_be_ending = last_error.is_none() && !is_refused(&error);

                    let error = error.to_string();
                    if last_error.as_ref() != Some(&error) {
                        tracing::warn!(peer = name, "cannot reach member {name}: {error}");
                        self.report(rank, state).await;
                        last_error = Some(error);
                    }
                    if !may_be_ending {
                        // A call from that member ends the wait early.
                        let _ = timeout(REDIAL_AFTER, link.is_up.notified()).await;
                    }
                }
            }
            // Without a pause, a member that closes each connection would cause a busy loop.
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    }

    /// Sends the `queued` frames until the connection ends. Returns whether it has gone silent.
    async fn send_on(
        &self,
        Dialled { stream, welcome, socket }: Dialled,
        rank: Member,
        id: &str,
        queued: &mut mpsc::Receiver<Queued>,
    ) -> bool {
        let PeerLink { signs, meter, doubt, .. } = &self.links[rank.rank()];
        let clock = self.telemetry.profiler.clock;
        let version = welcome.version;
        let on_receipt = || {
            signs.on_receipt(clock.now());
            meter.on_receipt(clock.now());
        };
        let ask = || {
            meter.begin_probe(clock.now());
            self.send(rank, Vec::new(), Span::none());
        };
        on_receipt();
        meter.on_open(clock.now(), socket, version);
        self.report(rank, LinkState::Open { version }).await;
        let (input, output) = tokio::io::split(stream);
        tokio::select! {
            biased;
            ended = watch_receipts(input, version, doubt, ask, on_receipt) => {
                ended.is_err_and(|error| error.kind() == io::ErrorKind::TimedOut)
            }
            _ = pump(output, version, queued, id, meter) => false,
            () = self.until_too_old(version) => false,
        }
    }

    /// Ends when a member that speaks `version` must be refused. One that has never served may be
    /// connected when the cluster gets its first user or limit (rules R63 and R86).
    pub(super) async fn until_too_old(&self, version: u32) {
        if version >= VERSION {
            return std::future::pending().await;
        }
        let mut views = self.handle.subscribe_to_views();
        let _ = views.wait_for(|view| view.refusal_of(version).is_some()).await;
    }

    async fn report(&self, rank: Member, state: LinkState) {
        self.handle.inbox.send(DriverEvent::Link(rank, state)).await;
    }

    /// Sends `frame` and then `snapshot`. The node learns when that has ended, however it went.
    pub async fn send_snapshot(
        self: Arc<Peers>,
        to: Member,
        frame: Vec<u8>,
        snapshot: Box<Snapshot>,
    ) {
        let slot = self.slot(to).unwrap_or_default();
        let snapshot = snapshot.pin();
        let handle = self.handle.clone();
        let index = snapshot.state.index;
        let name = member_name(&slot.member.name, slot.member.id);
        let id = format!("{:x}", slot.member.id);
        let sent = counter!(families::PEER_BYTES_SENT.name, "To" => id.clone());
        let _span = span_below!(Parent::Root, "send_snapshot", peer = %name, index = index as i64);
        let transfer = async {
            let Dialled { mut stream, welcome, .. } = self.connect(&slot, Traffic::Beside).await?;
            let version = welcome.version;
            write_message(&mut stream, &translate(frame, version).unwrap_or_default()).await?;
            let mut out = Blocking(stream);
            let encode = move || {
                // All values share one patience, or the receiver would stop waiting.
                let mut patience = Patience::new(&handle);
                let load = |wanted: &_| match patience.load(&snapshot.state.keys, wanted) {
                    Ok(whole) => Ok(Some(whole)),
                    Err(_) if version >= REPAIRS_SINCE => Ok(None),
                    Err(error) => Err(io::Error::other(error)),
                };
                snapshot.encode_with(load, |piece| {
                    out.write_all(piece)?;
                    sent.increment(piece.len() as u64);
                    Ok::<(), io::Error>(())
                })?;
                out.flush().map(|()| out.0)
            };
            let mut stream = tasks::blocking(encode).await.ok_or(io::ErrorKind::Interrupted)??;
            // The last megabytes may still be in the kernels' buffers.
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
        self.handle.tell_node(move |node, now| node.on_snapshot_sent(now, to, index)).await;
    }
}

/// Writes queued frames until the connection closes. No frame is ever sent twice (rule R49).
async fn pump(
    mut stream: impl AsyncWrite + Unpin,
    version: u32,
    queued: &mut mpsc::Receiver<Queued>,
    id: &str,
    meter: &LinkMeter,
) -> io::Result<()> {
    let sent = counter!(families::PEER_BYTES_SENT.name, "To" => id.to_owned());
    let opened = Instant::now();
    while let Some(Queued { bytes, at, span, _room }) = queued.recv().await {
        let is_stale = at + STALE_AFTER <= opened;
        let write = async {
            if !is_stale && let Some(bytes) = translate(bytes, version) {
                write_message(&mut stream, &bytes).await?;
                sent.increment(bytes.len() as u64);
                meter.on_sent(bytes.len());
            }
            // Frames that wait together share a packet.
            if queued.is_empty() {
                stream.flush().await?;
            }
            io::Result::Ok(())
        };
        write.instrument(span).await?;
    }
    Ok(())
}
