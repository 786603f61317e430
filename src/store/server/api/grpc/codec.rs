//! Connects our messages to tonic, which does gRPC's framing and compression.
//!
//! The compiler copies tonic's code for each pair of message types. So tonic gets requests as
//! bytes, and all unary responses as one type. That keeps the build short.

use std::marker::PhantomData;

use prost::Message;
use prost::bytes::{Buf, Bytes};
use tonic::Status;
use tonic::codec::{BufferSettings, Codec, DecodeBuf, Decoder, EncodeBuf, Encoder};

use crate::telemetry::metrics::SERIES;

/// tonic would take two buffers of 8 KiB for each call. Small ones are much cheaper to allocate,
/// and they grow as needed.
const FIRST_BYTES: usize = 512;
const FRAME_BYTES: usize = 32 << 10;
/// A message begins with a flag, and its length in four bytes.
pub const PREFIX_BYTES: usize = 5;

/// Decodes a request, and counts its bytes.
pub fn decode<Q: Message + Default>(bytes: Bytes) -> Result<Q, Status> {
    let size = bytes.len() as u64;
    // gRPC prescribes this code for a message that cannot be parsed.
    let request = Q::decode(bytes).map_err(|error| Status::internal(error.to_string()))?;
    SERIES.client_bytes_received.increment(size);
    Ok(request)
}

/// A response that can be sent. Unlike [`Message`], this trait works behind `dyn`.
pub trait Encode: Send + 'static {
    fn encode_to(&self, out: &mut EncodeBuf);
}

impl<R: Message + 'static> Encode for R {
    fn encode_to(&self, out: &mut EncodeBuf) {
        out.reserve(self.encoded_len());
        self.encode_raw(out);
    }
}

/// A response of any type.
pub struct AnyResponse(pub Box<dyn Encode>);

impl Encode for AnyResponse {
    fn encode_to(&self, out: &mut EncodeBuf) {
        self.0.encode_to(out);
    }
}

/// Passes requests on as bytes, and encodes responses of type `R`.
pub struct ResponseCodec<R> {
    first_bytes: usize,
    response: PhantomData<fn(R)>,
}

impl<R> ResponseCodec<R> {
    pub fn new() -> ResponseCodec<R> {
        ResponseCodec { first_bytes: FIRST_BYTES, response: PhantomData }
    }

    /// A codec whose buffer suits `count` responses that have this many `bytes` together.
    pub fn for_batch(count: usize, bytes: usize) -> ResponseCodec<R> {
        let first_bytes = (bytes + count * PREFIX_BYTES).clamp(FIRST_BYTES, FRAME_BYTES);
        ResponseCodec { first_bytes, response: PhantomData }
    }
}

impl<R: Encode> Codec for ResponseCodec<R> {
    type Encode = R;
    type Decode = Bytes;
    type Encoder = ResponseCodec<R>;
    type Decoder = RawDecoder;

    fn encoder(&mut self) -> ResponseCodec<R> {
        ResponseCodec::new()
    }

    fn decoder(&mut self) -> RawDecoder {
        RawDecoder
    }
}

impl<R: Encode> Encoder for ResponseCodec<R> {
    type Item = R;
    type Error = Status;

    fn buffer_settings(&self) -> BufferSettings {
        BufferSettings::new(self.first_bytes, FRAME_BYTES)
    }

    fn encode(&mut self, response: R, out: &mut EncodeBuf) -> Result<(), Status> {
        response.encode_to(out);
        Ok(())
    }
}

/// Hands out each message's bytes without copying them.
pub struct RawDecoder;

impl Decoder for RawDecoder {
    type Item = Bytes;
    type Error = Status;

    fn buffer_settings(&self) -> BufferSettings {
        BufferSettings::new(FIRST_BYTES, FRAME_BYTES)
    }

    fn decode(&mut self, input: &mut DecodeBuf) -> Result<Option<Bytes>, Status> {
        Ok(Some(input.copy_to_bytes(input.remaining())))
    }
}
