//! Bounds the memory of all requests that are not authenticated (rule R70).
//!
//! While authentication is on, a connection is *unauthenticated* until a call on it names a user.
//! All that it has sent counts until it is answered, wherever the HTTP library keeps it. On any
//! other connection, only the calls without a user count.
//!
//! When the sum passes the bound, the connections that have held the most memory for the longest
//! time are closed. But large connections can come and go faster than a password is hashed, so half
//! of the bound is kept for small ones, such as logins. A closed connection keeps its memory until
//! its task runs, which can be after hundreds of others. So no unauthenticated connection is read
//! until then.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, Waker, ready};
use std::time::{Duration, Instant};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio_util::sync::CancellationToken;

use crate::tasks::locked;

/// The most memory that all unauthenticated connections may hold together.
const MAX_BYTES: usize = 32 << 20;
/// The largest message of a call without a user. A login needs far less.
pub const MAX_MESSAGE_BYTES: usize = 16 << 10;
/// The approximate memory of an open call: its task, its buffers and one message.
const CALL_BYTES: usize = 32 << 10;
/// This many bytes are enough for a login.
const LOGIN_BYTES: usize = 2 * CALL_BYTES;
/// The approximate minimum memory of an unread HTTP/2 frame or an unsent response.
const FRAME_BYTES: usize = 256;
/// The memory per buffered byte. A buffer grows by doubling, and the allocator keeps its earlier
/// copies for a while.
const BUFFER_GROWTH_FACTOR: usize = 4;
/// The most memory that the read buffer of HTTP/1 takes. A connection keeps the buffer between
/// requests.
const MAX_BUFFER_BYTES: usize = 1 << 20;

/// The memory that one connection holds without being authenticated.
struct MemoryUse {
    /// Distinguishes this record from an earlier record of the same connection.
    serial: u64,
    /// Since when the connection has held its bytes and calls.
    since: Instant,
    /// The memory that the connection's requests may take, counted since all of them were last
    /// answered.
    bytes: usize,
    unsent_bytes: usize,
    /// The memory that the connection's buffer may have kept from earlier requests.
    buffer_bytes: usize,
    calls: usize,
    has_answered: bool,
    evicted: CancellationToken,
}

impl MemoryUse {
    fn size(&self) -> usize {
        self.bytes.max(self.buffer_bytes) + self.unsent_bytes + self.calls * CALL_BYTES
    }

    fn is_small(&self) -> bool {
        self.size() <= LOGIN_BYTES
    }
}

#[derive(Default)]
struct MemoryUses {
    by_connection: BTreeMap<u64, MemoryUse>,
    /// The total memory of all unauthenticated connections.
    bytes: usize,
    /// The token that closes each connection that still has its buffers.
    open_connections: BTreeMap<u64, CancellationToken>,
    /// The open connections that were told to close.
    closing_connections: BTreeSet<u64>,
    /// The connections that wait until none is closing.
    wakers: Vec<Waker>,
}

impl MemoryUses {
    fn change(&mut self, connection: u64, change: impl FnOnce(&mut MemoryUse)) {
        let Some(usage) = self.by_connection.get_mut(&connection) else { return };
        self.bytes -= usage.size();
        change(usage);
        self.bytes += usage.size();
        if self.bytes > MAX_BYTES {
            self.evict();
        }
    }

    fn remove(&mut self, connection: u64) -> Option<MemoryUse> {
        let usage = self.by_connection.remove(&connection)?;
        self.bytes -= usage.size();
        Some(usage)
    }

    /// Evicts connections until an eighth of the limit is free, so that this search is rare.
    fn evict(&mut self) {
        let now = Instant::now();
        let weight = |usage: &MemoryUse| {
            let age = now.saturating_duration_since(usage.since) + Duration::from_millis(1);
            usage.size() as u128 * age.as_micros()
        };
        let small = self.by_connection.values().filter(|it| it.is_small());
        let spares_small = small.map(MemoryUse::size).sum::<usize>() <= MAX_BYTES / 2;
        let candidates =
            self.by_connection.iter().filter(|(_, it)| !(spares_small && it.is_small()));
        let mut candidates = Vec::from_iter(candidates.map(|(id, it)| (weight(it), *id)));
        candidates.sort_unstable();
        while self.bytes > MAX_BYTES / 8 * 7 {
            let (_, heaviest) = candidates.pop().expect("the spared ones hold at most half");
            let usage = self.remove(heaviest).expect("a listed holding exists");
            usage.evicted.cancel();
            if self.open_connections.get(&heaviest).is_some_and(CancellationToken::is_cancelled) {
                self.closing_connections.insert(heaviest);
            }
        }
    }

