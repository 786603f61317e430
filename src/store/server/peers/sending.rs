//! Keeps one connection for the frames to a member open, and writes its queue to it.

use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::Arc;
use std::time::{Duration, Instant};

use laconic_history::counts::member_name;
use laconic_mvcc::state::MemberSlot;
use laconic_raft::Member;
use metrics::counter;
use tokio::io::{AsyncWrite, AsyncWriteExt};
use tokio::sync::mpsc;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;
use tracing::{Instrument, Span};

use super::handshake::{DialKind, Hello, OutgoingConnection, TrafficKind, write_message};
use super::meter::LinkMeter;
use super::outbound::{PeerLink, Peers, QueuedFrame};
use super::wire::{LEADERLESS_RECEIPT_TIMEOUT, RECEIPT_TIMEOUT, watch_receipts};
use crate::member::events::{DriverEvent, LinkState};
use crate::telemetry::metrics::families;

/// A frame that has waited this long for a connection is dropped.
const STALE_AFTER: Duration = Duration::from_secs(2);
const REDIAL_AFTER: Duration = Duration::from_millis(500);
/// The pause between two attempts to dial while a callback connection carries the frames.
const REDIAL_BESIDE_CALLBACK_AFTER: Duration = Duration::from_secs(2);
/// The minimum pause before a reconnect. Without it, a peer that closes each connection would cause
/// a busy loop.
const SHORTEST_PAUSE: Duration = Duration::from_millis(10);

/// Why a connection no longer carries the frames.
enum CloseReason {
    Closed,
    Silent,
    /// The connection was a callback, and this member has reached the other one itself.
    ReplacedByDial(Box<OutgoingConnection>),
}

fn name_of(slot: &MemberSlot) -> String {
    member_name(&slot.member.name, slot.member.id)
}

/// Dials whichever member has one rank.
struct Dialler<'a> {
    peers: &'a Peers,
    rank: Member,
    /// The last error, so that a member that stays down is logged only once.
    last_error: Option<String>,
    /// The address at which the member last answered, unless it has refused a connection there
    /// since.
    last_address: Option<SocketAddr>,
}

impl Dialler<'_> {
    /// The member to call, as soon as there is one.
    async fn needed_slot(&self) -> MemberSlot {
        let mut slots = self.peers.link(self.rank).slot.subscribe();
        loop {
            let slot = self.peers.slot_of_rank(self.rank);
            if let Some(slot) = slot.filter(|slot| self.peers.is_needed(self.rank, slot)) {
                return slot;
            }
            let _ = slots.changed().await;
        }
    }

    /// Dials once, and counts a failure.
    async fn dial(&mut self, slot: &MemberSlot) -> io::Result<OutgoingConnection> {
        let meter = self.peers.meter(self.rank);
        let failures =
            counter!(families::PEER_FAILURES.name, "To" => format!("{:x}", slot.member.id));
        meter.on_dialling(self.peers.telemetry.profiler.clock.now());

        let hello =
            Hello { offers_callbacks: true, ..self.peers.build_hello(slot, TrafficKind::Frames) };
        match self.peers.connect(slot, &hello, self.last_address).await {
            Ok(dialled) => {
                self.last_address = Some(dialled.address);
                Ok(OutgoingConnection::dialled(slot, dialled))
            }
            Err(error) => {
                failures.increment(1);
                meter.on_failed(&error);
                if error.kind() == ErrorKind::ConnectionRefused {
                    self.last_address = None;
                }
                Err(error)
            }
        }
    }

    /// Logs `error` if it differs from the last one, and returns whether it does.
    fn log_if_new(&mut self, slot: &MemberSlot, error: &io::Error) -> bool {
        let error = error.to_string();
        let is_new = self.last_error.as_ref() != Some(&error);
        if is_new {
            let name = name_of(slot);
            tracing::warn!(peer = name, "cannot reach member {name}: {error}");
            self.last_error = Some(error);
        }
        is_new
    }

    /// Dials until the member answers, and tells the driver of the failures.
    async fn until_connected(&mut self) -> OutgoingConnection {
        let is_up = &self.peers.link(self.rank).peer_came_up;
        self.last_error = None;
        loop {
            let slot = self.needed_slot().await;
            let error = match self.dial(&slot).await {
                Ok(outgoing) => return outgoing,
                Err(error) => error,
            };

            let is_first_failure = self.last_error.is_none();
            if self.log_if_new(&slot, &error) {
                let is_refused = error.kind() == ErrorKind::ConnectionRefused;
                let state = if is_refused { LinkState::Refused } else { LinkState::Unreachable };
                self.peers.report(self.rank, state).await;
            }

            // The second attempt follows at once. A process that is exiting can still accept one
            // connection, and the first attempt may have tried only the last used address.
            if !is_first_failure {
                // A connection from that member ends the wait early.
                let _ = timeout(REDIAL_AFTER, is_up.notified()).await;
            }
            sleep(SHORTEST_PAUSE).await;
        }
    }

    /// Dials until the member answers. A callback connection works meanwhile, so the driver is not
    /// told of failures.
    async fn until_connected_beside_callback(&mut self) -> OutgoingConnection {
        loop {
            let slot = self.needed_slot().await;
            match self.dial(&slot).await {
                Ok(outgoing) => return outgoing,
                Err(error) => self.log_if_new(&slot, &error),
            };
            sleep(REDIAL_BESIDE_CALLBACK_AFTER).await;
        }
    }
}

