//! HTTP/1.1 between members, as far as it carries Raft's messages: one direction of a connection.

use std::collections::VecDeque;

use httparse::{EMPTY_HEADER, Status, parse_chunk_size, parse_headers};

use super::frames::{Found, Frames, Framing, decode};
use super::protobuf::{Malformed, RaftMessage};

/// The maximum size of HTTP headers.
const MAX_HEAD_BYTES: usize = 1 << 14;
/// Eight digits and a line end.
const MAX_CHUNK_HEAD_BYTES: usize = 10;
/// The maximum size of a message sent in its own request.
const MAX_ALONE_BYTES: usize = 1 << 25;

/// The kind of request, which determines how its response is parsed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Asked {
    /// A stream of messages from the server to the client.
    Stream(Framing, (u64, u64)),
    /// Anything else.
    Other,
}

/// What a body is.
#[derive(Debug)]
enum Body {
    Ignored,
    Stream(Frames),
    /// One message.
    Alone(Vec<u8>),
    /// A message with its length, and a database, of which only the length counts.
    Snapshot(Snapshot),
}

/// A snapshot that is under way.
#[derive(Debug, Default)]
struct Snapshot {
    /// The bytes of the message so far.
    start: Vec<u8>,
    message: Option<RaftMessage>,
    bytes: u64,
}

impl Snapshot {
    fn take_in(&mut self, bytes: &[u8]) -> Result<(), Malformed> {
        self.bytes += bytes.len() as u64;
        if self.message.is_some() {
            return Ok(());
        }
        self.start.extend_from_slice(bytes);
        let Some(length) = self.start.first_chunk().map(|long| u64::from_be_bytes(*long)) else {
            return Ok(());
        };
        if length > MAX_ALONE_BYTES as u64 {
            return Err(Malformed);
        }
        if let Some(message) = self.start.get(8..8 + length as usize) {
            self.message = Some(decode(message)?);
            self.start = Vec::new();
        }
        Ok(())
    }

    /// The message, with all that came with it.
    fn end(&mut self) -> Option<Found> {
        let bytes = u32::try_from(self.bytes).unwrap_or(u32::MAX);
        self.message.take().map(|message| Found { message, bytes, is_alone: true })
    }
}

/// How much of a body is left.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Left {
    Bytes(u64),
    /// A chunk's length comes.
    ChunkHead,
    /// The remaining bytes of a chunk, including its line end.
    Chunk(u64),
    /// What may follow the last chunk.
    Trailer,
}

#[derive(Debug, Default)]
enum ParserState {
    /// A request or an answer begins.
    #[default]
    Head,
    Body(Body, Left),
    /// Somewhere within a stream.
    Lost,
    /// The connection is not etcd's.
    Foreign,
}

/// One direction of a connection.
#[derive(Debug, Default)]
pub struct Talk {
    stage: ParserState,
    /// An incomplete header or chunk header.
    line: Vec<u8>,
    /// The stream whose position was lost, if any.
    lost: Option<Frames>,
    /// Bytes skipped since the position was lost.
    passed: u64,
    /// Whether there was a gap after the capture began.
    has_missed: bool,
    /// Bytes of streams that could not be read.
    pub skipped: u64,
    /// Whether Raft's messages come here.
    pub is_raft: bool,
}

/// Parses the chunk header at the start of `bytes`. Returns the data's offset and length.
fn chunk_at(bytes: &[u8]) -> Option<(usize, u64)> {
    let start = &bytes[..bytes.len().min(MAX_CHUNK_HEAD_BYTES)];
    let Ok(Status::Complete(found)) = parse_chunk_size(start) else { return None };
    start[0].is_ascii_hexdigit().then_some(found)
}

