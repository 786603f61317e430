//! Streaming input for files of any length, such as captures and logs.

use std::fs::File;
use std::io::{self, BufRead, BufReader, Cursor, Read};
use std::ops::Range;
use std::path::Path;

use flate2::bufread::MultiGzDecoder;

/// A file that is being read.
pub type Stream = Box<dyn BufRead + Send>;

const ROOM: usize = 1 << 18;
/// Where a tar has its mark.
const TAR_MARK: Range<usize> = 257..262;

/// Whether a file with this `start` is a tar.
pub fn is_tar(start: &[u8]) -> bool {
    start.get(TAR_MARK) == Some(b"ustar")
}

/// Returns up to `count` leading bytes of `input`, and the whole stream.
fn peek(mut input: Stream, count: usize) -> io::Result<(Vec<u8>, Stream)> {
    let mut first = Vec::with_capacity(count);
    input.by_ref().take(count as u64).read_to_end(&mut first)?;
    let all = BufReader::with_capacity(ROOM, Cursor::new(first.clone()).chain(input));
    Ok((first, Box::new(all)))
}

/// Opens the file `path`, or standard input for `-`. Gzip is decompressed.
///
/// # Errors
/// If it cannot be read.
pub fn open(path: &Path) -> io::Result<Stream> {
    let input: Stream = if path == Path::new("-") {
        Box::new(BufReader::new(io::stdin()))
    } else {
        Box::new(BufReader::new(File::open(path)?))
    };
    let (first, all) = peek(input, 3)?;
    let is_packed = first.starts_with(&[0x1f, 0x8b]);
    let unpack = |all| Box::new(BufReader::with_capacity(ROOM, MultiGzDecoder::new(all)));
    Ok(if is_packed { unpack(all) } else { all })
}

/// Like [`open`], but also converts UTF-16 to UTF-8 and strips a byte-order mark.
///
/// # Errors
/// If it cannot be read.
pub fn open_text(path: &Path) -> io::Result<Stream> {
    let (first, mut all) = peek(open(path)?, 3)?;
    let unit = match first[..] {
        [0xef, 0xbb, 0xbf] => {
            all.read_exact(&mut [0; 3])?;
            return Ok(all);
        }
        [0xff, 0xfe, ..] | [1..=255, 0, ..] => u16::from_le_bytes,
        [0xfe, 0xff, ..] | [0, 1..=255, ..] => u16::from_be_bytes,
        _ => return Ok(all),
    };

    // A tar whose first name has one character begins like UTF-16.
    let (start, all) = peek(all, TAR_MARK.end)?;
    if is_tar(&start) {
        return Ok(all);
    }
    let text = Utf16 { input: all, unit, high: None, text: Cursor::default(), has_begun: false };
    Ok(Box::new(BufReader::with_capacity(ROOM, text)))
}

/// Appends the next line of `input` to `line`, without its terminator and up to `most` bytes. LF
/// and CR each end a line, so CRLF yields an extra empty line. Returns false at the end of the
/// input.
///
/// # Errors
/// If it cannot be read.
pub fn read_line(input: &mut impl BufRead, line: &mut Vec<u8>, most: usize) -> io::Result<bool> {
    let mut is_any = false;
    loop {
        let room = match input.fill_buf() {
            Ok(room) => room,
            Err(error) if error.kind() == io::ErrorKind::Interrupted => continue,
            Err(error) => return Err(error),
        };
        if room.is_empty() {
            return Ok(is_any);
        }
        is_any = true;
        let room = &room[..room.len().min(most.saturating_sub(line.len()).max(1))];
        let end = memchr::memchr2(b'\n', b'\r', room);
        line.extend_from_slice(&room[..end.unwrap_or(room.len())]);
        let used = end.map_or(room.len(), |end| end + 1);
        input.consume(used);
        if end.is_some() || line.len() >= most {
            return Ok(true);
        }
    }
}

/// Converts UTF-16 to UTF-8. Invalid units become the replacement character.
struct Utf16 {
    input: Stream,
    unit: fn([u8; 2]) -> u16,
    /// A high surrogate whose partner has not been read yet.
    high: Option<u16>,
    text: Cursor<Vec<u8>>,
    has_begun: bool,
}

impl Read for Utf16 {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        while self.text.position() == self.text.get_ref().len() as u64 {
            let mut bytes = Vec::with_capacity(1 << 14);
            if self.input.by_ref().take(1 << 14).read_to_end(&mut bytes)? == 0 {
                return Ok(0);
            }
            let units = bytes.as_chunks().0.iter().copied().map(self.unit);
            let mut units: Vec<u16> = self.high.take().into_iter().chain(units).collect();
            self.high = units.pop_if(|last| (0xd800..0xdc00).contains(last));
            let text = String::from_utf16_lossy(&units);
            let mark = if self.has_begun { "" } else { "\u{feff}" };
            self.has_begun = true;
            self.text = Cursor::new(text.strip_prefix(mark).unwrap_or(&text).as_bytes().to_vec());
        }
        self.text.read(out)
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use super::*;

    #[test]
    fn a_text_is_the_same_in_every_encoding_and_packed() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("log");
        let text = "1->2 MsgApp \u{1f980} é\n".repeat(9_000);
        let utf_16 = |order: fn(u16) -> [u8; 2], text: &str| -> Vec<u8> {
            text.encode_utf16().flat_map(order).collect()
        };
        let marked = "\u{feff}".to_owned() + &text;
        let pack = |bytes: &[u8]| {
            let mut packed = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
            packed.write_all(bytes).unwrap();
            packed.finish().unwrap()
        };
        let mut forms = vec![text.clone().into_bytes(), marked.clone().into_bytes()];
        for order in [u16::to_le_bytes, u16::to_be_bytes] {
            forms.extend([utf_16(order, &text), utf_16(order, &marked)]);
        }
        forms.extend(forms.clone().iter().map(|bytes| pack(bytes)));
        // Rotated logs are often packed one by one and put together.
        let (one, other) = text.split_at(text.len() / 2 - 1);
        forms.push([pack(one.as_bytes()), pack(other.as_bytes())].concat());
        for bytes in forms {
            std::fs::write(&path, &bytes).unwrap();
            let mut read = String::new();
            open_text(&path).unwrap().read_to_string(&mut read).unwrap();
            assert!(read == text, "{:?}", &bytes[..4]);
        }
        let tar = [&b"."[..], &[0; 256], b"ustar"].concat();
        for bytes in [&b""[..], b"a", b"ab", &tar] {
            std::fs::write(&path, bytes).unwrap();
            let mut read = Vec::new();
            open_text(&path).unwrap().read_to_end(&mut read).unwrap();
            assert_eq!(read, bytes);
        }
    }
}
