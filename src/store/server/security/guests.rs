//! Bounds the memory of all requests that are not authenticated (rule R70).
//!
//! While authentication is on, a connection is a *guest* until a call on it names a user. All that
//! it has sent counts until it is answered, wherever the HTTP library keeps it. On any other
//! connection, only the calls without a user count.
//!
//! When the sum passes the bound, those that have held the most for the longest are ended. But
//! large guests can come and go faster than a password is hashed, so half of the room is kept for
//! small ones, such as logins. An ended connection keeps its memory until its task runs, which can
//! be after hundreds of others. So no guest is read until then.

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

/// What all guests may hold together.
const MAX_BYTES: usize = 32 << 20;
/// The largest message of a call without a user. A login needs far less.
pub const MAX_MESSAGE_BYTES: usize = 16 << 10;
/// About what an open call takes: its task, its buffers and one message.
const CALL_BYTES: usize = 32 << 10;
/// A holding of this size has room for a login.
const SMALL_BYTES: usize = 2 * CALL_BYTES;
/// About what an unread HTTP/2 frame or an unsent answer takes at least.
const FRAME_BYTES: usize = 256;
/// A buffer grows by doubling, and the allocator keeps its earlier copies for a while. So a byte in
/// it can take this many.
const SLACK: usize = 4;
/// What the read buffer of HTTP/1 takes at most. A connection keeps it between requests.
const MAX_BUFFER_BYTES: usize = 1 << 20;

/// What one connection holds without a user.
struct Holding {
    /// Tells it from an earlier holding of its connection.
    serial: u64,
    /// Since when it has held its bytes and calls.
    since: Instant,
    /// What its requests may take, since all of them were last answered.
    bytes: usize,
    unsent_bytes: usize,
    /// What its buffer may have kept from earlier requests.
    buffer_bytes: usize,
    calls: usize,
    has_answered: bool,
    evicted: CancellationToken,
}

impl Holding {
    fn size(&self) -> usize {
        self.bytes.max(self.buffer_bytes) + self.unsent_bytes + self.calls * CALL_BYTES
    }

    fn is_small(&self) -> bool {
        self.size() <= SMALL_BYTES
    }
}

#[derive(Default)]
struct Holdings {
    by_connection: BTreeMap<u64, Holding>,
    /// The sum of their sizes.
    bytes: usize,
    /// The token that closes each connection that still has its buffers.
    open: BTreeMap<u64, CancellationToken>,
    /// Those of them that were told to close.
    closing: BTreeSet<u64>,
    /// The guests that wait until none is closing.
    waiting: Vec<Waker>,
}

impl Holdings {
    fn change(&mut self, connection: u64, change: impl FnOnce(&mut Holding)) {
        let Some(holding) = self.by_connection.get_mut(&connection) else { return };
        self.bytes -= holding.size();
        change(holding);
        self.bytes += holding.size();
        if self.bytes > MAX_BYTES {
            self.evict();
        }
    }

    fn remove(&mut self, connection: u64) -> Option<Holding> {
        let holding = self.by_connection.remove(&connection)?;
        self.bytes -= holding.size();
        Some(holding)
    }

    /// Frees an eighth of the room, so that the search is rare.
    fn evict(&mut self) {
        let now = Instant::now();
        let weight = |holding: &Holding| {
            let age = now.saturating_duration_since(holding.since) + Duration::from_millis(1);
            holding.size() as u128 * age.as_micros()
        };
        let small = self.by_connection.values().filter(|it| it.is_small());
        let spares_small = small.map(Holding::size).sum::<usize>() <= MAX_BYTES / 2;
        let candidates =
            self.by_connection.iter().filter(|(_, it)| !(spares_small && it.is_small()));
        let mut candidates = Vec::from_iter(candidates.map(|(id, it)| (weight(it), *id)));
        candidates.sort_unstable();
        while self.bytes > MAX_BYTES / 8 * 7 {
            let (_, heaviest) = candidates.pop().expect("the spared ones hold at most half");
            let holding = self.remove(heaviest).expect("a listed holding exists");
            holding.evicted.cancel();
            if self.open.get(&heaviest).is_some_and(CancellationToken::is_cancelled) {
                self.closing.insert(heaviest);
            }
        }
    }

