//! Opens ports and accepts connections. Rejected ones are counted, and logged once.

use std::collections::{BTreeSet, VecDeque};
use std::fmt::Display;
use std::io::{self, ErrorKind};
use std::net::{IpAddr, Ipv6Addr, SocketAddr, ToSocketAddrs};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use laconic_common::tls::der;
use laconic_common::{DIAGNOSTIC_CONNECTION, Failure, Url};
use laconic_history::RequestError;
use rustix::net::sockopt;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite};
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::task::JoinHandle;
use tokio::time::timeout;
use tokio_rustls::rustls::pki_types::CertificateDer;

use super::limit::ConnectionLimit;
use crate::flags::Flags;
use crate::security::tls::Tls;
use crate::tasks::{self, BoxFuture, locked};
use crate::telemetry::metrics::Rejection;
use crate::telemetry::sensors::client_links::{MeasuredStream, OpenStreams};

/// How long a new connection may take for its first byte and its handshake.
pub const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
/// The first byte of a TLS handshake.
const TLS_HANDSHAKE_BYTE: u8 = 22;
const OVER_LIMIT_TIMEOUT: Duration = Duration::from_millis(100);
const MAX_OVER_LIMIT_TIME: Duration = Duration::from_secs(10);
const SPARE_CONNECTIONS: usize = 16;
const TOO_MANY_CONNECTIONS: &str = "too many connections";
/// How many pairs of reason and address are logged at most.
const MAX_LOGGED_REJECTIONS: usize = 1_000;
/// The most rejections that are recorded in the history per second.
const MAX_RECORDED_REJECTIONS: usize = 16;

/// A connection, with or without TLS.
pub type Connection = Box<dyn Stream>;
pub trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}
impl<T: AsyncRead + AsyncWrite + Send + Unpin> Stream for T {}

/// The other end of an accepted connection.
pub struct ConnectionInfo {
    pub address: IpAddr,
    pub is_tls: bool,
    /// The other end's certificate, which a trusted authority has signed.
    pub certificate: Option<CertificateDer<'static>>,
    pub streams: OpenStreams,
}

impl ConnectionInfo {
    pub fn common_name(&self) -> Option<String> {
        self.certificate.as_ref().and_then(der::common_name).filter(|name| !name.is_empty())
    }

    /// The common name in the other end's certificate, or else its address.
    pub fn name(&self) -> String {
        self.common_name().unwrap_or_else(|| self.address.to_string())
    }
}

/// The rejected connections that the history has not taken yet: the address, the reason, and the
/// count.
static RECORDED_REJECTIONS: Mutex<Vec<(IpAddr, RequestError, u64)>> = Mutex::new(Vec::new());

/// The connections that were rejected since the last call.
pub fn take_rejections() -> Vec<(IpAddr, RequestError, u64)> {
    std::mem::take(&mut locked(&RECORDED_REJECTIONS))
}

fn record_rejection(reason: Rejection, from: IpAddr, detail: &impl Display) {
    let kind = match reason {
        Rejection::Tls | Rejection::Plaintext => laconic_history::ErrorKind::Tls,
        Rejection::Cluster => laconic_history::ErrorKind::Stranger,
        Rejection::Limit => laconic_history::ErrorKind::TooManyConnections,
        Rejection::Unauthenticated => laconic_history::ErrorKind::TooManyGuests,
    };
    let error = RequestError::new(kind, detail.to_string());
    let mut rejected = locked(&RECORDED_REJECTIONS);
    // If the list is full, add this rejection to any entry of the same kind, even one for another
    // address.
    let is_full = rejected.len() >= MAX_RECORDED_REJECTIONS;
    let is_like = |(at, known, _): &&mut (IpAddr, RequestError, u64)| {
        let is_same = *at == from && laconic_history::is_same_error(&known.text, &error.text);
        known.kind == kind && (is_full || is_same)
    };
    match rejected.iter_mut().find(is_like) {
        Some((.., count)) => *count += 1,
        None => rejected.push((from, error, 1)),
    }
}

/// Counts a rejected connection. Only the first from each address is logged, so that a scanner or
/// a client that retries cannot fill the log.
pub fn reject(reason: Rejection, from: IpAddr, detail: impl Display) {
    static LOGGED_REJECTIONS: Mutex<BTreeSet<(Rejection, IpAddr)>> = Mutex::new(BTreeSet::new());
    reason.counter().increment(1);
    record_rejection(reason, from, &detail);
    let mut logged = locked(&LOGGED_REJECTIONS);
    if logged.len() >= MAX_LOGGED_REJECTIONS {
        return;
    }
    let is_new = logged.insert((reason, from));
    if is_new {
        tracing::warn!(
            reason = reason.name(),
            "rejected a connection from {from}: {detail}; repeats are only counted"
        );
    }
}

