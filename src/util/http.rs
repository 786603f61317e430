//! An HTTP/1 server with limits on connection time, request size and connection count. It serves
//! metrics, the lab and the console.

use std::collections::VecDeque;
use std::convert::Infallible;
use std::io;
use std::net::{SocketAddr, TcpListener};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use http_body_util::Full;
use hyper::body::{Bytes, Incoming};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Request, Response};
use hyper_util::rt::{TokioIo, TokioTimer};
use tokio::net::TcpStream;
use tokio::task::JoinHandle;

/// The most headers of a request.
const MAX_HEADERS: usize = 32;
/// How long a connection may take to send its request's line and headers.
const HEAD_PATIENCE: Duration = Duration::from_secs(1);
/// The most connections at a time. To make room, the oldest connection that has sent no request yet
/// is dropped. So clients that only connect never keep out those that ask.
const MAX_CONNECTIONS: usize = 64;
/// How long to wait after a connection could not be accepted.
const PAUSE: Duration = Duration::from_millis(200);

/// A request handler.
pub trait Site: Send + Sync + 'static {
    /// How long a connection may take in all, to the last byte of the answer.
    const PATIENCE: Duration;
    /// The most bytes of a request's line and headers.
    const MAX_HEAD_BYTES: usize = 8_192;

    /// Answers a request. The future is dropped if the client disconnects.
    fn answer(
        &self,
        request: Request<Incoming>,
    ) -> impl Future<Output = Response<Full<Bytes>>> + Send;
}

/// A connection that is being served.
struct Connection {
    task: JoinHandle<()>,
    /// Whether its request's line and headers have come.
    has_asked: Arc<AtomicBool>,
}

/// The connections that are being served, the oldest first.
#[derive(Default)]
struct Connections(VecDeque<Connection>);

impl Connections {
    /// Makes sure that there is room for one more connection.
    async fn make_room(&mut self) {
        self.0.retain(|connection| !connection.task.is_finished());
        if self.0.len() < MAX_CONNECTIONS {
            return;
        }
        let asks = |connection: &Connection| connection.has_asked.load(Ordering::Relaxed);
        if let Some(place) = self.0.iter().position(|connection| !asks(connection)) {
            self.0.remove(place).inspect(|connection| connection.task.abort());
        } else if let Some(oldest) = self.0.pop_front() {
            // All of them are being answered: wait for the oldest. If it panicked, its place is
            // free too.
            let _ = oldest.task.await;
        }
    }
}

/// Serves `site` on `listener` until it is dropped. Each connection has one request.
pub async fn serve<S: Site>(site: Arc<S>, listener: tokio::net::TcpListener) {
    let mut connections = Connections::default();
    loop {
        let Ok((stream, _)) = listener.accept().await else {
            // Mostly there are no free descriptors: other connections must close theirs first.
            tokio::time::sleep(PAUSE).await;
            continue;
        };
        connections.make_room().await;
        let has_asked = Arc::new(AtomicBool::new(false));
        let task = tokio::spawn(serve_one(site.clone(), stream, has_asked.clone()));
        connections.0.push_back(Connection { task, has_asked });
        // The client may have asked already: find that out before the next connection comes.
        tokio::task::yield_now().await;
    }
}

/// Answers the one request of a connection.
async fn serve_one<S: Site>(site: Arc<S>, stream: TcpStream, has_asked: Arc<AtomicBool>) {
    let service = service_fn(|request| {
        has_asked.store(true, Ordering::Relaxed);
        async { Ok::<_, Infallible>(site.answer(request).await) }
    });
    let connection = http1::Builder::new()
        .keep_alive(false)
        .timer(TokioTimer::new())
        .header_read_timeout(HEAD_PATIENCE)
        .max_buf_size(S::MAX_HEAD_BYTES)
        .max_headers(MAX_HEADERS)
        .serve_connection(TokioIo::new(stream), service);
    match tokio::time::timeout(S::PATIENCE, connection).await {
        Ok(Ok(())) => {}
        Ok(Err(error)) => tracing::debug!(%error, "a request over HTTP"),
        Err(_) => tracing::debug!("a request over HTTP took too long"),
    }
}

/// Opens `address`, and returns the address in use, with its port.
///
/// # Errors
/// If the host is not known, or if the address is in use or cannot be used.
pub fn open(address: &str) -> io::Result<(TcpListener, SocketAddr)> {
    let listener = TcpListener::bind(address)?;
    listener.set_nonblocking(true)?;
    let bound = listener.local_addr()?;
    Ok((listener, bound))
}
