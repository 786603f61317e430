//! Strips what loggers and collectors add around a text: quotes, escapes, fields and colours. These
//! layers are often nested.

use std::borrow::Cow;

/// More layers than logs have.
const MAX_LAYERS: usize = 6;

/// A line without its layers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Unwrapped<'a> {
    /// The text itself.
    pub text: Cow<'a, str>,
    /// The surrounding text, from the outside in.
    pub around: Vec<String>,
}

/// Takes off all that is around the text in which `find` finds a place.
pub fn unwrap(line: &str, find: impl Fn(&str) -> Option<usize>) -> Option<Unwrapped<'_>> {
    let mut text = plain(line);
    let mut around = Vec::new();
    for _ in 0..MAX_LAYERS {
        let place = find(&text)?;
        let Some(quote) = open_quote(&text[..place]) else {
            break;
        };
        let (content, rest) = unquote(&text[quote + 1..]);
        around.push(format!("{} {rest}", &text[..quote]));
        text = Cow::Owned(content);
    }
    Some(Unwrapped { text, around })
}

/// `line` without colours, and with arrows and spaces that are written as such.
fn plain(line: &str) -> Cow<'_, str> {
    let has = |text: &str| memchr::memmem::find(line.as_bytes(), text.as_bytes()).is_some();
    let mut plain = Cow::Borrowed(line);
    if has("\u{1b}[") {
        plain = Cow::Owned(anstream::adapter::strip_str(line).to_string());
    }
    for escaped in ["u003e", "u003E", "x3e", "x3E"] {
        if has(escaped) && plain.contains(&format!("\\{escaped}")) {
            plain = Cow::Owned(arrows(&plain, escaped));
        }
    }
    if has("\u{a0}") {
        plain = Cow::Owned(plain.replace('\u{a0}', " "));
    }
    if has("-&gt;") {
        plain = Cow::Owned(plain.replace("-&gt;", "->"));
    }
    plain
}

/// `text` with `>` where that is written as `escaped` after one or more backslashes.
fn arrows(text: &str, escaped: &str) -> String {
    let mut pieces = text.split(escaped);
    let mut plain = pieces.next().unwrap_or_default().to_owned();
    for piece in pieces {
        let length = plain.trim_end_matches('\\').len();
        if length < plain.len() {
            plain.truncate(length);
            plain.push('>');
        } else {
            plain += escaped;
        }
        plain += piece;
    }
    plain
}

/// Where the quotes begin within which `text` ends.
fn open_quote(text: &str) -> Option<usize> {
    let (mut open, mut is_escaped) = (None, false);
    for (place, byte) in text.bytes().enumerate() {
        match byte {
            _ if is_escaped => is_escaped = false,
            b'\\' if open.is_some() => is_escaped = true,
            b'"' => open = if open.is_some() { None } else { Some(place) },
            _ => {}
        }
    }
    open
}

/// Whether the first quote in `text` that is not escaped is doubled.
fn has_doubled_quotes(text: &str) -> bool {
    let is_plain = |place: &usize| !text[..*place].ends_with('\\');
    let first = memchr::memchr_iter(b'"', text.as_bytes()).find(is_plain);
    first.is_some_and(|place| text[place + 1..].starts_with('"'))
}

/// What is between the beginning of `text` and the quote that ends it, without escapes; and what
/// comes after that. In tables quotes are doubled instead.
fn unquote(text: &str) -> (String, &str) {
    let mut content = String::with_capacity(text.len());
    let is_table = has_doubled_quotes(text);
    let mut letters = text.char_indices().peekable();
    while let Some((place, letter)) = letters.next() {
        match letter {
            '"' => {
                if letters.next_if(|(_, next)| *next == '"').is_none() {
                    return (content, &text[place + 1..]);
                }
                content.push('"');
            }
            '\\' if !is_table => {
                let escaped = letters.next().map_or('\\', |(_, escaped)| escaped);
                match escaped {
                    'n' => content.push('\n'),
                    't' => content.push('\t'),
                    'r' => content.push('\r'),
                    'u' | 'x' => {
                        let digits = if escaped == 'u' { 4 } else { 2 };
                        let begin = place + 2;
                        let code = text.get(begin..begin + digits);
                        let code = code.and_then(|code| u32::from_str_radix(code, 16).ok());
                        if code.is_some() {
                            letters.nth(digits - 1);
                        }
                        // A lone surrogate can occur only in an entry's data.
                        content.push(code.and_then(char::from_u32).unwrap_or('\u{fffd}'));
                    }
                    other => content.push(other),
                }
            }
            other => content.push(other),
        }
    }
    (content, "")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quotes_and_escapes_are_taken_off_layer_by_layer() {
        let text = "1->2 MsgApp Entries:[2/2 EntryNormal \"put \\\"k\\\"\"]";
        let zap = format!("{{\"ts\":1,\"msg\":{},\"id\":7}}", serde_json::json!(text));
        let docker = serde_json::json!({ "log": zap.clone() + "\n", "time": "T" }).to_string();
        let html = docker.replace('>', "\\u003e");
        let logfmt = format!("ts=1 empty=\"\" msg={text:?} id=7");
        let table = format!("1,\"\",\"{}\",7", text.replace('"', "\"\""));
        let colours = format!("\u{1b}[36mDEBUG\u{1b}[0m {text}");
        for line in [text.to_owned(), zap, docker, html, logfmt, table, colours] {
            let found = unwrap(&line, |line| line.find("->")).unwrap();
            assert!(found.text.trim_start_matches("DEBUG ").trim_end() == text, "{found:?}");
            let around = found.around.concat();
            let has_both = around.contains('1') && around.contains('7');
            assert!(found.around.is_empty() || has_both, "{line}");
        }
        assert_eq!(unwrap("a \"b", |line| line.find("->")), None);
        for odd in ["\"->", "\"\\", "\"->\\u12", "\"->\\", "é\"é->\\uzzzzé", "\u{1b}[", "\\u003e->"]
        {
            let _ = unwrap(odd, |line| line.find("->"));
        }
    }
}
