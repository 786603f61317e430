//! Chooses a call's compression, and frames its responses.
//!
//! Each batch of responses gets a buffer of its own, so an idle stream holds no memory.

use std::io::Write;

use flate2::write::GzEncoder;
use http_body_util::StreamBody;
use hyper::HeaderMap;
use hyper::body::Frame;
use hyper::header::{CONTENT_TYPE, HeaderName, HeaderValue};
use prost::Message;
use prost::bytes::Bytes;
use tokio::sync::Semaphore;
use tonic::Status;
use tonic::body::Body;
use tonic::metadata::{GRPC_CONTENT_TYPE, MetadataValue};

use super::messages::{CountedBody, Messages, PREFIX_BYTES};
use crate::api::answers::{Encoding, HttpResponse, Payload, ResponseReceiver};
use crate::telemetry::metrics::SERIES;

/// A response of this size is encoded on another thread. Smaller responses are encoded in less than
/// a millisecond.
const OFFLOAD_BYTES: usize = 1 << 20;
const OFFLOAD_GZIP_BYTES: usize = 16 << 10;
const OFFLOAD_JSON_BYTES: usize = 64 << 10;

/// Limits how many threads encode costly responses at once.
static ENCODER_THREADS: Semaphore = Semaphore::const_new(8);
// The headers' names are parsed once here. Looking them up by strings would parse them in each
// call.
static ENCODING: HeaderName = HeaderName::from_static("grpc-encoding");
static STATUS: HeaderName = HeaderName::from_static("grpc-status");
const ACCEPT_ENCODING: &str = "grpc-accept-encoding";

/// Decodes a request, and counts its bytes.
pub fn decode<Q: Message + Default>(bytes: Bytes) -> Result<Q, Status> {
    let size = bytes.len() as u64;
    // gRPC prescribes this code for a message that cannot be parsed.
    let request = Q::decode(bytes).map_err(|error| Status::internal(error.to_string()))?;
    SERIES.client_bytes_received.increment(size);
    Ok(request)
}

/// A response that can be sent. Unlike [`Message`], this trait works behind `dyn`.
pub trait Encode: Send {
    fn encode_to(&self, out: &mut Vec<u8>);
    fn to_vec(&self) -> Vec<u8>;
}

impl<R: Message> Encode for R {
    fn encode_to(&self, out: &mut Vec<u8>) {
        self.encode_raw(out);
    }

    fn to_vec(&self) -> Vec<u8> {
        self.encode_to_vec()
    }
}

/// A response of any type.
pub struct AnyResponse(pub Box<dyn Encode>);

impl Encode for AnyResponse {
    fn encode_to(&self, out: &mut Vec<u8>) {
        self.0.encode_to(out);
    }

    fn to_vec(&self) -> Vec<u8> {
        self.0.to_vec()
    }
}

/// Writes the responses of one method for the JSON gateway.
pub trait ToJson: Sync {
    /// The JSON for a `response` in protobuf's encoding.
    fn to_json(&self, response: &[u8]) -> Result<String, Status>;
}

/// The encoded responses of a call.
pub enum Reply {
    /// A single response that needs no memory permit.
    Small(Bytes),
    Buffered(ResponseReceiver),
}

/// How the messages of one call are compressed or translated.
#[derive(Clone, Copy, Default)]
pub struct Codec {
    receives_gzip: bool,
    response_format: ResponseFormat,
}

#[derive(Clone, Copy, Default)]
enum ResponseFormat {
    #[default]
    Plain,
    Gzip,
    Json(&'static dyn ToJson),
}

impl Codec {
    /// The codec of a call through the JSON gateway.
    pub const fn for_gateway(method: &'static dyn ToJson) -> Codec {
        Codec { receives_gzip: false, response_format: ResponseFormat::Json(method) }
    }

    pub(super) const fn encoding(self) -> Encoding {
        match self.response_format {
            ResponseFormat::Plain | ResponseFormat::Gzip => Encoding::Protobuf,
            ResponseFormat::Json(_) => Encoding::Json,
        }
    }

    const fn sends_gzip(self) -> bool {
        matches!(self.response_format, ResponseFormat::Gzip)
    }

    /// The codec of a call with these `headers`. It fails for any compression but gzip.
    pub fn of(headers: &HeaderMap) -> Result<Codec, Status> {
        match headers.get(&ENCODING).map(HeaderValue::as_bytes) {
            // As in grpc-go, responses are compressed only if the request is. Many clients
            // advertise gzip without wanting it.
            None | Some(b"identity") => Ok(Codec::default()),
            Some(b"gzip") => {
                let accepted = headers.get(ACCEPT_ENCODING).and_then(|list| list.to_str().ok());
                let mut accepted = accepted.unwrap_or_default().split(',');
                let accepts_gzip = accepted.any(|name| name.trim() == "gzip");
                let sends = if accepts_gzip { ResponseFormat::Gzip } else { ResponseFormat::Plain };
                Ok(Codec { receives_gzip: true, response_format: sends })
            }
            Some(other) => {
                let name = other.escape_ascii();
                let text = format!("Content is compressed with `{name}` which isn't supported");
                let mut status = Status::unimplemented(text);
                let supported = MetadataValue::from_static("gzip,identity");
                status.metadata_mut().insert(ACCEPT_ENCODING, supported);
                Err(status)
            }
        }
    }

    /// The messages in the `body` of a request. Each may have at most `max_bytes`.
    pub fn split<B: CountedBody>(self, body: B, max_bytes: usize) -> Messages<B> {
        Messages::new(body, self.receives_gzip, max_bytes)
    }

