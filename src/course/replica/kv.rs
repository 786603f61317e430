//! The key-value store, and how a put is encoded as a command of the log.

use std::borrow::Cow;
use std::hash::BuildHasher;
use std::sync::Arc;

use hashbrown::HashTable;
use hashbrown::hash_table::Entry;
use laconic_records::{Address, Text};
use rustc_hash::FxBuildHasher;
use serde::{Deserialize, Serialize};

/// A put in the log. It carries the client and the MID, so that any leader that commits it can
/// answer (rule R3). It is encoded as a JSON array of four strings. Datagrams embed these bytes as
/// they are, so a put is encoded once, however often it is sent.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Command<'a>(
    /// The client's ID: four hex digits.
    #[serde(borrow)]
    Cow<'a, str>,
    /// The request's MID.
    #[serde(borrow)]
    Cow<'a, str>,
    /// The key.
    #[serde(borrow)]
    Cow<'a, str>,
    /// The value.
    #[serde(borrow)]
    Cow<'a, str>,
);

impl<'a> Command<'a> {
    /// A put of `value` for `key`.
    pub fn put(client: Address, mid: &'a str, key: &'a str, value: &'a str) -> Command<'a> {
        Command(client.to_string().into(), mid.into(), key.into(), value.into())
    }

    /// The bytes for the log.
    pub fn encode(&self) -> Arc<[u8]> {
        // Strings always encode. If they did not, the empty text, which no put has, is skipped when
        // applied.
        serde_json::to_vec(self).unwrap_or_default().into()
    }

    /// Decodes the bytes of an entry. `None` for the empty entry of a new term, and for bytes that
    /// no replica of ours wrote.
    pub fn decode(bytes: &'a [u8]) -> Option<Command<'a>> {
        Command::plain(bytes).or_else(|| serde_json::from_slice(bytes).ok())
    }

    /// Fast path for a command without escapes. Every replica decodes every put.
    fn plain(bytes: &'a [u8]) -> Option<Command<'a>> {
        let is_escaped = |byte: u8| byte == b'\\' || byte < b' ';
        if bytes.iter().fold(false, |found, byte| found | is_escaped(*byte)) {
            return None;
        }

        // Without escapes, each string ends at the next quote.
        let mut rest = std::str::from_utf8(bytes).ok()?.strip_prefix('[')?;
        let mut string = |end: char| {
            let inside = rest.strip_prefix('"')?;
            let (text, behind) = inside.split_at(memchr::memchr(b'"', inside.as_bytes())?);
            rest = behind[1..].strip_prefix(end)?;
            Some(Cow::Borrowed(text))
        };
        let command = Command(string(',')?, string(',')?, string(',')?, string(']')?);
        rest.is_empty().then_some(command)
    }

    /// The ID of the client that sent the put.
    pub fn client(&self) -> Option<Address> {
        self.0.parse().ok()
    }

    /// The request's MID.
    pub fn mid(&self) -> &str {
        &self.1
    }

    /// The key.
    pub fn key(&self) -> &str {
        &self.2
    }

    /// The key's new value.
    pub fn value(&self) -> &str {
        &self.3
    }
}

/// The latest put of a key. Key and value point into the log's command, so they are not copied.
#[derive(Clone, Debug)]
struct Put {
    command: Arc<[u8]>,
    key_bytes: u32,
    value_bytes: u32,
    /// Key and value, if they are escaped in the command.
    unescaped: Option<Box<(Text, Text)>>,
}

/// The lengths of the punctuation between key and value, and after the value.
const BETWEEN: usize = 3;
const END: usize = 2;

impl Put {
    /// The put that `bytes` encode.
    fn of(command: &Command<'_>, bytes: &Arc<[u8]>) -> Put {
        let (key, value) = (command.key(), command.value());
        let (key_bytes, value_bytes) = (key.len() as u32, value.len() as u32);
        let mut put = Put { command: bytes.clone(), key_bytes, value_bytes, unescaped: None };

        // Escapes make the command's bytes differ from the texts, which then need a copy.
        if put.texts() != Some((key.as_bytes(), value.as_bytes())) {
            put.unescaped = Some(Box::new((key.into(), value.into())));
        }
        put
    }

    /// Key and value as slices of the command; `None` if it is too short.
    fn texts(&self) -> Option<(&[u8], &[u8])> {
        // The command ends with `KEY","VALUE"]`, so the places count from its end.
        let value_end = self.command.len().checked_sub(END)?;
        let value_start = value_end.checked_sub(self.value_bytes as usize)?;
        let key_end = value_start.checked_sub(BETWEEN)?;
        let key_start = key_end.checked_sub(self.key_bytes as usize)?;

        Some((&self.command[key_start..key_end], &self.command[value_start..value_end]))
    }

    fn key(&self) -> &[u8] {
        match &self.unescaped {
            Some(texts) => texts.0.as_bytes(),
            None => self.texts().unwrap_or_default().0,
        }
    }

    fn value(&self) -> Text {
        match &self.unescaped {
            Some(texts) => texts.1.clone(),
            // These bytes were compared with a string, so they are valid UTF-8.
            None => str::from_utf8(self.texts().unwrap_or_default().1).unwrap_or_default().into(),
        }
    }
}

/// The hash of a key.
fn hash(key: &[u8]) -> u64 {
    FxBuildHasher.hash_one(key)
}

/// The store: the result of all committed puts.
#[derive(Clone, Debug, Default)]
pub struct Store {
    /// The latest put of each key.
    puts: HashTable<Put>,
}

impl Store {
    /// Reserves memory for `keys` keys.
    pub fn make_room(&mut self, keys: usize) {
        self.puts.reserve(keys, |put| hash(put.key()));
    }

    fn find(&self, key: &str) -> Option<&Put> {
        self.puts.find(hash(key.as_bytes()), |put| put.key() == key.as_bytes())
    }

    /// The value of `key`; empty if it was never put (interface §2).
    pub fn get(&self, key: &str) -> Text {
        self.find(key).map(Put::value).unwrap_or_default()
    }

    /// Whether `bytes` hold the latest put of their key. They must be the same allocation that was
    /// applied.
    pub fn needs(&self, bytes: &Arc<[u8]>) -> bool {
        let put = Command::decode(bytes).and_then(|command| self.find(command.key()));
        put.is_some_and(|put| Arc::ptr_eq(&put.command, bytes))
    }

    /// Applies a committed put, which `bytes` encode.
    pub fn apply(&mut self, command: &Command<'_>, bytes: &Arc<[u8]>) {
        let key = command.key().as_bytes();
        let is_same = |put: &Put| put.key() == key;
        match self.puts.entry(hash(key), is_same, |put| hash(put.key())) {
            Entry::Occupied(mut place) => *place.get_mut() = Put::of(command, bytes),
            Entry::Vacant(place) => drop(place.insert(Put::of(command, bytes))),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_command_survives_its_encoding_whatever_the_text() {
        for text in ["", "plain", "quote\" and \\", "tab\t\u{1}", "\u{1F600} e\u{301}"] {
            let command = Command::put(Address(0x0AF1), text, text, text);
            let bytes = command.encode();
            assert_eq!(Command::decode(&bytes), Some(command));
        }
        for bytes in ["", "[1,2]", "[]", "[\"a\",\"b\",\"c\"]", "[\"a\",\"b\",\"c\",\"d\",\"e\"]"] {
            assert_eq!(Command::decode(bytes.as_bytes()), None, "{bytes}");
        }
    }

    /// The fast path must agree with the JSON parser, also on invalid input.
    #[test]
    fn a_plain_command_is_decoded_as_any_other() {
        let parts = ["", "a", ",", "\"", "\",\"", "[\"", "\"]", "\\", " ", "\u{7f}", "\u{1}", "é"];
        let mut plain = 0;
        for (one, other) in parts.iter().flat_map(|one| parts.map(|other| (*one, other))) {
            for text in [
                format!("[\"{one}\",\"b\",\"{other}\",\"d\"]"),
                format!("{one}[\"a\",\"b\",\"c\"{other},\"d\"]"),
                format!("[\"a\",{one}\"b\",\"c\",\"d\"]{other}"),
            ] {
                let by_json: Option<Command<'_>> = serde_json::from_str(&text).ok();
                assert_eq!(Command::decode(text.as_bytes()), by_json, "{text}");
                plain += usize::from(Command::plain(text.as_bytes()).is_some());
            }
        }
        assert!(plain > 20, "{plain}");
    }

    #[test]
    fn a_key_never_put_reads_as_the_empty_text_and_the_last_put_wins() {
        let mut store = Store::default();
        for key in ["k", "", "quote\"", "\",\"", "é"] {
            assert_eq!(&*store.get(key), "");
            let mut before: Option<Arc<[u8]>> = None;
            for value in ["one", "tab\t and \\", "", "two"] {
                let command = Command::put(Address(1), "m", key, value);
                let bytes = command.encode();
                store.apply(&command, &bytes);
                assert_eq!(&*store.get(key), value);
                assert!(store.needs(&bytes) && !before.is_some_and(|before| store.needs(&before)));
                before = Some(bytes);
            }
        }
    }
}
