//! Reads the text files that users name. It strips byte-order marks and limits endless input.

mod escape;
mod stream;

use std::fs::File;
use std::io::{self, ErrorKind, Read};
use std::path::Path;
use std::string::FromUtf8Error;

use serde_json::error::Category;

pub use escape::{is_unprintable, printable, printable_lines};
pub use stream::{Stream, decoded, open, open_text, read_line};

/// The largest file that people write, such as a scenario or a profile, in MB.
const MAX_MB: u64 = 8;
/// The largest file that Laconic saves and reads whole, such as `run.json` or a journal, in MB.
pub const MAX_SAVED_MB: u64 = 512;

/// Why a file that should be text is not read.
pub const HAS_ZERO_BYTES: &str =
    "it has zero bytes, so it is no text, or UTF-16 without a byte-order mark";

/// The text in the file `path`, without a byte-order mark. UTF-16, which some editors call Unicode,
/// is read as well.
///
/// # Errors
/// If it cannot be read, is in another encoding, or is larger than a file that people write.
pub fn read(path: impl AsRef<Path>) -> io::Result<String> {
    let text = read_up_to(path, MAX_MB)?;
    if text.contains('\0') {
        return Err(io::Error::new(ErrorKind::InvalidData, HAS_ZERO_BYTES));
    }
    Ok(text)
}

/// Like [`read`], for a file of at most `max_mb` MB. Some devices have no end, so they get less.
pub fn read_up_to(path: impl AsRef<Path>, max_mb: u64) -> io::Result<String> {
    let mut text = Vec::new();
    decoded(&bytes_up_to(path.as_ref(), max_mb)?[..]).read_to_end(&mut text)?;
    String::from_utf8(text).map_err(|it| io::Error::new(ErrorKind::InvalidData, not_utf_8(&it)))
}

/// Like [`read`], for a file that may be binary, such as a certificate.
pub fn read_bytes(path: impl AsRef<Path>) -> io::Result<Vec<u8>> {
    bytes_up_to(path.as_ref(), MAX_MB)
}

fn bytes_up_to(path: &Path, max_mb: u64) -> io::Result<Vec<u8>> {
    let file = File::open(path)?;
    let metadata = file.metadata()?;
    let max_mb = if metadata.is_file() { max_mb } else { max_mb.min(64) };
    let most = max_mb << 20;
    let mut bytes = Vec::new();
    if metadata.len() <= most {
        file.take(most + 1).read_to_end(&mut bytes)?;
    }
    if metadata.len().max(bytes.len() as u64) > most {
        let words = format!("more than {max_mb} MB, the limit for such a file");
        return Err(io::Error::new(ErrorKind::FileTooLarge, words));
    }
    Ok(bytes)
}

/// An error with the line of the first invalid byte, and that byte's meaning in Windows-1252.
fn not_utf_8(error: &FromUtf8Error) -> String {
    let (bytes, at) = (error.as_bytes(), error.utf8_error().valid_up_to());
    let line = 1 + bytes[..at].iter().filter(|byte| **byte == b'\n').count();
    // Windows-1252 and Latin-1 agree from here on.
    let letter = char::from(bytes[at]);
    let shown = if letter >= '\u{a0}' { format!(" ({letter:?}, if so)") } else { String::new() };
    format!(
        "line {line}: a letter that is not UTF-8 but perhaps Windows-1252{shown}: save it as UTF-8"
    )
}

/// `word` as a shell reads it: in quotes, unless it is plain.
pub fn shell_word(word: &str) -> String {
    let quoted = shlex::Quoter::new().allow_nul(true).quote(word);
    quoted.expect("only a NUL can be refused").into_owned()
}

/// Describes a JSON error. Syntax errors get the prefix "not JSON".
pub fn json_reason(error: &serde_json::Error) -> String {
    match error.classify() {
        Category::Syntax | Category::Eof => format!("not JSON: {error}"),
        Category::Data | Category::Io => error.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_byte_order_mark_is_no_text_and_a_device_without_end_is_refused() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("file");
        std::fs::write(&path, "\u{feff}{}\u{feff}").unwrap();
        assert_eq!(read(&path).unwrap(), "{}\u{feff}");
        std::fs::write(&path, "").unwrap();
        assert_eq!(read(&path).unwrap(), "");
        assert_eq!(read("/dev/null").unwrap(), "");
        assert_eq!(read("/dev/zero").unwrap_err().kind(), ErrorKind::FileTooLarge);
        assert_eq!(read(directory.path()).unwrap_err().kind(), ErrorKind::IsADirectory);
    }

    #[test]
    fn utf_16_is_read_and_another_encoding_is_named_with_its_line() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let told = |bytes: &[u8]| {
            std::fs::write(&file, bytes).unwrap();
            read(&file).map_err(|error| error.to_string())
        };
        let text = "{\"é\": \"日\"}";
        for order in [u16::to_le_bytes, u16::to_be_bytes] {
            let utf_16 = Vec::from_iter(format!("\u{feff}{text}").encode_utf16().flat_map(order));
            assert_eq!(told(&utf_16).as_deref(), Ok(text));
        }
        assert_eq!(told(b"{\0}\0"), Err(HAS_ZERO_BYTES.to_owned()));
        let latin = told(b"linger_us = 1\n# f\xfcr\n").unwrap_err();
        assert!(latin.starts_with("line 2: ") && latin.contains("Windows-1252 ('ü'"), "{latin}");
        assert!(told(b"\x93a\x94").unwrap_err().starts_with("line 1: "));
    }

    #[test]
    fn a_shell_reads_a_word_as_it_was() {
        for word in ["runs/one-2.json", "my run", "it's $HOME; `x`", ""] {
            let command = format!("printf %s {}", shell_word(word));
            let output = std::process::Command::new("sh").args(["-c", &command]).output().unwrap();
            assert_eq!(String::from_utf8(output.stdout).unwrap(), word);
        }
        assert_eq!(shell_word("runs/one-2.json"), "runs/one-2.json");
    }

    #[test]
    fn a_text_that_is_no_json_is_told_from_json_of_another_form() {
        let reason = |text| json_reason(&serde_json::from_str::<Vec<u8>>(text).unwrap_err());
        assert_eq!(reason("x"), "not JSON: expected value at line 1 column 1");
        assert!(reason("[1").starts_with("not JSON: EOF"));
        assert!(reason("{}").starts_with("invalid type: map"));
    }
}