/// Disables Nagle's delay, and lets the kernel detect a machine that has vanished.
pub fn set_socket_options(stream: &TcpStream) -> io::Result<()> {
    stream.set_nodelay(true)?;
    sockopt::set_socket_keepalive(stream, true)?;
    sockopt::set_tcp_keepidle(stream, Duration::from_secs(30))?;
    Ok(sockopt::set_tcp_keepintvl(stream, Duration::from_secs(5))?)
}

/// Limits the unsent bytes in the kernel's socket buffer. The kernel would otherwise take megabytes
/// that it cannot send yet, and a client on a slow link would look as if it had stopped reading.
/// The limit does not count the bytes that are in flight.
#[cfg(target_os = "linux")]
fn limit_unsent_bytes(stream: &TcpStream) {
    use nix::sys::socket::setsockopt;
    use nix::{libc, setsockopt_impl, sockopt_impl};

    const MAX_UNSENT_BYTES: u32 = 128 << 10;
    sockopt_impl!(UnsentLimit, SetOnly, libc::IPPROTO_TCP, libc::TCP_NOTSENT_LOWAT, u32);

    // An emulator may lack this option, and the connection works without it.
    let _ = setsockopt(stream, UnsentLimit, &MAX_UNSENT_BYTES);
}

/// Serves one accepted connection.
pub type ConnectionHandler = Arc<dyn Fn(Connection, ConnectionInfo) -> BoxFuture<()> + Send + Sync>;

/// A socket that listens.
pub struct Port {
    listener: TcpListener,
    config: PortConfig,
}

/// The settings for each new connection on a port.
#[derive(Clone)]
struct PortConfig {
    tls: Option<Arc<Tls>>,
    is_for_clients: bool,
    is_measured: bool,
}

fn listen(address: SocketAddr, shares_port: bool) -> io::Result<TcpListener> {
    let bind = |socket: TcpSocket, address| {
        socket.set_reuseaddr(true)?;
        socket.set_reuseport(shares_port)?;
        socket.bind(address)?;
        socket.listen(4_096)
    };
    // As in Go, `0.0.0.0` and `[::]` both mean all addresses of both families.
    if address.ip().is_unspecified()
        && let Ok(socket) = TcpSocket::new_v6()
        && sockopt::set_ipv6_v6only(&socket, false).is_ok()
    {
        return bind(socket, (Ipv6Addr::UNSPECIFIED, address.port()).into());
    }
    bind(if address.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?, address)
}

/// The address for `url` of `flag`, if a member may listen there.
pub fn allowed_address(
    flag: &str,
    url: &Url,
    has_tls: bool,
    flags: &Flags,
) -> Result<SocketAddr, Failure> {
    let refused = |cause: &dyn Display| Failure::input(format!("{flag} {url}"), cause);
    // At boot, a name may not resolve yet. A supervisor tries again only after such a failure.
    let address = resolve(url).map_err(|it| Failure::environment(format!("{flag} {url}"), it))?;
    if url.is_tls && !has_tls {
        return Err(refused(&"needs a certificate: see --cert-file and --peer-cert-file"));
    }
    // A metrics port cannot change data.
    let allows_plaintext = flags.allow_plaintext || flag == "--listen-metrics-urls";
    let is_exposed = !url.is_tls && !address.ip().is_loopback();
    if is_exposed && !allows_plaintext {
        let cause =
            "anyone on the network could change the data: use https, or add --allow-plaintext";
        return Err(refused(&cause));
    }
    Ok(address)
}

/// Opens the `urls` of `flag` in the current runtime.
pub fn open(
    flag: &str,
    urls: &[Url],
    tls: Option<&Arc<Tls>>,
    flags: &Flags,
) -> Result<Vec<Port>, Failure> {
    let mut opened = BTreeSet::new();
    let mut ports = Vec::new();
    for url in urls {
        let place = format!("{flag} {url}");
        let address = allowed_address(flag, url, tls.is_some(), flags)?;
        // Several URLs may name one address.
        let ip = Some(address.ip()).filter(|ip| !ip.is_unspecified());
        let is_new = opened.insert((ip, address.port(), url.is_tls));
        if is_new {
            let listener = listen(address, flags.socket_reuse_port);
            let listener = listener.map_err(|error| Failure::environment(place, error))?;
            let tls = tls.filter(|_| url.is_tls).cloned();
            let is_for_clients = flag.starts_with("--listen-client");
            let is_measured = is_for_clients && !flags.no_instruments;
            ports.push(Port { listener, config: PortConfig { tls, is_for_clients, is_measured } });
        }
    }
    Ok(ports)
}

/// The address to listen on. As in Go, a name with both kinds gets its IPv4 address.
fn resolve(url: &Url) -> io::Result<SocketAddr> {
    let addresses = (url.host.as_str(), url.port).to_socket_addrs()?;
    let address = addresses.min_by_key(|address| address.is_ipv6());
    address.ok_or_else(|| io::Error::other("the host has no address"))
}

