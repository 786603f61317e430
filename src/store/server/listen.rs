//! Opens ports and accepts connections. Rejected ones are counted, and logged once.

use std::collections::BTreeSet;
use std::fmt::Display;
use std::io::{self, ErrorKind};
use std::net::{IpAddr, ToSocketAddrs};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use rustix::net::sockopt;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::sync::Semaphore;

use crate::failure::Failure;
use crate::flags::Url;
use crate::tls::Tls;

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

/// Opens the `urls` of `flag` in the current runtime.
pub fn open(
    flag: &str,
    urls: &[Url],
    tls: Option<&Arc<Tls>>,
    allow_plaintext: bool,
) -> Result<Vec<Port>, Failure> {
    let open = |url: &Url| {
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
        let socket = if address.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() };
        let listener = socket.and_then(|socket| {
            socket.set_reuseaddr(true)?;
            socket.bind(address)?;
            socket.listen(4_096)
        });
        let listener = listener.map_err(|error| Failure::environment(place, error))?;
        Ok(Port { listener, tls: tls.filter(|_| url.is_tls).cloned() })
    };
    urls.iter().map(open).collect()
}

impl Port {
    /// Runs `serve` for each connection, with at most as many at a time as `room` allows.
    pub async fn accept<F: Future<Output = ()> + Send>(
        self,
        room: Arc<Semaphore>,
        serve: impl FnOnce(Connection, IpAddr) -> F + Clone + Send + 'static,
    ) {
        loop {
            let Ok((stream, from)) = self.listener.accept().await else {
                // The process is out of file descriptors, or the client has left.
                tokio::time::sleep(Duration::from_millis(50)).await;
                continue;
            };
            let Ok(permit) = room.clone().try_acquire_owned() else {
                reject("limit", from.ip(), "too many connections");
                continue;
            };
            let (tls, serve) = (self.tls.clone(), serve.clone());
            tokio::spawn(async move {
                let secured =
                    tokio::time::timeout(HANDSHAKE_TIMEOUT, secure(stream, tls, from.ip())).await;
                if let Ok(Some(connection)) = secured {
                    serve(connection, from.ip()).await;
                }
                drop(permit);
            });
        }
    }
}

async fn secure(stream: TcpStream, tls: Option<Arc<Tls>>, from: IpAddr) -> Option<Connection> {
    tune(&stream).ok()?;
    let mut first = [0];
    stream.peek(&mut first).await.ok().filter(|length| *length > 0)?;
    match (tls, first == [TLS_HANDSHAKE]) {
        (None, false) => return Some(Box::new(stream)),
        (None, true) => reject("tls", from, "it uses TLS on a plaintext port"),
        (Some(_), false) => reject("plaintext", from, "it uses plaintext on a TLS port"),
        (Some(tls), true) => match tls.current().acceptor.accept(stream).await {
            Ok(stream) => return Some(Box::new(stream)),
            Err(error) if error.kind() == ErrorKind::InvalidData => reject("tls", from, error),
            Err(_) => {}
        },
    }
    None
}