    /// Frames `responses`, which have this many `bytes` together. For a large response, gzip takes
    /// seconds, so another thread serves the other clients meanwhile (rule R64).
    pub async fn encode(
        self,
        responses: impl IntoIterator<Item: Encode, IntoIter: ExactSizeIterator>,
        bytes: usize,
    ) -> Result<Vec<Payload>, Status> {
        let encode = || match self.response_format {
            ResponseFormat::Plain | ResponseFormat::Gzip => {
                Ok(vec![self.frame_all(responses.into_iter(), bytes)?])
            }
            ResponseFormat::Json(method) => {
                responses.into_iter().map(|it| response_to_json(it, method)).collect()
            }
        };

        let costly_from = match self.response_format {
            ResponseFormat::Plain => OFFLOAD_BYTES,
            ResponseFormat::Gzip => OFFLOAD_GZIP_BYTES,
            ResponseFormat::Json(_) => OFFLOAD_JSON_BYTES,
        };
        if bytes < costly_from {
            return encode();
        }
        let _permit = ENCODER_THREADS.acquire().await;
        tokio::task::block_in_place(encode)
    }

    fn frame_all(
        self,
        responses: impl ExactSizeIterator<Item: Encode>,
        bytes: usize,
    ) -> Result<Payload, Status> {
        let known_bytes = if self.sends_gzip() { 0 } else { bytes };
        let mut out = Vec::with_capacity(known_bytes + responses.len() * PREFIX_BYTES);
        for response in responses {
            self.append(&response, &mut out)?;
        }
        Ok(Payload::new(out))
    }

    fn append(self, response: &dyn Encode, out: &mut Vec<u8>) -> Result<(), Status> {
        out.extend([self.sends_gzip().into(), 0, 0, 0, 0]);
        let start = out.len();
        if self.sends_gzip() {
            let mut encoder = GzEncoder::new(&mut *out, flate2::Compression::default());
            encoder.write_all(&response.to_vec())?;
            encoder.finish()?;
        } else {
            response.encode_to(out);
        }
        let too_large = |_| Status::resource_exhausted("gRPC cannot send a response of 4 GiB");
        let length = u32::try_from(out.len() - start).map_err(too_large)?;
        out[start - size_of::<u32>()..start].copy_from_slice(&length.to_be_bytes());
        Ok(())
    }

    /// The HTTP response for a client that speaks gRPC.
    pub fn answer(self, reply: Reply) -> HttpResponse {
        let body = match reply {
            Reply::Small(encoded) => {
                let frames = [Ok(Frame::data(encoded)), trailers(Ok(()))];
                Body::new(StreamBody::new(tokio_stream::iter(frames))).into()
            }
            Reply::Buffered(outflow) => outflow.into_body(|result| Some(trailers(result))),
        };

        let mut answer = HttpResponse::new(body);
        answer.headers_mut().insert(CONTENT_TYPE, GRPC_CONTENT_TYPE);
        if self.sends_gzip() {
            answer.headers_mut().insert(&ENCODING, HeaderValue::from_static("gzip"));
        }
        answer
    }
}

/// One response as JSON. Each form of the response is freed as soon as the next form exists.
fn response_to_json(response: impl Encode, method: &dyn ToJson) -> Result<Payload, Status> {
    let plain = response.to_vec();
    drop(response);

    let json = method.to_json(&plain)?;
    drop(plain);

    Ok(Payload::new(json.into_bytes()))
}

/// The trailers of a call that ends with this `result`.
fn trailers(result: Result<(), Status>) -> Result<Frame<Bytes>, Status> {
    let mut trailers = HeaderMap::with_capacity(1);
    match result {
        Ok(()) => {
            trailers.insert(&STATUS, const { HeaderValue::from_static("0") });
        }
        Err(status) => status.add_header(&mut trailers)?,
    }
    Ok(Frame::trailers(trailers))
}

#[cfg(test)]
mod tests {
    use std::pin::pin;
    use std::task::{Context, Waker};

    use http_body_util::Full;

    use super::*;

    fn codec(encoding: &str, accepted: &str) -> Result<Codec, Status> {
        let mut headers = HeaderMap::new();
        headers.insert(&ENCODING, encoding.parse().unwrap());
        headers.insert(ACCEPT_ENCODING, accepted.parse().unwrap());
        Codec::of(&headers)
    }

    #[tokio::test]
    async fn responses_use_gzip_only_if_the_client_sends_and_accepts_it() {
        let responses = ["one", "", "three"].map(String::from);
        for (encoding, accepted, flag) in
            [("identity", "gzip", 0), ("gzip", "deflate", 0), ("gzip", "deflate, gzip", 1)]
        {
            let codec = codec(encoding, accepted).unwrap();
            let encoded = codec.encode(responses.clone(), 12).await.unwrap()[0].take_piece();
            assert_eq!(encoded[0], flag);
            let mut messages = codec.split(Body::new(Full::new(encoded)), 100);
            for response in &responses {
                assert_eq!(messages.next().await.unwrap().unwrap(), response.encode_to_vec());
            }
            assert_eq!(messages.next().await.unwrap(), None);
        }
        assert_eq!(codec("zstd", "").err().unwrap().code(), tonic::Code::Unimplemented);
    }

    #[test]
    fn r64_only_a_large_batch_waits_for_a_thread_of_its_own() {
        let codec = codec("gzip", "gzip").unwrap();
        let mut context = Context::from_waker(Waker::noop());
        let threads =
            ENCODER_THREADS.try_acquire_many(ENCODER_THREADS.available_permits() as u32).unwrap();
        assert!(pin!(codec.encode([7_u32], 20)).poll(&mut context).is_ready());
        let mut large = pin!(codec.encode([7_u32], 1 << 20));
        assert!(large.as_mut().poll(&mut context).is_pending());
        drop(threads);
        assert!(large.poll(&mut context).is_ready());
    }
}
