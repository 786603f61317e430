//! Refusals that make a client try another member. Clients differ in what they retry.

use hyper::HeaderMap;
use hyper::header::HeaderName;
use laconic_mvcc::Error;
use tonic::{Code, Status};

use super::method::{Method, WithoutQuorum};
use crate::api::answers::HttpResponse;

static API_VERSION: HeaderName = HeaderName::from_static("client-api-version");

/// The major and minor version of etcd's Go client.
#[derive(Clone, Copy, PartialEq, PartialOrd)]
pub struct GoClient(u32, u32);

impl GoClient {
    /// Reads the client's version. Returns `None` for other clients, which do not send their
    /// version.
    pub fn of(headers: &HeaderMap) -> Option<GoClient> {
        let mut numbers = headers.get(&API_VERSION)?.to_str().ok()?.split('.');
        Some(GoClient(numbers.next()?.parse().ok()?, numbers.next()?.parse().ok()?))
    }
}

/// The code with which a learner refuses a unary call. Each version of the Go client retries only
/// the code that the same version of etcd sends.
pub fn learner_code(client: Option<GoClient>) -> Code {
    if client >= Some(GoClient(3, 6)) { Code::FailedPrecondition } else { Code::Unavailable }
}

/// Whether this client version never sends a token again if its first login returned none.
pub fn needs_first_token(client: Option<GoClient>) -> bool {
    client.is_some_and(|version| version < GoClient(3, 5))
}

pub fn is_go_client(headers: &HeaderMap) -> bool {
    GoClient::of(headers).is_some()
}

/// The status for a call that was refused before it had any effect. etcd's Go client retries a
/// write only if it gets this text, and then up to 100 times.
pub fn not_started() -> Status {
    Status::unavailable("there is no connection available")
}

/// Whether a member that cannot serve refuses a call of `method` before it reads the request.
pub fn is_redirected(method: &Method, headers: &HeaderMap) -> bool {
    match method.without_quorum {
        WithoutQuorum::Refuses => true,
        WithoutQuorum::RedirectsGoClient => is_go_client(headers),
        WithoutQuorum::Answers
        | WithoutQuorum::ReportsNotServing
        | WithoutQuorum::ReadsLocally
        | WithoutQuorum::RunsHandler => false,
    }
}

/// Whether `answer` tells its client to use another member.
pub fn was_redirected(answer: &HttpResponse) -> bool {
    let Some(status) = Status::from_header_map(answer.headers()) else { return false };
    let texts = [Error::CutOff.to_string(), Error::NoLeader.to_string()];
    status.message() == not_started().message() || texts.iter().any(|it| it == status.message())
}
