//! Measures the network to each client. A request that is late on its way is not slow in a member,
//! so only the kernel knows of it. A proxy that closes idle connections shows here too.

use std::collections::BTreeMap;
use std::io::{self, IoSlice};
use std::net::IpAddr;
use std::pin::Pin;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, ready};
use std::time::{Duration, Instant};

use laconic_history::Link;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;

use super::tcp::TcpMeter;
use crate::tasks::locked;

/// The interval at which an active connection reads the kernel's TCP statistics.
const MEASURE_INTERVAL: Duration = Duration::from_millis(500);
/// The most addresses between two calls of [`take`].
const MAX_ADDRESSES: usize = 256;
/// A client that ends its streams and then its connection does both within this time.
const ORDERLY_CLOSE_TIME: Duration = Duration::from_secs(1);
const MAX_ABRUPT_CLOSES: usize = 4;

/// The network statistics of the clients' connections.
#[derive(Default)]
pub struct ClientLinkStats {
    pub links: BTreeMap<IpAddr, Link>,
    /// The connections that were closed with open streams, and how long they had been silent.
    pub abrupt_closes: Vec<(IpAddr, Duration)>,
}

static CLIENT_LINK_STATS: Mutex<ClientLinkStats> =
    Mutex::new(ClientLinkStats { links: BTreeMap::new(), abrupt_closes: Vec::new() });

/// Takes the statistics since the last call.
pub fn take() -> ClientLinkStats {
    std::mem::take(&mut locked(&CLIENT_LINK_STATS))
}

/// Counts the calls on one connection that stay open, such as watches.
#[derive(Clone, Default)]
pub struct OpenStreams(Arc<AtomicU32>);

/// A guard that counts one open stream until it is dropped.
pub struct OpenStream(OpenStreams);

impl OpenStreams {
    pub fn open(&self) -> OpenStream {
        self.0.fetch_add(1, Ordering::Relaxed);
        OpenStream(self.clone())
    }

    pub fn count(&self) -> u32 {
        self.0.load(Ordering::Relaxed)
    }
}

impl Drop for OpenStream {
    fn drop(&mut self) {
        self.0.0.fetch_sub(1, Ordering::Relaxed);
    }
}

struct Client {
    address: IpAddr,
    streams: OpenStreams,
    meter: TcpMeter,
    measured_at: Instant,
    /// When bytes last passed in either direction.
    active_at: Instant,
}

/// An accepted connection.
pub struct MeasuredStream {
    stream: TcpStream,
    /// `None` if the caller is no client.
    client: Option<Client>,
}

impl MeasuredStream {
    pub fn new(stream: TcpStream, client: Option<IpAddr>, streams: OpenStreams) -> MeasuredStream {
        let now = Instant::now();
        let client = client.map(|address| {
            let meter = TcpMeter::new(&stream);
            Client { address, streams, meter, measured_at: now, active_at: now }
        });
        MeasuredStream { stream, client }
    }

    /// Records that bytes have passed, and reads the kernel's statistics unless that was done
    /// within this `pause`.
    fn measure(&mut self, pause: Duration) {
        let Some(client) = &mut self.client else { return };
        client.active_at = Instant::now();
        if client.active_at < client.measured_at + pause {
            return;
        }
        client.measured_at = client.active_at;
        let figures = client.meter.take(&self.stream);
        let links = &mut locked(&CLIENT_LINK_STATS).links;
        if links.len() < MAX_ADDRESSES || links.contains_key(&client.address) {
            links.entry(client.address).or_default().merge(&figures);
        }
    }

    fn on_closed(&self) {
        let Some(client) = self.client.as_ref().filter(|it| it.streams.count() > 0) else { return };
        let silence = client.active_at.elapsed();
        let cuts = &mut locked(&CLIENT_LINK_STATS).abrupt_closes;
        if silence >= ORDERLY_CLOSE_TIME && cuts.len() < MAX_ABRUPT_CLOSES {
            cuts.push((client.address, silence));
        }
    }
}

impl Drop for MeasuredStream {
    fn drop(&mut self) {
        self.measure(Duration::ZERO);
    }
}

impl AsyncRead for MeasuredStream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context,
        buffer: &mut ReadBuf,
    ) -> Poll<io::Result<()>> {
        let (before, has_room) = (buffer.filled().len(), buffer.remaining() > 0);
        let result = ready!(Pin::new(&mut self.stream).poll_read(context, buffer));
        if has_room && buffer.filled().len() == before {
            self.on_closed();
        }
        self.measure(MEASURE_INTERVAL);
        Poll::Ready(result)
    }
}

impl AsyncWrite for MeasuredStream {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.measure(MEASURE_INTERVAL);
        Pin::new(&mut self.stream).poll_write(context, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context,
        parts: &[IoSlice],
    ) -> Poll<io::Result<usize>> {
        self.measure(MEASURE_INTERVAL);
        Pin::new(&mut self.stream).poll_write_vectored(context, parts)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}