impl Port {
    /// Runs `serve` for each connection, with at most as many at a time as `limit` allows. A few
    /// more may be short diagnostic connections.
    pub async fn accept(self, limit: Arc<ConnectionLimit>, serve: ConnectionHandler) {
        static SPARE_PERMITS: Semaphore = Semaphore::const_new(SPARE_CONNECTIONS);
        loop {
            let (stream, from) = self.next().await;
            let Some(permit) = limit.acquire().await else {
                match SPARE_PERMITS.try_acquire() {
                    Ok(spare) => drop(tasks::spawn(serve_over_limit(
                        stream,
                        from,
                        self.config.clone(),
                        serve.clone(),
                        spare,
                    ))),
                    Err(_) => reject(Rejection::Limit, from, TOO_MANY_CONNECTIONS),
                }
                continue;
            };
            let served = run(stream, from, self.config.clone(), serve.clone());
            tasks::spawn(async move {
                served.await;
                drop(permit);
            });
        }
    }

    /// Runs `serve` for each connection, and closes the oldest beyond `max`. Idle connections
    /// therefore cannot lock out a health check.
    pub async fn accept_newest(self, max: usize, serve: ConnectionHandler) {
        let mut open = VecDeque::<JoinHandle<()>>::new();
        loop {
            let (stream, from) = self.next().await;
            open.retain(|task| !task.is_finished());
            if open.len() >= max
                && let Some(oldest) = open.pop_front()
            {
                oldest.abort();
                // This frees its file descriptor.
                let _ = oldest.await;
            }
            open.push_back(tasks::spawn(run(stream, from, self.config.clone(), serve.clone())));
        }
    }

    async fn next(&self) -> (TcpStream, IpAddr) {
        loop {
            if let Ok((stream, from)) = self.listener.accept().await {
                return (stream, from.ip().to_canonical());
            }
            // The process is out of file descriptors, or the client has left.
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    }
}

/// Serves a connection beyond the limit for a short time, if it begins with
/// [`DIAGNOSTIC_CONNECTION`].
async fn serve_over_limit(
    mut stream: TcpStream,
    from: IpAddr,
    config: PortConfig,
    serve: ConnectionHandler,
    _spare: SemaphorePermit<'static>,
) {
    match timeout(OVER_LIMIT_TIMEOUT, stream.read_u8()).await {
        Ok(Ok(DIAGNOSTIC_CONNECTION)) => {
            drop(timeout(MAX_OVER_LIMIT_TIME, run(stream, from, config, serve)).await)
        }
        _ => reject(Rejection::Limit, from, TOO_MANY_CONNECTIONS),
    }
}

async fn run(stream: TcpStream, address: IpAddr, config: PortConfig, serve: ConnectionHandler) {
    let is_tls = config.tls.is_some();
    let streams = OpenStreams::default();
    let secured =
        timeout(HANDSHAKE_TIMEOUT, tls_handshake(stream, config, address, streams.clone())).await;
    if let Ok(Some((connection, certificate))) = secured {
        serve(connection, ConnectionInfo { address, is_tls, certificate, streams }).await;
    }
}

/// Does the TLS handshake if the port has TLS. `None` means that the connection is rejected or has
/// closed.
async fn tls_handshake(
    stream: TcpStream,
    PortConfig { tls, is_for_clients, is_measured }: PortConfig,
    from: IpAddr,
    streams: OpenStreams,
) -> Option<(Connection, Option<CertificateDer<'static>>)> {
    set_socket_options(&stream).ok()?;
    if is_for_clients {
        #[cfg(target_os = "linux")]
        limit_unsent_bytes(&stream);
    }

    let mut first = [0];
    // The first byte shows a client with the wrong scheme, which then gets a clear log line.
    if stream.peek(&mut first).await.ok()? == 0 {
        return None;
    }
    let stream = MeasuredStream::new(stream, is_measured.then_some(from), streams);
    let uses_tls = first == [TLS_HANDSHAKE_BYTE];
    let Some(tls) = tls else {
        if uses_tls {
            reject(Rejection::Tls, from, "it uses TLS on a plaintext port");
            return None;
        }
        return Some((Box::new(stream), None));
    };
    if !uses_tls {
        reject(Rejection::Plaintext, from, "it uses plaintext on a TLS port");
        return None;
    }
    match tls.current().acceptor.accept(stream).await {
        Ok(stream) => {
            let (_, session) = stream.get_ref();
            let certificate = session.peer_certificates().and_then(<[_]>::first).cloned();
            Some((Box::new(stream), certificate))
        }
        Err(error) => {
            // Any other error only means that the client has left.
            if error.kind() == ErrorKind::InvalidData {
                let detail = error.to_string();
                reject(Rejection::Tls, from, detail.trim_start_matches("unexpected error: "));
            }
            None
        }
    }
}
