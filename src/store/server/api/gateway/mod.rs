//! The JSON gateway at `/v3/`. It turns a request into a gRPC call within this process, so both
//! have the same handlers, limits, permissions and accounts.

pub mod browsers;
mod mapping;
mod reading;
mod schema;
mod streams;
#[cfg(test)]
mod tests;

use std::sync::Arc;

use http_body_util::{Full, StreamBody};
use hyper::body::Frame;
use hyper::header::{AUTHORIZATION, CONTENT_LENGTH, CONTENT_TYPE, HeaderName, HeaderValue};
use hyper::{HeaderMap, Request, StatusCode};
use percent_encoding::percent_decode_str;
use serde_json::json;
use tokio_stream::StreamExt;
use tonic::body::Body;
use tonic::{Code, Status};

use super::answers::{ConnectionBacklog, HttpResponse, LastFrameFn, ResponseBody};
use super::grpc::{self, Call, Codec, MeteredRequestBody, Reply, Route, ToJson, max_message_bytes};
use schema::{Method, SCHEMA};
use streams::grpc_frame;

/// The part of `path` that names a method, with its slash; `None` if it is not the gateway's.
fn method_path(path: &str) -> Option<&str> {
    let rest = path.strip_prefix("/v3beta").or_else(|| path.strip_prefix("/v3"))?;
    rest.starts_with('/').then_some(rest)
}

/// Whether the gateway answers a request for `path`, even if only with an error.
pub fn is_gateway_path(path: &str) -> bool {
    method_path(path).is_some()
}

/// The method that a request calls, or the HTTP status and the error with which it is refused.
fn find_method(verb: &hyper::Method, path: &str) -> Result<&'static Method, (StatusCode, Status)> {
    let path = percent_decode_str(path).decode_utf8_lossy();
    let Some(method) = method_path(&path).and_then(|path| SCHEMA.methods.get(path)) else {
        return Err((StatusCode::NOT_FOUND, Status::not_found("Not Found")));
    };
    if verb != hyper::Method::POST {
        return Err((StatusCode::METHOD_NOT_ALLOWED, Status::unimplemented("Method Not Allowed")));
    }
    Ok(method)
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

/// The body of an error. It has the keys of etcd 3.5 and those of later versions, because clients
/// read either.
fn error_body(status: &Status) -> String {
    let message = status.message();
    json!({"error": message, "code": status.code() as i32, "message": message}).to_string()
}

/// An error as the last line of a stream, with the keys of all versions of etcd.
fn error_line(status: &Status) -> String {
    let code = status.code() as i32;
    let message = status.message();
    let http = http_status(status.code());
    let error = json!({
        "code": code, "grpc_code": code, "message": message,
        "http_code": http.as_u16(), "http_status": http.canonical_reason(),
    });
    format!("{}\n", json!({"error": error}))
}

fn response(status: StatusCode, body: impl Into<ResponseBody>) -> HttpResponse {
    let mut response = HttpResponse::new(body.into());
    *response.status_mut() = status;
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
    response
}

/// Refuses a malformed `grpc-timeout`, because a call must not run without the deadline that its
/// client meant to set.
fn check_timeout(headers: &HeaderMap) -> Result<(), Status> {
    let given = headers.get("grpc-timeout").filter(|value| !value.is_empty());
    let Some(given) = given.filter(|_| grpc::timeout_of(headers).is_none()) else { return Ok(()) };
    let text = given.as_bytes().escape_ascii();
    Err(Status::invalid_argument(format!("invalid grpc-timeout: {text}")))
}

/// The headers of the gRPC call.
fn grpc_headers(headers: &HeaderMap) -> HeaderMap {
    let mut passed = HeaderMap::new();
    for (name, value) in headers {
        if name == AUTHORIZATION || name == "grpc-timeout" || name == "traceparent" {
            passed.append(name, value.clone());
        } else if let Some(inner) = name.as_str().strip_prefix("grpc-metadata-")
            // Drop gRPC's own headers, such as `grpc-encoding`. They would change the framing,
            // which the gateway must be able to read.
            && !inner.starts_with("grpc-")
            && let Ok(inner) = HeaderName::try_from(inner)
        {
            passed.append(inner, value.clone());
        }
    }
    passed
}