    fn on_closed(&mut self, connection: u64) {
        self.open_connections.remove(&connection);
        self.closing_connections.remove(&connection);
        if self.closing_connections.is_empty() {
            self.wakers.drain(..).for_each(Waker::wake);
        }
    }
}

/// The unauthenticated connections of one member.
#[derive(Default)]
pub struct UnauthenticatedLimit {
    usages: Mutex<MemoryUses>,
    serials: AtomicU64,
    is_auth_enabled: AtomicBool,
}

impl UnauthenticatedLimit {
    /// Without authentication, every client may do everything, and no connection counts as
    /// unauthenticated.
    pub fn set_auth_enabled(&self, is_enabled: bool) {
        self.is_auth_enabled.store(is_enabled, Ordering::Relaxed);
    }

    /// The account of a new connection.
    pub fn admit(self: &Arc<UnauthenticatedLimit>) -> Arc<ConnectionAccount> {
        Arc::new(ConnectionAccount {
            unauthenticated_limit: self.clone(),
            id: self.next_serial(),
            has_user: AtomicBool::new(false),
            closed: CancellationToken::new(),
        })
    }

    fn next_serial(&self) -> u64 {
        self.serials.fetch_add(1, Ordering::Relaxed)
    }
}

/// The account of one connection.
pub struct ConnectionAccount {
    unauthenticated_limit: Arc<UnauthenticatedLimit>,
    id: u64,
    has_user: AtomicBool,
    /// Cancelled if the connection must be closed at once.
    pub closed: CancellationToken,
}

impl ConnectionAccount {
    /// Whether all that this connection sends counts towards the bound.
    pub fn is_unauthenticated(&self) -> bool {
        self.unauthenticated_limit.is_auth_enabled.load(Ordering::Relaxed)
            && !self.has_user.load(Ordering::Relaxed)
    }

    /// A call on this connection has named a user.
    pub fn on_authenticated(&self) {
        if !self.has_user.swap(true, Ordering::Relaxed) {
            locked(&self.unauthenticated_limit.usages).remove(self.id);
        }
    }

    /// Changes the record of this connection's memory, and creates the record if necessary.
    fn update_usage(&self, change: impl FnOnce(&mut MemoryUse)) {
        let mut usages = locked(&self.unauthenticated_limit.usages);
        usages.by_connection.entry(self.id).or_insert_with(|| MemoryUse {
            serial: self.unauthenticated_limit.next_serial(),
            since: Instant::now(),
            bytes: 0,
            unsent_bytes: 0,
            buffer_bytes: 0,
            calls: 0,
            has_answered: false,
            // Eviction closes an unauthenticated connection. On an authenticated connection, it
            // cancels only the calls without a user.
            evicted: if self.is_unauthenticated() {
                self.closed.clone()
            } else {
                CancellationToken::new()
            },
        });
        usages.change(self.id, |usage| {
            if usage.bytes == 0 && usage.calls == 0 {
                usage.since = Instant::now();
            }
            change(usage);
        });
    }

    /// Ready when this connection may be read.
    fn poll_capacity(&self, context: &Context<'_>) -> Poll<()> {
        if !self.is_unauthenticated() {
            return Poll::Ready(());
        }
        let mut usages = locked(&self.unauthenticated_limit.usages);
        if usages.closing_connections.is_empty() {
            return Poll::Ready(());
        }
        usages.wakers.push(context.waker().clone());
        Poll::Pending
    }

    fn on_read(&self, bytes: usize, protocol: Protocol) {
        if !self.is_unauthenticated() {
            return;
        }
        self.update_usage(|usage| {
            usage.bytes += (BUFFER_GROWTH_FACTOR * bytes).max(FRAME_BYTES);
            if protocol == Protocol::Http1 {
                usage.bytes = usage.bytes.min(MAX_BUFFER_BYTES);
            }
        });
    }

    /// The connection has sent all that it could. If no call is open, it holds only its buffer.
    fn on_flushed(&self) {
        if !self.is_unauthenticated() {
            return;
        }
        locked(&self.unauthenticated_limit.usages).change(self.id, |usage| {
            if usage.calls == 0 && usage.has_answered {
                usage.buffer_bytes = usage.buffer_bytes.max(usage.bytes).min(MAX_BUFFER_BYTES);
                usage.bytes = 0;
                usage.has_answered = false;
            }
        });
    }

