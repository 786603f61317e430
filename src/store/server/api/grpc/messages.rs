//! Splits the body of a gRPC request into its messages.

use std::io::Read;

use flate2::bufread::MultiGzDecoder;
use http_body_util::BodyExt;
use prost::bytes::{Buf, Bytes, BytesMut};
use tonic::{Code, Status};

/// A message begins with a flag for compression, and its length in four bytes.
pub const PREFIX_BYTES: usize = 5;

/// A body whose messages count towards the bound on the memory of requests (rule R87).
pub trait CountedBody: hyper::body::Body<Data = Bytes, Error = Status> + Unpin {
    /// Counts the arriving message, which will have this many `bytes`, unless it counts already.
    fn count(&mut self, bytes: usize);

    /// Stops counting the message that has arrived.
    fn release(&mut self);
}

/// The messages in the body `B`, not decoded yet.
pub struct Messages<B> {
    body: B,
    unread_bytes: BytesMut,
    allows_gzip: bool,
    /// The limit for each message, both before and after it is unpacked.
    max_bytes: usize,
}

impl<B: CountedBody> Messages<B> {
    pub fn new(body: B, allows_gzip: bool, max_bytes: usize) -> Messages<B> {
        Messages { body, unread_bytes: BytesMut::new(), allows_gzip, max_bytes }
    }

    /// The next message; `None` if the client has ended or cancelled its call. Dropping this future
    /// loses no bytes.
    pub async fn next(&mut self) -> Result<Option<Bytes>, Status> {
        let message = self.next_raw().await;
        self.body.release();
        if !matches!(message, Ok(Some(_))) {
            // The stream may stay open until its client has read the last responses.
            self.unread_bytes = BytesMut::new();
        }
        message?.map(|message| message.decompress(self.max_bytes)).transpose()
    }

    /// The message of a unary call, once its body has ended. Until then the call holds only the
    /// bytes that its first prefix announces, because its memory ticket counts only those
    /// (rule R87).
    pub async fn single(&mut self) -> Result<Bytes, Status> {
        let message = self.next_raw().await?;
        let message = message.ok_or_else(|| Status::internal("the request is missing"))?;
        // Any further messages are ignored.
        self.unread_bytes.clear();
        while self.read_frame().await? {
            self.unread_bytes.clear();
        }
        message.decompress(self.max_bytes)
    }

    async fn next_raw(&mut self) -> Result<Option<RawMessage>, Status> {
        loop {
            if let Some(message) = self.take()? {
                return Ok(Some(message));
            }
            if !self.read_frame().await? {
                return Ok(None);
            }
        }
    }

    /// Adds the body's next frame to the unread bytes. Returns whether there was a frame.
    async fn read_frame(&mut self) -> Result<bool, Status> {
        match self.body.frame().await {
            Some(Ok(frame)) => {
                self.unread_bytes.extend_from_slice(&frame.into_data().unwrap_or_default());
                Ok(true)
            }
            Some(Err(status)) if status.code() == Code::Cancelled => Ok(false),
            Some(Err(status)) => Err(status),
            None if self.unread_bytes.is_empty() => Ok(false),
            None => Err(Status::internal("the request ends inside a message")),
        }
    }

    /// Takes the next message, if all of it has arrived.
    fn take(&mut self) -> Result<Option<RawMessage>, Status> {
        let Some(&[flag, ref length @ ..]) = self.unread_bytes.first_chunk::<PREFIX_BYTES>() else {
            return Ok(None);
        };
        let is_packed = match flag {
            0 => false,
            1 if self.allows_gzip => true,
            _ => return Err(Status::internal(format!("unexpected compression flag {flag}"))),
        };
        let length = u32::from_be_bytes(*length) as usize;
        if length > self.max_bytes {
            let sizes = format!("found {length} bytes, the limit is {} bytes", self.max_bytes);
            return Err(Status::out_of_range(sizes));
        }
        self.body.count(length);
        let size = PREFIX_BYTES + length;
        if self.unread_bytes.len() < size {
            self.unread_bytes.reserve(size - self.unread_bytes.len());
            return Ok(None);
        }
        let mut message = if self.unread_bytes.len() == size {
            // An idle stream must not keep the buffer of its largest message.
            std::mem::take(&mut self.unread_bytes)
        } else {
            self.unread_bytes.split_to(size)
        };
        message.advance(PREFIX_BYTES);
        Ok(Some(RawMessage { bytes: message.freeze(), is_compressed: is_packed }))
    }
}

