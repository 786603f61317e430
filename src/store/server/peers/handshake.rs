//! The start of a connection between members, and its framing.
//!
//! The caller sends a magic line and a `Hello`, and gets a `HelloResponse`. After that only the
//! caller sends frames, unless both have agreed that the call is a callback. Then only the other
//! member does. Each message has its length before it, in 4 bytes, big-endian.

use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::os::fd::{AsFd, OwnedFd};
use std::time::{Duration, Instant};

use laconic_common::Url;
use laconic_common::net::{FailedAttempt, OpenConnection, Race};
use laconic_mvcc::disk::TermBound;
use laconic_mvcc::state::{MemberSlot, Members};
use prost::Message;
use rustix::net::sockopt;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, BufStream};
use tokio::net::TcpStream;
use tokio::time::timeout;

use super::stalemate::{LogEnd, PeerStatus};
use crate::connections::listen::{Connection, set_socket_options};
use crate::member::identity::Origin;
use crate::security::tls::Tls;
use crate::telemetry::metrics::{self, families};

pub const MAGIC: &[u8; 15] = b"laconic peer 1\n";
const MAX_HELLO_BYTES: u32 = 1 << 20;
/// The error kind for a connection that a process has accepted, but whose handshake it has not
/// answered.
pub const HANDSHAKE_UNANSWERED: ErrorKind = ErrorKind::ResourceBusy;
/// How long one address may take to accept a connection, and then to answer the handshake. Looking
/// up its name does not count.
pub const DIAL_TIMEOUT: Duration = Duration::from_secs(3);

/// Why a member with an earlier version of the protocol is refused.
pub const TOO_OLD: &str = "each member must be newer than 0.3: first upgrade all members to \
                           Laconic 0.6.0, one at a time";

/// The kind of traffic that a connection carries.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TrafficKind {
    Frames,
    /// Only a lifecycle notice, or a snapshot, which heartbeats must not wait behind.
    SideChannel,
}

/// The caller's first message.
#[derive(Clone, Message)]
pub struct Hello {
    #[prost(fixed64, tag = "1")]
    pub cluster_id: u64,
    /// The ID of the member that the caller wants to reach.
    #[prost(fixed64, tag = "2")]
    pub to: u64,
    #[prost(uint32, tag = "3")]
    pub rank: u32,
    /// The calling member. `None` if the caller is not a member yet, and only wants the
    /// `HelloResponse`.
    #[prost(message, optional, tag = "4")]
    pub slot: Option<MemberSlot>,
    /// The caller's version of the protocol.
    #[prost(uint32, tag = "5")]
    pub version: u32,
    #[prost(message, required, tag = "6")]
    pub origin: Origin,
    /// Whether this connection is only for a snapshot or a lifecycle notice. Any other replaces the
    /// caller's last one.
    #[prost(bool, tag = "7")]
    pub is_for_snapshot: bool,
    /// A notice that the caller has just started or is stopping, as JSON: see `lifecycle_notice`.
    #[prost(string, tag = "8")]
    pub lifecycle_notice: String,
    /// The name of a caller that has a lifecycle notice, and no slot.
    #[prost(string, tag = "9")]
    pub name: String,
    /// The end of the caller's log, if the caller has lost its term and waits for the terms of the
    /// others.
    #[prost(message, optional, tag = "10")]
    pub waits_at: Option<LogEnd>,
    /// Whether the caller understands requests for a callback (to open a connection on which the
    /// other member sends). Versions up to 0.5 would mistake such requests for delivery receipts.
    #[prost(bool, tag = "11")]
    pub offers_callbacks: bool,
    /// Whether the caller opens this connection because it was asked for a callback. The caller
    /// then receives on the connection instead of sending.
    #[prost(bool, tag = "12")]
    pub is_callback: bool,
}

impl Hello {
    pub const fn traffic(&self) -> TrafficKind {
        if self.is_for_snapshot { TrafficKind::SideChannel } else { TrafficKind::Frames }
    }
}

/// The answer to a [`Hello`].
#[derive(Clone, Message)]
pub struct HelloResponse {
    /// Why the caller is rejected; empty if it is not.
    #[prost(string, tag = "1")]
    pub refusal: String,
    /// Whether the caller was removed from the cluster.
    #[prost(bool, tag = "2")]
    pub is_removed: bool,
    #[prost(fixed64, tag = "3")]
    pub cluster_id: u64,
    #[prost(message, required, tag = "4")]
    pub initial: Members,
    #[prost(message, required, tag = "5")]
    pub members: Members,
    /// The lower of both members' versions of the protocol.
    #[prost(uint32, tag = "6")]
    pub version: u32,
    #[prost(message, required, tag = "7")]
    pub origin: Origin,
    /// The ID of the member that answers.
    #[prost(fixed64, tag = "20")]
    pub member_id: u64,
    /// The answering member's bounds on the term and the incarnation of the caller's rank, for a
    /// caller that only wants the `HelloResponse`.
    #[prost(message, optional, tag = "21")]
    pub term_bound: Option<TermBound>,
    /// The answering member's status, for a caller that has lost its term and waits for the terms
    /// of the others.
    #[prost(message, optional, tag = "22")]
    pub peer_status: Option<PeerStatus>,
    /// Whether the member that answers still waits for this callback, and will send on it.
    #[prost(bool, tag = "23")]
    pub takes_callback: bool,
}

