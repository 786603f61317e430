//! Replaces the `:authority` header of HTTP/2 requests, which the server never reads.
//!
//! etcd's Go client 3.4 puts a whole URL there in maintenance calls, such as `etcdctl endpoint
//! status`. gRPC's C library puts its list of addresses there. The `h2`
//! crate rejects these requests, and has no option to accept them.
//!
//! The new value is never longer than the old one. The server's HPACK table therefore keeps every
//! entry that the client's has, at the same index (RFC 7541, section 4).

use std::io;
use std::ops::Range;

use prost::bytes::BytesMut;
use prost::encoding::decode_varint;
use tokio::io::AsyncRead;
use tokio_util::codec::{Decoder, FramedRead};
use tokio_util::io::StreamReader;

pub const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
const FRAME_HEADER_BYTES: usize = 9;
const MAX_FRAME_BYTES: usize = 16 << 10;
const HEADERS: u8 = 1;
const PADDED_OR_PRIORITY: u8 = 0x28;
/// The index of `:authority` in HPACK's static table.
const AUTHORITY: usize = 1;
/// The new value of the authority: an HPACK string of length 1.
const REPLACEMENT: &[u8] = b"\x01x";

/// A client's bytes with each authority replaced. `input` must start with the [`PREFACE`].
pub fn replace(input: impl AsyncRead + Unpin) -> impl AsyncRead + Unpin {
    StreamReader::new(FramedRead::new(input, Frames { unchanged_bytes: PREFACE.len() }))
}

struct Frames {
    /// How many of the next bytes pass unchanged.
    unchanged_bytes: usize,
}

impl Decoder for Frames {
    type Item = BytesMut;
    type Error = io::Error;

    fn decode(&mut self, input: &mut BytesMut) -> io::Result<Option<BytesMut>> {
        if self.unchanged_bytes == 0 {
            let Some(header) = input.first_chunk::<FRAME_HEADER_BYTES>() else { return Ok(None) };
            let [high, middle, low, kind, flags, ..] = *header;
            let size = FRAME_HEADER_BYTES + u32::from_be_bytes([0, high, middle, low]) as usize;
            // Clients send plain, small headers. Any other frame passes without being buffered.
            let is_plain_headers = kind == HEADERS && flags & PADDED_OR_PRIORITY == 0;
            if is_plain_headers && size <= MAX_FRAME_BYTES {
                if input.len() < size {
                    return Ok(None);
                }
                return Ok(Some(rewrite(input.split_to(size))));
            }
            self.unchanged_bytes = size;
        }
        let count = self.unchanged_bytes.min(input.len());
        if count == 0 {
            return Ok(None);
        }
        self.unchanged_bytes -= count;
        Ok(Some(input.split_to(count)))
    }
}

fn rewrite(frame: BytesMut) -> BytesMut {
    let Some(old) = find_authority(&frame) else { return frame };
    let mut new = BytesMut::from(&frame[..old.start]);
    new.extend_from_slice(REPLACEMENT);
    new.extend_from_slice(&frame[old.end..]);
    let length = (new.len() - FRAME_HEADER_BYTES) as u32;
    new[..3].copy_from_slice(&length.to_be_bytes()[1..]);
    new
}

/// The place of the authority and its length, if the frame spells it out (RFC 7541, section 6).
fn find_authority(frame: &[u8]) -> Option<Range<usize>> {
    let rest = &mut &frame[FRAME_HEADER_BYTES..];
    loop {
        // The first bits say how a field is represented, and the others begin an integer.
        let (mask, is_literal) = match rest.first()? {
            0x80.. => (0x7f, false), // A field from the table.
            0x40.. => (0x3f, true),  // A literal that is added to the table.
            0x20.. => (0x1f, false), // A new size of the table.
            _ => (0x0f, true),       // A literal that is not added.
        };
        let index = take_integer(rest, mask)?;
        if !is_literal {
            continue;
        }
        let is_authority = match index {
            // The name is spelled out too.
            0 => take_string(rest)? == b":authority",
            _ => index == AUTHORITY,
        };
        let start = frame.len() - rest.len();
        let value = take_string(rest)?;
        // An empty value is shorter than its replacement.
        if is_authority && !value.is_empty() {
            return Some(start..frame.len() - rest.len());
        }
    }
}

fn take_integer(rest: &mut &[u8], mask: u8) -> Option<usize> {
    let prefix = rest.split_off_first()? & mask;
    let more = if prefix == mask { decode_varint(rest).ok()? } else { 0 };
    usize::try_from(more).ok()?.checked_add(prefix.into())
}

fn take_string<'a>(rest: &mut &'a [u8]) -> Option<&'a [u8]> {
    let length = take_integer(rest, 0x7f)?;
    rest.split_off(..length)
}
