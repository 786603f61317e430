//! etcd's gRPC services, one in each file.
//!
//! `routes` has each `method` with its handler, which `unary` or `stream` runs for a `call`.
//! `access` checks the client's permissions against the current `users`. `meter` enforces the
//! deadline, `parts` limits the operations, and `errors` gives each error its status. `messages`
//! splits the body of a request, and `codec` frames the responses. `request_body` counts the memory
//! of large requests.

pub mod access;
mod auth;
mod backup;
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
mod method;
mod parts;
mod range_stream;
mod reads;
mod request_body;
mod retry;
mod routes;
mod stream;
mod unary;
mod users;
mod watch;
mod watch_guard;
mod watch_requests;

use std::sync::Arc;

use hyper::Request;
use laconic_history::{ErrorKind, RequestError};
use tonic::Status;
use tonic::body::Body;

use crate::api::answers::{CallKind, ConnectionBacklog, HttpResponse, Reservation};
pub use call::{Call, Client, max_message_bytes, requires_leader};
pub use codec::{Codec, Reply, ToJson};
pub use meter::timeout_of;
pub use method::Method;
pub use request_body::MeteredRequestBody;
pub use retry::{is_go_client, is_redirected, not_started, was_redirected};
use routes::Handler;
pub use routes::Route;
use unary::Unary;

impl Route {
    /// Serves a client that speaks gRPC. `backlog` belongs to the connection.
    pub async fn answer(
        &self,
        call: Call,
        backlog: &Arc<ConnectionBacklog>,
        request: Request<Body>,
    ) -> HttpResponse {
        let codec = match Codec::of(request.headers()) {
            Ok(codec) => codec,
            Err(status) => return status.into_http(),
        };
        let reply = self.serve(call, backlog, codec, request).await;
        reply.map_or_else(Status::into_http, |reply| codec.answer(reply))
    }

    /// Runs the handler on the body of `request`, and encodes its responses with `codec`.
    pub async fn serve(
        &self,
        call: Call,
        backlog: &Arc<ConnectionBacklog>,
        codec: Codec,
        request: Request<Body>,
    ) -> Result<Reply, Status> {
        let reserve_for = |kind| Reservation::new(backlog.clone(), kind, codec.encoding());
        match self.handler {
            Handler::Unary(start) => {
                let reservation = reserve_for(CallKind::Unary);
                let unary = Unary { call: &call, codec, start, reservation };
                // Box this large future, or each calling layer would copy it.
                Box::pin(unary.serve(request.into_body())).await
            }
            Handler::ServerStream(start) | Handler::BidiStream(start) => {
                let reservation = reserve_for(CallKind::Stream);
                let input =
                    stream::HandlerInput { call, codec, body: request.into_body(), reservation };
                Ok(Reply::Buffered(start(input)))
            }
            Handler::Unimplemented => {
                let text = format!("Laconic does not implement {}", request.uri().path());
                call.account().fail(RequestError::new(ErrorKind::Unserved, text.clone()));
                Err(Status::unimplemented(text))
            }
        }
    }
}
