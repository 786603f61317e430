//! The lab's routes, its access checks, and its limit on concurrent runs.
//!
//! Only the lab's own page may send requests. This blocks cross-site requests and DNS rebinding
//! from other pages in the same browser.

use std::io;
use std::net::{SocketAddr, TcpListener};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use http_body_util::{BodyExt, Full, Limited};
use hyper::body::{Bytes, Incoming};
use hyper::header::{
    CACHE_CONTROL, CONTENT_DISPOSITION, CONTENT_SECURITY_POLICY, CONTENT_TYPE, HOST, HeaderName,
    HeaderValue, ORIGIN, X_CONTENT_TYPE_OPTIONS,
};
use hyper::{Method, Request, Response, StatusCode};
use laconic_budget::html::html;
use laconic_util::http;
use laconic_util::http::Site;
use serde::Serialize;
use tokio::sync::Semaphore;

use super::bench::Bench;
use super::export::{Exported, export, report};
use super::page::page;
use super::picture::{Kept, NoPicture, Wanted, of_kept, parts, parts_of, picture, refusal};
use super::spread::spread;

/// The most bytes of a link, with the one that it is compared with.
const MAX_LINK_BYTES: usize = 64_000;

/// Forbids embedding the page. The rest of its content security policy is in the page.
const FRAMES: &str = "frame-ancestors 'none'";

const HTML: &str = "text/html; charset=utf-8";

/// What the lab serves.
struct Lab {
    page: Bytes,
    /// For a saved run, the responses of `/run`, `/parts` and `/report`.
    kept: Option<[Bytes; 3]>,
    /// The accepted values of the `Host` header.
    hosts: [String; 3],
    /// Limits the number of concurrent runs.
    turns: Arc<Semaphore>,
}

/// Why there is no answer.
type Refusal = (StatusCode, String);

/// Serves the lab on `listener` until the process ends. With `kept`, it shows that saved run.
///
/// # Errors
/// If the event loop cannot be started or the page cannot be built.
pub fn serve(listener: TcpListener, address: SocketAddr, kept: Option<Kept>) -> io::Result<()> {
    let page = page(kept.is_some()).map_err(io::Error::other)?;
    let kept = kept.map(|kept| -> serde_json::Result<_> {
        let parts = serde_json::to_vec(&parts_of(&kept.report))?;
        let report = html(std::slice::from_ref(&kept.report))?;
        Ok([serde_json::to_vec(&of_kept(kept))?.into(), parts.into(), report.into()])
    });
    let port = address.port();
    let lab = Lab {
        page: page.into(),
        kept: kept.transpose()?,
        hosts: ["127.0.0.1", "localhost", "[::1]"].map(|name| format!("{name}:{port}")),
        turns: Arc::new(Semaphore::new(rayon::current_num_threads())),
    };
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    runtime.block_on(async {
        let listener = tokio::net::TcpListener::from_std(listener)?;
        http::serve(Arc::new(lab), listener).await;
        Ok(())
    })
}

/// Cancels a run when its request is dropped, because the page sent a newer one or was closed.
struct CancelOnDrop(Arc<AtomicBool>);

impl Drop for CancelOnDrop {
    fn drop(&mut self) {
        self.0.store(false, Ordering::Relaxed);
    }
}

/// Whether the header `host` matches `known`. Browsers omit port 80.
fn is_same_host(known: &str, host: &str) -> bool {
    known == host || known.strip_suffix(":80") == Some(host)
}

impl Lab {
    /// Whether the request comes from the page itself, or from a person who opens it.
    fn check(&self, request: &Request<Incoming>) -> Result<(), Refusal> {
        let header = |name: HeaderName| request.headers().get(name)?.to_str().ok();
        let host = header(HOST).unwrap_or_default();
        if !self.hosts.iter().any(|known| is_same_host(known, host)) {
            let line = format!("the lab answers only as {}", self.hosts[0]);
            return Err((StatusCode::MISDIRECTED_REQUEST, line));
        }
        let is_page = request.uri().path() == "/" && request.method() == Method::GET;
        let origin = header(ORIGIN).is_none_or(|origin| origin == format!("http://{host}"));
        let site = header(HeaderName::from_static("sec-fetch-site"));
        if is_page || (origin && site.is_none_or(|site| ["same-origin", "none"].contains(&site))) {
            return Ok(());
        }
        Err((StatusCode::FORBIDDEN, "only the lab's own page may ask for that".to_owned()))
    }

    /// Waits for a free slot, then runs `work` on its own thread. Dropping the future cancels it.
    async fn work<T: Send + 'static>(
        &self,
        work: impl FnOnce(Wanted<'_>) -> T + Send + 'static,
    ) -> Result<T, Refusal> {
        let failed = |_| (StatusCode::INTERNAL_SERVER_ERROR, "the run failed".to_owned());
        let wanted = Arc::new(AtomicBool::new(true));
        let _cancel = CancelOnDrop(wanted.clone());
        let turn = self.turns.clone().acquire_owned().await.map_err(|_| failed(()))?;
        let done = tokio::task::spawn_blocking(move || {
            let _turn = turn;
            work(&|| wanted.load(Ordering::Relaxed))
        });
        done.await.map_err(|_| failed(()))
    }

