//! How to reach the collector. Besides its address, OpenTelemetry's variables say that, as in etcd.

use std::path::PathBuf;
use std::time::Duration;

use hyper::HeaderMap;
use hyper::header::{HeaderName, HeaderValue};
use hyper::http::uri::Authority;
use laconic_common::Failure;
use laconic_common::tls::connector;
use percent_encoding::percent_decode_str;
use tokio_rustls::TlsConnector;

/// OpenTelemetry's default for one export.
const TIMEOUT: Duration = Duration::from_secs(10);

pub struct Destination {
    pub address: Authority,
    /// The headers often have a secret key.
    pub headers: HeaderMap,
    /// `None` without TLS.
    pub tls: Option<TlsConnector>,
    pub timeout: Duration,
}

/// The name and the value of the variable for `setting`. The variable for traces takes precedence
/// over the general one.
fn environment_setting(setting: &str) -> Option<(String, String)> {
    ["TRACES_", ""].into_iter().find_map(|signal| {
        let name = format!("OTEL_EXPORTER_OTLP_{signal}{setting}");
        let value = std::env::var(&name).ok().filter(|value| !value.trim().is_empty())?;
        Some((name, value))
    })
}

fn parse_header(pair: &str) -> Option<(HeaderName, HeaderValue)> {
    let (name, value) = pair.split_once('=')?;
    let value = Vec::from_iter(percent_decode_str(value.trim()));
    Some((name.trim().parse().ok()?, HeaderValue::from_bytes(&value).ok()?))
}

impl Destination {
    /// The collector at `address`, with the settings in this process's environment.
    pub fn new(address: Authority) -> Result<Destination, Failure> {
        let mut headers = HeaderMap::new();
        if let Some((name, pairs)) = environment_setting("HEADERS") {
            for pair in pairs.split(',').filter(|pair| !pair.trim().is_empty()) {
                let wrong =
                    || Failure::input(&name, "must be NAME=VALUE, with commas between several");
                let (header, value) = parse_header(pair).ok_or_else(wrong)?;
                headers.append(header, value);
            }
        }
        let timeout = match environment_setting("TIMEOUT") {
            Some((name, text)) => {
                let wrong = |_| Failure::input(name, "must be a number of milliseconds");
                Duration::from_millis(text.trim().parse().map_err(wrong)?)
            }
            None => TIMEOUT,
        };
        let path = |setting| environment_setting(setting).map(|(_, value)| PathBuf::from(value));
        let identity = path("CLIENT_CERTIFICATE").zip(path("CLIENT_KEY"));
        let authorities = path("CERTIFICATE");
        if identity.is_some() && authorities.is_none() {
            let cause = "needs OTEL_EXPORTER_OTLP_CERTIFICATE";
            return Err(Failure::input("OTEL_EXPORTER_OTLP_CLIENT_CERTIFICATE", cause));
        }
        let tls = connector(authorities.as_deref(), identity.as_ref())?;
        Ok(Destination { address, headers, tls, timeout })
    }
}