    /// Counts a call without a user, until the result is dropped.
    pub fn open_call(self: &Arc<ConnectionAccount>) -> Arc<UnauthenticatedCall> {
        let mut opened = None;
        self.update_usage(|usage| {
            usage.calls += 1;
            opened = Some((usage.serial, usage.evicted.clone()));
        });
        let (serial, evicted) = opened.expect("`hold` makes its change");
        Arc::new(UnauthenticatedCall { memory_account: self.clone(), serial, evicted })
    }
}

impl Drop for ConnectionAccount {
    fn drop(&mut self) {
        locked(&self.unauthenticated_limit.usages).remove(self.id);
    }
}

/// An open call without a user.
pub struct UnauthenticatedCall {
    memory_account: Arc<ConnectionAccount>,
    serial: u64,
    /// Cancelled if the call must end at once.
    pub evicted: CancellationToken,
}

impl UnauthenticatedCall {
    fn change(&self, change: impl FnOnce(&mut MemoryUse)) {
        locked(&self.memory_account.unauthenticated_limit.usages).change(
            self.memory_account.id,
            |usage| {
                if usage.serial == self.serial {
                    change(usage);
                }
            },
        );
    }

    /// Counts this many `bytes` of the response, until the result is dropped.
    pub fn count_unsent(self: &Arc<UnauthenticatedCall>, bytes: usize) -> UnsentBytes {
        self.change(|usage| usage.unsent_bytes += bytes);
        UnsentBytes { bytes, call: self.clone() }
    }
}

impl Drop for UnauthenticatedCall {
    fn drop(&mut self) {
        self.change(|usage| {
            usage.calls -= 1;
            usage.has_answered = true;
        });
    }
}

/// A part of a response. The connection drops it when it has sent its last byte.
pub struct UnsentBytes {
    bytes: usize,
    call: Arc<UnauthenticatedCall>,
}

impl Drop for UnsentBytes {
    fn drop(&mut self) {
        self.call.change(|usage| usage.unsent_bytes -= self.bytes);
    }
}

/// The connection's protocol, which determines how far it reads ahead of its calls.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Protocol {
    /// HTTP/1 reads ahead by one buffer.
    Http1,
    /// HTTP/2 reads ahead by a window for each of its streams.
    Http2,
}

/// A connection that counts what an unauthenticated client sends.
pub struct CountedStream<S> {
    stream: S,
    protocol: Protocol,
    memory_account: Arc<ConnectionAccount>,
}

impl<S> CountedStream<S> {
    /// Wraps `stream`. The caller must drop the result as soon as [`ConnectionAccount::closed`] is
    /// cancelled.
    pub fn new(
        stream: S,
        protocol: Protocol,
        memory_account: Arc<ConnectionAccount>,
    ) -> CountedStream<S> {
        locked(&memory_account.unauthenticated_limit.usages)
            .open_connections
            .insert(memory_account.id, memory_account.closed.clone());
        CountedStream { stream, protocol, memory_account }
    }
}

