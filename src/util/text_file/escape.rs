//! Escapes the characters that a terminal or a browser would obey instead of showing them.
//!
//! File names, logs, keys and members' answers may contain anything. Such text could hide,
//! recolour, overwrite or reorder a report. So whatever writes for people calls this module last.

use std::borrow::Cow;

/// Whether `letter` is a control character (C0, DEL or C1), a separator of lines, or changes the
/// direction of the text around it.
pub fn is_unprintable(letter: char) -> bool {
    let is_separator = matches!(letter, '\u{2028}' | '\u{2029}');
    let is_direction_mark = matches!(letter, '\u{61c}' | '\u{200e}' | '\u{200f}');
    let is_direction_override = matches!(letter, '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}');
    letter.is_control() || is_separator || is_direction_mark || is_direction_override
}

/// `text` as one line, with escapes such as `\n`, `\u{1b}` and `\u202e`.
pub fn printable(text: &str) -> String {
    escape(text, is_unprintable).into_owned()
}

/// Like [`printable`], but keeps line feeds and tabs. JSON stays valid, and keeps its value.
pub fn printable_lines(text: &str) -> Cow<'_, str> {
    escape(text, |letter| is_unprintable(letter) && !matches!(letter, '\n' | '\t'))
}

fn escape(text: &str, is_escaped: impl Fn(char) -> bool) -> Cow<'_, str> {
    if !text.contains(&is_escaped) {
        return text.into();
    }
    let mut escaped = String::with_capacity(text.len());
    for letter in text.chars() {
        match letter {
            _ if !is_escaped(letter) => escaped.push(letter),
            ..' ' => escaped.extend(letter.escape_default()),
            // JSON may contain these characters unescaped, so they get the escape that JSON knows.
            _ => escaped += &format!("\\u{:04x}", u32::from(letter)),
        }
    }
    escaped.into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_a_terminal_would_obey_is_escaped() {
        let text = "a\u{1b}[31m\r\n\t\u{7f}\u{9b}\u{202e}\u{2066}";
        assert_eq!(printable(text), r"a\u{1b}[31m\r\n\t\u007f\u009b\u202e\u2066");
        assert_eq!(printable_lines("a\r\n\tb"), "a\\r\n\tb");
        let words = "näher \"a\" \\ µs → 日本 עברית 👩\u{200d}💻";
        assert_eq!(printable(words), words);
    }

    #[test]
    fn json_keeps_its_value() {
        let letters = ('\0'..='\u{2100}').flat_map(|letter| ['\\', letter]);
        let value = serde_json::json!({ "key\u{9b}": String::from_iter(letters) });
        let json = format!("{value:#}");
        let escaped = printable_lines(&json);
        assert!(!escaped.replace('\n', "").contains(is_unprintable));
        assert_eq!(serde_json::from_str::<serde_json::Value>(&escaped).unwrap(), value);
    }
}
