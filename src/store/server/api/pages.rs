//! The HTTP endpoints: health checks, version, status and metrics.

use hyper::header::{CONTENT_TYPE, HeaderValue};
use hyper::{HeaderMap, Response, StatusCode, Uri};
use laconic_instruments::scrape::wanted_format;
use laconic_mvcc::Error;
use laconic_mvcc::api::alarm;
use metrics::{counter, gauge};
use serde_json::json;
use tonic::body::Body;

use super::context::Api;
use super::scrape;
use crate::flags::{ETCD_MINOR_VERSION, ETCD_VERSION};
use crate::member::events::DriverEvent;
use crate::telemetry::metrics::{DiskFigures, SERIES, families};

const JSON: &str = "application/json";
const TEXT: &str = "text/plain; charset=utf-8";

/// One of etcd's health checks.
#[derive(Clone, Copy, strum::IntoStaticStr)]
#[strum(serialize_all = "snake_case")]
enum Check {
    DataCorruption,
    SerializableRead,
    LinearizableRead,
    NonLearner,
}

/// A set of checks, as Kubernetes asks for them.
struct Probe {
    name: &'static str,
    checks: &'static [Check],
}

/// The liveness probe. A member that fails it is restarted, so it must not depend on the other
/// members.
const LIVENESS_PROBE: Probe = Probe { name: "livez", checks: &[Check::SerializableRead] };
const READINESS_PROBE: Probe = Probe {
    name: "readyz",
    checks: &[
        Check::DataCorruption,
        Check::SerializableRead,
        Check::LinearizableRead,
        Check::NonLearner,
    ],
};

/// A response in plain text.
pub fn text(status: StatusCode, body: impl ToString) -> Response<Body> {
    page(status, TEXT, body.to_string())
}

fn page(status: StatusCode, kind: &'static str, body: String) -> Response<Body> {
    let mut response = Response::new(Body::new(body));
    *response.status_mut() = status;
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(kind));
    response
}

fn has_parameter(uri: &Uri, key: &str, value: &str) -> bool {
    let mut pairs = form_urlencoded::parse(uri.query().unwrap_or_default().as_bytes());
    pairs.any(|(given_key, given_value)| given_key == key && given_value == value)
}

/// Answers a request that is neither for gRPC nor for the gateway.
pub async fn answer(api: &Api, uri: &Uri, headers: &HeaderMap) -> Response<Body> {
    match uri.path() {
        "/health" => health(api, uri).await,
        "/version" => {
            let cluster = format!("{ETCD_MINOR_VERSION}.0");
            let versions =
                json!({"etcdserver": ETCD_VERSION, "etcdcluster": cluster, "storage": cluster});
            page(StatusCode::OK, JSON, versions.to_string())
        }
        "/status" => match api.node.ask(DriverEvent::ReportStatus).await {
            Ok(status) => page(StatusCode::OK, JSON, status.json),
            Err(error) => text(StatusCode::SERVICE_UNAVAILABLE, error),
        },
        "/metrics" => match api.node.ask(DriverEvent::ReportStatus).await {
            Ok(status) => {
                let format = wanted_format(headers);
                let series = scrape::render(api, &status.metrics, format);
                page(StatusCode::OK, format.content_type(), series)
            }
            Err(error) => text(StatusCode::SERVICE_UNAVAILABLE, error),
        },
        path => match Probe::at(path) {
            Some(probe) => probe.run(api, uri).await,
            None => {
                let known = "/health, /livez, /readyz, /version, /status, /metrics and the v3 API";
                text(StatusCode::NOT_FOUND, format!("not found: HTTP serves {known}\n"))
            }
        },
    }
}

async fn health(api: &Api, uri: &Uri) -> Response<Body> {
    let (status, verdict) = match check_health(api, uri).await {
        Ok(()) => {
            SERIES.healthy.increment(1);
            (StatusCode::OK, json!({"health": "true", "reason": ""}))
        }
        Err(reason) => {
            SERIES.unhealthy.increment(1);
            (StatusCode::SERVICE_UNAVAILABLE, json!({"health": "false", "reason": reason}))
        }
    };
    page(status, JSON, verdict.to_string())
}

