//! Refusals that make a client try another member. Clients differ in what they retry.

use hyper::{HeaderMap, Response};
use tonic::body::Body;
use tonic::{Code, Status};

/// The major and minor version of etcd's Go client. Other clients do not send it.
fn go_client_version(headers: &HeaderMap) -> Option<(u32, u32)> {
    let mut numbers = headers.get("client-api-version")?.to_str().ok()?.split('.');
    Some((numbers.next()?.parse().ok()?, numbers.next()?.parse().ok()?))
}

/// The code with which a learner refuses a unary call. Each version of the Go client retries only
/// the code that the same version of etcd sends.
pub fn learner_code(headers: &HeaderMap) -> Code {
    if go_client_version(headers) >= Some((3, 6)) {
        Code::FailedPrecondition
    } else {
        Code::Unavailable
    }
}

pub fn is_go_client(headers: &HeaderMap) -> bool {
    go_client_version(headers).is_some()
}

/// The Go client repeats a write only after this text, but then up to 100 times.
pub fn not_started() -> Response<Body> {
    Status::unavailable("there is no connection available").into_http()
}