    fn on_closed(&mut self, connection: u64) {
        self.open.remove(&connection);
        self.closing.remove(&connection);
        if self.closing.is_empty() {
            self.waiting.drain(..).for_each(Waker::wake);
        }
    }
}

/// The guests of one member.
#[derive(Default)]
pub struct Guests {
    holdings: Mutex<Holdings>,
    serials: AtomicU64,
    is_auth_enabled: AtomicBool,
}

impl Guests {
    /// Without authentication, every client may do everything, and none is a guest.
    pub fn set_auth_enabled(&self, is_enabled: bool) {
        self.is_auth_enabled.store(is_enabled, Ordering::Relaxed);
    }

    /// The account of a new connection.
    pub fn admit(self: &Arc<Guests>) -> Arc<Visit> {
        Arc::new(Visit {
            guests: self.clone(),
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
pub struct Visit {
    guests: Arc<Guests>,
    id: u64,
    has_user: AtomicBool,
    /// Cancelled if the connection must be closed at once.
    pub closed: CancellationToken,
}

impl Visit {
    /// Whether all that this connection sends counts towards the bound.
    pub fn is_guest(&self) -> bool {
        self.guests.is_auth_enabled.load(Ordering::Relaxed)
            && !self.has_user.load(Ordering::Relaxed)
    }

    /// A call on this connection has named a user.
    pub fn on_authenticated(&self) {
        if !self.has_user.swap(true, Ordering::Relaxed) {
            locked(&self.guests.holdings).remove(self.id);
        }
    }

    /// Changes this connection's holding, which it creates if necessary.
    fn hold(&self, change: impl FnOnce(&mut Holding)) {
        let mut holdings = locked(&self.guests.holdings);
        holdings.by_connection.entry(self.id).or_insert_with(|| Holding {
            serial: self.guests.next_serial(),
            since: Instant::now(),
            bytes: 0,
            unsent_bytes: 0,
            buffer_bytes: 0,
            calls: 0,
            has_answered: false,
            // A user's connection stays open, and loses only its calls without a user.
            evicted: if self.is_guest() { self.closed.clone() } else { CancellationToken::new() },
        });
        holdings.change(self.id, |holding| {
            if holding.bytes == 0 && holding.calls == 0 {
                holding.since = Instant::now();
            }
            change(holding);
        });
    }

    /// Ready when this connection may be read.
    fn poll_room(&self, context: &Context<'_>) -> Poll<()> {
        if !self.is_guest() {
            return Poll::Ready(());
        }
        let mut holdings = locked(&self.guests.holdings);
        if holdings.closing.is_empty() {
            return Poll::Ready(());
        }
        holdings.waiting.push(context.waker().clone());
        Poll::Pending
    }

    fn on_read(&self, bytes: usize, protocol: Protocol) {
        if !self.is_guest() {
            return;
        }
        self.hold(|holding| {
            holding.bytes += (SLACK * bytes).max(FRAME_BYTES);
            if protocol == Protocol::Http1 {
                holding.bytes = holding.bytes.min(MAX_BUFFER_BYTES);
            }
        });
    }

    /// The connection has sent all that it could. If no call is open, it holds only its buffer.
    fn on_flushed(&self) {
        if !self.is_guest() {
            return;
        }
        locked(&self.guests.holdings).change(self.id, |holding| {
            if holding.calls == 0 && holding.has_answered {
                holding.buffer_bytes =
                    holding.buffer_bytes.max(holding.bytes).min(MAX_BUFFER_BYTES);
                holding.bytes = 0;
                holding.has_answered = false;
            }
        });
    }

    /// Counts a call without a user, until the result is dropped.
    pub fn open_call(self: &Arc<Visit>) -> Arc<GuestCall> {
        let mut opened = None;
        self.hold(|holding| {
            holding.calls += 1;
            opened = Some((holding.serial, holding.evicted.clone()));
        });
        let (serial, evicted) = opened.expect("`hold` makes its change");
        Arc::new(GuestCall { visit: self.clone(), serial, evicted })
    }
}

impl Drop for Visit {
    fn drop(&mut self) {
        locked(&self.guests.holdings).remove(self.id);
    }
}

/// An open call without a user.
pub struct GuestCall {
    visit: Arc<Visit>,
    serial: u64,
    /// Cancelled if the call must end at once.
    pub evicted: CancellationToken,
}

impl GuestCall {
    fn change(&self, change: impl FnOnce(&mut Holding)) {
        locked(&self.visit.guests.holdings).change(self.visit.id, |holding| {
            if holding.serial == self.serial {
                change(holding);
            }
        });
    }

    /// Counts this many `bytes` of the response, until the result is dropped.
    pub fn count_unsent(self: &Arc<GuestCall>, bytes: usize) -> Unsent {
        self.change(|holding| holding.unsent_bytes += bytes);
        Unsent { bytes, call: self.clone() }
    }
}

impl Drop for GuestCall {
    fn drop(&mut self) {
        self.change(|holding| {
            holding.calls -= 1;
            holding.has_answered = true;
        });
    }
}

/// A part of a response. The connection drops it when it has sent its last byte.
pub struct Unsent {
    bytes: usize,
    call: Arc<GuestCall>,
}

impl Drop for Unsent {
    fn drop(&mut self) {
        self.call.change(|holding| holding.unsent_bytes -= self.bytes);
    }
}

/// How much a connection reads ahead of its calls.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Protocol {
    /// One buffer.
    Http1,
    /// A window for each of its streams.
    Http2,
}

/// A connection that counts what its guest sends.
pub struct Counted<S> {
    stream: S,
    protocol: Protocol,
    visit: Arc<Visit>,
}

impl<S> Counted<S> {
    /// The caller must drop the result as soon as [`Visit::closed`] is cancelled.
    pub fn new(stream: S, protocol: Protocol, visit: Arc<Visit>) -> Counted<S> {
        locked(&visit.guests.holdings).open.insert(visit.id, visit.closed.clone());
        Counted { stream, protocol, visit }
    }
}

impl<S> Drop for Counted<S> {
    fn drop(&mut self) {
        locked(&self.visit.guests.holdings).on_closed(self.visit.id);
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for Counted<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        ready!(self.visit.poll_room(context));
        let before = buffer.filled().len();
        ready!(Pin::new(&mut self.stream).poll_read(context, buffer))?;
        self.visit.on_read(buffer.filled().len() - before, self.protocol);
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Counted<S> {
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
        self.visit.on_flushed();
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

    fn guests() -> Arc<Guests> {
        let guests = Arc::<Guests>::default();
        guests.set_auth_enabled(true);
        guests
    }

    fn held(guests: &Guests) -> usize {
        locked(&guests.holdings).bytes
    }

    #[test]
    fn r70_guests_share_one_bound_and_the_heaviest_are_closed() {
        let guests = guests();
        let user = guests.admit();
        user.on_authenticated();
        user.on_read(10 * MAX_BYTES, Protocol::Http2);
        let heavy = Vec::from_iter((0..100).map(|_| guests.admit()));
        heavy[..30].iter().for_each(|guest| guest.on_read(1 << 19, Protocol::Http2));
        let login = guests.admit();
        let _call = login.open_call();
        for guest in &heavy[30..34] {
            guest.on_read(1 << 19, Protocol::Http2);
            assert!(held(&guests) <= MAX_BYTES);
        }
        assert!(heavy.iter().any(|guest| guest.closed.is_cancelled()));
        assert!(!login.closed.is_cancelled() && !user.closed.is_cancelled());
    }

    /// Makes it seem that this connection has held its bytes for a second.
    fn age(visit: &Visit) {
        locked(&visit.guests.holdings).change(visit.id, |it| it.since -= Duration::from_secs(1));
    }

    #[test]
    fn r70_a_slow_login_outlasts_large_guests_that_come_and_go() {
        let guests = guests();
        let login = guests.admit();
        login.on_read(500, Protocol::Http2);
        let _call = login.open_call();
        age(&login);
        let large = Vec::from_iter((0..600).map(|_| guests.admit()));
        for guest in &large {
            guest.on_read(300_000, Protocol::Http1);
            assert!(held(&guests) <= MAX_BYTES);
        }
        assert!(!login.closed.is_cancelled());
    }

    #[test]
    fn r70_small_guests_that_hold_more_than_half_are_closed_before_a_new_large_one() {
        let guests = guests();
        let small = Vec::from_iter((1..MAX_BYTES / SMALL_BYTES).map(|_| guests.admit()));
        for guest in &small {
            guest.on_read(SMALL_BYTES / SLACK, Protocol::Http2);
            age(guest);
        }
        let large = guests.admit();
        large.on_read(SMALL_BYTES, Protocol::Http2);
        assert!(small.iter().any(|guest| guest.closed.is_cancelled()));
        assert!(!large.closed.is_cancelled());
    }

    #[tokio::test]
    async fn r70_no_guest_is_read_until_the_evicted_connections_are_gone() {
        let guests = guests();
        let connect = || Counted::new(tokio::io::repeat(7), Protocol::Http2, guests.admit());
        let (heavy, mut guest, mut user) = (connect(), connect(), connect());
        user.visit.on_authenticated();
        heavy.visit.on_read(MAX_BYTES, Protocol::Http2);
        assert!(heavy.visit.closed.is_cancelled());

        let reading = tokio::spawn(async move { guest.read_u8().await.unwrap() });
        tokio::task::yield_now().await;
        assert_eq!(user.read_u8().await.unwrap(), 7);
        assert!(!reading.is_finished());
        drop(heavy);
        assert_eq!(reading.await.unwrap(), 7);
    }

    #[test]
    fn no_guest_waits_for_a_users_connection_or_for_one_that_has_gone() {
        let guests = guests();
        let user = Counted::new((), Protocol::Http2, guests.admit());
        user.visit.on_authenticated();
        let gone = Counted::new((), Protocol::Http2, guests.admit()).visit.clone();
        for visit in [&user.visit, &gone] {
            let calls = Vec::from_iter((0..=MAX_BYTES / CALL_BYTES).map(|_| visit.open_call()));
            assert!(calls[0].evicted.is_cancelled());
            assert!(guests.admit().poll_room(&Context::from_waker(Waker::noop())).is_ready());
        }
    }

    #[test]
    fn a_users_connection_loses_only_its_calls_without_a_user() {
        let guests = guests();
        let user = guests.admit();
        user.on_authenticated();
        let calls = Vec::from_iter((0..=MAX_BYTES / CALL_BYTES).map(|_| user.open_call()));
        assert!(calls[0].evicted.is_cancelled() && !user.closed.is_cancelled());
        let later = user.open_call();
        drop(calls);
        assert_eq!((later.evicted.is_cancelled(), held(&guests)), (false, CALL_BYTES));
    }

    #[test]
    fn answered_requests_leave_only_their_buffer() {
        let guests = guests();
        let prober = guests.admit();
        for _ in 0..100_000 {
            prober.on_read(500, Protocol::Http1);
            drop(prober.open_call());
            prober.on_flushed();
        }
        assert_eq!(held(&guests), 2_000);
        drop(prober);
        assert_eq!(held(&guests), 0);
    }
}
