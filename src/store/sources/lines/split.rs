//! Cuts a text into lines. An element of a JSON array is a line, and so is an indented object.

use std::fmt;
use std::io::{self, BufRead};

use laconic_util::text_file::read_line;
use serde::Deserializer;
use serde::de::{SeqAccess, Visitor};
use serde_json::value::RawValue;

use super::folding::LineFragments;

const MAX_LINE_BYTES: usize = 1 << 20;

/// Passes on the elements of a JSON array one by one, so that only one is in memory.
struct ArrayElementVisitor<'a>(&'a mut dyn FnMut(&str));

impl<'de> Visitor<'de> for ArrayElementVisitor<'_> {
    type Value = ();

    fn expecting(&self, out: &mut fmt::Formatter) -> fmt::Result {
        out.write_str("an array")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut array: A) -> Result<(), A::Error> {
        while let Some(element) = array.next_element::<Box<RawValue>>()? {
            let joined = |_| element.get().lines().map(str::trim).collect();
            self.0(&serde_json::from_str::<String>(element.get()).unwrap_or_else(joined));
        }
        Ok(())
    }
}

fn for_each_unfolded_line(
    mut text: &mut dyn BufRead,
    visit: &mut impl FnMut(&str),
) -> io::Result<()> {
    let (mut bytes, mut pieces) = (Vec::new(), LineFragments::default());
    loop {
        let has_line = read_line(&mut text, &mut bytes, MAX_LINE_BYTES);
        if !matches!(has_line, Ok(true)) {
            pieces.flush(visit);
            let broken = |error| io::Error::other(format!("it breaks off: {error}"));
            return has_line.map(drop).map_err(broken);
        }

        // The strict UTF-8 check is tried first, because it is several times as fast as the lossy
        // conversion.
        let line =
            str::from_utf8(&bytes).map_or_else(|_| String::from_utf8_lossy(&bytes), Into::into);
        pieces.add(&line, visit);
        bytes.clear();
    }
}

/// `line` without the keys that a terminal has echoed before it, such as `^C` or `^[[A`.
fn without_echo(mut line: &str) -> &str {
    loop {
        let length = match line.as_bytes() {
            [b'^', b'[', b'[', b'A'..=b'Z', ..] => 4,
            [b'^', b'@'..=b'_', ..] => 2,
            _ => return line,
        };
        line = &line[length..];
    }
}

/// Calls `visit` for each line of `text` that is not empty.
pub fn each_line(mut text: &mut dyn BufRead, visit: &mut dyn FnMut(&str)) -> io::Result<()> {
    let mut marks = text.fill_buf()?.iter().filter(|byte| !byte.is_ascii_whitespace());
    if let (Some(b'['), Some(b'{' | b'"')) = (marks.next(), marks.next()) {
        serde_json::Deserializer::from_reader(&mut text)
            .deserialize_seq(ArrayElementVisitor(visit))?;
    }

    let mut object = String::new();
    for_each_unfolded_line(text, &mut |line| {
        // A paste can have the marks of Markdown.
        let line = line.trim_start_matches(['\0', '\u{feff}', '*', '>', '`']).trim();
        let line = without_echo(line);

        // Join the lines of an object that jq has printed with one field per line.
        if object.is_empty() && line.starts_with("\"level\": ") {
            object.extend(["{", line]);
        } else if !object.is_empty() {
            object += line;
            if line.starts_with('}') || object.len() > MAX_LINE_BYTES {
                visit(&std::mem::take(&mut object));
            }
        } else if !line.is_empty() {
            visit(line);
        }
    })
}
