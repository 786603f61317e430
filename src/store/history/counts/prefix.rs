//! Finds the prefixes of a key, and turns names into text.

const MAX_DEPTH: usize = 4;
/// Longer names are cut, so that the tables have a fixed size.
pub const MAX_NAME_BYTES: usize = 96;

const fn is_separator(byte: u8) -> bool {
    matches!(byte, b'/' | b':')
}

/// The prefixes of `key`, shortest first. They end with `/` or `:`. A key without these separators
/// has one prefix, which reaches up to its first digit or punctuation, so that `job-17` and
/// `job-18` share a row.
pub fn prefixes(key: &[u8]) -> impl Iterator<Item = &[u8]> {
    let key = &key[..key.len().min(MAX_NAME_BYTES)];
    let ends = (1..key.len()).filter(|place| is_separator(key[*place]));
    let mut ends = ends.map(|place| place + 1).take(MAX_DEPTH).peekable();
    let stem = if ends.peek().is_none() { stem_length(key) } else { None };
    ends.chain(stem).map(|end| &key[..end])
}

/// The longest prefix under which `key` counts; empty if it has none.
pub fn longest_prefix(key: &[u8]) -> &[u8] {
    prefixes(key).last().unwrap_or_default()
}

/// The length of the longest prefix that `one` and `other` share.
pub fn common_prefix(one: &[u8], other: &[u8]) -> usize {
    let equal = one.iter().zip(other).take_while(|(left, right)| left == right).count();
    if one == other {
        return equal;
    }
    one[..equal].iter().rposition(|byte| is_separator(*byte)).map_or(0, |place| place + 1)
}

/// The length of `key` before its first digit, or up to and including its first punctuation.
fn stem_length(key: &[u8]) -> Option<usize> {
    let length = match key.iter().position(|byte| matches!(byte, b'0'..=b'9' | b'-' | b'_' | b'.'))
    {
        Some(place) if key[place].is_ascii_digit() => place,
        Some(place) => place + 1,
        None => key.len(),
    };
    (length > 0).then_some(length)
}

/// Whether the row of `parent` also counts the keys of `child`.
pub fn contains(parent: &str, child: &str) -> bool {
    child.len() > parent.len() && child.starts_with(parent) && parent.ends_with(['/', ':'])
}

/// The start of `name` as text that no terminal interprets.
pub fn printable(name: &[u8]) -> String {
    printable_in_full(&name[..name.len().min(MAX_NAME_BYTES)])
}

/// All of `name` as text that no terminal interprets. Different names stay different.
pub fn printable_in_full(name: &[u8]) -> String {
    let is_plain = |byte: &u8| byte.is_ascii_graphic() && *byte != b'\\';
    if name.iter().all(is_plain) {
        return String::from_utf8_lossy(name).into_owned();
    }
    let mut text = String::with_capacity(name.len());
    for chunk in name.utf8_chunks() {
        for letter in chunk.valid().chars() {
            if letter.is_ascii_graphic() && letter != '\\' {
                text.push(letter);
            } else {
                text.extend(letter.escape_debug());
            }
        }
        text.extend(chunk.invalid().escape_ascii().map(char::from));
    }
    text
}

/// The bytes that [`printable_in_full`] has turned into `text`.
pub fn bytes_of(mut text: &str) -> Vec<u8> {
    let mut bytes = Vec::new();
    while let Some((plain, escaped)) = text.split_once('\\') {
        bytes.extend(plain.as_bytes());
        let (meant, rest) = unescape(escaped).unwrap_or((vec![b'\\'], escaped));
        bytes.extend(meant);
        text = rest;
    }
    bytes.extend(text.as_bytes());
    bytes
}

/// Decodes the escape sequence at the start of `text`, which follows a backslash. Returns its bytes
/// and the rest of the text.
fn unescape(text: &str) -> Option<(Vec<u8>, &str)> {
    let (first, rest) = text.split_at_checked(1)?;
    let byte = match first {
        "u" => {
            let (digits, rest) = rest.strip_prefix('{')?.split_once('}')?;
            let letter = char::from_u32(u32::from_str_radix(digits, 16).ok()?)?;
            return Some((letter.to_string().into_bytes(), rest));
        }
        "x" => {
            let (digits, rest) = rest.split_at_checked(2)?;
            return Some((vec![u8::from_str_radix(digits, 16).ok()?], rest));
        }
        "0" => 0,
        "n" => b'\n',
        "r" => b'\r',
        "t" => b'\t',
        "\\" => b'\\',
        _ => return None,
    };
    Some((vec![byte], rest))
}

#[test]
fn a_printable_name_gives_its_bytes_back() {
    for name in [&b"/a b/'c\""[..], b"\\n\n\t\r\0\x1b\xff\xc3", "größe\u{202e}".as_bytes()] {
        assert_eq!(bytes_of(&printable_in_full(name)), name);
    }
}
