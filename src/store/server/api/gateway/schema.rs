//! Reads `schema.txt`. The API's Rust types cannot serve here: messages with the same encoding
//! share a type, but not their names in JSON.

use std::collections::HashMap;
use std::sync::LazyLock;

pub static SCHEMA: LazyLock<Schema> = LazyLock::new(|| Schema::parse(include_str!("schema.txt")));

pub type Name = &'static str;

pub struct Method {
    /// The method's path in gRPC.
    pub path: String,
    pub request: Name,
    pub response: Name,
    pub takes_stream: bool,
    pub returns_stream: bool,
}

pub struct Field {
    pub name: Name,
    /// The other spelling, such as `rangeEnd`.
    pub camel_name: String,
    pub number: u32,
    /// A scalar type of protobuf, an enum or a message.
    pub kind: Name,
    pub is_list: bool,
    /// Whether the field belongs to a `oneof`, and so excludes the other such fields of its
    /// message.
    pub is_oneof: bool,
}

#[derive(Default)]
pub struct Schema {
    /// The methods, by their path after `/v3`.
    pub methods: HashMap<Name, Method>,
    pub messages: HashMap<Name, Vec<Field>>,
    pub enums: HashMap<Name, Vec<Name>>,
}

fn camel_case(name: &str) -> String {
    let mut words = name.split('_');
    let first = words.next().unwrap_or_default().to_owned();
    words.fold(first, |name, word| name + &word[..1].to_uppercase() + &word[1..])
}

fn add_fields(fields: &mut Vec<Field>, words: &[Name]) {
    for (name, kind) in words.iter().filter_map(|word| word.split_once(':')) {
        let (name, given) = name.split_once('=').unwrap_or((name, ""));
        fields.push(Field {
            name,
            camel_name: camel_case(name),
            number: given.parse().unwrap_or(fields.last().map_or(1, |last| last.number + 1)),
            kind: kind.trim_start_matches(['*', '?']),
            is_list: kind.starts_with('*'),
            is_oneof: kind.starts_with('?'),
        });
    }
}

impl Schema {
    fn parse(text: &'static str) -> Schema {
        let mut schema = Schema::default();
        let mut message = "";
        for line in text.lines().filter(|line| !line.starts_with('#')) {
            match Vec::from_iter(line.split_whitespace())[..] {
                [] => {}
                [path, method, request, response] if path.starts_with('/') => {
                    let package = if method.contains('.') { "" } else { "etcdserverpb." };
                    let method = Method {
                        path: format!("/{package}{method}"),
                        request: request.trim_start_matches('*'),
                        response: response.trim_start_matches('*'),
                        takes_stream: request.starts_with('*'),
                        returns_stream: response.starts_with('*'),
                    };
                    schema.methods.insert(path, method);
                }
                [name, "=", ref values @ ..] => {
                    schema.enums.insert(name, values.to_vec());
                }
                ref words => {
                    // An indented line continues the message above.
                    if !line.starts_with(' ') {
                        message = words[0];
                    }
                    add_fields(schema.messages.entry(message).or_default(), words);
                }
            }
        }
        schema
    }
}
