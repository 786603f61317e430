//! Serves the console on loopback.
//!
//! The console reads the cluster with the caller's credentials. So it answers only below a secret
//! path, which keeps out the machine's other users, and only to its own page.

use std::io;
use std::net::{SocketAddr, TcpListener};
use std::sync::Arc;
use std::time::Duration;

use base64::Engine;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use http_body_util::Full;
use hyper::body::{Bytes, Incoming};
use hyper::{Method, Request, Response, StatusCode};
use laconic_history::{Evidence, unix_now};
use laconic_raft::Micros;
use laconic_util::http::{self, Site};
use laconic_util::local_page::{Guard, HTML, Refusal, refused, response};
use ring::digest::{SHA256, digest};
use ring::rand::{SecureRandom, SystemRandom};
use tokio::sync::Mutex;

use crate::console::absent::AbsentHistories;
use crate::console::following::LiveEvidence;
use crate::console::markup::Html;
use crate::console::page::console_page;
use crate::console::query::Query;
use crate::console::timers::TimerCheck;
use crate::console::view::explore;

/// The window of a running cluster, unless the page asks for another.
const USUAL_WINDOW: Micros = Micros::from_seconds(300);

/// The source of the evidence that a console shows.
pub enum Source {
    /// A running cluster.
    Live(LiveEvidence),
    /// The evidence in a file or a directory.
    Saved(Evidence),
}

impl Source {
    fn view(&mut self, query: &Query, timers: &mut TimerCheck) -> Result<Html, String> {
        let (evidence, absent, usual) = match self {
            Source::Live(following) => {
                let window = query.window(unix_now(), USUAL_WINDOW);
                let needed = query.selection.map_or(window, |selected| selected.joined(window));
                following.since(needed.from)?;
                let (evidence, absent) = following.latest();
                (evidence, absent, USUAL_WINDOW)
            }
            Source::Saved(evidence) => {
                // By default, show only the period that `laconic doctor` was asked about. The file
                // also has earlier history.
                let known = evidence.period();
                let start = evidence.asked.map_or(known.from, |asked| asked.from.max(known.from));
                (&*evidence, &AbsentHistories::default(), known.until.since(start))
            }
        };
        let known = evidence.period();
        let window = query.shown(query.window(known.until, usual), known);
        Ok(explore(evidence, absent, window, query.selection, timers))
    }
}

/// A console that is ready to serve.
pub struct Console {
    address: SocketAddr,
    guard: Guard,
    secret: String,
    is_live: bool,
    state: Arc<Mutex<(Source, TimerCheck)>>,
}

impl Console {
    /// The console of `source` that will listen at `address`.
    ///
    /// # Errors
    /// If the system has no random numbers.
    pub fn new(source: Source, address: SocketAddr) -> io::Result<Console> {
        let mut secret = [0; 18];
        SystemRandom::new().fill(&mut secret).map_err(|_| io::Error::other("no random numbers"))?;
        Ok(Console {
            address,
            guard: Guard::new("console", address.port()),
            secret: BASE64_URL_SAFE_NO_PAD.encode(secret),
            is_live: matches!(source, Source::Live(_)),
            state: Arc::new(Mutex::new((source, TimerCheck::default()))),
        })
    }

    /// The link to the console's page. Whoever has the link can read the page.
    pub fn link(&self) -> String {
        format!("http://{}/{}/", self.address, self.secret)
    }

    /// Serves the page on `listener` until the process ends.
    ///
    /// # Errors
    /// If the event loop cannot be started.
    pub fn serve(self, listener: TcpListener) -> io::Result<()> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        runtime.block_on(async {
            let listener = tokio::net::TcpListener::from_std(listener)?;
            http::serve(Arc::new(self), listener).await;
            Ok(())
        })
    }

    /// The rest of `path` after the secret.
    fn below_secret<'a>(&self, path: &'a str) -> Result<&'a str, Refusal> {
        let (given, rest) = path.trim_start_matches('/').split_once('/').unwrap_or_default();
        // The digests are compared, so that the time of the comparison reveals nothing about the
        // secret.
        let digest = |text: &str| digest(&SHA256, text.as_bytes());
        if digest(given).as_ref() != digest(&self.secret).as_ref() {
            let line = "open the whole link that `laconic console` has printed";
            return Err((StatusCode::FORBIDDEN, line.to_owned()));
        }
        Ok(rest)
    }

    /// Renders the view for `query`. Asking the members blocks, so each view is made on another
    /// thread, one at a time.
    async fn view(&self, query: Query) -> Result<Html, Refusal> {
        let mut state = self.state.clone().lock_owned().await;
        let made = tokio::task::spawn_blocking(move || {
            let (source, timers) = &mut *state;
            source.view(&query, timers)
        });
        let made =
            made.await.map_err(|error| (StatusCode::INTERNAL_SERVER_ERROR, error.to_string()))?;
        made.map_err(|cause| (StatusCode::BAD_GATEWAY, cause))
    }

    async fn route(&self, request: Request<Incoming>) -> Result<Response<Full<Bytes>>, Refusal> {
        let rest = self.below_secret(request.uri().path())?;
        // Another site may link to the console's page, but may not load it from a script or as an
        // image.
        let mode = request.headers().get("sec-fetch-mode");
        let is_opened = rest.is_empty() && mode.is_some_and(|mode| mode == "navigate");
        self.guard.check(request.headers(), is_opened)?;
        if request.method() != Method::GET {
            return Err((StatusCode::METHOD_NOT_ALLOWED, "the console only reads".to_owned()));
        }
        let query = Query::parse(request.uri().query().unwrap_or_default());
        let query = query.map_err(|cause| (StatusCode::BAD_REQUEST, cause))?;
        let content = match rest {
            // The page opens also while no member answers, and then keeps trying.
            "" => console_page(self.view(query).await.ok(), self.is_live),
            "view" => self.view(query).await?.to_string(),
            _ => return Err((StatusCode::NOT_FOUND, "nothing is here".to_owned())),
        };
        Ok(response(HTML, content.into()))
    }
}

impl Site for Console {
    /// A member may take half a minute to answer, and a request may wait for another.
    const PATIENCE: Duration = Duration::from_secs(90);

    async fn answer(&self, request: Request<Incoming>) -> Response<Full<Bytes>> {
        self.route(request).await.unwrap_or_else(refused)
    }
}
