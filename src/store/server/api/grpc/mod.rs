//! etcd's gRPC services, one in each file.
//!
//! `routes` finds the handler of a `call`, and `unary` or `stream` runs it. `access` checks the
//! client's permissions against the current `users`. `meter` enforces its deadline, `parts` limits
//! its operations, and `errors` gives each error its status. `messages` splits the body of a
//! request, and `codec` frames the responses.
//! `arriving` counts the memory of large requests, and `backlog` that of large responses. A stream
//! sends its responses in `batches`.

pub mod access;
mod arriving;
mod auth;
mod backlog;
mod backup;
mod batches;
mod call;
mod cluster;
mod codec;
mod election;
mod errors;
mod health;
mod kv;
mod lease;
mod limits;
mod maintenance;
mod messages;
mod meter;
mod parts;
mod range_stream;
mod retry;
mod routes;
mod stream;
mod unary;
mod users;
mod watch;
mod watch_guard;
mod watch_requests;

use hyper::Request;
use laconic_history::{ErrorKind, RequestError};
use tonic::Status;
use tonic::body::Body;

pub use arriving::Arriving;
pub use backlog::Backlog;
pub use call::{
    Answer, Call, Client, max_message_bytes, needs_no_quorum, operation, requires_leader,
};
use codec::Codec;
pub use meter::timeout_of;
pub use retry::{is_go_client, is_sent_away, not_started, was_sent_away};
use routes::Route;
use unary::Unary;

/// Serves a gRPC call with the body of `request`. `backlog` belongs to its connection.
pub async fn route(call: Call, backlog: &Backlog, request: Request<Body>) -> Answer {
    let codec = match Codec::of(request.headers()) {
        Ok(codec) => codec,
        Err(status) => return status.into_http(),
    };
    let body = request.into_body();
    match routes::find(call.path()) {
        Some(Route::Unary(start)) => {
            let unary = Unary { call: &call, codec, start, backlog };
            // Each layer above would copy this large future.
            Box::pin(unary.serve(body)).await.unwrap_or_else(Status::into_http)
        }
        Some(Route::Stream(start)) => start(stream::Input { call, codec, body }),
        None => {
            let path = call.path();
            let text = format!("Laconic does not implement {path}");
            call.account().fail(RequestError::new(ErrorKind::Unserved, text.clone()));
            Status::unimplemented(text).into_http()
        }
    }
}