pub async fn write_message(out: &mut (impl AsyncWrite + Unpin), bytes: &[u8]) -> io::Result<()> {
    out.write_u32(bytes.len() as u32).await?;
    out.write_all(bytes).await
}

pub async fn read_message(input: &mut (impl AsyncRead + Unpin)) -> io::Result<Vec<u8>> {
    let length = input.read_u32().await?;
    if length > MAX_HELLO_BYTES {
        return Err(io::Error::new(ErrorKind::InvalidData, "not the peer protocol of Laconic"));
    }
    let mut bytes = vec![0; length as usize];
    input.read_exact(&mut bytes).await?;
    Ok(bytes)
}

/// A connection that another member has accepted.
pub struct DialledConnection {
    pub stream: BufStream<Connection>,
    pub hello_response: HelloResponse,
    /// The stream's socket, to ask the kernel about it. It stays open until this is dropped too.
    pub socket: OwnedFd,
    pub address: SocketAddr,
}

/// A connection on which this member may send.
pub struct OutgoingConnection {
    pub to: MemberSlot,
    pub stream: BufStream<Connection>,
    pub dial_kind: DialKind,
}

/// Which member opened an [`OutgoingConnection`].
pub enum DialKind {
    /// This member has dialled. The socket allows asking the kernel for statistics.
    Dialled(OwnedFd),
    Callback,
}

impl OutgoingConnection {
    pub fn dialled(
        to: &MemberSlot,
        DialledConnection { stream, socket, .. }: DialledConnection,
    ) -> OutgoingConnection {
        OutgoingConnection { to: to.clone(), stream, dial_kind: DialKind::Dialled(socket) }
    }
}

/// Connects to the first address of `urls` that accepts `hello`.
pub async fn dial(
    urls: &[String],
    tls: Option<&Tls>,
    hello: &Hello,
) -> io::Result<DialledConnection> {
    dial_again(urls, tls, hello, None).await
}

/// Does what [`dial`] does, for a member that has last answered at `last_used`: see [`Race::new`].
pub async fn dial_again(
    urls: &[String],
    tls: Option<&Tls>,
    hello: &Hello,
    last_used: Option<SocketAddr>,
) -> io::Result<DialledConnection> {
    let urls: Vec<Url> = urls.iter().flat_map(|url| url.parse()).collect();
    if urls.is_empty() {
        return Err(io::Error::other("no peer URL"));
    }

    let hosts = urls.iter().map(|url| (url.host.as_str(), url.port));
    let mut race = Race::new(hosts, last_used, DIAL_TIMEOUT);
    let mut rejection = None;
    // Do the handshake with one address at a time, because a member keeps only a caller's last
    // connection.
    let FailedAttempt { host, error } = loop {
        let connected = match race.next_connection().await {
            Ok(connected) => connected,
            // Prefer a process's rejection as the error, because it says more than an address at
            // which nothing listens.
            Err(failed) => break rejection.unwrap_or(failed),
        };

        let host = connected.host;
        let error = match timeout(DIAL_TIMEOUT, handshake(connected, &urls[host], tls, hello)).await
        {
            Ok(Ok(dialled)) => return Ok(dialled),
            Ok(Err(error)) => error,
            Err(_) => io::Error::new(
                HANDSHAKE_UNANSWERED,
                "it takes the call, but does not answer as a member",
            ),
        };
        rejection = Some(FailedAttempt { host, error });
    };
    Err(io::Error::new(error.kind(), format!("{}: {error}", urls[host])))
}

/// Lets the kernel close a connection whose packets have been lost for 5 s, also an idle one (rule
/// R53). A connection between followers is idle until an election needs it.
fn detect_dead_path(stream: &TcpStream) -> io::Result<()> {
    sockopt::set_tcp_keepidle(stream, Duration::from_secs(2))?;
    sockopt::set_tcp_keepintvl(stream, Duration::from_secs(1))?;
    // After a partition, a new connection works sooner than TCP's next retransmission.
    #[cfg(target_os = "linux")]
    sockopt::set_tcp_user_timeout(stream, 5_000)?;
    Ok(())
}

async fn handshake(
    OpenConnection { stream, address, .. }: OpenConnection,
    url: &Url,
    tls: Option<&Tls>,
    hello: &Hello,
) -> io::Result<DialledConnection> {
    set_socket_options(&stream)?;
    detect_dead_path(&stream)?;
    let socket = stream.as_fd().try_clone_to_owned()?;
    let mut stream: BufStream<Connection> = BufStream::new(if url.is_tls {
        let tls = tls.ok_or_else(|| io::Error::other("https needs --peer-cert-file"))?;
        let name = url.host.clone().try_into().map_err(io::Error::other)?;
        Box::new(tls.current().connector.connect(name, stream).await?)
    } else {
        Box::new(stream)
    });
    stream.write_all(MAGIC).await?;
    write_message(&mut stream, &hello.encode_to_vec()).await?;
    let sent_at = Instant::now();
    stream.flush().await?;
    let hello_response = HelloResponse::decode(&*read_message(&mut stream).await?)?;
    if !hello_response.refusal.is_empty() {
        return Err(io::Error::other(hello_response.refusal));
    }
    if hello.slot.is_some() {
        // Record the handshake's round trip, because a follower has no other exchange that times
        // the link alone.
        let id = format!("{:x}", hello.to);
        metrics::histogram(&families::ROUND_TRIP_SECONDS, &[&id]).observe(sent_at.elapsed());
    }
    Ok(DialledConnection { stream, hello_response, socket, address })
}
