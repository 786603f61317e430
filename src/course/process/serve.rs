//! A replica's event loop: wait, receive, decide, send.

use std::io::{self, ErrorKind};
use std::net::{Ipv4Addr, UdpSocket};

use laconic_raft::Micros;
use laconic_records::{Address, Garbage, MonotonicClock};
use laconic_replica::wire::{MeasuredDatagram, encode};
use laconic_replica::{Arrival, Replica};
use laconic_util::udp::allow_long_datagrams;
use laconic_wal::StoreError;
use rustix::net::sockopt::set_socket_recv_buffer_size;
use rustix::process::getppid;

use super::admin::AdminSocket;
use super::disk::Disk;
use super::failure::ServiceError;
use super::inbox::Inbox;
use super::instruments::Instruments;
use super::unread::Unread;
use super::waiting::{Waiting, make_timers_exact, wait_for_room};

/// Most datagrams read before requests are handled.
const MAX_READ_PER_TURN: usize = 1_024;
/// Most requests handled before the answers to them are sent and signals are checked.
const MAX_PER_TURN: usize = 256;
/// While answers wait for room, the simulator's socket is checked again after this many requests or
/// outgoing datagrams (rule R27).
const LOOK_AFTER: usize = 32;
/// How often to check whether a slow simulator has made room in its socket.
const LOOK_INTERVAL: Micros = Micros(500);
/// The requested size of the receive buffer; the system may grant less. The default holds 256 small
/// datagrams. Clients can fill that before the process wakes, and then replica messages are lost
/// too.
const INBOX_BYTES: usize = 1 << 20;
/// Size of the receive buffer: larger than any datagram.
const BUFFER_BYTES: usize = 1 << 16;
/// How often it is checked whether the launcher lives, and spans are written out.
const CHORES_INTERVAL: Micros = Micros::from_millis(250);

/// How long a replica with a disk waits for a new simulator after losing its simulator and its
/// launcher.
const WAITS_WITH_DISK: Micros = Micros::from_seconds(60);

/// Why the loop ended without an error.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Ended {
    /// The replica got a signal, was removed, or lost its simulator and its launcher.
    Done,
    /// The disk is outdated: replica `by` knows a later state of this one, from `incarnation` (rule
    /// R43).
    Outdated { by: Address, incarnation: u32 },
}