impl<S> Drop for CountedStream<S> {
    fn drop(&mut self) {
        locked(&self.memory_account.unauthenticated_limit.usages).on_closed(self.memory_account.id);
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for CountedStream<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        ready!(self.memory_account.poll_capacity(context));
        let before = buffer.filled().len();
        ready!(Pin::new(&mut self.stream).poll_read(context, buffer))?;
        self.memory_account.on_read(buffer.filled().len() - before, self.protocol);
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for CountedStream<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(context, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write_vectored(context, slices)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(Pin::new(&mut self.stream).poll_flush(context))?;
        self.memory_account.on_flushed();
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::AsyncReadExt;

    use super::*;

    fn unauthenticated() -> Arc<UnauthenticatedLimit> {
        let unauthenticated = Arc::<UnauthenticatedLimit>::default();
        unauthenticated.set_auth_enabled(true);
        unauthenticated
    }

    fn held(unauthenticated: &UnauthenticatedLimit) -> usize {
        locked(&unauthenticated.usages).bytes
    }

    #[test]
    fn r70_unauthenticated_connections_share_one_bound_and_the_heaviest_are_closed() {
        let unauthenticated = unauthenticated();
        let user = unauthenticated.admit();
        user.on_authenticated();
        user.on_read(10 * MAX_BYTES, Protocol::Http2);
        let heavy = Vec::from_iter((0..100).map(|_| unauthenticated.admit()));
        heavy[..30].iter().for_each(|connection| connection.on_read(1 << 19, Protocol::Http2));
        let login = unauthenticated.admit();
        let _call = login.open_call();
        for connection in &heavy[30..34] {
            connection.on_read(1 << 19, Protocol::Http2);
            assert!(held(&unauthenticated) <= MAX_BYTES);
        }
        assert!(heavy.iter().any(|connection| connection.closed.is_cancelled()));
        assert!(!login.closed.is_cancelled() && !user.closed.is_cancelled());
    }

    /// Makes it seem that this connection has held its bytes for a second.
    fn age(memory_account: &ConnectionAccount) {
        locked(&memory_account.unauthenticated_limit.usages)
            .change(memory_account.id, |it| it.since -= Duration::from_secs(1));
    }

    #[test]
    fn r70_a_slow_login_outlasts_large_unauthenticated_connections_that_come_and_go() {
        let unauthenticated = unauthenticated();
        let login = unauthenticated.admit();
        login.on_read(500, Protocol::Http2);
        let _call = login.open_call();
        age(&login);
        let large = Vec::from_iter((0..600).map(|_| unauthenticated.admit()));
        for connection in &large {
            connection.on_read(300_000, Protocol::Http1);
            assert!(held(&unauthenticated) <= MAX_BYTES);
        }
        assert!(!login.closed.is_cancelled());
    }

    #[test]
    fn r70_small_connections_that_hold_more_than_half_are_closed_before_a_new_large_one() {
        let unauthenticated = unauthenticated();
        let small = Vec::from_iter((1..MAX_BYTES / LOGIN_BYTES).map(|_| unauthenticated.admit()));
        for connection in &small {
            connection.on_read(LOGIN_BYTES / BUFFER_GROWTH_FACTOR, Protocol::Http2);
            age(connection);
        }
        let large = unauthenticated.admit();
        large.on_read(LOGIN_BYTES, Protocol::Http2);
        assert!(small.iter().any(|connection| connection.closed.is_cancelled()));
        assert!(!large.closed.is_cancelled());
    }

    #[tokio::test]
    async fn r70_no_unauthenticated_connection_is_read_until_the_evicted_connections_are_gone() {
        let unauthenticated = unauthenticated();
        let connect =
            || CountedStream::new(tokio::io::repeat(7), Protocol::Http2, unauthenticated.admit());
        let (heavy, mut connection, mut user) = (connect(), connect(), connect());
        user.memory_account.on_authenticated();
        heavy.memory_account.on_read(MAX_BYTES, Protocol::Http2);
        assert!(heavy.memory_account.closed.is_cancelled());

        let reading = tokio::spawn(async move { connection.read_u8().await.unwrap() });
        tokio::task::yield_now().await;
        assert_eq!(user.read_u8().await.unwrap(), 7);
        assert!(!reading.is_finished());
        drop(heavy);
        assert_eq!(reading.await.unwrap(), 7);
    }

    #[test]
    fn no_unauthenticated_connection_waits_for_a_users_connection_or_for_one_that_has_gone() {
        let unauthenticated = unauthenticated();
        let user = CountedStream::new((), Protocol::Http2, unauthenticated.admit());
        user.memory_account.on_authenticated();
        let gone =
            CountedStream::new((), Protocol::Http2, unauthenticated.admit()).memory_account.clone();
        for memory_account in [&user.memory_account, &gone] {
            let calls =
                Vec::from_iter((0..=MAX_BYTES / CALL_BYTES).map(|_| memory_account.open_call()));
            assert!(calls[0].evicted.is_cancelled());
            let newcomer = unauthenticated.admit();
            assert!(newcomer.poll_capacity(&Context::from_waker(Waker::noop())).is_ready());
        }
    }

    #[test]
    fn a_users_connection_loses_only_its_calls_without_a_user() {
        let unauthenticated = unauthenticated();
        let user = unauthenticated.admit();
        user.on_authenticated();
        let calls = Vec::from_iter((0..=MAX_BYTES / CALL_BYTES).map(|_| user.open_call()));
        assert!(calls[0].evicted.is_cancelled() && !user.closed.is_cancelled());
        let later = user.open_call();
        drop(calls);
        assert_eq!((later.evicted.is_cancelled(), held(&unauthenticated)), (false, CALL_BYTES));
    }

    #[test]
    fn answered_requests_leave_only_their_buffer() {
        let unauthenticated = unauthenticated();
        let prober = unauthenticated.admit();
        for _ in 0..100_000 {
            prober.on_read(500, Protocol::Http1);
            drop(prober.open_call());
            prober.on_flushed();
        }
        assert_eq!(held(&unauthenticated), 2_000);
        drop(prober);
        assert_eq!(held(&unauthenticated), 0);
    }
}
