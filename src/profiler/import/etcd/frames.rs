//! Raft messages inside etcd's HTTP streams. There are two framings:
//!
//! - Stream `message`: eight bytes of length and a message.
//! - Stream `msgapp`: one type byte. 0 is a keep-alive. 2 is followed by a length and a message. 1
//!   is an append that continues the previous one: the entry count, each entry with its length, and
//!   the commit index.

use super::protobuf::{Entry, Malformed, RaftMessage};

/// No frame is longer: etcd takes requests of 1.5 MB, and its makers advise against 10 MB.
const MAX_FRAME_BYTES: u64 = 1 << 25;
/// The buffer capacity kept for the next frame.
const MAX_ROOM: usize = 1 << 14;
/// Where the first entry of an append begins.
const FIRST_ENTRY: (u64, usize) = (0, 9);
/// More entries than one append has.
const MAX_ENTRIES: u64 = 1 << 20;

/// Types of messages.
pub mod kind {
    pub const APPEND: u64 = 3;
    pub const APPEND_REPLY: u64 = 4;
    pub const VOTE: u64 = 5;
    pub const VOTE_REPLY: u64 = 6;
    pub const SNAPSHOT: u64 = 7;
    pub const HEARTBEAT: u64 = 8;
    pub const HEARTBEAT_REPLY: u64 = 9;
    pub const PRE_VOTE: u64 = 17;
    pub const PRE_VOTE_REPLY: u64 = 18;
    /// The highest type that there is.
    pub const LAST: u64 = 23;
}

/// A message as it was found in a stream.
#[derive(Clone, Debug, PartialEq)]
pub struct Found {
    /// The message. Sender and receiver are 0 where the stream does not say who they are.
    pub message: RaftMessage,
    /// Its length with its frame.
    pub bytes: u32,
    /// Whether it came in a request of its own, and not in a stream.
    pub is_alone: bool,
}

/// How messages are framed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Framing {
    /// Stream `message`.
    Messages,
    /// Stream `msgapp`.
    Appends,
}

/// One stream of messages.
#[derive(Debug)]
pub struct Frames {
    framing: Framing,
    /// Sender and receiver, where known.
    pub ends: (u64, u64),
    /// Of the last append: its term, and its last index.
    term: u64,
    index: u64,
    /// The bytes of an incomplete frame.
    rest: Vec<u8>,
    /// How many of its entries were passed over, and where the next begins.
    passed: (u64, usize),
}

/// The result of parsing a frame.
enum Read {
    /// It needs more bytes.
    Part,
    /// A complete frame: its length, and its message if it has one.
    Whole(usize, Option<Found>),
}

fn long(bytes: &[u8], place: usize) -> Option<u64> {
    Some(u64::from_be_bytes(*bytes.get(place..)?.first_chunk()?))
}

/// A message that etcd can have sent.
pub fn decode(bytes: &[u8]) -> Result<RaftMessage, Malformed> {
    let message = RaftMessage::decode(bytes)?;
    if message.kind <= kind::LAST { Ok(message) } else { Err(Malformed) }
}

impl Frames {
    /// A stream that begins with a frame.
    pub fn new(framing: Framing, ends: (u64, u64)) -> Frames {
        Frames { framing, ends, term: 0, index: 0, rest: Vec::new(), passed: FIRST_ENTRY }
    }

    /// How the stream is framed.
    pub fn framing(&self) -> Framing {
        self.framing
    }

    /// Discards the incomplete frame after a gap.
    pub fn forget_rest(&mut self) {
        self.rest = Vec::new();
        self.passed = FIRST_ENTRY;
    }

    /// The next `missing` bytes were not captured. Returns the interrupted message if its beginning
    /// identifies it.
    pub fn cut(&mut self, missing: u64) -> Option<Found> {
        let rest = std::mem::take(&mut self.rest);
        self.forget_rest();
        let start = match self.framing {
            Framing::Messages => 8,
            Framing::Appends => 9,
        };
        let mut message = if self.framing == Framing::Appends && rest.first() == Some(&1) {
            let entries = long(&rest, 1).filter(|entries| (1..=MAX_ENTRIES).contains(entries))?;
            let entry = Entry::decode_start(rest.get(FIRST_ENTRY.1 + 8..)?);
            if entry.index == 0 {
                return None;
            }
            self.term = self.term.max(entry.term);
            self.index = entry.index + entries - 1;
            let mut message = RaftMessage { kind: kind::APPEND, ..RaftMessage::default() };
            (message.from, message.to) = self.ends;
            (message.term, message.index) = (self.term, entry.index - 1);
            message.entries = entries as u32;
            if entry.is_write {
                // Assume that the other entries are writes too.
                message.writes = (entry.index..entry.index + entries).collect();
            }
            message
        } else {
            RaftMessage::decode_start(rest.get(start..)?)
        };
        if message.term == 0 || message.kind > kind::LAST {
            return None;
        }
        if message.kind == kind::APPEND && message.entries == 0 {
            // Only entries make a message so long.
            message.entries = 1;
        }
        let bytes = (rest.len() as u64 + missing).min(MAX_FRAME_BYTES) as u32;
        Some(Found { message, bytes, is_alone: false })
    }

