//! etcd's gRPC services, one in each file.
//!
//! `routes` finds the handler of a `call`, and `unary` or `stream` runs it. `access` checks the
//! client's permissions, `meter` enforces its deadline, and `errors` gives each error its status.

pub mod access;
mod auth;
mod backlog;
mod backup;
mod call;
mod cluster;
mod codec;
mod election;
mod errors;
mod health;
mod kv;
mod lease;
mod maintenance;
mod meter;
mod range_stream;
mod retry;
mod routes;
mod stream;
mod unary;
mod watch;
mod watch_guard;

use std::sync::Arc;

use hyper::Request;
use tonic::Status;
use tonic::body::Body;

use crate::handle::Handle;
pub use backlog::Backlog;
use call::Call;
pub use call::{Answer, max_message_bytes, needs_no_quorum};
pub use retry::{is_go_client, not_started};
use routes::Route;

/// Serves a gRPC call. `client`, `credentials` and `backlog` belong to its connection.
pub async fn route(
    handle: Arc<Handle>,
    client: &Arc<str>,
    credentials: &access::Credentials,
    backlog: &Backlog,
    request: Request<Body>,
) -> Answer {
    let call = Call::new(handle, client, credentials, &request);
    match routes::find(request.uri().path()) {
        Some(Route::Unary(start)) => unary::serve(call, start, backlog, request).await,
        Some(Route::Stream(start)) => start(stream::Input { call, request }).await,
        None => {
            let path = request.uri().path();
            Status::unimplemented(format!("Laconic does not implement {path}")).into_http()
        }
    }
}
