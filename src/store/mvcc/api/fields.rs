//! Reads the fields of a protobuf message without decoding them.

use prost::encoding::{DecodeContext, WireType, decode_key, decode_varint, skip_field};

/// The number and the content of each field of `message` that has a length. It ends at anything
/// malformed, which the decoder reports.
pub fn length_delimited_fields(mut message: &[u8]) -> impl Iterator<Item = (u32, &[u8])> {
    std::iter::from_fn(move || {
        loop {
            let (number, wire_type) = decode_key(&mut message).ok()?;
            if wire_type == WireType::LengthDelimited {
                let length = decode_varint(&mut message).ok()?;
                return Some((number, message.split_off(..usize::try_from(length).ok()?)?));
            }
            skip_field(wire_type, number, &mut message, DecodeContext::default()).ok()?;
        }
    })
}
