//! Follows an HTTP/1 connection from one request to the next.
//!
//! hyper's own deadline for a request's headers also runs between two requests. But a client's pool
//! keeps a connection for longer, and may not repeat a POST that fails on a closed one. So the
//! deadline here begins with a request's first byte, and an idle connection stays until its place
//! is needed.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::sync::watch;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use super::limit::IdleConnections;

/// How long the headers of a request may take.
const HEADER_TIMEOUT: Duration = Duration::from_secs(30);

#[derive(Clone, Copy, PartialEq, Eq)]
enum Phase {
    /// A request has begun, and its headers are incomplete.
    Headers,
    Serving,
    /// hyper has the whole response, but may not have sent it.
    Sending,
    Idle,
}

/// Tracks the phase of one HTTP/1 connection. Clones share the state.
#[derive(Clone)]
pub struct KeepAlive(watch::Sender<Phase>);

impl KeepAlive {
    /// A connection whose first request has begun.
    pub fn new() -> KeepAlive {
        KeepAlive(watch::Sender::new(Phase::Headers))
    }

    /// The connection's `stream`, for hyper.
    pub fn observe<S>(&self, stream: S) -> ObservedStream<S> {
        ObservedStream { stream, connection: self.clone() }
    }

    /// The headers of a request are complete. Drop the result with the body of its response.
    pub fn on_request(&self) -> ActiveRequest {
        self.0.send_replace(Phase::Serving);
        ActiveRequest(self.clone())
    }

    /// Completes when the headers of a request are overdue. Until then, it keeps the connection in
    /// the list of `idle` ones between two requests, with the token that will `close` the
    /// connection.
    pub async fn until_overdue(&self, idle: &Arc<IdleConnections>, close: &CancellationToken) {
        let mut phases = self.0.subscribe();
        loop {
            let phase = *phases.borrow_and_update();
            let _listed = (phase == Phase::Idle).then(|| idle.add(close.clone()));
            if phase != Phase::Headers {
                let _ = phases.changed().await;
            } else if timeout(HEADER_TIMEOUT, phases.changed()).await.is_err() {
                return;
            }
        }
    }

    fn advance(&self, from: &[Phase], to: Phase) {
        self.0.send_if_modified(|phase| {
            let is_due = from.contains(phase);
            if is_due {
                *phase = to;
            }
            is_due
        });
    }
}

/// A request whose response is not complete.
pub struct ActiveRequest(KeepAlive);

impl Drop for ActiveRequest {
    fn drop(&mut self) {
        self.0.advance(&[Phase::Serving], Phase::Sending);
    }
}

/// A stream that reports when a request begins, and when a response has left.
pub struct ObservedStream<S> {
    stream: S,
    connection: KeepAlive,
}

impl<S: AsyncRead + Unpin> AsyncRead for ObservedStream<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context,
        buffer: &mut ReadBuf,
    ) -> Poll<io::Result<()>> {
        let start = buffer.filled().len();
        ready!(Pin::new(&mut self.stream).poll_read(context, buffer))?;
        // Some clients send an empty line after a body, which begins no request (RFC 9112, §2.2).
        if !buffer.filled()[start..].trim_ascii_start().is_empty() {
            self.connection.advance(&[Phase::Sending, Phase::Idle], Phase::Headers);
        }
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for ObservedStream<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(context, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context,
        parts: &[IoSlice],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write_vectored(context, parts)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context) -> Poll<io::Result<()>> {
        ready!(Pin::new(&mut self.stream).poll_flush(context))?;
        self.connection.advance(&[Phase::Sending], Phase::Idle);
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}