/// Serves until SIGTERM or SIGINT.
///
/// While the simulator's socket is closed, the replica makes no steps but still serves metrics. It
/// sends a hello regularly and resumes when one is accepted. If the launcher is gone too, for
/// example after SIGKILL, the replica exits: within a second, or after a minute if it has a disk.
///
/// # Errors
/// If waiting or a disk write fails. No received or sent datagram causes an error.
pub(super) fn serve(
    link: &Link,
    replica: &mut Replica,
    disk: Option<Disk>,
    clock: &MonotonicClock,
    waiting: &mut Waiting,
    admin: &mut Option<AdminSocket>,
    instruments: &mut Instruments,
) -> Result<Ended, ServiceError> {
    let (port, socket) = (link.port, &link.socket);
    let refused = |source| ServiceError::Port { port, source };
    make_timers_exact();
    let unread = Unread::of(port, socket);
    let mut service = Service {
        unread: unread.inspect_err(|error| tracing::debug!(%error, "no sock_diag")).ok(),
        port,
        socket,
        outgoing: vec![replica.hello()],
        replica,
        disk,
        admin,
        clock: *clock,
        instruments,
        received: vec![0; BUFFER_BYTES],
        inbox: Inbox::default(),
        encoded: Vec::new(),
        cut_off: None,
    };

    let launcher = getppid();
    let mut is_orphan = false;
    let mut chores_due = clock.now() + CHORES_INTERVAL;

    // Send the hello before any step. The first `report_unread` shows the replica that it will get
    // such reports.
    service.send_all();
    if service.is_refused() {
        // Otherwise a user who started this replica manually would see nothing.
        tracing::warn!("no simulator listens on port {port}: waiting for one");
    }
    service.report_unread();
    service.publish_disk_space();

    loop {
        service.send_all();
        service.store()?;
        service.send_if_blocked();

        if service.replica.raft().is_dismissed() {
            tracing::info!("this replica was removed from the cluster and exits");
            return Ok(Ended::Done);
        }
        if let Some((by, incarnation)) = service.replica.raft().outdated() {
            return Ok(Ended::Outdated { by: service.replica.members().address(by), incarnation });
        }

        let left = service.due().min(chores_due).since(clock.now());
        let woken = waiting.wait(service.open_socket(), left).map_err(refused)?;
        if waiting.should_stop() {
            service.hand_over();
            return Ok(Ended::Done);
        }

        if woken.by_waker {
            service.publish_if_wanted();
        }
        if service.cut_off.is_none() {
            service.receive(woken.by_socket);
        }
        service.run_commands();

        let now = clock.now();
        if chores_due <= now {
            chores_due = now + CHORES_INTERVAL;
            let waits = if service.disk.is_some() { WAITS_WITH_DISK } else { Micros(0) };
            // The launcher may exit while the simulator lives, for example a shell that started
            // this replica in the background. A hello shows whether the socket is closed too.
            if !is_orphan && getppid() != launcher {
                is_orphan = true;
                service.outgoing.push(service.replica.hello());
            }
            if is_orphan && service.cut_off.is_some_and(|since| now >= since + waits) {
                return Ok(Ended::Done);
            }

            service.reconnect();
            service.publish_disk_space();
            service.instruments.spans.flush();
        }
    }
}

/// A socket that is connected to the simulator's `port`.
pub(super) struct Link {
    port: u16,
    socket: UdpSocket,
}

/// Opens a socket that gets only what the simulator sends from `port`.
///
/// # Errors
/// If the socket cannot be opened.
pub(super) fn connect(port: u16) -> Result<Link, ServiceError> {
    let failed = |source| ServiceError::Port { port, source };
    let socket = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).map_err(failed)?;
    socket.connect((Ipv4Addr::LOCALHOST, port)).map_err(failed)?;
    socket.set_nonblocking(true).map_err(failed)?;
    allow_long_datagrams(&socket).map_err(failed)?;

    // A smaller buffer only loses more datagrams under load.
    let _ = set_socket_recv_buffer_size(&socket, INBOX_BYTES);
    Ok(Link { port, socket })
}

struct Service<'a> {
    /// The simulator's port.
    port: u16,
    socket: &'a UdpSocket,
    /// Measures the unread bytes in the simulator's socket, if the system supports that.
    unread: Option<Unread>,
    replica: &'a mut Replica,
    /// The data directory, if there is one.
    disk: Option<Disk>,
    /// Commands from the operator.
    admin: &'a mut Option<AdminSocket>,
    clock: MonotonicClock,
    instruments: &'a mut Instruments,
    outgoing: Vec<MeasuredDatagram>,
    received: Vec<u8>,
    inbox: Inbox,
    encoded: Vec<u8>,
    /// Since when the simulator's socket is closed; `None`: it is open.
    cut_off: Option<Micros>,
}

