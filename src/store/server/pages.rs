//! The HTTP endpoints: health checks, version, status and metrics.

use hyper::header::{CONTENT_TYPE, HeaderValue};
use hyper::{HeaderMap, Response, StatusCode, Uri};
use laconic_instruments::metrics::exposition::{Format, add_name, as_open_metrics};
use laconic_instruments::scrape::wanted_format;
use laconic_mvcc::api::alarm;
use metrics::{counter, gauge};
use metrics_exporter_prometheus::PrometheusHandle;
use serde_json::json;
use tonic::body::Body;

use crate::account::name_of;
use crate::flags::{ETCD_MINOR_VERSION, ETCD_VERSION};
use crate::handle::{Event, Handle};
use crate::series::{HEALTHY, UNHEALTHY};
use crate::{exemplars, explain};

const JSON: &str = "application/json";
const TEXT: &str = "text/plain; charset=utf-8";
const LIVE: [&str; 1] = ["serializable_read"];
const READY: [&str; 4] =
    ["data_corruption", "serializable_read", "linearizable_read", "non_learner"];

pub fn text(status: StatusCode, body: impl ToString) -> Response<Body> {
    let mut response = page(true, TEXT, body);
    *response.status_mut() = status;
    response
}

fn page(is_good: bool, kind: &'static str, body: impl ToString) -> Response<Body> {
    let mut response = Response::new(Body::new(body.to_string()));
    *response.status_mut() = if is_good { StatusCode::OK } else { StatusCode::SERVICE_UNAVAILABLE };
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(kind));
    response
}

fn has(uri: &Uri, key: &str, value: &str) -> bool {
    form_urlencoded::parse(uri.query().unwrap_or_default().as_bytes())
        .any(|pair| pair.0 == key && pair.1 == value)
}

pub async fn answer(
    handle: &Handle,
    series: &PrometheusHandle,
    uri: &Uri,
    headers: &HeaderMap,
) -> Response<Body> {
    match uri.path() {
        "/health" => {
            let reason = health(handle, uri).await.err().unwrap_or_default();
            (if reason.is_empty() { &HEALTHY } else { &UNHEALTHY }).add(1);
            page(
                reason.is_empty(),
                JSON,
                json!({"health": reason.is_empty().to_string(), "reason": reason}),
            )
        }
        "/livez" | "/healthz" => checks(handle, uri, &LIVE).await,
        "/readyz" => checks(handle, uri, &READY).await,
        "/version" => {
            let (own, all) = (ETCD_VERSION, format!("{ETCD_MINOR_VERSION}.0"));
            page(true, JSON, json!({"etcdserver": own, "etcdcluster": all, "storage": all}))
        }
        path @ ("/metrics" | "/status") => match handle.ask(Event::Observe).await {
            Ok((status, _)) if path == "/status" => page(true, JSON, status),
            Ok((_, own)) => {
                crate::series::publish(handle);
                let (format, others) =
                    (wanted_format(headers), series.render() + &explain::named_series(handle));
                let (mut own, view) = (own.render(format), handle.view());
                for (rank, _) in view.state.members.current() {
                    add_name(&mut own, &rank.to_string(), &name_of(&view.state.members, rank));
                }
                let text = match format {
                    Format::Text => own + &others,
                    // The registry's part has the end mark.
                    Format::OpenMetrics => exemplars::added_to(&as_open_metrics(&others)) + &own,
                };
                page(true, format.content_type(), text)
            }
            Err(error) => page(false, TEXT, error),
        },
        path => match path.rsplit_once('/') {
            Some(("/livez", name)) if LIVE.contains(&name) => checks(handle, uri, &[name]).await,
            Some(("/readyz", name)) if READY.contains(&name) => checks(handle, uri, &[name]).await,
            _ => {
                let known = "/health, /livez, /readyz, /version, /status, /metrics and the v3 API";
                text(StatusCode::NOT_FOUND, format!("not found: HTTP serves {known}\n"))
            }
        },
    }
}

async fn health(handle: &Handle, uri: &Uri) -> Result<(), String> {
    for (kind, name) in [(alarm::NO_SPACE, "NOSPACE"), (alarm::CORRUPT, "CORRUPT")] {
        if handle.view().state.has_alarm(kind) && !has(uri, "exclude", name) {
            return Err(format!("ALARM {name}"));
        }
    }
    check(
        handle,
        if has(uri, "serializable", "true") { "serializable_read" } else { "linearizable_read" },
    )
    .await
}

async fn check(handle: &Handle, name: &str) -> Result<(), String> {
    let passed = match name {
        "data_corruption" if handle.view().state.has_alarm(alarm::CORRUPT) => {
            return Err("ALARM CORRUPT".into());
        }
        "non_learner" if handle.view().is_learner(handle.identity.member_id) => {
            return Err("not supported for learner".into());
        }
        "linearizable_read" if handle.stopping.is_cancelled() => return Err("STOPPING".into()),
        "linearizable_read" if handle.view().leader.is_none() => {
            return Err("RAFT NO LEADER".into());
        }
        "linearizable_read" if !handle.view().is_ready => return Err("CATCHING UP".into()),
        "linearizable_read" if handle.is_stalled().await => return Err("DISK STALLED".into()),
        "linearizable_read" => handle.linearizable().await.map(drop),
        // A local read needs only a view, so check that the driver still makes them.
        _ => handle.ask(|reply| Event::call(|_, _| reply.send(Ok(())).unwrap_or(()))).await,
    };
    passed.map_err(|error| format!("RANGE ERROR:{error}"))
}

async fn checks(handle: &Handle, uri: &Uri, names: &[&str]) -> Response<Body> {
    let (mut lines, mut is_good) = (String::new(), true);
    for name in names.iter().filter(|name| !has(uri, "exclude", name)) {
        let result = check(handle, name).await;
        is_good &= result.is_ok();
        let kind = if uri.path().starts_with("/readyz") { "readyz" } else { "livez" };
        let labels = [("type", kind.to_owned()), ("name", name.to_string())];
        gauge!("etcd_server_healthcheck", &labels).set(u8::from(result.is_ok()));
        let status = ("status", if result.is_ok() { "success" } else { "error" }.to_owned());
        counter!("etcd_server_healthchecks_total", &[&labels[..], &[status]].concat()).increment(1);
        lines += &result.map_or_else(
            |cause| format!("[-]{name} failed: {cause}\n"),
            |()| format!("[+]{name} ok\n"),
        );
    }
    if is_good && !uri.query().is_some_and(|query| query.contains("verbose")) {
        lines.clear();
    }
    page(is_good, TEXT, lines + if is_good { "ok\n" } else { "" })
}