/// Guesses the framing of a chunk that begins with a frame; `None` if that is unclear.
fn framing_of(chunk: &[u8]) -> Option<Framing> {
    let small = |place: usize| Some(chunk.get(place..place + 5)?.iter().all(|byte| *byte == 0));
    match (chunk.first()?, chunk.get(8)?) {
        // Length, then the type of the message, and its receiver.
        (0, 0x08) if small(0)? && chunk.get(10) == Some(&0x10) => Some(Framing::Messages),
        (2, _) if small(1)? && chunk.get(9) == Some(&0x08) => Some(Framing::Appends),
        (1, _) if small(1)? && chunk.len() >= 17 => Some(Framing::Appends),
        _ => None,
    }
}

impl Talk {
    /// A direction of which the beginning was not captured.
    pub fn from_within() -> Talk {
        Talk { stage: ParserState::Lost, ..Talk::default() }
    }

    /// Whether the connection cannot carry Raft messages.
    pub fn is_foreign(&self) -> bool {
        matches!(self.stage, ParserState::Foreign)
    }

    /// The number of buffered bytes.
    pub fn held(&self) -> usize {
        let body = match &self.stage {
            ParserState::Body(Body::Stream(frames), _) => frames.held(),
            ParserState::Body(Body::Alone(bytes), _) => bytes.capacity(),
            ParserState::Body(Body::Snapshot(snapshot), _) => snapshot.start.capacity(),
            _ => 0,
        };
        body + self.line.capacity()
    }

    /// Handles a gap of `bytes` bytes.
    pub fn miss(&mut self, bytes: u64, out: &mut impl FnMut(Found)) {
        if !self.is_foreign() {
            match &mut self.stage {
                ParserState::Body(Body::Stream(frames), _) => {
                    frames.cut(bytes).into_iter().for_each(out)
                }
                ParserState::Body(
                    Body::Snapshot(snapshot),
                    Left::Bytes(left) | Left::Chunk(left),
                ) if *left > bytes => {
                    // Its length is all that counts.
                    (*left, snapshot.bytes) = (*left - bytes, snapshot.bytes + bytes);
                    return;
                }
                ParserState::Body(Body::Snapshot(snapshot), _) => {
                    snapshot.end().into_iter().for_each(out);
                }
                _ => {}
            }
            self.lose();
            self.passed += bytes;
            self.has_missed = true;
        }
    }

    fn lose(&mut self) {
        self.line.clear();
        if let ParserState::Body(Body::Stream(mut frames), _) = std::mem::take(&mut self.stage) {
            frames.forget_rest();
            self.lost = Some(frames);
        }
        self.stage = ParserState::Lost;
    }

    /// Parses the next bytes. `asked` is the queue of requests without a response.
    pub fn take_in(
        &mut self,
        mut bytes: &[u8],
        asked: &mut VecDeque<Asked>,
        out: &mut impl FnMut(Found),
    ) {
        while !bytes.is_empty() {
            let read = match &mut self.stage {
                ParserState::Foreign => return,
                ParserState::Lost => match self.find(bytes) {
                    Some(read) => Ok(read),
                    None => {
                        self.passed += bytes.len() as u64;
                        return;
                    }
                },
                ParserState::Head => self.read_head(bytes, asked),
                ParserState::Body(..) => self.read_body(bytes, out),
            };
            match read {
                Ok(read) => bytes = &bytes[read..],
                Err(Malformed) => {
                    self.lose();
                    // Skip the malformed bytes.
                    self.passed += bytes.len() as u64;
                    return;
                }
            }
        }
    }

