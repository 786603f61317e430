//! Frames and receipts on an open connection between members.
//!
//! A proxy can acknowledge bytes that it never delivers. So the receiver writes one byte back, a
//! *receipt*, while it receives much, and whenever the sender asks with an empty frame. A quiet and
//! healthy connection carries none. Version 1 of the protocol has no receipts.

use std::io::{self, ErrorKind};
use std::time::Duration;

use laconic_mvcc::frame::{Frame, REPAIRS_SINCE, needs_repairs, version_1};
use laconic_mvcc::node::Node;
use prost::bytes::{BufMut, Bytes};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWriteExt, BufStream};
use tokio::sync::Notify;
use tokio::time::{Instant, sleep, timeout};

use crate::connections::listen::Connection;

/// The largest frame. It holds all requests that may wait at one member.
pub const MAX_FRAME_BYTES: u32 = 80 << 20;
/// Unrequested receipts are at least this many bytes apart.
const RECEIPT_BYTES: usize = 4 << 10;
/// The shortest time between two receipts, and between two requests for one.
const RECEIPT_PAUSE: Duration = Duration::from_millis(500);
/// A connection is dead if a requested receipt takes this long.
const RECEIPT_TIMEOUT: Duration = Duration::from_secs(3);

/// An encoded frame for a member that speaks `version`; `None` if that version has no such frame.
pub fn translate(frame: Vec<u8>, version: u32) -> Option<Vec<u8>> {
    if version < REPAIRS_SINCE && needs_repairs(&frame) {
        return None;
    }
    if version > 1 {
        return Some(frame);
    }
    // An empty frame asks for a receipt.
    if frame.is_empty() {
        return None;
    }
    version_1::encode(&Frame::decode(&*frame)?)
}

/// Reads receipts until the connection closes or is found dead. After each `doubt`, it calls `ask`,
/// which must send an empty frame.
pub async fn watch_receipts(
    mut input: impl AsyncRead + Unpin,
    version: u32,
    doubt: &Notify,
    ask: impl Fn(),
    on_receipt: impl Fn(),
) -> io::Result<()> {
    loop {
        let doubted = async {
            sleep(RECEIPT_PAUSE).await;
            doubt.notified().await;
        };
        tokio::select! {
            receipt = input.read_u8() => {
                receipt?;
            }
            () = doubted, if version > 1 => {
                ask();
                timeout(RECEIPT_TIMEOUT, input.read_u8()).await??;
            }
        }
        on_receipt();
    }
}

/// The receiving end of a connection.
pub struct Receiver {
    stream: BufStream<Connection>,
    version: u32,
    /// The bytes since the last receipt.
    unconfirmed: usize,
    /// When the next unrequested receipt may be sent.
    receipt_at: Instant,
}

impl Receiver {
    pub fn new(stream: BufStream<Connection>, version: u32) -> Receiver {
        Receiver { stream, version, unconfirmed: 0, receipt_at: Instant::now() }
    }

    /// The connection, for the snapshot that follows its frame.
    pub fn into_stream(self) -> BufStream<Connection> {
        self.stream
    }

    /// The next frame and its size. While a large one arrives, this calls `on_bytes` regularly.
    pub async fn next(&mut self, on_bytes: impl Fn()) -> io::Result<(Frame, usize)> {
        let invalid = |why| io::Error::new(ErrorKind::InvalidData, why);
        let length = loop {
            match self.stream.read_u32().await? {
                0 => self.send_receipt().await?,
                length @ ..=MAX_FRAME_BYTES => break length as usize,
                _ => return Err(invalid("not the peer protocol of Laconic")),
            }
        };
        let mut bytes = Vec::with_capacity(length);
        let pause = Duration::from_micros(Node::BYTES_NOTICE.0);
        let mut notice_at = Instant::now() + pause;
        while bytes.len() < length {
            let missing = length - bytes.len();
            let count = self.stream.read_buf(&mut (&mut bytes).limit(missing)).await?;
            if count == 0 {
                return Err(ErrorKind::UnexpectedEof.into());
            }
            self.unconfirmed += count;
            let now = Instant::now();
            if self.unconfirmed >= RECEIPT_BYTES && now >= self.receipt_at {
                self.send_receipt().await?;
            }
            if bytes.len() < length && now >= notice_at {
                notice_at = now + pause;
                on_bytes();
            }
        }
        let frame = if self.version > 1 {
            Frame::decode(Bytes::from(bytes))
        } else {
            version_1::decode(&bytes)
        };
        Ok((frame.ok_or_else(|| invalid("it sent a malformed message"))?, length))
    }

    async fn send_receipt(&mut self) -> io::Result<()> {
        self.unconfirmed = 0;
        self.receipt_at = Instant::now() + RECEIPT_PAUSE;
        if self.version > 1 {
            self.stream.write_u8(0).await?;
        }
        self.stream.flush().await
    }
}
