//! Chooses a call's compression, and frames its responses.
//!
//! Each batch of responses gets a buffer of its own, so an idle stream holds no memory.

use std::io::Write;

use flate2::write::GzEncoder;
use hyper::HeaderMap;
use hyper::header::{CONTENT_TYPE, HeaderName, HeaderValue};
use prost::Message;
use prost::bytes::Bytes;
use tokio::sync::Semaphore;
use tonic::Status;
use tonic::body::Body;
use tonic::metadata::{GRPC_CONTENT_TYPE, MetadataValue};

use super::messages::{CountedBody, Messages, PREFIX_BYTES};
use crate::telemetry::metrics::SERIES;

/// Smaller responses are encoded in less than a millisecond.
const COSTLY_BYTES: usize = 1 << 20;
const COSTLY_GZIP_BYTES: usize = 16 << 10;

/// The threads that encode costly responses.
static THREADS: Semaphore = Semaphore::const_new(8);
// A lookup by text would parse these names again in each call.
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
}

impl<R: Message> Encode for R {
    fn encode_to(&self, out: &mut Vec<u8>) {
        self.encode_raw(out);
    }
}

/// A response of any type.
pub struct AnyResponse(pub Box<dyn Encode>);

impl Encode for AnyResponse {
    fn encode_to(&self, out: &mut Vec<u8>) {
        self.0.encode_to(out);
    }
}

/// How the messages of one call are compressed.
#[derive(Clone, Copy, Default)]
pub struct Codec {
    receives_gzip: bool,
    sends_gzip: bool,
}

impl Codec {
    /// The codec of a call with these `headers`. It fails for any compression but gzip.
    pub fn of(headers: &HeaderMap) -> Result<Codec, Status> {
        match headers.get(&ENCODING).map(HeaderValue::as_bytes) {
            // Many clients accept gzip without wanting it. As in Go, the request decides.
            None | Some(b"identity") => Ok(Codec::default()),
            Some(b"gzip") => {
                let accepted = headers.get(ACCEPT_ENCODING).and_then(|list| list.to_str().ok());
                let mut accepted = accepted.unwrap_or_default().split(',');
                let sends_gzip = accepted.any(|name| name.trim() == "gzip");
                Ok(Codec { receives_gzip: true, sends_gzip })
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
    ) -> Result<Bytes, Status> {
        let encode = || {
            let responses = responses.into_iter();
            let known_bytes = if self.sends_gzip { 0 } else { bytes };
            let mut out = Vec::with_capacity(known_bytes + responses.len() * PREFIX_BYTES);
            for response in responses {
                self.append(&response, &mut out)?;
            }
            Ok(out.into())
        };
        let costly_from = if self.sends_gzip { COSTLY_GZIP_BYTES } else { COSTLY_BYTES };
        if bytes < costly_from {
            return encode();
        }
        let _permit = THREADS.acquire().await;
        tokio::task::block_in_place(encode)
    }

    fn append(self, response: &dyn Encode, out: &mut Vec<u8>) -> Result<(), Status> {
        out.extend([self.sends_gzip.into(), 0, 0, 0, 0]);
        let start = out.len();
        if self.sends_gzip {
            let mut plain = Vec::new();
            response.encode_to(&mut plain);
            let mut encoder = GzEncoder::new(&mut *out, flate2::Compression::default());
            encoder.write_all(&plain)?;
            encoder.finish()?;
        } else {
            response.encode_to(out);
        }
        let too_large = |_| Status::resource_exhausted("gRPC cannot send a response of 4 GiB");
        let length = u32::try_from(out.len() - start).map_err(too_large)?;
        out[start - size_of::<u32>()..start].copy_from_slice(&length.to_be_bytes());
        Ok(())
    }

    /// The HTTP response with this `body`, which must end with [`trailers`].
    pub fn answer(self, body: Body) -> hyper::Response<Body> {
        let mut answer = hyper::Response::new(body);
        answer.headers_mut().insert(CONTENT_TYPE, GRPC_CONTENT_TYPE);
        if self.sends_gzip {
            answer.headers_mut().insert(&ENCODING, HeaderValue::from_static("gzip"));
        }
        answer
    }
}

/// The trailers of a call that ends with this `result`.
pub fn trailers(result: Result<(), Status>) -> Result<HeaderMap, Status> {
    let mut trailers = HeaderMap::with_capacity(1);
    match result {
        Ok(()) => {
            trailers.insert(&STATUS, const { HeaderValue::from_static("0") });
        }
        Err(status) => status.add_header(&mut trailers)?,
    }
    Ok(trailers)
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
            let encoded = codec.encode(responses.clone(), 12).await.unwrap();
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
        let threads = THREADS.try_acquire_many(THREADS.available_permits() as u32).unwrap();
        assert!(pin!(codec.encode([7_u32], 20)).poll(&mut context).is_ready());
        let mut large = pin!(codec.encode([7_u32], 1 << 20));
        assert!(large.as_mut().poll(&mut context).is_pending());
        drop(threads);
        assert!(large.poll(&mut context).is_ready());
    }
}
