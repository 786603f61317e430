//! Joins the small writes to a connection.
//!
//! h2 writes and flushes each frame of 256 bytes or more by itself. That is a system call and a
//! packet for each response. So its flushes are ignored here, and all that it has written leaves
//! when it has nothing more to do.

use std::future::poll_fn;
use std::io::{self, IoSlice};
use std::pin::{Pin, pin};
use std::sync::Mutex;
use std::task::{Context, Poll, ready};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use crate::tasks::locked;

/// The most bytes that a stream holds back, which is one TLS record. A larger write is not copied.
const MAX_HELD_BYTES: usize = 16 << 10;

/// A stream that holds small writes back. Use a reference to it inside [`Corked::run`], or end
/// with a shutdown.
pub struct Corked<S>(Mutex<Inner<S>>);

struct Inner<S> {
    stream: S,
    held_bytes: Vec<u8>,
}

impl<S: AsyncWrite + Unpin> Inner<S> {
    fn poll_release(&mut self, context: &mut Context) -> Poll<io::Result<()>> {
        while !self.held_bytes.is_empty() {
            let written = ready!(Pin::new(&mut self.stream).poll_write(context, &self.held_bytes))?;
            if written == 0 {
                return Poll::Ready(Err(io::ErrorKind::WriteZero.into()));
            }
            self.held_bytes.drain(..written);
        }
        Poll::Ready(Ok(()))
    }

    fn poll_send(&mut self, context: &mut Context) -> Poll<io::Result<()>> {
        ready!(self.poll_release(context))?;
        // An idle connection must not keep this memory.
        self.held_bytes = Vec::new();
        Pin::new(&mut self.stream).poll_flush(context)
    }
}

impl<S: AsyncWrite + Unpin> Corked<S> {
    pub const fn new(stream: S) -> Corked<S> {
        Corked(Mutex::new(Inner { stream, held_bytes: Vec::new() }))
    }

    /// Runs `work`, and sends what that has written whenever it waits.
    pub async fn run(&self, work: impl Future<Output = io::Result<()>>) -> io::Result<()> {
        let mut work = pin!(work);
        poll_fn(|context| {
            let outcome = work.as_mut().poll(context);
            match locked(&self.0).poll_send(context) {
                Poll::Ready(Err(error)) if outcome.is_pending() => Poll::Ready(Err(error)),
                _ => outcome,
            }
        })
        .await
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for &Corked<S> {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context,
        buffer: &mut ReadBuf,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut locked(&self.0).stream).poll_read(context, buffer)
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for &Corked<S> {
    fn poll_write(
        self: Pin<&mut Self>,
        context: &mut Context,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.poll_write_vectored(context, &[IoSlice::new(bytes)])
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        context: &mut Context,
        parts: &[IoSlice],
    ) -> Poll<io::Result<usize>> {
        let mut inner = locked(&self.0);
        let length: usize = parts.iter().map(|part| part.len()).sum();
        if inner.held_bytes.len() + length > MAX_HELD_BYTES {
            ready!(inner.poll_release(context))?;
        }
        if length > MAX_HELD_BYTES {
            return Pin::new(&mut inner.stream).poll_write_vectored(context, parts);
        }
        for part in parts {
            inner.held_bytes.extend_from_slice(part);
        }
        Poll::Ready(Ok(length))
    }

    fn is_write_vectored(&self) -> bool {
        locked(&self.0).stream.is_write_vectored()
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context) -> Poll<io::Result<()>> {
        let mut inner = locked(&self.0);
        ready!(inner.poll_send(context))?;
        Pin::new(&mut inner.stream).poll_shutdown(context)
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt, AsyncWriteExt, duplex};

    use super::*;

    #[tokio::test]
    async fn small_writes_leave_together_when_their_writer_waits() {
        let (near, mut far) = duplex(1_000);
        let corked = Corked::new(near);
        let mut stream = &corked;
        let ask = corked.run(async {
            for word in ["one ", "two"] {
                stream.write_all(word.as_bytes()).await?;
                stream.flush().await?;
            }
            assert_eq!(locked(&corked.0).held_bytes, b"one two");
            stream.read_u8().await.map(drop)
        });
        let answer = async {
            let mut question = [0; 7];
            far.read_exact(&mut question).await.unwrap();
            assert_eq!(&question, b"one two");
            far.write_u8(1).await
        };
        tokio::try_join!(ask, answer).unwrap();
        assert_eq!(locked(&corked.0).held_bytes.capacity(), 0);
    }

    #[tokio::test]
    async fn a_slow_reader_gets_all_in_order_and_little_is_held_for_it() {
        let sizes = [10, 9_000, 9_000, 40_000, 1, MAX_HELD_BYTES, 300];
        let writes = Vec::from_iter(sizes.into_iter().zip(0..).map(|(size, id)| vec![id; size]));

        let (near, mut far) = duplex(100);
        let corked = Corked::new(near);
        let mut stream = &corked;
        let write = corked.run(async {
            for bytes in &writes {
                stream.write_all(bytes).await?;
                assert!(locked(&corked.0).held_bytes.len() <= MAX_HELD_BYTES);
            }
            stream.shutdown().await
        });
        let mut read = Vec::new();
        tokio::try_join!(write, far.read_to_end(&mut read)).unwrap();
        assert!(read == writes.concat());
    }
}
