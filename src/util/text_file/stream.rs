//! Streaming input for files of any length, such as captures and logs.

use std::fs::File;
use std::io::{self, BufRead, BufReader, Cursor, Read};
use std::path::Path;

use encoding_rs_io::DecodeReaderBytesBuilder;
use flate2::bufread::MultiGzDecoder;

use crate::packing::Packing;

/// A file that is being read.
pub type Stream = Box<dyn BufRead + Send>;

const ROOM: usize = 1 << 18;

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
    let is_packed = Packing::of(&first) == Some(Packing::Gzip);
    let unpack = |all| Box::new(BufReader::with_capacity(ROOM, MultiGzDecoder::new(all)));
    Ok(if is_packed { unpack(all) } else { all })
}

/// Like [`open`], but the text is also [`decoded`].
///
/// # Errors
/// If it cannot be read.
pub fn open_text(path: &Path) -> io::Result<Stream> {
    Ok(Box::new(BufReader::with_capacity(ROOM, decoded(open(path)?))))
}

/// `input` without its byte-order mark, and in UTF-8 if that mark is UTF-16's. Other input, which
/// may be an archive, stays as it is.
pub fn decoded(input: impl Read) -> impl Read {
    DecodeReaderBytesBuilder::new().utf8_passthru(true).strip_bom(true).build(input)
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
            forms.push(utf_16(order, &marked));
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