    /// Looks for a place where a head, or a chunk with a frame, begins.
    fn find(&mut self, bytes: &[u8]) -> Option<usize> {
        let breaks = memchr::memmem::find_iter(bytes, b"\r\n").map(|place| place + 2);
        for start in std::iter::once(0).chain(breaks) {
            let here = &bytes[start..];
            let is_head = [&b"GET /raft"[..], b"POST /raft", b"HTTP/1.1 "]
                .iter()
                .any(|begin| here.starts_with(begin));
            if is_head {
                self.stage = ParserState::Head;
                self.lost = None;
            } else if let Some((begin, length)) = chunk_at(here).filter(|(_, length)| *length > 0)
                && let Some(framing) = framing_of(&here[begin..])
                && self.lost.as_ref().is_none_or(|lost| lost.framing() == framing)
            {
                let frames = self.lost.take().unwrap_or_else(|| Frames::new(framing, (0, 0)));
                self.stage = ParserState::Body(Body::Stream(frames), Left::Chunk(length + 2));
                let passed = std::mem::take(&mut self.passed) + start as u64;
                if std::mem::replace(&mut self.is_raft, true) || self.has_missed {
                    self.skipped += passed;
                }
                return Some(start + begin);
            } else {
                continue;
            }
            return Some(start);
        }
        None
    }

    /// Reads up to the delimiter `end`. Returns the bytes consumed and whether it was found.
    fn read_until(&mut self, bytes: &[u8], end: &[u8]) -> Result<(usize, bool), Malformed> {
        let before = self.line.len();
        let room = MAX_HEAD_BYTES.saturating_sub(before).min(bytes.len());
        self.line.extend_from_slice(&bytes[..room]);
        let from = before.saturating_sub(end.len() - 1);
        match memchr::memmem::find(&self.line[from..], end) {
            Some(place) => {
                let whole = from + place + end.len();
                self.line.truncate(whole);
                Ok((whole - before, true))
            }
            None if self.line.len() >= MAX_HEAD_BYTES => Err(Malformed),
            None => Ok((room, false)),
        }
    }

    fn read_head(&mut self, bytes: &[u8], asked: &mut VecDeque<Asked>) -> Result<usize, Malformed> {
        let (read, is_whole) = self.read_until(bytes, b"\r\n\r\n")?;
        let starts = [&b"GET /"[..], b"POST /", b"HTTP/1."];
        let length = self.line.len();
        let begins = |start: &&[u8]| {
            let common = start.len().min(length);
            start[..common] == self.line[..common]
        };
        if !starts.iter().any(begins) {
            self.stage = ParserState::Foreign;
            self.line = Vec::new();
            return Ok(read);
        }
        if !is_whole {
            return Ok(read);
        }
        let line = std::mem::take(&mut self.line);
        let end = memchr::memchr(b'\n', &line).unwrap_or_default();
        let (first, head) = (String::from_utf8_lossy(&line[..end]), Head::of(&line[end + 1..])?);
        let path = first.split_whitespace().nth(1).unwrap_or_default();
        let body = if first.starts_with("GET ") {
            let framing = if path.starts_with("/raft/stream/msgapp/") {
                Some(Framing::Appends)
            } else if path.starts_with("/raft/stream/message/") {
                Some(Framing::Messages)
            } else {
                None
            };
            let ends = (head.to, head.from);
            asked.push_back(framing.map_or(Asked::Other, |framing| Asked::Stream(framing, ends)));
            Body::Ignored
        } else if first.starts_with("POST ") {
            asked.push_back(Asked::Other);
            match path {
                "/raft" => Body::Alone(Vec::new()),
                "/raft/snapshot" => Body::Snapshot(Snapshot::default()),
                _ => Body::Ignored,
            }
        } else if path.starts_with('1') {
            // The final response follows a 1xx response.
            return Ok(read);
        } else {
            match asked.pop_front() {
                Some(Asked::Stream(framing, ends)) if path == "200" => {
                    Body::Stream(Frames::new(framing, ends))
                }
                Some(_) => Body::Ignored,
                None if head.is_chunked => {
                    self.stage = ParserState::Lost;
                    return Ok(read);
                }
                None => Body::Ignored,
            }
        };
        self.is_raft |= !matches!(body, Body::Ignored);
        self.stage = match (head.is_chunked, head.length) {
            (true, _) => ParserState::Body(body, Left::ChunkHead),
            (false, 0) => ParserState::Head,
            (false, length) => ParserState::Body(body, Left::Bytes(length)),
        };
        Ok(read)
    }