/// A message as the client has sent it, without its prefix.
struct RawMessage {
    bytes: Bytes,
    is_compressed: bool,
}

impl RawMessage {
    fn decompress(self, max_bytes: usize) -> Result<Bytes, Status> {
        if !self.is_compressed {
            return Ok(self.bytes);
        }
        // gzip data may have several members (RFC 1952, section 2.2), which together are the
        // message.
        let mut decoder = MultiGzDecoder::new(&self.bytes[..]).take(max_bytes as u64 + 1);
        let mut message = Vec::new();
        let read = decoder.read_to_end(&mut message);
        read.map_err(|error| Status::internal(format!("cannot decompress the request: {error}")))?;
        if message.len() > max_bytes {
            let sizes =
                format!("it exceeds the size limit of {max_bytes} bytes after decompression");
            return Err(Status::out_of_range(sizes));
        }
        Ok(message.into())
    }
}

#[cfg(test)]
mod tests {
    use flate2::bufread::GzEncoder;
    use http_body_util::StreamBody;
    use hyper::body::Frame;
    use tonic::body::Body;

    use super::*;

    impl CountedBody for Body {
        fn count(&mut self, _: usize) {}
        fn release(&mut self) {}
    }

    fn framed(flag: u8, message: &[u8]) -> Vec<u8> {
        [&[flag], &(message.len() as u32).to_be_bytes()[..], message].concat()
    }

    fn gzip(plain: &[u8]) -> Vec<u8> {
        let mut packed = Vec::new();
        GzEncoder::new(plain, flate2::Compression::default()).read_to_end(&mut packed).unwrap();
        packed
    }

    async fn read(body: &[u8], piece: usize, allows_gzip: bool) -> Result<Vec<Bytes>, Code> {
        let frames = body
            .chunks(piece)
            .map(|part| Ok::<_, Status>(Frame::data(Bytes::copy_from_slice(part))));
        let body = Body::new(StreamBody::new(tokio_stream::iter(Vec::from_iter(frames))));
        let mut messages = Messages::new(body, allows_gzip, 100);
        let mut all = Vec::new();
        while let Some(message) = messages.next().await.map_err(|status| status.code())? {
            all.push(message);
        }
        Ok(all)
    }

    #[tokio::test]
    async fn messages_are_whole_however_their_bytes_arrive() {
        let two_members = [gzip(b"key"), gzip(b"value")].concat();
        let largest = [7; 100];
        let body = [
            framed(0, &largest),
            framed(0, b""),
            framed(1, &two_members),
            framed(1, &gzip(&largest)),
        ];
        let body = body.concat();
        for piece in 1..=body.len() {
            let messages = read(&body, piece, true).await.unwrap();
            assert_eq!(messages, [&largest[..], b"", b"keyvalue", &largest]);
        }
    }

    #[tokio::test]
    async fn a_malformed_or_oversized_message_is_refused() {
        for (body, allows_gzip, code) in [
            (&framed(0, &[0; 101])[..PREFIX_BYTES], true, Code::OutOfRange),
            (&framed(1, &gzip(&[0; 101])), true, Code::OutOfRange),
            (&framed(1, &gzip(b"key")), false, Code::Internal),
            (&framed(1, b"no gzip"), true, Code::Internal),
            (&framed(2, b"key"), true, Code::Internal),
            (&framed(0, b"key")[..7], true, Code::Internal),
            (&[0, 0], true, Code::Internal),
        ] {
            assert_eq!(read(body, 3, allows_gzip).await, Err(code), "{body:?}");
        }
    }
}
