//! Turns a request in JSON into protobuf's encoding, while it parses the text. It builds no tree,
//! and skips unknown fields, so a request takes a small multiple of its size (rule R70).

use std::collections::VecDeque;
use std::fmt;

use laconic_mvcc::api::MAX_TXN_DEPTH;
use prost::encoding::{WireType, encode_key, encode_varint};
use serde::de::{
    Deserialize, DeserializeSeed, Deserializer, Error, IgnoredAny, MapAccess, SeqAccess, Visitor,
};
use serde_json::value::RawValue;
use serde_json::{Number, Value};

use super::mapping::{encode_scalar, exact_integer};
use super::schema::{Field, Name, SCHEMA};

/// Encodes `json` as the message `name`. The error names the field that is wrong.
pub fn to_protobuf(name: Name, json: &[u8]) -> Result<Vec<u8>, String> {
    let mut parser = serde_json::Deserializer::from_slice(json);
    // `MAX_DEPTH` bounds the recursion instead. The parser skips values without recursion.
    parser.disable_recursion_limit();

    let parsed =
        Reader { expected: ExpectedValue::Request(name), depth: 0 }.deserialize(&mut parser);
    let encoded = parsed.and_then(|encoded| parser.end().map(|()| encoded));
    encoded.map_err(|error| error.to_string())?.ok_or(NOT_AN_OBJECT)?.map(Vec::from)
}

const NOT_AN_OBJECT: &str = "must be an object";

/// A message inside more than this many others is read as empty. Each level of a transaction is two
/// messages, and the store refuses a deeper transaction whatever it holds.
const MAX_DEPTH: usize = 2 * MAX_TXN_DEPTH;

/// A buffer that can grow at both ends. Each enclosing message adds bytes at both ends, which must
/// not copy the bytes between them.
type Buffer = VecDeque<u8>;

/// A value's encoding, or what is wrong with it. `None` stands for `null`.
type Encoded = Option<Result<Buffer, String>>;

/// The kind of value that the schema expects at the parser's position.
#[derive(Clone, Copy)]
enum ExpectedValue {
    /// A whole message with this name.
    Request(Name),
    /// One value of this field.
    Item(&'static Field),
    /// All values of this field.
    List(&'static Field),
}

impl ExpectedValue {
    /// Encodes a value that has no parts, or one whose parts are not wanted here.
    fn scalar(self, value: &Value) -> Encoded {
        Some(match self {
            ExpectedValue::Item(field) if !SCHEMA.messages.contains_key(field.kind) => {
                encode_scalar(field, value).map(Buffer::from)
            }
            ExpectedValue::Request(_) | ExpectedValue::Item(_) => Err(NOT_AN_OBJECT.into()),
            ExpectedValue::List(_) => Err("must be a list".into()),
        })
    }

    fn is_integer(self) -> bool {
        let ExpectedValue::Item(field) = self else { return false };
        matches!(field.kind, "int64" | "uint64") || SCHEMA.enums.contains_key(field.kind)
    }

    /// The fields, if a message is expected.
    fn fields(self) -> Option<&'static [Field]> {
        let name = match self {
            ExpectedValue::Request(name) => name,
            ExpectedValue::Item(field) => field.kind,
            ExpectedValue::List(_) => return None,
        };
        SCHEMA.messages.get(name).map(Vec::as_slice)
    }
}

/// Reads the value at the parser's position.
#[derive(Clone, Copy)]
struct Reader {
    expected: ExpectedValue,
    /// How many messages enclose the value.
    depth: usize,
}

impl<'de> DeserializeSeed<'de> for Reader {
    type Value = Encoded;

    fn deserialize<D: Deserializer<'de>>(self, parser: D) -> Result<Encoded, D::Error> {
        if !self.expected.is_integer() {
            return parser.deserialize_any(self);
        }

        // The parser would round a number with a fraction or an exponent, so this takes its text.
        let raw = <&RawValue>::deserialize(parser)?;
        match exact_integer(raw.get()).and_then(Number::from_i128) {
            Some(number) => Ok(self.expected.scalar(&number.into())),
            None => raw.deserialize_any(self).map_err(D::Error::custom),
        }
    }
}

