//! Translates between JSON and protobuf's encoding, by protobuf's JSON mapping. As in etcd, unknown
//! fields and enum names in a request are ignored, so that a newer client can talk to an older
//! server. A response has the original names and omits defaults.

use std::fmt::Write as _;

use base64::engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig};
use base64::prelude::{BASE64_STANDARD, Engine};
use prost::encoding::{WireType, decode_key, decode_varint, encode_key, encode_varint};
use serde_json::Value;

use super::schema::{Field, Name, SCHEMA};

/// A base64 decoder that accepts what Go accepts, with or without padding.
const LENIENT_BASE64: GeneralPurpose = GeneralPurpose::new(
    &base64::alphabet::STANDARD,
    GeneralPurposeConfig::new()
        .with_decode_padding_mode(DecodePaddingMode::Indifferent)
        .with_decode_allow_trailing_bits(true),
);

/// A field's value as protobuf encodes it.
enum Encoded {
    /// Negative numbers are written in two's complement.
    Number(i128),
    Bytes(Vec<u8>),
    /// An enum name that the schema lacks. The field keeps its default.
    Unknown,
}

/// Encodes one `value` of a `field` that is no message.
pub fn encode_scalar(field: &Field, value: &Value) -> Result<Vec<u8>, String> {
    let mut out = Vec::new();
    match convert(field.kind, value)? {
        Encoded::Number(number) => {
            encode_key(field.number, WireType::Varint, &mut out);
            encode_varint(number as u64, &mut out);
        }
        Encoded::Bytes(bytes) => prost::encoding::bytes::encode(field.number, &bytes, &mut out),
        Encoded::Unknown => {}
    }
    Ok(out)
}

fn convert(kind: Name, value: &Value) -> Result<Encoded, String> {
    let within = |min: i128, max: i128| integer(value).filter(|it| (min..=max).contains(it));
    Ok(match (kind, SCHEMA.enums.get(kind)) {
        ("bool", _) => Encoded::Number(value.as_bool().ok_or("must be true or false")?.into()),
        ("int64", _) => {
            let number = within(i64::MIN.into(), i64::MAX.into());
            Encoded::Number(number.ok_or("must be a 64-bit integer")?)
        }
        ("uint64", _) => {
            let number = within(0, u64::MAX.into());
            Encoded::Number(number.ok_or("must be an unsigned 64-bit integer")?)
        }
        ("string", _) => Encoded::Bytes(value.as_str().ok_or("must be a string")?.into()),
        ("bytes", _) => Encoded::Bytes(base64(value).ok_or("must be a string in base64")?),
        (_, Some(names)) if value.is_string() => {
            match names.iter().position(|name| value == name) {
                Some(number) => Encoded::Number(number as i128),
                None => Encoded::Unknown,
            }
        }
        (_, Some(names)) => {
            let number = within(i32::MIN.into(), i32::MAX.into());
            Encoded::Number(number.ok_or_else(|| format!("must be one of {}", names.join(", ")))?)
        }
        (_, None) => unreachable!("no request has a field of the type {kind}"),
    })
}

/// Bytes in either alphabet of base64. Go skips line breaks, which the `base64` command writes.
fn base64(value: &Value) -> Option<Vec<u8>> {
    let standard = value.as_str()?.bytes().filter_map(|letter| match letter {
        b'-' => Some(b'+'),
        b'_' => Some(b'/'),
        b'\r' | b'\n' => None,
        other => Some(other),
    });
    LENIENT_BASE64.decode(Vec::from_iter(standard)).ok()
}

/// A whole number. In a string, it may have a fraction or an exponent, as in `1.5e18`.
fn integer(value: &Value) -> Option<i128> {
    match value {
        Value::String(text) => exact_integer(text),
        Value::Number(number) => number.as_i128(),
        _ => None,
    }
}

/// The value of a decimal number, if it is whole. No float is involved, so no digit is lost.
pub fn exact_integer(text: &str) -> Option<i128> {
    let (mantissa, exponent) = text.split_once(['e', 'E']).unwrap_or((text, "0"));
    let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
    if !whole.ends_with(|letter: char| letter.is_ascii_digit()) {
        return None;
    }
    // Zeros at the end only move the point, so any number of them is fine.
    let written = format!("{whole}{fraction}");
    let significant = written.trim_end_matches('0');
    let exponent = i64::from(exponent.parse::<i32>().ok()?);
    if matches!(significant, "" | "-" | "+") {
        return Some(0);
    }
    let zeros = written.len() - significant.len();
    let shift = exponent + zeros as i64 - fraction.len() as i64;
    // The last digit is not zero, so a negative shift would leave a fraction.
    let scale = 10_i128.checked_pow(shift.try_into().ok()?)?;
    significant.parse::<i128>().ok()?.checked_mul(scale)
}

/// Appends the message `name` as JSON. `bytes` come from prost, which writes the fields in order
/// and omits defaults. `None` if they are malformed.
pub fn to_json(name: Name, mut bytes: &[u8], out: &mut String) -> Option<()> {
    let fields = &SCHEMA.messages[name];
    // The items of a list follow each other, so the previous field says where a list ends.
    let mut last: Option<&Field> = None;
    let end_of = |last: Option<&Field>| if last.is_some_and(|it| it.is_list) { "]" } else { "" };
    out.push('{');
    while !bytes.is_empty() {
        let (number, wire_type) = decode_key(&mut bytes).ok()?;
        // The API has no fixed-width fields, so this is a number or a length.
        let value = decode_varint(&mut bytes).ok()?;
        let length = if wire_type == WireType::LengthDelimited { value as usize } else { 0 };
        let content = bytes.split_off(..length)?;
        let Some(field) = fields.iter().find(|field| field.number == number) else { continue };
        if last.is_some_and(|last| last.number == number) {
            out.push(',');
        } else {
            let comma = if last.is_some() { "," } else { "" };
            let start = if field.is_list { "[" } else { "" };
            write!(out, "{}{comma}\"{}\":{start}", end_of(last), field.name).ok()?;
        }
        last = Some(field);
        write_value(field.kind, value, content, out)?;
    }
    write!(out, "{}}}", end_of(last)).ok()
}

fn write_value(kind: Name, number: u64, content: &[u8], out: &mut String) -> Option<()> {
    let written = match (kind, SCHEMA.enums.get(kind)) {
        ("bool", _) => write!(out, "{}", number != 0),
        ("uint32", _) => write!(out, "{number}"),
        ("int64", _) => write!(out, "\"{}\"", number as i64),
        ("uint64", _) => write!(out, "\"{number}\""),
        ("string", _) => write!(out, "{}", Value::from(String::from_utf8_lossy(content))),
        ("bytes", _) => write!(out, "\"{}\"", BASE64_STANDARD.encode(content)),
        (_, Some(names)) => match names.get(number as usize) {
            Some(name) => write!(out, "\"{name}\""),
            None => write!(out, "{}", number as i32),
        },
        (message, None) => return to_json(message, content, out),
    };
    written.ok()
}