    fn read_body(&mut self, bytes: &[u8], out: &mut impl FnMut(Found)) -> Result<usize, Malformed> {
        let ParserState::Body(body, left) = &mut self.stage else {
            return Ok(0);
        };
        let (read, is_over) = match *left {
            Left::Bytes(length) => {
                let read = length.min(bytes.len() as u64);
                body.take_in(&bytes[..read as usize], out)?;
                *left = Left::Bytes(length - read);
                (read as usize, read == length)
            }
            Left::Chunk(length) => {
                let read = length.min(bytes.len() as u64);
                // The line end is no part of the chunk.
                let content = read.min(length.saturating_sub(2));
                body.take_in(&bytes[..content as usize], out)?;
                *left = if read == length { Left::ChunkHead } else { Left::Chunk(length - read) };
                (read as usize, false)
            }
            Left::ChunkHead => {
                let (read, is_whole) =
                    self.read_until(&bytes[..bytes.len().min(MAX_CHUNK_HEAD_BYTES)], b"\r\n")?;
                if !is_whole && self.line.len() < MAX_CHUNK_HEAD_BYTES {
                    return Ok(read);
                }
                let (_, length) = chunk_at(&self.line).ok_or(Malformed)?;
                self.line.clear();
                if let ParserState::Body(_, left) = &mut self.stage {
                    *left = if length == 0 { Left::Trailer } else { Left::Chunk(length + 2) };
                }
                return Ok(read);
            }
            Left::Trailer => {
                let (read, is_whole) = self.read_until(bytes, b"\r\n")?;
                let is_over = is_whole && self.line.len() == 2;
                if is_whole {
                    self.line.clear();
                }
                (read, is_over)
            }
        };
        if is_over && let ParserState::Body(body, _) = std::mem::take(&mut self.stage) {
            body.end(out)?;
        }
        Ok(read)
    }
}

impl Body {
    fn take_in(&mut self, bytes: &[u8], out: &mut impl FnMut(Found)) -> Result<(), Malformed> {
        match self {
            Body::Ignored => Ok(()),
            Body::Stream(frames) => frames.take_in(bytes, out),
            Body::Alone(message) => {
                message.extend_from_slice(bytes);
                if message.len() > MAX_ALONE_BYTES { Err(Malformed) } else { Ok(()) }
            }
            Body::Snapshot(snapshot) => snapshot.take_in(bytes),
        }
    }

    fn end(self, out: &mut impl FnMut(Found)) -> Result<(), Malformed> {
        match self {
            Body::Alone(message) => tell(&message, out),
            Body::Snapshot(mut snapshot) => {
                snapshot.end().into_iter().for_each(out);
                Ok(())
            }
            _ => Ok(()),
        }
    }
}

/// Decodes and emits a message that came in its own request.
fn tell(bytes: &[u8], out: &mut impl FnMut(Found)) -> Result<(), Malformed> {
    let message = decode(bytes)?;
    out(Found { message, bytes: bytes.len() as u32, is_alone: true });
    Ok(())
}

/// The relevant HTTP headers.
struct Head {
    is_chunked: bool,
    length: u64,
    from: u64,
    to: u64,
}

impl Head {
    fn of(bytes: &[u8]) -> Result<Head, Malformed> {
        let mut room = [EMPTY_HEADER; 64];
        let Ok(Status::Complete((_, headers))) = parse_headers(bytes, &mut room) else {
            return Err(Malformed);
        };
        let value = |name: &str| {
            let found = headers.iter().find(|header| header.name.eq_ignore_ascii_case(name));
            found.and_then(|header| str::from_utf8(header.value).ok()).unwrap_or_default()
        };
        let member = |name| u64::from_str_radix(value(name), 16).unwrap_or_default();
        Ok(Head {
            is_chunked: value("transfer-encoding").eq_ignore_ascii_case("chunked"),
            length: value("content-length").parse().unwrap_or_default(),
            from: member("x-server-from"),
            to: member("x-raft-to"),
        })
    }
}