    /// The number of buffered bytes.
    pub fn held(&self) -> usize {
        self.rest.capacity()
    }

    /// Processes bytes; the messages that are complete go to `out`.
    ///
    /// # Errors
    /// If the bytes are malformed.
    pub fn take_in(&mut self, bytes: &[u8], out: &mut impl FnMut(Found)) -> Result<(), Malformed> {
        if self.rest.is_empty() {
            let read = self.read_all(bytes, out)?;
            self.rest.extend_from_slice(&bytes[read..]);
            return Ok(());
        }
        let mut rest = std::mem::take(&mut self.rest);
        rest.extend_from_slice(bytes);
        let read = self.read_all(&rest, out)?;
        rest.drain(..read);
        // Long frames are rare, so release their memory.
        rest.shrink_to(rest.len().max(MAX_ROOM));
        self.rest = rest;
        Ok(())
    }

    fn read_all(&mut self, bytes: &[u8], out: &mut impl FnMut(Found)) -> Result<usize, Malformed> {
        let mut read = 0;
        while read < bytes.len() {
            let frame = match self.framing {
                Framing::Messages => self.read_message(&bytes[read..], 0)?,
                Framing::Appends => self.read_append(&bytes[read..])?,
            };
            let Read::Whole(length, found) = frame else {
                break;
            };
            read += length;
            found.into_iter().for_each(&mut *out);
        }
        Ok(read)
    }

    /// A message with its length, after `before` bytes of its frame.
    fn read_message(&mut self, bytes: &[u8], before: usize) -> Result<Read, Malformed> {
        let Some(length) = long(bytes, before) else {
            let high = bytes.get(before..).unwrap_or_default();
            let is_long = high.iter().take(4).any(|byte| *byte != 0);
            return if is_long { Err(Malformed) } else { Ok(Read::Part) };
        };
        if length == 0 || length > MAX_FRAME_BYTES {
            return Err(Malformed);
        }
        let (start, end) = (before + 8, before + 8 + length as usize);
        // Every message begins with its type.
        if bytes.get(start).is_some_and(|tag| *tag != 0x08) {
            return Err(Malformed);
        }
        let Some(body) = bytes.get(start..end) else {
            return Ok(Read::Part);
        };
        let message = decode(body)?;
        if message.from == 0 && message.to == 0 {
            // A keep-alive.
            return Ok(Read::Whole(end, None));
        }
        self.ends = (message.from, message.to);
        Ok(Read::Whole(end, Some(Found { message, bytes: end as u32, is_alone: false })))
    }

    fn read_append(&mut self, bytes: &[u8]) -> Result<Read, Malformed> {
        match bytes[0] {
            0 => Ok(Read::Whole(1, None)),
            2 => {
                let read = self.read_message(bytes, 1)?;
                if let Read::Whole(_, Some(Found { message, .. })) = &read {
                    self.term = message.term;
                    self.index = message.index + u64::from(message.entries);
                }
                Ok(read)
            }
            1 => self.read_entries(bytes),
            _ => Err(Malformed),
        }
    }

    fn read_entries(&mut self, bytes: &[u8]) -> Result<Read, Malformed> {
        let Some(entries) = long(bytes, 1) else {
            return Ok(Read::Part);
        };
        if entries > MAX_ENTRIES {
            return Err(Malformed);
        }
        // Resume after the entries that were already scanned.
        let (mut number, mut place) = self.passed;
        while number < entries {
            self.passed = (number, place);
            let Some(length) = long(bytes, place) else {
                return Ok(Read::Part);
            };
            if length == 0 || length > MAX_FRAME_BYTES || place as u64 > MAX_FRAME_BYTES {
                return Err(Malformed);
            }
            if bytes.len() < place + 8 + length as usize {
                return Ok(Read::Part);
            }
            (number, place) = (number + 1, place + 8 + length as usize);
        }
        self.passed = (number, place);
        let Some(commit) = long(bytes, place) else {
            return Ok(Read::Part);
        };
        let end = place + 8;
        let mut message = RaftMessage { kind: kind::APPEND, ..RaftMessage::default() };
        (_, place) = std::mem::replace(&mut self.passed, FIRST_ENTRY);
        let mut next = FIRST_ENTRY.1;
        while next < place {
            let length = long(bytes, next).unwrap_or_default() as usize;
            let entry = Entry::decode(&bytes[next + 8..next + 8 + length])?;
            if message.entries == 0 {
                // The capture may have missed the frame that set the term and index.
                self.index = entry.index.saturating_sub(1);
                self.term = self.term.max(entry.term);
            }
            message.add(entry);
            next += 8 + length;
        }
        (message.from, message.to) = self.ends;
        (message.term, message.index, message.commit) = (self.term, self.index, commit);
        self.index += entries;
        Ok(Read::Whole(end, Some(Found { message, bytes: end as u32, is_alone: false })))
    }
}
