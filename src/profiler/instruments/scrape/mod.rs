//! Serves metrics over HTTP from a separate thread, so that clients can never block the caller.

mod negotiation;

use std::io::{self, Write};
use std::net::TcpListener;
use std::sync::Arc;
use std::time::Duration;

use flate2::Compression;
use flate2::write::GzEncoder;
use http_body_util::Full;
use hyper::body::{Bytes, Incoming};
use hyper::header::{ALLOW, CACHE_CONTROL, CONTENT_ENCODING, CONTENT_TYPE, HeaderValue, VARY};
use hyper::{Method, Request, Response, StatusCode};
use laconic_util::http::{Site, serve};

use crate::metrics::SeenHandle;
use crate::metrics::exposition::Format;
use negotiation::takes_gzip;
pub use negotiation::wanted_format;

/// A response.
pub struct Page {
    /// Its content type.
    pub kind: &'static str,
    /// Its body.
    pub body: String,
}

/// A set of pages.
pub trait Pages: Send + Sync + 'static {
    /// A phrase that lists the valid paths, for the 404 response.
    const PATHS: &'static str;

    /// The page at `path`. Metrics are rendered in `format`.
    fn page(&self, path: &str, format: Format) -> impl Future<Output = Option<Page>> + Send;
}

/// The thread that serves pages.
pub struct Endpoint<P>(pub P);

impl<P: Pages> Endpoint<P> {
    /// Starts the thread, which serves on `listener` as long as the process lives.
    ///
    /// # Errors
    /// If the thread or its event loop cannot be started.
    pub fn start(self, listener: TcpListener) -> io::Result<()> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let context = runtime.enter();
        let listener = tokio::net::TcpListener::from_std(listener)?;
        drop(context);
        let run = move || runtime.block_on(serve(Arc::new(self), listener));
        std::thread::Builder::new().name("metrics".into()).spawn(run).map(drop)
    }
}

impl<P: Pages> Site for Endpoint<P> {
    const PATIENCE: Duration = Duration::from_secs(10);

    async fn answer(&self, request: Request<Incoming>) -> Response<Full<Bytes>> {
        let is_read = matches!(*request.method(), Method::GET | Method::HEAD);
        let format = wanted_format(request.headers());
        let page = if is_read { self.0.page(request.uri().path(), format).await } else { None };
        let (status, kind, body) = match page {
            Some(Page { kind, body }) => (StatusCode::OK, kind, body),
            None if is_read => {
                (StatusCode::NOT_FOUND, "text/plain", format!("not found: {}\n", P::PATHS))
            }
            None => (StatusCode::METHOD_NOT_ALLOWED, "text/plain", "read only\n".to_owned()),
        };
        let zipped = takes_gzip(request.headers()).then(|| gzip(&body)).flatten();
        let is_zipped = zipped.is_some();
        let mut response = Response::new(Full::from(zipped.unwrap_or(body.into_bytes())));
        *response.status_mut() = status;
        let headers = response.headers_mut();
        headers.insert(CONTENT_TYPE, HeaderValue::from_static(kind));
        headers.insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
        headers.insert(VARY, HeaderValue::from_static("accept, accept-encoding"));
        if is_zipped {
            headers.insert(CONTENT_ENCODING, HeaderValue::from_static("gzip"));
        }
        if status == StatusCode::METHOD_NOT_ALLOWED {
            headers.insert(ALLOW, HeaderValue::from_static("GET, HEAD"));
        }
        response
    }
}

/// `body` compressed, if that is shorter.
fn gzip(body: &str) -> Option<Vec<u8>> {
    // An exposition repeats itself: even the fastest level makes it ten times shorter.
    let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
    encoder.write_all(body.as_bytes()).ok()?;
    encoder.finish().ok().filter(|zipped| zipped.len() < body.len())
}

impl Pages for SeenHandle {
    const PATHS: &'static str = "there is /metrics";

    async fn page(&self, path: &str, format: Format) -> Option<Page> {
        let body = (path == "/metrics").then(|| self.render(format))?;
        Some(Page { kind: format.content_type(), body })
    }
}
