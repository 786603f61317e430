//! Keeps web pages away from a member, unless `--cors` names their origin.
//!
//! Any page can make a browser send a POST to loopback. The browser then adds an `Origin` header,
//! even if the page has pointed its own host name at the member. Other clients send none.

use hyper::header::{self, HeaderValue};
use hyper::http::uri::Authority;
use hyper::{HeaderMap, Method, Request, Response, StatusCode, Version};
use tonic::body::Body;

use crate::api::pages::text;
use crate::connections::listen::ConnectionInfo;
use crate::flags::Flags;

fn is_in_allow_list(allowed: &[String], value: &[u8]) -> bool {
    let is_same = |one: &str| one.trim_end_matches('/').as_bytes().eq_ignore_ascii_case(value);
    allowed.iter().map(|one| one.trim()).any(|one| one == "*" || is_same(one))
}

fn host_of(headers: &HeaderMap) -> Option<String> {
    let authority = Authority::try_from(headers.get(header::HOST)?.as_bytes()).ok()?;
    Some(authority.host().trim_matches(['[', ']']).to_owned())
}

/// The request's origin, if `--cors` allows it.
pub fn allowed_origin(flags: &Flags, headers: &HeaderMap) -> Option<HeaderValue> {
    headers
        .get(header::ORIGIN)
        .filter(|origin| is_in_allow_list(&flags.cors, origin.as_bytes()))
        .cloned()
}

/// The response to a browser's request that must be refused or answered at once. `None` if the
/// request may be served.
pub fn intercept<B>(
    flags: &Flags,
    client: &ConnectionInfo,
    request: &Request<B>,
) -> Option<Response<Body>> {
    let headers = request.headers();
    // DNS rebinding is possible only with plaintext HTTP/1. With TLS the browser checks the host
    // name itself, and without TLS no browser speaks HTTP/2.
    let may_be_rebound = !client.is_tls && request.version() != Version::HTTP_2;
    let is_host_allowed = flags.host_whitelist.is_empty()
        || is_in_allow_list(&flags.host_whitelist, host_of(headers).unwrap_or_default().as_bytes());
    if may_be_rebound && !is_host_allowed {
        let refusal = "--host-whitelist does not list the host name of this request\n";
        return Some(text(StatusCode::MISDIRECTED_REQUEST, refusal));
    }
    if headers.contains_key(header::ORIGIN) && allowed_origin(flags, headers).is_none() {
        return Some(text(StatusCode::FORBIDDEN, "--cors does not list the origin of this page\n"));
    }
    // A browser asks with OPTIONS whether it may send the real request.
    (request.method() == Method::OPTIONS).then(|| text(StatusCode::OK, ""))
}

/// Lets a page from `origin` read the response.
pub fn add_cors_headers(origin: HeaderValue, headers: &mut HeaderMap) {
    headers.insert(header::ACCESS_CONTROL_ALLOW_ORIGIN, origin);
    for (name, value) in [
        (header::ACCESS_CONTROL_ALLOW_METHODS, "POST, GET, OPTIONS"),
        (header::ACCESS_CONTROL_ALLOW_HEADERS, "accept, content-type, authorization"),
        (header::VARY, "origin"),
    ] {
        headers.insert(name, HeaderValue::from_static(value));
    }
}
