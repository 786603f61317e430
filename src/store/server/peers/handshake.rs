//! The start of a connection between members, and its framing.
//!
//! The caller sends a magic line and a `Hello`, and gets a `Welcome`. After that only the caller
//! sends frames. Each message has its length before it, in 4 bytes, big-endian.

use std::io::{self, ErrorKind};
use std::os::fd::{AsFd, OwnedFd};
use std::time::{Duration, Instant};

use laconic_common::Url;
use laconic_mvcc::disk::TermBound;
use laconic_mvcc::state::{Members, Slot};
use prost::Message;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, BufStream};
use tokio::net::TcpStream;
use tokio::time::timeout_at;

use super::stalemate::{LogEnd, Outlook};
use crate::connections::listen::{Connection, tune};
use crate::member::identity::Origin;
use crate::security::tls::Tls;
use crate::telemetry::metrics::{self, families};

pub const MAGIC: &[u8; 15] = b"laconic peer 1\n";
const MAX_HELLO_BYTES: u32 = 1 << 20;
/// The kind of error for a call that a process has taken, and has not answered.
pub const UNANSWERED: ErrorKind = ErrorKind::ResourceBusy;
const DIAL_TIMEOUT: Duration = Duration::from_secs(3);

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
    /// The caller. `None`: it is not a member yet, and only wants the `Welcome`.
    #[prost(message, optional, tag = "4")]
    pub slot: Option<Slot>,
    /// The caller's version of the protocol; 0 means 1.
    #[prost(uint32, tag = "5")]
    pub version: u32,
    #[prost(message, required, tag = "6")]
    pub origin: Origin,
    /// Whether this connection is only for a snapshot or news. Any other replaces the caller's last
    /// one.
    #[prost(bool, tag = "7")]
    pub is_for_snapshot: bool,
    /// The caller's start, if that was a moment ago, or its end: see `news`.
    #[prost(string, tag = "8")]
    pub news: String,
    /// The name of a caller that has news, and no slot.
    #[prost(string, tag = "9")]
    pub name: String,
    /// Where the log of a caller ends that waits for the terms of the others.
    #[prost(message, optional, tag = "10")]
    pub waits_at: Option<LogEnd>,
}

/// The answer to a [`Hello`].
#[derive(Clone, Message)]
pub struct Welcome {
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
    /// The version that both will use; 0 means 1.
    #[prost(uint32, tag = "6")]
    pub version: u32,
    #[prost(message, required, tag = "7")]
    pub origin: Origin,
    /// The ID of the member that answers.
    #[prost(fixed64, tag = "20")]
    pub member_id: u64,
    /// What it knows about the caller's rank, for a caller that only wants the `Welcome`.
    #[prost(message, optional, tag = "21")]
    pub term_bound: Option<TermBound>,
    /// For a caller that waits for the terms of the others.
    #[prost(message, optional, tag = "22")]
    pub outlook: Option<Outlook>,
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
pub struct Dialled {
    pub stream: BufStream<Connection>,
    pub welcome: Welcome,
    /// The stream's socket, to ask the kernel about it. It stays open until this is dropped too.
    pub socket: OwnedFd,
}

/// Connects to the first of `urls` that accepts `hello`.
pub async fn dial(urls: &[String], tls: Option<&Tls>, hello: &Hello) -> io::Result<Dialled> {
    let mut failure = io::Error::other("no peer URL");
    for url in urls {
        match dial_one(url, tls, hello).await {
            Ok(opened) => return Ok(opened),
            Err(error) => {
                // The kind must hold for all URLs: a refusal shows that the member is down.
                let is_same = url == &urls[0] || failure.kind() == error.kind();
                let kind = if is_same { error.kind() } else { ErrorKind::Other };
                failure = io::Error::new(kind, format!("{url}: {error}"));
            }
        }
    }
    Err(failure)
}

async fn dial_one(url: &str, tls: Option<&Tls>, hello: &Hello) -> io::Result<Dialled> {
    let url: Url = url.parse().map_err(io::Error::other)?;
    let deadline = tokio::time::Instant::now() + DIAL_TIMEOUT;
    let stream = timeout_at(deadline, TcpStream::connect((url.host.as_str(), url.port))).await;
    let stream = stream.map_err(|_| ErrorKind::TimedOut)??;
    let greeted = timeout_at(deadline, greet(stream, url, tls, hello)).await;
    greeted.map_err(|_| {
        io::Error::new(UNANSWERED, "it takes the call, but does not answer as a member")
    })?
}

async fn greet(
    stream: TcpStream,
    url: Url,
    tls: Option<&Tls>,
    hello: &Hello,
) -> io::Result<Dialled> {
    tune(&stream)?;
    // After a partition, a new connection works sooner than TCP's next retransmission.
    #[cfg(target_os = "linux")]
    rustix::net::sockopt::set_tcp_user_timeout(&stream, 5_000)?;
    let socket = stream.as_fd().try_clone_to_owned()?;
    let mut stream: BufStream<Connection> = BufStream::new(if url.is_tls {
        let tls = tls.ok_or_else(|| io::Error::other("https needs --peer-cert-file"))?;
        let name = url.host.try_into().map_err(io::Error::other)?;
        Box::new(tls.current().connector.connect(name, stream).await?)
    } else {
        Box::new(stream)
    });
    stream.write_all(MAGIC).await?;
    write_message(&mut stream, &hello.encode_to_vec()).await?;
    let sent_at = Instant::now();
    stream.flush().await?;
    let welcome = Welcome::decode(&*read_message(&mut stream).await?)?;
    if !welcome.refusal.is_empty() {
        return Err(io::Error::other(welcome.refusal));
    }
    if hello.slot.is_some() {
        // A follower has no other exchange that times the link alone.
        let id = format!("{:x}", hello.to);
        metrics::histogram(&families::ROUND_TRIP_SECONDS, &[&id]).observe(sent_at.elapsed());
    }
    Ok(Dialled { stream, welcome, socket })
}
