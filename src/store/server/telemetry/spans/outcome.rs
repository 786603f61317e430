//! OTLP's rules for a collector's answers: whether to send a batch again, and when.

use std::time::Duration;

use hyper::HeaderMap;
use opentelemetry_proto::tonic::collector::trace::v1::ExportTraceServiceResponse;
use prost::Message;
use tonic::metadata::MetadataMap;
use tonic::{Code, Status};
use tonic_types::StatusExt;

/// gRPC puts a flag and a length before each message.
const FRAME_BYTES: usize = 5;

/// The gRPC status in `trailers`. tonic's own reader panics at details that are not Base64.
pub fn status_in(trailers: HeaderMap) -> Option<Status> {
    let code = Code::from_bytes(trailers.get("grpc-status")?.as_bytes());
    let metadata = MetadataMap::from_headers(trailers);
    let details = metadata.get_bin("grpc-status-details-bin").and_then(|it| it.to_bytes().ok());
    Some(Status::with_details(code, "", details.unwrap_or_default()))
}

/// How one attempt has ended.
#[derive(Debug, PartialEq, Eq)]
pub enum Outcome {
    /// The collector has taken the batch, except for this many spans.
    Accepted { rejected: u64 },
    /// A later attempt may succeed. A throttling collector names the `delay` before that attempt.
    Failed { cause: String, delay: Option<Duration> },
    /// OTLP forbids another attempt.
    Refused(Code),
}

impl Outcome {
    pub fn of(status: &Status, body: &[u8]) -> Outcome {
        use Code::*;
        let code = status.code();
        let retry = status.get_details_retry_info();
        let delay = retry.as_ref().and_then(|retry| retry.retry_delay);
        let failed = Outcome::Failed { cause: format!("it answers {code:?}"), delay };
        match code {
            Ok => {
                let answer =
                    ExportTraceServiceResponse::decode(body.get(FRAME_BYTES..).unwrap_or_default());
                let partial = answer.unwrap_or_default().partial_success.unwrap_or_default();
                Outcome::Accepted { rejected: partial.rejected_spans.max(0) as u64 }
            }
            Cancelled | DeadlineExceeded | Aborted | OutOfRange | Unavailable | DataLoss => failed,
            // Without `RetryInfo`, the batch itself may be too large.
            ResourceExhausted if retry.is_some() => failed,
            _ => Outcome::Refused(code),
        }
    }
}

#[test]
fn a_throttling_collector_gets_the_batch_again_after_its_delay() {
    let delay = Some(Duration::from_millis(2_500));
    let throttled = |code| {
        let details = tonic_types::ErrorDetails::with_retry_info(delay);
        let mut trailers = HeaderMap::new();
        Status::with_error_details(code, "", details).add_header(&mut trailers).unwrap();
        Outcome::of(&status_in(trailers).unwrap(), &[])
    };
    let failed =
        |code: Code, delay| Outcome::Failed { cause: format!("it answers {code:?}"), delay };
    for code in [Code::ResourceExhausted, Code::Unavailable] {
        assert_eq!(throttled(code), failed(code, delay));
    }
    assert_eq!(throttled(Code::InvalidArgument), Outcome::Refused(Code::InvalidArgument));

    let plain = |code: Code| {
        let mut trailers = HeaderMap::new();
        trailers.insert("grpc-status", (code as i32).into());
        trailers.insert("grpc-status-details-bin", "not Base64!".parse().unwrap());
        Outcome::of(&status_in(trailers).unwrap(), &[])
    };
    assert_eq!(plain(Code::Unavailable), failed(Code::Unavailable, None));
    assert_eq!(plain(Code::ResourceExhausted), Outcome::Refused(Code::ResourceExhausted));
}
