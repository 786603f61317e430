//! Measures this member's connections with another one, for its history.
//!
//! A callback does not count as an open connection. The doctor therefore still names a member that
//! cannot be called, which is often a mistake in its peer URL.

use std::io::{self, ErrorKind};
use std::os::fd::OwnedFd;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};

use laconic_history::counts::Histogram;
use laconic_history::{Link, ProbeMeter};
use laconic_raft::Micros;

use super::handshake::HANDSHAKE_UNANSWERED;
use crate::tasks::locked;
use crate::telemetry::sensors::tcp::TcpMeter;

#[derive(Default)]
struct Outbound {
    probes: ProbeMeter,
    /// The connection's TCP statistics and its socket. This keeps the socket open, so it must be
    /// dropped with the connection.
    tcp: Option<(TcpMeter, OwnedFd)>,
    /// Whether a callback carries the frames.
    has_callback: bool,
}

impl Outbound {
    fn read_kernel(&mut self) {
        if let Some((tcp, socket)) = &mut self.tcp {
            self.probes.add(&tcp.take(socket));
        }
    }
}

/// Measures the connections with one member.
#[derive(Default)]
pub struct LinkMeter {
    outbound: Mutex<Outbound>,
    sent_bytes: AtomicU64,
    received_bytes: AtomicU64,
}

impl LinkMeter {
    pub fn on_dialling(&self, now: Micros) {
        locked(&self.outbound).probes.on_down(now);
    }

    pub fn on_failed(&self, error: &io::Error) {
        use ErrorKind::*;
        // A proxy accepts the call, and closes it if nobody is behind it.
        let is_refused =
            matches!(error.kind(), ConnectionRefused | ConnectionReset | UnexpectedEof);
        let is_silent = matches!(error.kind(), TimedOut | HostUnreachable | NetworkUnreachable);
        let is_unanswered = error.kind() == HANDSHAKE_UNANSWERED;
        let text = error.to_string();
        locked(&self.outbound).probes.add(&Link {
            error: text.chars().filter(|letter| !letter.is_control()).take(200).collect(),
            refusals: is_refused.into(),
            timeouts: is_silent.into(),
            unanswered: is_unanswered.into(),
            rejections: (!is_refused && !is_silent && !is_unanswered).into(),
            ..Link::default()
        });
    }

    /// A connection has opened on `socket`.
    pub fn on_open(&self, now: Micros, socket: OwnedFd) {
        let mut outbound = locked(&self.outbound);
        outbound.probes.on_open(now);
        outbound.tcp = Some((TcpMeter::new(&socket), socket));
        outbound.has_callback = false;
    }

    pub fn on_callback(&self) {
        locked(&self.outbound).has_callback = true;
    }

    pub fn on_closed(&self, now: Micros) {
        let mut outbound = locked(&self.outbound);
        outbound.read_kernel();
        outbound.tcp = None;
        outbound.has_callback = false;
        outbound.probes.on_closed(now);
    }

    /// Whether to send a probe now. If so, its timer starts.
    pub fn begin_probe(&self, now: Micros) -> bool {
        locked(&self.outbound).probes.begin_probe(now)
    }

    pub fn on_receipt(&self, now: Micros) {
        locked(&self.outbound).probes.on_receipt(now);
    }

    /// The times of the probes since the last call.
    pub fn take_round_trips(&self) -> Histogram {
        locked(&self.outbound).probes.take_times()
    }

    pub fn on_sent(&self, bytes: usize) {
        self.sent_bytes.fetch_add(bytes as u64, Ordering::Relaxed);
    }

    pub fn on_received(&self, bytes: usize) {
        self.received_bytes.fetch_add(bytes as u64, Ordering::Relaxed);
    }

    /// The figures since the last call. This many bytes wait in the member's own `queue`.
    pub fn take(&self, now: Micros, queue: u64) -> Link {
        let mut outbound = locked(&self.outbound);
        outbound.read_kernel();
        let link = outbound.probes.take(now);
        Link {
            sent_bytes: self.sent_bytes.swap(0, Ordering::Relaxed),
            received_bytes: self.received_bytes.swap(0, Ordering::Relaxed),
            backlog_bytes: link.backlog_bytes + queue,
            callback_us: if outbound.has_callback { link.down_us } else { 0 },
            ..link
        }
    }
}
