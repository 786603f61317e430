//! Frames and receipts on an open connection between members.
//!
//! A proxy can acknowledge bytes that it never delivers. So the receiver writes one byte back, a
//! *receipt*, while it receives much, and whenever the sender asks with an empty frame. A quiet and
//! healthy connection carries none.
//!
//! If the sender has offered callbacks, the receiver asks for one with another byte.

use std::io::{self, ErrorKind};
use std::time::Duration;

use laconic_mvcc::frame::Frame;
use laconic_mvcc::node::Node;
use prost::bytes::{BufMut, Bytes};
use tokio::io::{AsyncBufReadExt, AsyncRead, AsyncReadExt, AsyncWriteExt, BufStream};
use tokio::sync::{Notify, mpsc};
use tokio::time::{Instant, sleep, timeout};

use super::handshake::TrafficKind;
use crate::connections::listen::Connection;

/// The largest frame. It holds all requests that may wait at one member.
pub const MAX_FRAME_BYTES: u32 = 80 << 20;
/// Unrequested receipts are at least this many bytes apart.
const RECEIPT_BYTES: usize = 4 << 10;
/// The shortest time between two receipts, and between two requests for one.
const RECEIPT_PAUSE: Duration = Duration::from_millis(500);
/// A connection is dead if a requested receipt takes this long.
pub const RECEIPT_TIMEOUT: Duration = Duration::from_secs(3);
/// The same for a member without a leader, whose connection must work again before the next
/// election. Giving up early loses no write, because such a member forwards none.
pub const LEADERLESS_RECEIPT_TIMEOUT: Duration = Duration::from_millis(1_500);

/// The bytes that a receiver writes.
const RECEIPT: u8 = 0;
const CALL_BACK_FOR_FRAMES: u8 = 1;
const CALL_BACK_FOR_SNAPSHOT: u8 = 2;

/// Reads receipts until the connection closes or is found dead. Whenever `doubt` is notified, it
/// calls `ask`, which must send an empty frame, and returns how long the receipt may take. It
/// passes each request for a callback to `on_request`.
pub async fn watch_receipts(
    mut input: impl AsyncRead + Unpin,
    doubt: &Notify,
    ask: impl Fn() -> Duration,
    on_receipt: impl Fn(),
    on_request: impl Fn(TrafficKind),
) -> io::Result<()> {
    loop {
        let doubted = async {
            sleep(RECEIPT_PAUSE).await;
            doubt.notified().await;
        };
        tokio::select! {
            receipt = read_receipt(&mut input, &on_request) => {
                receipt?;
            }
            () = doubted => {
                let patience = ask();
                timeout(patience, read_receipt(&mut input, &on_request)).await??;
            }
        }
        on_receipt();
    }
}

async fn read_receipt(
    mut input: impl AsyncRead + Unpin,
    on_request: impl Fn(TrafficKind),
) -> io::Result<()> {
    loop {
        match input.read_u8().await? {
            CALL_BACK_FOR_FRAMES => on_request(TrafficKind::Frames),
            CALL_BACK_FOR_SNAPSHOT => on_request(TrafficKind::SideChannel),
            _ => return Ok(()),
        }
    }
}

/// The receiving end of a connection.
pub struct Receiver {
    stream: BufStream<Connection>,
    /// The bytes since the last receipt.
    unconfirmed_bytes: usize,
    /// When the next unrequested receipt may be sent.
    next_receipt_at: Instant,
    /// The callbacks to ask for; `None` if the sender has offered none.
    requests: Option<mpsc::Receiver<TrafficKind>>,
}

impl Receiver {
    pub fn new(
        stream: BufStream<Connection>,
        requests: Option<mpsc::Receiver<TrafficKind>>,
    ) -> Receiver {
        Receiver { stream, unconfirmed_bytes: 0, next_receipt_at: Instant::now(), requests }
    }

    /// The connection, for the snapshot that follows its frame.
    pub fn into_stream(self) -> BufStream<Connection> {
        self.stream
    }

    /// The next frame and its size. While a large one arrives, this calls `on_bytes` regularly.
    pub async fn next(&mut self, on_bytes: impl Fn()) -> io::Result<(Frame, usize)> {
        let invalid = |why| io::Error::new(ErrorKind::InvalidData, why);
        let length = loop {
            self.write_requests_until_readable().await?;
            match self.stream.read_u32().await? {
                0 => self.send_receipt().await?,
                length @ ..=MAX_FRAME_BYTES => break length as usize,
                _ => return Err(invalid("not the peer protocol of Laconic")),
            }
        };
        let mut bytes = Vec::with_capacity(length);
        let pause = Duration::from_micros(Node::PARTIAL_FRAME_INTERVAL.0);
        let mut notice_at = Instant::now() + pause;
        while bytes.len() < length {
            let missing = length - bytes.len();
            let count = self.stream.read_buf(&mut (&mut bytes).limit(missing)).await?;
            if count == 0 {
                return Err(ErrorKind::UnexpectedEof.into());
            }
            self.unconfirmed_bytes += count;
            let now = Instant::now();
            if self.unconfirmed_bytes >= RECEIPT_BYTES && now >= self.next_receipt_at {
                self.send_receipt().await?;
            }
            if bytes.len() < length && now >= notice_at {
                notice_at = now + pause;
                on_bytes();
            }
        }
        let frame = Frame::decode(Bytes::from(bytes));
        Ok((frame.ok_or_else(|| invalid("it sent a malformed message"))?, length))
    }

    async fn write_requests_until_readable(&mut self) -> io::Result<()> {
        let Some(requests) = &mut self.requests else { return Ok(()) };
        loop {
            let request = tokio::select! {
                biased;
                Some(traffic) = requests.recv() => match traffic {
                    TrafficKind::Frames => CALL_BACK_FOR_FRAMES,
                    TrafficKind::SideChannel => CALL_BACK_FOR_SNAPSHOT,
                },
                filled = self.stream.fill_buf() => return filled.map(drop),
            };
            self.stream.write_u8(request).await?;
            self.stream.flush().await?;
        }
    }

    async fn send_receipt(&mut self) -> io::Result<()> {
        self.unconfirmed_bytes = 0;
        self.next_receipt_at = Instant::now() + RECEIPT_PAUSE;
        self.stream.write_u8(RECEIPT).await?;
        self.stream.flush().await
    }
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;

    use tokio::io::duplex;

    use super::*;

    #[test]
    fn r95_a_request_for_a_callback_is_no_receipt() {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap();
        runtime.block_on(async {
            let (near, mut far) = duplex(100);
            let (requests, to_write) = mpsc::channel(2);
            requests.try_send(TrafficKind::SideChannel).unwrap();
            requests.try_send(TrafficKind::Frames).unwrap();
            let mut receiver = Receiver::new(BufStream::new(Box::new(near)), Some(to_write));

            // The sender asks for one receipt, and then ends.
            far.write_u32(0).await.unwrap();
            far.shutdown().await.unwrap();
            assert!(receiver.next(|| {}).await.is_err());
            drop(receiver);

            let seen = RefCell::new(Vec::new());
            let on_receipt = || seen.borrow_mut().push(None);
            let on_request = |traffic| seen.borrow_mut().push(Some(traffic));
            let doubt = Notify::new();
            watch_receipts(far, &doubt, || RECEIPT_TIMEOUT, on_receipt, on_request)
                .await
                .unwrap_err();
            assert_eq!(
                seen.take(),
                [Some(TrafficKind::SideChannel), Some(TrafficKind::Frames), None]
            );
        });
    }
}
