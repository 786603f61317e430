//! Gives the span of a call the attributes of OpenTelemetry's conventions, as etcd's spans have.

use opentelemetry::trace::{SpanKind, Status};
use opentelemetry::{KeyValue, Value};
use opentelemetry_sdk::trace::SpanData;
use tonic::Code;

/// The conventions' names of gRPC's codes, by number.
const CODE_NAMES: [&str; 17] = [
    "OK",
    "CANCELLED",
    "UNKNOWN",
    "INVALID_ARGUMENT",
    "DEADLINE_EXCEEDED",
    "NOT_FOUND",
    "ALREADY_EXISTS",
    "PERMISSION_DENIED",
    "RESOURCE_EXHAUSTED",
    "FAILED_PRECONDITION",
    "ABORTED",
    "OUT_OF_RANGE",
    "UNIMPLEMENTED",
    "INTERNAL",
    "UNAVAILABLE",
    "DATA_LOSS",
    "UNAUTHENTICATED",
];

/// Whether `code` is the server's failure. A compacted revision or a missing permission is not.
const fn is_failure(code: Code) -> bool {
    use Code::*;
    matches!(code, Unknown | DeadlineExceeded | Unimplemented | Internal | Unavailable | DataLoss)
}

/// Completes `span`, if it is that of a call.
pub fn add_conventions(span: &mut SpanData) {
    if span.span_kind != SpanKind::Server || !span.name.contains('/') {
        return;
    }
    let field = |name: &str| span.attributes.iter().rfind(|it| it.key.as_str() == name);
    let code = match (field("code").map(|it| &it.value), field("error")) {
        (Some(Value::I64(number)), _) => Code::from_i32(*number as i32),
        // The call got no answer, because its client had given up.
        (_, Some(_)) => Code::DeadlineExceeded,
        (_, None) => Code::Ok,
    };
    if is_failure(code) {
        span.status = Status::error(field("error").map_or_default(|it| it.value.to_string()));
    }
    span.attributes.extend([
        KeyValue::new("rpc.system.name", "grpc"),
        KeyValue::new("rpc.method", span.name.clone()),
        KeyValue::new("rpc.response.status_code", CODE_NAMES[code as usize]),
    ]);
}