impl Peers {
    /// Connects to whichever member has `rank`, again and again.
    pub(super) async fn keep_connected(
        self: Arc<Peers>,
        rank: Member,
        mut queued: mpsc::Receiver<QueuedFrame>,
    ) {
        let link = self.link(rank);
        let mut slots = link.slot.subscribe();
        let mut dialler = Dialler { peers: &self, rank, last_error: None, last_address: None };
        let mut successor = None;
        loop {
            let outgoing = match successor.take() {
                Some(outgoing) => outgoing,
                None => tokio::select! {
                    biased;
                    dialled = dialler.until_connected() => dialled,
                    callback = link.callbacks.ask(TrafficKind::Frames) => callback,
                },
            };

            let (name, since) = (name_of(&outgoing.to), outgoing.to.first_incarnation);
            let is_replaced = |now: &Option<MemberSlot>| {
                now.as_ref().is_some_and(|now| now.first_incarnation != since)
            };
            let ended = tokio::select! {
                biased;
                ended = self.use_connection(outgoing, &mut dialler, &mut queued) => ended,
                _ = slots.wait_for(is_replaced) => CloseReason::Closed,
            };
            match ended {
                CloseReason::ReplacedByDial(outgoing) => {
                    successor = Some(*outgoing);
                    continue;
                }
                CloseReason::Silent => {
                    tracing::warn!(peer = name, "the connection to member {name} has gone silent");
                }
                CloseReason::Closed => {}
            }

            link.meter.on_closed(self.telemetry.profiler.clock.now());
            self.report(rank, LinkState::Closed).await;
            sleep(SHORTEST_PAUSE).await;
        }
    }

    /// Sends on `outgoing` until it ends. A callback is used only until the `dialler` gets through.
    async fn use_connection(
        &self,
        outgoing: OutgoingConnection,
        dialler: &mut Dialler<'_>,
        queued: &mut mpsc::Receiver<QueuedFrame>,
    ) -> CloseReason {
        let name = name_of(&outgoing.to);
        let is_callback = matches!(outgoing.dial_kind, DialKind::Callback);
        let finish = CancellationToken::new();
        let mut sending = pin!(self.send_on(outgoing, dialler.rank, queued, &finish));
        if !is_callback {
            tracing::info!(peer = name, "connected to member {name}");
            return sending.await;
        }

        tracing::info!(peer = name, "member {name} has called back, so this member can send to it");
        let dialled = tokio::select! {
            ended = &mut sending => return ended,
            dialled = dialler.until_connected_beside_callback() => dialled,
        };

        // The receiver closes the callback after the last frame. So the change loses no forwarded
        // write, which would never be sent again (rule R49).
        finish.cancel();
        let _ = timeout(RECEIPT_TIMEOUT, sending).await;
        CloseReason::ReplacedByDial(Box::new(dialled))
    }

    /// Sends the `queued` frames until `finish` is cancelled, and returns when the connection ends.
    async fn send_on(
        &self,
        OutgoingConnection { to, stream, dial_kind: way }: OutgoingConnection,
        rank: Member,
        queued: &mut mpsc::Receiver<QueuedFrame>,
        finish: &CancellationToken,
    ) -> CloseReason {
        let PeerLink { liveness, meter, check_requested: doubt, callbacks, .. } = self.link(rank);
        let clock = self.telemetry.profiler.clock;
        let on_receipt = || {
            liveness.on_receipt(clock.now());
            meter.on_receipt(clock.now());
        };
        let ask = || {
            meter.begin_probe(clock.now());
            self.send(rank, Vec::new(), Span::none());
            let has_leader = self.handle.view().leader.is_some();
            if has_leader { RECEIPT_TIMEOUT } else { LEADERLESS_RECEIPT_TIMEOUT }
        };
        let on_request = |traffic| callbacks.on_request(traffic);

        on_receipt();
        match way {
            DialKind::Dialled(socket) => meter.on_open(clock.now(), socket),
            DialKind::Callback => meter.on_callback(),
        }
        self.report(rank, LinkState::Open).await;

        let id = format!("{:x}", to.member.id);
        let (input, output) = tokio::io::split(stream);
        tokio::select! {
            biased;
            Err(error) = watch_receipts(input, doubt, ask, on_receipt, on_request) => {
                let is_silent = error.kind() == ErrorKind::TimedOut;
                if is_silent { CloseReason::Silent } else { CloseReason::Closed }
            }
            Err(_) = send_queue(output, queued, finish, &id, meter) => CloseReason::Closed,
        }
    }

    async fn report(&self, rank: Member, state: LinkState) {
        self.handle.inbox.send(DriverEvent::Link(rank, state)).await;
    }
}

/// Writes queued frames until `finish` is cancelled, and then ends its direction of the connection.
/// No frame is ever sent twice (rule R49).
async fn send_queue(
    mut stream: impl AsyncWrite + Unpin,
    queued: &mut mpsc::Receiver<QueuedFrame>,
    finish: &CancellationToken,
    id: &str,
    meter: &LinkMeter,
) -> io::Result<()> {
    let sent = counter!(families::PEER_BYTES_SENT.name, "To" => id.to_owned());
    let opened = Instant::now();
    while let Some(Some(frame)) = finish.run_until_cancelled(queued.recv()).await {
        let QueuedFrame { bytes, at, span, _queue_permit } = frame;
        let is_stale = at + STALE_AFTER <= opened;
        let write = async {
            if !is_stale {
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
    stream.shutdown().await
}
