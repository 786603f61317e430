//! The JSON gateway at `/v3/`. It turns a request into a gRPC call within this process, so both
//! have the same handlers, limits, permissions and accounts.

pub mod browsers;
mod mapping;
mod schema;
mod streams;

use std::convert::Infallible;

use http_body_util::{Full, StreamBody};
use hyper::body::{Frame, Incoming};
use hyper::header::{AUTHORIZATION, CONTENT_TYPE, HeaderName, HeaderValue};
use hyper::{HeaderMap, Request, Response, StatusCode};
use prost::bytes::{Bytes, BytesMut};
use serde_json::json;
use tokio::sync::mpsc;
use tokio_stream::StreamExt;
use tokio_stream::wrappers::ReceiverStream;
use tonic::body::Body;
use tonic::{Code, Status};

use crate::pages::text;
use schema::{Method, SCHEMA};
use streams::Responses;
pub use streams::frame;

/// The method of a request's path, if that belongs to the gateway.
pub fn method(path: &str) -> Option<&'static Method> {
    SCHEMA.methods.get(path.strip_prefix("/v3beta").or_else(|| path.strip_prefix("/v3"))?)
}

fn http_status(code: Code) -> StatusCode {
    match code {
        Code::InvalidArgument | Code::OutOfRange | Code::FailedPrecondition => {
            StatusCode::BAD_REQUEST
        }
        Code::Cancelled => StatusCode::REQUEST_TIMEOUT,
        Code::DeadlineExceeded => StatusCode::GATEWAY_TIMEOUT,
        Code::NotFound => StatusCode::NOT_FOUND,
        Code::PermissionDenied => StatusCode::FORBIDDEN,
        Code::Unauthenticated => StatusCode::UNAUTHORIZED,
        Code::ResourceExhausted => StatusCode::TOO_MANY_REQUESTS,
        Code::Unimplemented => StatusCode::NOT_IMPLEMENTED,
        Code::Unavailable => StatusCode::SERVICE_UNAVAILABLE,
        _ => StatusCode::INTERNAL_SERVER_ERROR,
    }
}

/// An error has the keys of etcd 3.5 and those of later versions, because clients read either.
fn error_body(status: &Status, is_in_stream: bool) -> String {
    let (code, message, http) =
        (status.code() as i32, status.message(), http_status(status.code()));
    if !is_in_stream {
        return json!({"error": message, "code": code, "message": message}).to_string();
    }
    let error = json!({
        "code": code, "grpc_code": code, "message": message,
        "http_code": http.as_u16(), "http_status": http.canonical_reason(),
    });
    format!("{}\n", json!({"error": error}))
}

fn response(status: StatusCode, body: Body) -> Response<Body> {
    let mut response = Response::new(body);
    *response.status_mut() = status;
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
    response
}

/// The headers of the gRPC call.
fn metadata(headers: &HeaderMap) -> HeaderMap {
    let passed = headers.iter().filter_map(|(name, value)| {
        let name = match name.as_str().strip_prefix("grpc-metadata-") {
            Some(name) if !name.starts_with("grpc-") => HeaderName::try_from(name).ok()?,
            _ => (name == AUTHORIZATION || name == "grpc-timeout").then(|| name.clone())?,
        };
        Some((name, value.clone()))
    });
    passed.collect()
}

/// JSON, and what must last until it is sent.
struct Chunk {
    json: String,
    _kept: Bytes,
}

impl AsRef<[u8]> for Chunk {
    fn as_ref(&self) -> &[u8] {
        self.json.as_bytes()
    }
}

/// Answers a request by `call`. `max_bytes` is the largest gRPC message.
pub async fn answer<F: Future<Output = Response<Body>>>(
    method: &'static Method,
    request: Request<Incoming>,
    max_bytes: usize,
    call: impl FnOnce(Request<Body>) -> F,
) -> Response<Body> {
    if request.method() != hyper::Method::POST {
        return text(StatusCode::METHOD_NOT_ALLOWED, "Method Not Allowed\n");
    }
    let answered = async {
        let (head, body) = call(translate(method, request, max_bytes).await?).await.into_parts();
        if let Some(status) = Status::from_header_map(&head.headers) {
            return Err(status);
        }
        let mut responses = Responses { body, name: method.response, unread: BytesMut::new() };
        // The first message decides the HTTP status, also for a stream.
        Ok(match responses.next().await? {
            Some((json, _)) if method.returns_stream => stream(json, responses),
            Some((json, _kept)) => Body::new(Full::new(Bytes::from_owner(Chunk { json, _kept }))),
            None => Body::empty(),
        })
    };
    match answered.await {
        Ok(body) => response(StatusCode::OK, body),
        Err(status) => {
            let body = Body::new(error_body(&status, method.returns_stream));
            response(http_status(status.code()), body)
        }
    }
}

async fn translate(
    method: &Method,
    request: Request<Incoming>,
    max_bytes: usize,
) -> Result<Request<Body>, Status> {
    let headers = metadata(request.headers());
    // Base64 and the names of fields make JSON longer. The call checks the exact size.
    let mut requests = streams::requests(request.into_body(), method.request, 2 * max_bytes);
    let mut request = Request::new(if method.takes_stream {
        Body::new(StreamBody::new(requests.map(|request| request.map(Frame::data))))
    } else {
        // An empty body is an empty message.
        Body::new(Full::new(requests.next().await.unwrap_or_else(|| Ok(frame(&[])))?))
    });
    *request.uri_mut() = method.path.parse().map_err(|_| Status::internal("no such method"))?;
    *request.headers_mut() = headers;
    Ok(request)
}

/// A line for each message, starting with `first`. The call ends when the client leaves.
fn stream(first: String, mut responses: Responses) -> Body {
    let (lines, body) = mpsc::channel(1);
    tokio::spawn(async move {
        let mut next = Ok(Some(first));
        while let Ok(Some(json)) = &next
            && lines.send(format!("{{\"result\":{json}}}\n")).await.is_ok()
        {
            next = tokio::select! {
                () = lines.closed() => return,
                next = responses.next() => next.map(|next| next.map(|(json, _)| json)),
            };
        }
        if let Err(status) = next {
            let _ = lines.send(error_body(&status, true)).await;
        }
    });
    let data = |line: String| Ok::<_, Infallible>(Frame::data(Bytes::from(line)));
    Body::new(StreamBody::new(ReceiverStream::new(body).map(data)))
}
