//! Translates between JSON and protobuf's encoding, by protobuf's JSON mapping. As in etcd, unknown
//! fields of a request are ignored, and a response has the original names and omits defaults.

use std::fmt::Write as _;

use base64::engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig};
use base64::prelude::{BASE64_STANDARD, Engine};
use prost::encoding::{WireType, decode_key, decode_varint, encode_key, encode_varint};
use serde_json::Value;

use super::schema::{Field, Name, SCHEMA};

/// Accepts what Go accepts, with or without padding.
const LENIENT: GeneralPurpose = GeneralPurpose::new(
    &base64::alphabet::STANDARD,
    GeneralPurposeConfig::new()
        .with_decode_padding_mode(DecodePaddingMode::Indifferent)
        .with_decode_allow_trailing_bits(true),
);

/// Encodes `json` as the message `name`. The error names the field that is wrong.
pub fn to_protobuf(name: Name, json: &Value) -> Result<Vec<u8>, String> {
    let object = json.as_object().ok_or("must be an object")?;
    let (mut out, mut chosen) = (Vec::new(), None);
    for field in &SCHEMA.messages[name] {
        let given = object.get(field.name).or_else(|| object.get(&field.camel_name));
        let Some(value) = given.filter(|value| !value.is_null()) else { continue };
        if let Some(other) = field.is_choice.then(|| chosen.replace(field.name)).flatten() {
            return Err(format!("{}: cannot be set beside {other}", field.name));
        }
        let written = match value {
            _ if !field.is_list => encode(field, value, &mut out),
            Value::Array(items) => items.iter().try_for_each(|item| encode(field, item, &mut out)),
            _ => Err("must be a list".into()),
        };
        written.map_err(|cause| format!("{}: {cause}", field.name))?;
    }
    Ok(out)
}

/// A whole number, which may be in a string or have an exponent.
fn integer(value: &Value) -> Option<i128> {
    let text = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
    // Above this, a float may have lost digits.
    let is_exact = |float: &f64| float.fract() == 0.0 && float.abs() <= (1_u64 << 53) as f64;
    text.parse().ok().or_else(|| text.parse().ok().filter(is_exact).map(|float| float as i128))
}

fn encode(field: &Field, value: &Value, out: &mut Vec<u8>) -> Result<(), String> {
    let Some(number) = number_of(field.kind, value)? else {
        let bytes = match field.kind {
            "string" => value.as_str().ok_or("must be a string")?.into(),
            "bytes" => {
                let text = value.as_str().ok_or("must be a string in base64")?;
                let text = text.replace('-', "+").replace('_', "/").replace(['\r', '\n'], "");
                LENIENT.decode(text).map_err(|_| "must be a string in base64")?
            }
            message => to_protobuf(message, value)?,
        };
        prost::encoding::bytes::encode(field.number, &bytes, out);
        return Ok(());
    };
    encode_key(field.number, WireType::Varint, out);
    encode_varint(number, out);
    Ok(())
}

/// `None` if this kind of field is not encoded as a number.
fn number_of(kind: Name, value: &Value) -> Result<Option<u64>, String> {
    let within = |min: i128, max: i128| integer(value).filter(|it| (min..=max).contains(it));
    let number = match (kind, SCHEMA.enums.get(kind)) {
        ("bool", _) => value.as_bool().ok_or("must be true or false")?.into(),
        ("int64", _) => {
            within(i64::MIN.into(), i64::MAX.into()).ok_or("must be a 64-bit integer")?
        }
        ("uint64", _) => within(0, u64::MAX.into()).ok_or("must be an unsigned 64-bit integer")?,
        (_, Some(names)) => {
            let named = names.iter().position(|name| value == name).map(|place| place as i128);
            let number = named.or_else(|| within(i32::MIN.into(), i32::MAX.into()));
            number.ok_or_else(|| format!("must be one of {}", names.join(", ")))?
        }
        _ => return Ok(None),
    };
    Ok(Some(number as u64))
}

/// Appends the message `name` as JSON. `bytes` come from prost, which writes the fields in order
/// and omits defaults. `None` if they are malformed.
pub fn to_json(name: Name, mut bytes: &[u8], out: &mut String) -> Option<()> {
    let (fields, mut last) = (&SCHEMA.messages[name], None::<&Field>);
    let end_of = |last: Option<&Field>| if last.is_some_and(|it| it.is_list) { "]" } else { "" };
    out.push('{');
    while !bytes.is_empty() {
        let (number, wire_type) = decode_key(&mut bytes).ok()?;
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