async fn check_health(api: &Api, uri: &Uri) -> Result<(), String> {
    for (kind, name) in [(alarm::NO_SPACE, "NOSPACE"), (alarm::CORRUPT, "CORRUPT")] {
        if api.node.view().state.has_alarm(kind) && !has_parameter(uri, "exclude", name) {
            return Err(format!("ALARM {name}"));
        }
    }
    let is_local = has_parameter(uri, "serializable", "true");
    let read = if is_local { Check::SerializableRead } else { Check::LinearizableRead };
    read.run(api).await
}

impl Check {
    /// The error is the reason for the failure.
    async fn run(self, api: &Api) -> Result<(), String> {
        let read_failed = |error: Error| format!("RANGE ERROR:{error}");
        match self {
            Check::DataCorruption if api.node.view().state.has_alarm(alarm::CORRUPT) => {
                Err("ALARM CORRUPT".into())
            }
            Check::NonLearner if api.node.is_learner() => Err("not supported for learner".into()),
            Check::LinearizableRead => {
                // These causes are known at once. The read would only time out.
                if let Some(cause) = why_not_serving(api).await {
                    return Err(cause.into());
                }
                api.node.linearizable(None).await.map_err(read_failed)?;
                Ok(())
            }
            // A serializable read needs only the published view of the state, so just check that
            // the driver thread, which publishes the views, still responds.
            _ => api.node.with_node(|_, _| ()).await.map_err(read_failed),
        }
    }
}

async fn why_not_serving(api: &Api) -> Option<&'static str> {
    if api.stopping.is_cancelled() {
        Some("STOPPING")
    } else if DiskFigures::get().lacks_directory {
        Some("DATA FOLDER LOST")
    } else if api.node.with_node(|node, now| node.is_stalled(now)).await == Ok(true) {
        Some("DISK STALLED")
    } else if api.node.view().leader.is_none() {
        Some("RAFT NO LEADER")
    } else if !api.node.view().is_ready || api.node.cannot_serve() {
        Some("CATCHING UP")
    } else {
        None
    }
}

impl Probe {
    /// The probe at `path`, such as `/readyz`, or one of its checks, such as `/readyz/non_learner`.
    fn at(path: &str) -> Option<Probe> {
        let (probe, name) = match path.rsplit_once('/')? {
            ("", "livez" | "healthz") => return Some(LIVENESS_PROBE),
            ("", "readyz") => return Some(READINESS_PROBE),
            ("/livez", name) => (LIVENESS_PROBE, name),
            ("/readyz", name) => (READINESS_PROBE, name),
            _ => return None,
        };
        let check = probe.checks.iter().find(|check| <&str>::from(*check) == name)?;
        Some(Probe { checks: std::slice::from_ref(check), ..probe })
    }

    async fn run(&self, api: &Api, uri: &Uri) -> Response<Body> {
        let mut lines = String::new();
        let mut has_failed = false;
        for check in self.checks {
            let name: &str = check.into();
            if has_parameter(uri, "exclude", name) {
                continue;
            }
            let result = check.run(api).await;
            self.count(name, &result);
            match result {
                Ok(()) => lines += &format!("[+]{name} ok\n"),
                Err(cause) => {
                    has_failed = true;
                    lines += &format!("[-]{name} failed: {cause}\n");
                }
            }
        }
        if has_failed {
            return text(StatusCode::SERVICE_UNAVAILABLE, lines);
        }
        let is_verbose = uri.query().is_some_and(|query| query.contains("verbose"));
        text(StatusCode::OK, if is_verbose { lines + "ok\n" } else { "ok\n".to_owned() })
    }

    fn count(&self, check: &str, result: &Result<(), String>) {
        gauge!(families::CHECK_PASSED.name, "type" => self.name, "name" => check.to_owned())
            .set(u8::from(result.is_ok()));
        let status = if result.is_ok() { "success" } else { "error" };
        let name = check.to_owned();
        counter!(families::CHECKS.name, "type" => self.name, "name" => name, "status" => status)
            .increment(1);
    }
}
