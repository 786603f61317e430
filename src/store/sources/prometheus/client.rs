//! Calls the query API. No error has the credentials, and neither has the server's name.

use std::path::{Path, PathBuf};
use std::time::Duration;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use hyper::Uri;
use hyper::header::{HeaderName, HeaderValue};
use laconic_common::client::Credentials;
use laconic_common::client::connection::fetch_page;
use laconic_common::{Failure, Url};
use laconic_util::text_file;
use percent_encoding::percent_decode_str;
use tokio_rustls::TlsConnector;

use crate::samples::Answer;

const QUERY_TIMEOUT: Duration = Duration::from_secs(60);
/// Where Linux's distributions and macOS keep the authorities that they trust.
const SYSTEM_AUTHORITIES: [&str; 4] = [
    "/etc/ssl/certs/ca-certificates.crt",
    "/etc/pki/tls/certs/ca-bundle.crt",
    "/etc/ssl/ca-bundle.pem",
    "/etc/ssl/cert.pem",
];

/// How to reach a Prometheus.
pub struct PrometheusAccess<'a> {
    /// Its URL, which may have a user with a password, and a path.
    pub url: &'a str,
    /// A file with a bearer token.
    pub token_file: Option<&'a Path>,
    /// Further headers, each as `NAME: VALUE`.
    pub headers: &'a [String],
    /// The authorities that sign its certificate, if not the system's.
    pub ca_file: Option<PathBuf>,
    /// The client's certificate and its key.
    pub identity: Option<(PathBuf, PathBuf)>,
}

#[derive(Clone)]
pub struct Client {
    pub url: Url,
    /// The path before that of the API.
    prefix: String,
    headers: Vec<(String, String)>,
    connector: Option<TlsConnector>,
}

/// The server, the path, and the user with its password.
fn parse_url(text: &str) -> Option<(Url, String, Option<&str>)> {
    let (scheme, rest) = text.trim().split_once("://").unwrap_or(("http", text.trim()));
    // A password can have any character, so it is taken out before the rest is parsed.
    let (login, rest) = rest.rsplit_once('@').map_or((None, rest), |it| (Some(it.0), it.1));
    let uri: Uri = format!("{scheme}://{rest}").parse().ok()?;

    let has_port = uri.authority()?.as_str() != uri.host()?;
    let usual_port = [("http", 80), ("https", 443)].into_iter().find(|it| it.0 == scheme)?.1;
    let host = uri.host()?.trim_matches(['[', ']']).to_owned();
    let port = if has_port { uri.port_u16()? } else { usual_port };
    let url = Url { is_tls: scheme == "https", host, port };
    let prefix = uri.path().trim_end_matches('/').trim_end_matches("/api/v1").to_owned();
    uri.query().is_none().then_some((url, prefix, login))
}

fn header(flag: &str, text: &str) -> Result<(String, String), Failure> {
    let parts = text.split_once(':').map(|(name, value)| (name.trim(), value.trim()));
    let is_valid = |(name, value): &(&str, &str)| {
        name.parse::<HeaderName>().is_ok() && value.parse::<HeaderValue>().is_ok()
    };
    let wrong = || Failure::input(flag, "does not make a header of one line, as NAME: VALUE");
    parts.filter(is_valid).map(|(name, value)| (name.into(), value.into())).ok_or_else(wrong)
}

impl Client {
    pub fn new(access: PrometheusAccess) -> Result<Client, Failure> {
        let wrong =
            || Failure::input("--prometheus", "must be http://HOST:PORT or https://HOST/PATH");
        let (url, prefix, login) = parse_url(access.url).ok_or_else(wrong)?;

        let mut headers = Vec::new();
        if let Some(login) = login {
            let encoded = BASE64_STANDARD.encode(Vec::from_iter(percent_decode_str(login)));
            headers.push(header("--prometheus", &format!("Authorization: Basic {encoded}"))?);
        }
        if let Some(file) = access.token_file {
            let token = text_file::read(file).map_err(|it| Failure::input(file.display(), it))?;
            let line = format!("Authorization: Bearer {}", token.trim());
            headers.push(header("--prometheus-token-file", &line)?);
        }
        for line in access.headers {
            headers.push(header("--prometheus-header", line)?);
        }

        let of_system = std::env::var_os("SSL_CERT_FILE").map(PathBuf::from).into_iter();
        let of_system =
            of_system.chain(SYSTEM_AUTHORITIES.map(PathBuf::from)).find(|it| it.is_file());
        let ca_file = access.ca_file.or(of_system.filter(|_| url.is_tls));
        if url.is_tls && ca_file.is_none() {
            return Err(Failure::input(&url, "https needs --prometheus-cacert on this machine"));
        }
        let identity = access.identity.filter(|_| url.is_tls);
        let connector = Credentials { ca_file, identity, login: None }.connector()?;
        Ok(Client { url, prefix, headers, connector })
    }

    /// The values of `query` at each multiple of `step` from `from` to `until`, all in seconds.
    pub async fn range(
        self,
        query: String,
        [from, until, step]: [u64; 3],
    ) -> Result<Answer, Failure> {
        let query = String::from_iter(form_urlencoded::byte_serialize(query.as_bytes()));
        let times = format!("start={from}&end={until}&step={step}");
        let path = format!("{}/api/v1/query_range?query={query}&{times}", self.prefix);

        let failed = |cause: String| Failure::environment(&self.url, cause);
        let page = fetch_page(&self.url, self.connector.clone(), &path, &self.headers);
        let page = tokio::time::timeout(QUERY_TIMEOUT, page).await;
        let page = page.map_err(|_| failed("it does not answer a query in a minute".into()))?;
        let page = page.map_err(|cause| failed(with_remedy(cause.to_string())))?;
        serde_json::from_str(&page)
            .map_err(|_| failed("it does not answer as Prometheus does".into()))
    }
}

fn with_remedy(cause: String) -> String {
    let remedy = match cause.rsplit_once("HTTP status ").map(|(_, status)| status) {
        Some("401" | "403") => "give a user in the URL, or --prometheus-token-file",
        Some("400") => "check the regular expressions in --selector",
        Some("404" | "301" | "302") => "give the URL below which /api/v1 is",
        Some("422" | "503") => "try a shorter --since, or a --selector",
        _ => return cause,
    };
    format!("{cause}; {remedy}")
}

#[test]
fn a_url_is_shown_without_its_login() {
    let (url, prefix, login) = parse_url("https://me:p/a@ss@example.com/prom/api/v1/").unwrap();
    assert_eq!((&*url.to_string(), &*prefix), ("https://example.com:443", "/prom"));
    assert_eq!(login, Some("me:p/a@ss"));
    assert!(
        ["ftp://a", "http://a/?token=b", "http://me:secret", ""]
            .iter()
            .all(|it| parse_url(it).is_none())
    );
}
