//! Reads the lines of a saved run's files. A wrong file without line breaks must not fill memory.

use std::io::{self, BufRead, ErrorKind, Read};

/// The longest line, in MB. A line holds at most one datagram, whose bytes may all be escaped.
const MAX_LINE_MB: u64 = 1;

/// The lines of `input`, each with its line break if it has one.
pub(super) fn lines(mut input: impl BufRead) -> impl Iterator<Item = io::Result<String>> {
    (1..).map_while(move |number| {
        let mut line = String::new();
        match input.by_ref().take(MAX_LINE_MB << 20).read_line(&mut line) {
            Ok(0) => None,
            Ok(length) if length as u64 == MAX_LINE_MB << 20 => {
                let words = format!("line {number} has more than {MAX_LINE_MB} MB");
                Some(Err(io::Error::new(ErrorKind::InvalidData, words)))
            }
            read => Some(read.map(|_| line)),
        }
    })
}

#[test]
fn a_line_without_end_is_refused() {
    let mut lines = lines(io::BufReader::new(b"one\n".chain(io::repeat(0))));
    assert_eq!(lines.next().unwrap().unwrap(), "one\n");
    assert_eq!(lines.next().unwrap().unwrap_err().to_string(), "line 2 has more than 1 MB");
}
