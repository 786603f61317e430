//! Opens ports and accepts connections. Rejected ones are counted, and logged once.

use std::collections::{BTreeSet, VecDeque};
use std::fmt::Display;
use std::io::{self, ErrorKind};
use std::net::{IpAddr, Ipv6Addr, SocketAddr, ToSocketAddrs};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use rustix::net::sockopt;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::sync::Semaphore;
use tokio::task::JoinHandle;
use tokio_rustls::rustls::pki_types::CertificateDer;

use crate::failure::Failure;
use crate::flags::{Flags, Url};
use crate::tls::{Tls, der};

/// How long a new connection may take for its first byte and its handshake.
pub const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
/// The first byte of a TLS handshake.
const TLS_HANDSHAKE: u8 = 22;
/// How many pairs of reason and address are logged at most.
const MAX_LOGGED: usize = 1_000;
pub const REJECTED: &str = "laconic_connections_rejected_total";

/// A connection, with or without TLS.
pub type Connection = Box<dyn Stream>;
pub trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}
impl<T: AsyncRead + AsyncWrite + Send + Unpin> Stream for T {}

/// The other end of an accepted connection.
pub struct Caller {
    pub address: IpAddr,
    pub is_tls: bool,
    /// Its certificate, which a trusted authority has signed.
    pub certificate: Option<CertificateDer<'static>>,
}

impl Caller {
    pub fn common_name(&self) -> Option<String> {
        self.certificate.as_ref().and_then(der::common_name).filter(|name| !name.is_empty())
    }

    /// The name in its certificate, or else its address.
    pub fn name(&self) -> String {
        self.common_name().unwrap_or_else(|| self.address.to_string())
    }
}

pub fn reject(reason: &'static str, from: IpAddr, detail: impl Display) {
    static LOGGED: Mutex<BTreeSet<(&str, IpAddr)>> = Mutex::new(BTreeSet::new());
    metrics::counter!(REJECTED, "reason" => reason).increment(1);
    let mut logged = LOGGED.lock().unwrap_or_else(PoisonError::into_inner);
    if logged.len() < MAX_LOGGED && logged.insert((reason, from)) {
        tracing::warn!(
            reason,
            "rejected a connection from {from}: {detail}; repeats are only counted"
        );
    }
}

/// Disables Nagle's delay, and lets the kernel detect a machine that has vanished.
pub fn tune(stream: &TcpStream) -> io::Result<()> {
    stream.set_nodelay(true)?;
    sockopt::set_socket_keepalive(stream, true)?;
    sockopt::set_tcp_keepidle(stream, Duration::from_secs(30))?;
    Ok(sockopt::set_tcp_keepintvl(stream, Duration::from_secs(5))?)
}

pub struct Port {
    listener: TcpListener,
    tls: Option<Arc<Tls>>,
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

/// Opens the `urls` of `flag` in the current runtime.
pub fn open(
    flag: &str,
    urls: &[Url],
    tls: Option<&Arc<Tls>>,
    flags: &Flags,
) -> Result<Vec<Port>, Failure> {
    let allow_plaintext = flags.allow_plaintext || flag == "--listen-metrics-urls";
    let mut opened = BTreeSet::new();
    let mut open = |url: &Url| {
        let place = format!("{flag} {url}");
        let addresses = (url.host.as_str(), url.port)
            .to_socket_addrs()
            .map_err(|error| Failure::input(&place, error))?;
        let address = addresses
            .min_by_key(|address| address.is_ipv6())
            .ok_or_else(|| Failure::input(&place, "the host has no address"))?;
        if url.is_tls && tls.is_none() {
            return Err(Failure::input(
                place,
                "needs a certificate: see --cert-file and --peer-cert-file",
            ));
        }
        if !url.is_tls && !allow_plaintext && !address.ip().is_loopback() {
            return Err(Failure::input(
                place,
                "anyone on the network could change the data: use https, or add --allow-plaintext",
            ));
        }
        // Several URLs may name one address.
        let ip = Some(address.ip()).filter(|ip| !ip.is_unspecified());
        if !opened.insert((ip, address.port(), url.is_tls)) {
            return Ok(None);
        }
        let listener = listen(address, flags.socket_reuse_port);
        let listener = listener.map_err(|error| Failure::environment(place, error))?;
        Ok(Some(Port { listener, tls: tls.filter(|_| url.is_tls).cloned() }))
    };
    urls.iter().filter_map(|url| open(url).transpose()).collect()
}

impl Port {
    /// Runs `serve` for each connection, with at most as many at a time as `room` allows.
    pub async fn accept<F: Future<Output = ()> + Send + 'static>(
        self,
        room: Arc<Semaphore>,
        serve: impl FnOnce(Connection, Caller) -> F + Clone + Send + 'static,
    ) {
        loop {
            let (stream, from) = self.next().await;
            let Ok(permit) = room.clone().try_acquire_owned() else {
                reject("limit", from, "too many connections");
                continue;
            };
            let served = run(stream, from, self.tls.clone(), serve.clone());
            tokio::spawn(async move {
                served.await;
                drop(permit);
            });
        }
    }

    /// Runs `serve` for each connection, and closes the oldest beyond `max`. Idle connections
    /// therefore cannot lock out a health check.
    pub async fn accept_newest<F: Future<Output = ()> + Send + 'static>(
        self,
        max: usize,
        serve: impl FnOnce(Connection, Caller) -> F + Clone + Send + 'static,
    ) {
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
            open.push_back(tokio::spawn(run(stream, from, self.tls.clone(), serve.clone())));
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

async fn run<F: Future<Output = ()>>(
    stream: TcpStream,
    address: IpAddr,
    tls: Option<Arc<Tls>>,
    serve: impl FnOnce(Connection, Caller) -> F,
) {
    let is_tls = tls.is_some();
    let secured = tokio::time::timeout(HANDSHAKE_TIMEOUT, secure(stream, tls, address)).await;
    if let Ok(Some((connection, certificate))) = secured {
        serve(connection, Caller { address, is_tls, certificate }).await;
    }
}

async fn secure(
    stream: TcpStream,
    tls: Option<Arc<Tls>>,
    from: IpAddr,
) -> Option<(Connection, Option<CertificateDer<'static>>)> {
    tune(&stream).ok()?;
    let mut first = [0];
    stream.peek(&mut first).await.ok().filter(|length| *length > 0)?;
    match (tls, first == [TLS_HANDSHAKE]) {
        (None, false) => return Some((Box::new(stream), None)),
        (None, true) => reject("tls", from, "it uses TLS on a plaintext port"),
        (Some(_), false) => reject("plaintext", from, "it uses plaintext on a TLS port"),
        (Some(tls), true) => match tls.current().acceptor.accept(stream).await {
            Ok(stream) => {
                let certificate =
                    stream.get_ref().1.peer_certificates().and_then(<[_]>::first).cloned();
                return Some((Box::new(stream), certificate));
            }
            Err(error) if error.kind() == ErrorKind::InvalidData => {
                reject("tls", from, error.to_string().trim_start_matches("unexpected error: "))
            }
            Err(_) => {}
        },
    }
    None
}