impl Service<'_> {
    /// Whether the last datagram was refused. On loopback the error arrives at once.
    fn is_refused(&mut self) -> bool {
        let refused = self.socket.take_error().ok().flatten();
        if refused.is_some_and(|error| error.kind() == ErrorKind::ConnectionRefused) {
            self.cut_off();
        }
        self.cut_off.is_some()
    }

    /// Notes that the simulator's socket is closed.
    fn cut_off(&mut self) {
        self.cut_off.get_or_insert(self.clock.now());
    }

    /// If the simulator's socket was closed, sees whether one is open again at its port.
    fn reconnect(&mut self) {
        let Some(since) = self.cut_off.take() else {
            return;
        };

        self.outgoing.push(self.replica.hello());
        self.send_all();
        if self.is_refused() {
            self.cut_off = Some(since);
            return;
        }

        tracing::info!("a simulator listens on port {} again", self.port);
        self.unread = Unread::of(self.port, self.socket).ok();
        self.report_unread();
    }

    /// Publishes the disk's free space.
    fn publish_disk_space(&mut self) {
        if let Some(room) = self.disk.as_mut().and_then(Disk::check_space) {
            self.instruments.publish_room(room);
        }
    }

    /// When the replica next has something to do.
    fn due(&self) -> Micros {
        if self.cut_off.is_some() {
            return Micros::NEVER;
        }
        if !self.inbox.is_empty() {
            return Micros(0);
        }

        let now = self.clock.now();
        let admin_due = self.admin.as_ref().map_or(Micros::NEVER, AdminSocket::due);
        let looks = self.unread.is_some() && self.replica.waits_for_room(now);
        let looks_at = if looks { now + LOOK_INTERVAL } else { Micros::NEVER };
        self.replica.deadline().min(looks_at).min(admin_due)
    }

    /// The socket, unless the simulator has closed its own.
    fn open_socket(&self) -> Option<&UdpSocket> {
        self.cut_off.is_none().then_some(self.socket)
    }

    /// Handles the available datagrams, replica messages first, and wakes the replica if its
    /// deadline has passed. All requests read in one go can share a batch.
    fn receive(&mut self, is_readable: bool) {
        if is_readable {
            self.drain();
        }
        if !self.inbox.is_empty() {
            // Reply to other replicas before handling the first request.
            self.wake_if_due();
            self.send_all();
            self.serve_requests();
        }
        self.wake_if_due();
    }

    fn wake_if_due(&mut self) {
        if self.cut_off.is_none() && self.replica.deadline() <= self.clock.now() {
            self.step(Arrival::Wake);
        }
    }

    /// Reads what is ready, and handles messages of replicas at once.
    fn drain(&mut self) {
        for _ in 0..MAX_READ_PER_TURN {
            match self.socket.recv(&mut self.received) {
                Ok(length) => self.on_datagram(length),
                Err(error) if error.kind() == ErrorKind::WouldBlock => break,
                Err(error) if error.kind() == ErrorKind::ConnectionRefused => {
                    self.cut_off();
                    break;
                }
                Err(_) => {}
            }
        }
    }

    fn on_datagram(&mut self, length: usize) {
        if self.inbox.enqueue(&self.received[..length]) {
            if let Some(dropped) = self.inbox.overflow() {
                let (reason, bytes) = (Garbage::Overload, dropped.len());
                self.inbox.free(dropped);
                self.step(Arrival::Garbage { reason, bytes });
            }
            return;
        }

        let received = std::mem::take(&mut self.received);
        self.handle(&received[..length]);
        self.received = received;
    }

    /// Handles up to [`MAX_PER_TURN`] queued requests.
    fn serve_requests(&mut self) {
        let mut since_check = 0;
        for _ in 0..MAX_PER_TURN {
            if self.cut_off.is_some() {
                return;
            }
            let Some(request) = self.inbox.next() else {
                return;
            };
            self.handle(&request);
            self.inbox.free(request);

            since_check += 1;
            if since_check.max(self.outgoing.len()) >= LOOK_AFTER {
                since_check = 0;
                self.send_if_blocked();
            }
        }
    }

    /// If answers are waiting for room, sends the pending datagrams and checks the simulator's
    /// socket again.
    fn send_if_blocked(&mut self) {
        if !self.replica.may_answer(self.clock.now()) {
            self.send_all();
            self.report_unread();
        }
    }

    fn handle(&mut self, bytes: &[u8]) {
        let _receive = self.instruments.spans.receive(bytes);
        let decode = self.instruments.spans.decode();
        let (arrival, named) = Arrival::and_named(self.replica.members(), bytes);
        drop(decode);

        self.step(arrival);
        if let Some(named) = named {
            let now = self.clock.now();
            self.replica.hear_of(now, named, &mut self.outgoing, self.instruments);
        }
    }

    /// Reports the unread bytes in the simulator's socket to the replica, if they can be measured.
    fn report_unread(&mut self) {
        let Some(unread) = &self.unread else {
            return;
        };

        let bytes = match unread.bytes() {
            Ok(bytes) => Some(bytes),
            Err(error) => {
                tracing::debug!(%error, "sock_diag failed");
                self.unread = None;
                None
            }
        };

        self.step(Arrival::Unread { bytes });
        self.send_all();
    }

    fn step(&mut self, arrival: Arrival) {
        let before = self.outgoing.len();
        let step = self.instruments.spans.step(&arrival);
        self.replica.step(self.clock.now(), arrival, &mut self.outgoing, self.instruments);
        drop(step);
        self.instruments.spans.mark(before, self.outgoing.len());
    }

    /// Sends all outgoing datagrams in order. One that cannot be sent is lost, as any datagram may
    /// be.
    fn send_all(&mut self) {
        if !self.outgoing.is_empty() {
            self.replica.leave(self.clock.now());
        }

        for (place, datagram) in self.outgoing.drain(..).enumerate() {
            let span = self.instruments.spans.encode(place, &datagram);
            encode(self.replica.members(), &datagram, &mut self.encoded);
            drop(span);

            // The span lasts while the socket is full: the thread has no other task, and waiting is
            // part of sending.
            let _send = self.instruments.spans.send(self.encoded.len());
            if let Err(error) = send(self.socket, &self.encoded) {
                tracing::debug!(%error, bytes = self.encoded.len(), "a datagram was not sent");
                if error.kind() == ErrorKind::ConnectionRefused {
                    self.cut_off.get_or_insert(self.clock.now());
                }
            }
        }
    }

    /// Syncs the latest changes, then sends the messages that waited for the sync (rule R34).
    /// Datagrams that arrive meanwhile stay in the socket and share the next sync.
    fn store(&mut self) -> Result<(), StoreError> {
        while let Some(disk) = &mut self.disk
            && let Some(unstored) = self.replica.take_unstored()
        {
            let written = disk.store(&unstored, self.replica, &self.clock)?;
            let now = self.clock.now();
            self.replica.on_stored(now, written, &mut self.outgoing, self.instruments);
            self.send_all();

            if let Some(disk) = &mut self.disk {
                disk.clean(now, self.replica);
            }
        }
        Ok(())
    }

    /// Transfers leadership before exiting. A replica without a disk just exits, as the course's
    /// simulator expects.
    fn hand_over(&mut self) {
        if self.disk.is_some() {
            let now = self.clock.now();
            self.replica.hand_over(now, &mut self.outgoing, self.instruments);
            self.send_all();
        }
    }

    /// Runs the operator's commands.
    fn run_commands(&mut self) {
        if let Some(admin) = &mut self.admin {
            let now = self.clock.now();
            admin.run_pending(now, self.replica, &mut self.outgoing, self.instruments);
        }
    }

    fn publish_if_wanted(&mut self) {
        if self.instruments.is_publishing_wanted() {
            self.instruments.publish(self.clock.now(), self.replica);
        }
    }
}

/// Sends a datagram. If the socket is full, it waits until there is room.
fn send(socket: &UdpSocket, bytes: &[u8]) -> io::Result<()> {
    loop {
        match socket.send(bytes) {
            Err(error) if error.kind() == ErrorKind::WouldBlock => wait_for_room(socket)?,
            Err(error) if error.kind() == ErrorKind::Interrupted => {}
            sent => return sent.map(drop),
        }
    }
}
