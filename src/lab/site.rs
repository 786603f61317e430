//! The lab's routes, and its limit on concurrent runs.

use std::io;
use std::net::{SocketAddr, TcpListener};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use http_body_util::{BodyExt, Full, Limited};
use hyper::body::{Bytes, Incoming};
use hyper::header::{CONTENT_DISPOSITION, HeaderValue};
use hyper::{Method, Request, Response, StatusCode};
use laconic_budget::html::html;
use laconic_util::http;
use laconic_util::http::Site;
use laconic_util::local_page::{Guard, HTML, Refusal, refused, response};
use serde::Serialize;
use tokio::sync::Semaphore;

use super::export::{Exported, export, report};
use super::frontier::frontier;
use super::page::page;
use super::picture::{Kept, NoPicture, Wanted, of_kept, picture, refusal};
use super::settings::Settings;
use super::spread::spread;

/// The most bytes of a link, with the one that it is compared with.
const MAX_LINK_BYTES: usize = 64_000;

/// What the lab serves.
struct Lab {
    page: Bytes,
    /// For a saved run, the responses of `/run` and `/report`.
    kept: Option<[Bytes; 2]>,
    guard: Guard,
    /// Limits the number of concurrent runs.
    turns: Arc<Semaphore>,
    /// A frontier uses all cores and cannot be stopped, so it must not take the slots of the runs.
    frontier_turn: Arc<Semaphore>,
}

/// Serves the lab on `listener` until the process ends. With `kept`, it shows that saved run.
///
/// # Errors
/// If the event loop cannot be started or the page cannot be built.
pub fn serve(listener: TcpListener, address: SocketAddr, kept: Option<Kept>) -> io::Result<()> {
    let page = page(kept.is_some()).map_err(io::Error::other)?;
    let kept = kept.map(|kept| -> serde_json::Result<_> {
        let report = html(std::slice::from_ref(&kept.report));
        Ok([serde_json::to_vec(&of_kept(kept))?.into(), report.into()])
    });
    let lab = Lab {
        page: page.into(),
        kept: kept.transpose()?,
        guard: Guard::new("lab", address.port()),
        turns: Arc::new(Semaphore::new(rayon::current_num_threads())),
        frontier_turn: Arc::new(Semaphore::new(1)),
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

/// Waits for one of the `turns`, then runs `work` on a thread. Dropping the future cancels it.
async fn work<T: Send + 'static>(
    turns: &Arc<Semaphore>,
    work: impl FnOnce(Wanted<'_>) -> T + Send + 'static,
) -> Result<T, Refusal> {
    let failed = |_| (StatusCode::INTERNAL_SERVER_ERROR, "the run failed".to_owned());
    let wanted = Arc::new(AtomicBool::new(true));
    let _cancel = CancelOnDrop(wanted.clone());
    let turn = turns.clone().acquire_owned().await.map_err(|_| failed(()))?;
    let done = tokio::task::spawn_blocking(move || {
        let _turn = turn;
        work(&|| wanted.load(Ordering::Relaxed))
    });
    done.await.map_err(|_| failed(()))
}

/// Calls `make` with the link in the request's body, and responds with the result as JSON.
async fn respond<T: Serialize + 'static>(
    turns: &Arc<Semaphore>,
    request: Request<Incoming>,
    make: fn(&Settings, Wanted<'_>) -> Result<T, NoPicture>,
) -> Result<Response<Full<Bytes>>, Refusal> {
    let body = Limited::new(request.into_body(), MAX_LINK_BYTES).collect().await;
    let line = || format!("a link has at most {MAX_LINK_BYTES} bytes");
    let body = body.map_err(|_| (StatusCode::PAYLOAD_TOO_LARGE, line()))?.to_bytes();
    let json = work(turns, move |wanted| {
        let link = String::from_utf8_lossy(&body);
        let made = Settings::parse(&link).map_err(NoPicture::from);
        match made.and_then(|settings| make(&settings, wanted)) {
            Ok(made) => serde_json::to_vec(&made).map_err(|error| error.to_string()),
            Err(NoPicture::Refused(line)) => Err(line),
            Err(NoPicture::Unwanted) => Err(String::new()),
        }
    });
    let json = json.await?.unwrap_or_else(|line| refusal(&line).into_bytes());
    Ok(response("application/json", json.into()))
}

impl Lab {
    async fn exported(&self, what: &str, link: &str) -> Result<Response<Full<Bytes>>, Refusal> {
        let (what, link) = (what.to_owned(), link.to_owned());
        let made = work(&self.turns, move |_| export(&Settings::parse(&link)?, &what)).await?;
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
        let is_page = request.uri().path() == "/" && request.method() == Method::GET;
        self.guard.check(request.headers(), is_page)?;
        let path = request.uri().path().to_owned();
        let link = request.uri().query().unwrap_or_default().to_owned();
        match (request.method(), path.as_str(), &self.kept) {
            (&Method::GET, "/", _) => Ok(response(HTML, self.page.clone())),
            (&Method::GET, "/report", Some([_, page])) => Ok(response(HTML, page.clone())),
            (&Method::GET, "/report", None) => {
                let page = work(&self.turns, move |_| report(&Settings::parse(&link)?)).await?;
                Ok(response(HTML, page.map_err(|line| (StatusCode::BAD_REQUEST, line))?.into()))
            }
            (&Method::POST, "/run", Some([json, _])) => {
                Ok(response("application/json", json.clone()))
            }
            (&Method::POST, "/run", None) => respond(&self.turns, request, picture).await,
            (&Method::POST, "/frontier", None) => {
                respond(&self.frontier_turn, request, frontier).await
            }
            (&Method::POST, "/spread", None) => respond(&self.turns, request, spread).await,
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

impl Site for Lab {
    /// A long run takes some seconds, and may wait for others.
    const PATIENCE: Duration = Duration::from_secs(120);
    // A link with many faults is long.
    const MAX_HEAD_BYTES: usize = MAX_LINK_BYTES + 8_192;

    async fn answer(&self, request: Request<Incoming>) -> Response<Full<Bytes>> {
        self.route(request).await.unwrap_or_else(refused)
    }
}