impl<'de> Visitor<'de> for Reader {
    type Value = Encoded;

    fn expecting(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str("any value")
    }

    fn visit_unit<E>(self) -> Result<Encoded, E> {
        Ok(None)
    }

    fn visit_bool<E>(self, value: bool) -> Result<Encoded, E> {
        Ok(self.expected.scalar(&value.into()))
    }

    fn visit_i64<E>(self, value: i64) -> Result<Encoded, E> {
        Ok(self.expected.scalar(&value.into()))
    }

    fn visit_u64<E>(self, value: u64) -> Result<Encoded, E> {
        Ok(self.expected.scalar(&value.into()))
    }

    fn visit_f64<E>(self, value: f64) -> Result<Encoded, E> {
        Ok(self.expected.scalar(&value.into()))
    }

    fn visit_str<E>(self, value: &str) -> Result<Encoded, E> {
        Ok(self.expected.scalar(&value.into()))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<Encoded, A::Error> {
        let ExpectedValue::List(field) = self.expected else {
            IgnoredAny.visit_seq(items)?;
            return Ok(self.expected.scalar(&Value::Null));
        };

        let item = Reader { expected: ExpectedValue::Item(field), ..self };
        let mut out = Buffer::new();
        while let Some(encoded) = items.next_element_seed(item)? {
            match encoded.or_else(|| item.expected.scalar(&Value::Null)) {
                Some(Ok(bytes)) => append(&mut out, bytes),
                wrong => {
                    IgnoredAny.visit_seq(items)?;
                    return Ok(wrong);
                }
            }
        }
        Ok(Some(Ok(out)))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut entries: A) -> Result<Encoded, A::Error> {
        let Some(fields) = self.expected.fields() else {
            IgnoredAny.visit_map(entries)?;
            return Ok(self.expected.scalar(&Value::Null));
        };
        let fields = if self.depth <= MAX_DEPTH { fields } else { &[] };

        // If a field is given twice, the later value counts.
        let mut values = vec![None; fields.len()];
        while let Some(key) = entries.next_key::<String>()? {
            let place = fields.iter().position(|it| it.name == key || it.camel_name == key);
            let Some(place) = place else {
                entries.next_value::<IgnoredAny>()?;
                continue;
            };
            let field = &fields[place];
            let expected =
                if field.is_list { ExpectedValue::List(field) } else { ExpectedValue::Item(field) };
            values[place] = entries.next_value_seed(Reader { expected, depth: self.depth + 1 })?;
        }

        let message = join(fields, values);
        let ExpectedValue::Item(field) = self.expected else { return Ok(Some(message)) };
        Ok(Some(message.map(|message| embed(field, message))))
    }
}

/// Encodes `message` as a value of `field`.
fn embed(field: &Field, message: Buffer) -> Buffer {
    let mut head = Vec::new();
    encode_key(field.number, WireType::LengthDelimited, &mut head);
    encode_varint(message.len() as u64, &mut head);

    let mut out = Buffer::from(head);
    append(&mut out, message);
    out
}

/// Appends `bytes` to `out`, and copies only the shorter of the two.
fn append(out: &mut Buffer, mut bytes: Buffer) {
    let length = out.len();
    if length >= bytes.len() {
        out.append(&mut bytes);
    } else {
        bytes.append(out);
        bytes.rotate_right(length);
        *out = bytes;
    }
}

/// The message whose `fields` have these `values`.
fn join(fields: &[Field], values: Vec<Encoded>) -> Result<Buffer, String> {
    let mut out = Buffer::new();
    let mut chosen = None;
    for (field, value) in fields.iter().zip(values) {
        let Some(value) = value else { continue };
        if field.is_oneof {
            if let Some(other) = chosen {
                return Err(format!("{}: cannot be set beside {other}", field.name));
            }
            chosen = Some(field.name);
        }
        append(&mut out, value.map_err(|cause| format!("{}: {cause}", field.name))?);
    }
    Ok(out)
}