/// Answers a request. `open` starts a gRPC call, from its method and its headers.
pub async fn answer<F: Future<Output = Result<Call, Status>>>(
    request: Request<Body>,
    backlog: &Arc<ConnectionBacklog>,
    open: impl FnOnce(&'static grpc::Method, HeaderMap) -> F,
) -> HttpResponse {
    let method = match find_method(request.method(), request.uri().path()) {
        Ok(method) => method,
        Err((http, status)) => return response(http, Body::new(error_body(&status))),
    };
    let answered = async {
        check_timeout(request.headers())?;
        let uri = method.path.parse().map_err(|_| Status::internal("no such method"))?;
        let route = Route::of(&method.path);

        // Identify the caller first, because that decides how much of the body may be buffered.
        let call = open(&route.method, grpc_headers(request.headers())).await?;
        let mut request =
            Request::new(json_to_grpc_body(method, request.into_body(), &call).await?);
        *request.uri_mut() = uri;

        let reply = route.serve(call, backlog, Codec::for_gateway(method), request).await?;
        deliver(method, reply).await
    };
    match answered.await {
        Ok(answer) => answer,
        Err(status) => {
            let body =
                if method.returns_stream { error_line(&status) } else { error_body(&status) };
            response(http_status(status.code()), Body::new(body))
        }
    }
}

/// The body of the gRPC request for a `body` in JSON.
async fn json_to_grpc_body(method: &Method, mut body: Body, call: &Call) -> Result<Body, Status> {
    let name = method.request;
    // Base64 and the names of fields make JSON longer. The call checks the exact size.
    let max_bytes = 2 * call.max_message_bytes();
    if !method.takes_stream {
        body = Body::new(MeteredRequestBody::of_json(body, call, max_bytes));
    }
    let mut requests = streams::split_json_requests(body, max_bytes);
    if method.takes_stream {
        let frames = requests.map(move |object| streams::to_frame(name, object).map(Frame::data));
        return Ok(Body::new(StreamBody::new(frames)));
    }
    // An empty body is an empty message.
    let Some(object) = requests.next().await else {
        return Ok(Body::new(Full::new(grpc_frame(&[]))));
    };
    match streams::to_frame(name, object) {
        Ok(frame) => Ok(Body::new(Full::new(frame))),
        Err(status) => {
            if status.code() == Code::OutOfRange {
                streams::discard(requests, 2 * max_message_bytes(call.api())).await;
            }
            Err(call.unreadable_request_status(status))
        }
    }
}

impl ToJson for Method {
    /// Each response of a stream is one line.
    fn to_json(&self, response: &[u8]) -> Result<String, Status> {
        let (start, end) = if self.returns_stream { ("{\"result\":", "}\n") } else { ("", "") };
        // Base64 adds a third, and the names of the fields add some more.
        let mut json = String::with_capacity(response.len() / 2 * 3);

        json.push_str(start);
        let written = mapping::to_json(self.response, response, &mut json);
        written.ok_or_else(|| Status::internal("the response has no form in JSON"))?;
        json.push_str(end);
        Ok(json)
    }
}

/// The answer with the responses of `reply`, unless the call fails before its first response.
async fn deliver(method: &Method, reply: Reply) -> Result<HttpResponse, Status> {
    let outflow = match reply {
        Reply::Small(json) => return Ok(response(StatusCode::OK, Body::new(Full::new(json)))),
        Reply::Buffered(outflow) => outflow,
    };

    // The first message decides the HTTP status, also for a stream.
    outflow.until_started().await?;
    let length = outflow.queued_bytes();
    let last_line: LastFrameFn = |result| Some(Ok(Frame::data(error_line(&result.err()?).into())));

    let mut answer = response(StatusCode::OK, outflow.into_body(last_line));
    if !method.returns_stream {
        answer.headers_mut().insert(CONTENT_LENGTH, length.into());
    }
    Ok(answer)
}
