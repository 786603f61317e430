//! Splits a request's body into JSON objects, and turns those into gRPC frames.

use std::io;
use std::pin::Pin;

use http_body_util::BodyExt;
use prost::bytes::{Buf, Bytes, BytesMut};
use tokio::io::AsyncReadExt;
use tokio_stream::Stream;
use tokio_util::codec::{Decoder, FramedRead};
use tokio_util::io::StreamReader;
use tonic::body::Body;
use tonic::{Code, Status};

use super::reading::to_protobuf;
use super::schema::Name;

/// Splits a stream of bytes into JSON objects. Each byte is scanned once, however the bytes arrive.
pub struct ObjectSplitter {
    max_bytes: usize,
    /// How many bytes of the current object were looked at.
    scanned_bytes: usize,
    depth: usize,
    position: Position,
}

/// Whether the scanner is inside a JSON string. Braces count only outside of strings.
#[derive(Clone, Copy)]
enum Position {
    Outside,
    InString,
    AfterBackslash,
}

impl ObjectSplitter {
    /// Splits a body whose objects each have at most `max_bytes`.
    pub const fn new(max_bytes: usize) -> ObjectSplitter {
        ObjectSplitter { max_bytes, scanned_bytes: 0, depth: 0, position: Position::Outside }
    }

    const fn scan(&mut self, byte: u8) {
        match (self.position, byte) {
            (Position::Outside, b'{') => self.depth += 1,
            (Position::Outside, b'}') => self.depth = self.depth.saturating_sub(1),
            (Position::Outside, b'"') | (Position::AfterBackslash, _) => {
                self.position = Position::InString;
            }
            (Position::InString, b'"') => self.position = Position::Outside,
            (Position::InString, b'\\') => self.position = Position::AfterBackslash,
            (Position::Outside | Position::InString, _) => {}
        }
    }
}

impl Decoder for ObjectSplitter {
    type Item = BytesMut;
    type Error = io::Error;

    fn decode(&mut self, input: &mut BytesMut) -> io::Result<Option<BytesMut>> {
        if self.scanned_bytes == 0 {
            input.advance(input.len() - input.trim_ascii_start().len());
        }
        while let Some(&byte) = input.get(self.scanned_bytes) {
            self.scanned_bytes += 1;
            if self.scanned_bytes > self.max_bytes {
                let size = format!("more than {} bytes of JSON", self.max_bytes);
                return Err(io::Error::new(io::ErrorKind::FileTooLarge, size));
            }
            self.scan(byte);
            // Anything but an object ends after its first byte, and the parser rejects it.
            if self.depth == 0 {
                let object = input.split_to(self.scanned_bytes);
                self.scanned_bytes = 0;
                return Ok(Some(object));
            }
        }
        Ok(None)
    }

    /// Passes an incomplete last object on, so that the JSON parser reports what is wrong with it.
    fn decode_eof(&mut self, input: &mut BytesMut) -> io::Result<Option<BytesMut>> {
        let whole = self.decode(input)?;
        if whole.is_some() || self.scanned_bytes == 0 {
            return Ok(whole);
        }
        self.scanned_bytes = 0;
        Ok(Some(input.split()))
    }
}

/// A message as a gRPC frame.
pub fn grpc_frame(message: &[u8]) -> Bytes {
    [&[0], &(message.len() as u32).to_be_bytes()[..], message].concat().into()
}

/// The objects in a request's body.
pub type Requests = FramedRead<StreamReader<BoxedBytes, Bytes>, ObjectSplitter>;
type BoxedBytes = Pin<Box<dyn Stream<Item = io::Result<Bytes>> + Send>>;

/// Splits `body` into objects of at most `max_bytes`.
pub fn split_json_requests(body: Body, max_bytes: usize) -> Requests {
    let bytes: BoxedBytes = Box::pin(body.map_err(io::Error::other).into_data_stream());
    FramedRead::new(StreamReader::new(bytes), ObjectSplitter::new(max_bytes))
}

/// Reads up to `max_bytes` of what is left, and keeps nothing. A client that cannot send all of its
/// request would not read the answer.
pub async fn discard(requests: Requests, max_bytes: usize) {
    let mut rest = requests.into_inner().take(max_bytes as u64);
    // If this fails, the client has left.
    let _ = tokio::io::copy(&mut rest, &mut tokio::io::sink()).await;
}

/// Converts a JSON `object` into a gRPC frame with the message `name`. An object that is too large
/// fails as in gRPC.
pub fn to_frame(name: Name, object: io::Result<BytesMut>) -> Result<Bytes, Status> {
    let object = object.map_err(|error| match error.kind() {
        io::ErrorKind::FileTooLarge => Status::out_of_range(error.to_string()),
        _ => match error.get_ref().and_then(|cause| cause.downcast_ref::<Status>()) {
            Some(refusal) if refusal.code() == Code::ResourceExhausted => refusal.clone(),
            _ => Status::cancelled(error.to_string()),
        },
    })?;
    let invalid = |cause| Status::invalid_argument(format!("invalid request: {cause}"));
    to_protobuf(name, &object).map(|message| grpc_frame(&message)).map_err(invalid)
}