    /// Calls `make` with the link in the request's body, and responds with the result as JSON.
    async fn respond<T: Serialize + 'static>(
        &self,
        request: Request<Incoming>,
        make: fn(&Bench, Wanted<'_>) -> Result<T, NoPicture>,
    ) -> Result<Response<Full<Bytes>>, Refusal> {
        let body = Limited::new(request.into_body(), MAX_LINK_BYTES).collect().await;
        let line = || format!("a link has at most {MAX_LINK_BYTES} bytes");
        let body = body.map_err(|_| (StatusCode::PAYLOAD_TOO_LARGE, line()))?.to_bytes();
        let json = self.work(move |wanted| {
            let link = String::from_utf8_lossy(&body);
            let made = Bench::parse(&link).map_err(NoPicture::from);
            match made.and_then(|bench| make(&bench, wanted)) {
                Ok(made) => serde_json::to_vec(&made).map_err(|error| error.to_string()),
                Err(NoPicture::Refused(line)) => Err(line),
                Err(NoPicture::Unwanted) => Err(String::new()),
            }
        });
        let json = json.await?.unwrap_or_else(|line| refusal(&line).into_bytes());
        Ok(response("application/json", json.into()))
    }

    async fn exported(&self, what: &str, link: &str) -> Result<Response<Full<Bytes>>, Refusal> {
        let (what, link) = (what.to_owned(), link.to_owned());
        let made = self.work(move |_| export(&Bench::parse(&link)?, &what)).await?;
        let made = made.map_err(|line| (StatusCode::BAD_REQUEST, line))?;
        let Exported { name, kind, content } = made.ok_or_else(unknown)?;
        let mut response = response(kind, content.into());
        let disposition = HeaderValue::from_str(&format!("attachment; filename=\"{name}\""));
        // File names come from built-in scenarios, so they are valid in a header.
        if let Ok(name) = disposition {
            response.headers_mut().insert(CONTENT_DISPOSITION, name);
        }
        Ok(response)
    }

    async fn route(&self, request: Request<Incoming>) -> Result<Response<Full<Bytes>>, Refusal> {
        self.check(&request)?;
        let path = request.uri().path().to_owned();
        let link = request.uri().query().unwrap_or_default().to_owned();
        match (request.method(), path.as_str(), &self.kept) {
            (&Method::GET, "/", _) => Ok(response(HTML, self.page.clone())),
            (&Method::GET, "/report", Some([.., page])) => Ok(response(HTML, page.clone())),
            (&Method::GET, "/report", None) => {
                let page = self.work(move |_| report(&Bench::parse(&link)?)).await?;
                Ok(response(HTML, page.map_err(|line| (StatusCode::BAD_REQUEST, line))?.into()))
            }
            (&Method::POST, "/run", Some([json, ..]))
            | (&Method::POST, "/parts", Some([_, json, _])) => {
                Ok(response("application/json", json.clone()))
            }
            (&Method::POST, "/run", None) => self.respond(request, picture).await,
            (&Method::POST, "/parts", None) => self.respond(request, parts).await,
            (&Method::POST, "/spread", None) => self.respond(request, spread).await,
            (&Method::GET, path, None) => match path.strip_prefix("/export/") {
                Some(what) => self.exported(what, &link).await,
                None => Err(unknown()),
            },
            _ => Err(unknown()),
        }
    }
}

fn unknown() -> Refusal {
    (StatusCode::NOT_FOUND, "nothing is here: the lab's page is /".to_owned())
}

fn response(kind: &'static str, content: Bytes) -> Response<Full<Bytes>> {
    let mut response = Response::new(Full::from(content));
    let headers = response.headers_mut();
    headers.insert(CONTENT_TYPE, HeaderValue::from_static(kind));
    headers.insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
    headers.insert(CONTENT_SECURITY_POLICY, HeaderValue::from_static(FRAMES));
    headers.insert(X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
    response
}

impl Site for Lab {
    /// A long run takes some seconds, and may wait for others.
    const PATIENCE: Duration = Duration::from_secs(120);
    // A link with many faults is long.
    const MAX_HEAD_BYTES: usize = MAX_LINK_BYTES + 8_192;

    async fn answer(&self, request: Request<Incoming>) -> Response<Full<Bytes>> {
        self.route(request).await.unwrap_or_else(|(status, line)| {
            let mut refused = response("text/plain; charset=utf-8", (line + "\n").into());
            *refused.status_mut() = status;
            refused
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_browser_leaves_out_the_port_80_and_no_other() {
        assert!(is_same_host("localhost:80", "localhost"));
        assert!(is_same_host("localhost:8080", "localhost:8080"));
        assert!(!is_same_host("localhost:8080", "localhost"));
    }
}
