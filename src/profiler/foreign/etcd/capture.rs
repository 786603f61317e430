//! Reads pcap and pcapng captures from a file or pipe, in constant memory.

use std::io::{self, BufRead, Read};

/// No packet is longer: tcpdump cuts them at 256 KiB, and offloading makes none above 64 KiB.
const MOST_PACKET_BYTES: u32 = 1 << 20;
/// More interfaces than a machine captures from.
const MOST_INTERFACES: usize = 4_096;

const NG_SECTION: u32 = 0x0a0d_0d0a;
const NG_INTERFACE: u32 = 1;
const NG_PACKET: u32 = 6;

/// Why a capture cannot be read. Each prints as one line.
#[derive(Debug, thiserror::Error)]
pub enum CaptureError {
    /// The system reported an error.
    #[error(transparent)]
    Io(#[from] io::Error),
    /// The input is not a capture.
    #[error("is not a packet capture, but {0}")]
    Other(&'static str),
    /// It ends within a packet.
    #[error("is cut off in packet {0}: tcpdump -r FILE -w whole.pcap keeps the complete packets")]
    Truncated(u64),
    /// A packet header is invalid.
    #[error("packet {packet} {reason}: the file is damaged")]
    Damaged {
        /// The packet's number, from 1.
        packet: u64,
        /// The invalid part.
        reason: String,
    },
}

/// A packet as it was captured.
#[derive(Clone, Copy, Debug)]
pub struct Packet<'a> {
    /// When, in microseconds since 1970.
    pub at_us: u64,
    /// Its pcap link type.
    pub link: u32,
    /// The captured bytes.
    pub data: &'a [u8],
    /// Whether the capture kept only its beginning.
    pub is_cut: bool,
}

/// An interface of a pcapng file: its link type, and how many units of time make a second.
#[derive(Clone, Copy, Debug)]
struct Interface {
    link: u32,
    units: u64,
    offset_us: i64,
}

#[derive(Debug)]
enum Format {
    Pcap(Interface),
    Ng(Vec<Interface>),
}

/// The packets of a capture, one after the other.
#[derive(Debug)]
pub struct Capture<R> {
    input: R,
    format: Format,
    is_big: bool,
    packets: u64,
    /// A packet or block that reaches beyond what is buffered.
    data: Vec<u8>,
    /// The number of buffered bytes that belong to the last packet.
    used: usize,
}

/// Guesses the type of a file that is not a capture, from its first bytes.
fn other_kind(start: &[u8]) -> &'static str {
    let is_text = |byte: &u8| matches!(byte, b'\t' | b'\n' | b'\r' | b' '..=b'~' | 0x80..);
    match start {
        [] => "empty",
        [0x1f, 0x8b, ..] => "compressed: gunzip it first",
        [0x28, 0xb5, 0x2f, 0xfd, ..] => "compressed: unzstd it first",
        [0xfd, b'7', b'z', b'X', ..] => "compressed: unxz it first",
        [b'B', b'Z', b'h', ..] => "compressed: bunzip2 it first",
        [b'P', b'K', 3, 4, ..] => "a zip archive: unzip it first",
        [b'{' | b'[', ..] => "JSON: laconic import reads a message log without the word etcd",
        _ if std::str::from_utf8(start).is_ok() && start.iter().all(is_text) => {
            "a text: tcpdump writes a capture with -w FILE"
        }
        _ => "something else: tcpdump writes one with -w FILE",
    }
}

/// The number of four bytes at `place`, which is within `bytes`.
fn number(bytes: &[u8], place: usize, is_big: bool) -> u32 {
    let four = bytes[place..].first_chunk().copied().unwrap_or_default();
    if is_big { u32::from_be_bytes(four) } else { u32::from_le_bytes(four) }
}

impl<R: BufRead> Capture<R> {
    /// Reads the head of a capture.
    ///
    /// # Errors
    /// If the input is not a capture.
    pub fn open(mut input: R) -> Result<Capture<R>, CaptureError> {
        let mut start = Vec::with_capacity(24);
        input.by_ref().take(24).read_to_end(&mut start)?;
        let magic = start.first_chunk().copied().unwrap_or_default();
        let (is_big, units) = match (u32::from_le_bytes(magic), u32::from_be_bytes(magic)) {
            (NG_SECTION, _) => (false, 0),
            (0xa1b2_c3d4, _) => (false, 1_000_000),
            (0xa1b2_3c4d, _) => (false, 1_000_000_000),
            (_, 0xa1b2_c3d4) => (true, 1_000_000),
            (_, 0xa1b2_3c4d) => (true, 1_000_000_000),
            _ => return Err(CaptureError::Other(other_kind(&start))),
        };
        if start.len() < 24 {
            return Err(CaptureError::Truncated(1));
        }
        let format = if units == 0 {
            Format::Ng(Vec::new())
        } else {
            // The upper bits say whether packets end in a checksum.
            let link = number(&start, 20, is_big) & 0xffff;
            Format::Pcap(Interface { link, units, offset_us: 0 })
        };
        let mut capture = Capture { input, format, is_big, packets: 0, data: Vec::new(), used: 0 };
        if units == 0 {
            capture.begin_section([4, 8].map(|place| number(&start, place, false)), 24)?;
        }
        Ok(capture)
    }

    /// The next packet; `None`: there are no more.
    ///
    /// # Errors
    /// If the capture is cut off or damaged, or cannot be read.
    pub fn next_packet(&mut self) -> Result<Option<Packet<'_>>, CaptureError> {
        match self.format {
            Format::Pcap(interface) => self.next_pcap(interface),
            Format::Ng(_) => self.next_ng(),
        }
    }

    fn next_pcap(&mut self, interface: Interface) -> Result<Option<Packet<'_>>, CaptureError> {
        let Some(head) = self.head::<16>()? else {
            return Ok(None);
        };
        self.packets += 1;
        let [seconds, part, kept, length] =
            [0, 4, 8, 12].map(|place| number(&head, place, self.is_big));
        if u64::from(part) >= interface.units {
            return Err(self.damaged(format!("has an invalid timestamp fraction ({part})")));
        }
        let at_us = u64::from(seconds) * 1_000_000 + u64::from(part) * 1_000_000 / interface.units;
        let (link, is_cut) = (interface.link, kept < length);
        let is_buffered = self.input.fill_buf().is_ok_and(|bytes| bytes.len() >= kept as usize);
        let data = if is_buffered && kept <= MOST_PACKET_BYTES {
            // Most packets need no copy.
            self.used = kept as usize;
            &self.input.fill_buf()?[..self.used]
        } else {
            self.read_data(kept)?;
            &self.data
        };
        Ok(Some(Packet { at_us, link, data, is_cut }))
    }

    /// A pcapng file is a row of blocks, each with its kind and its length on both ends.
    fn next_ng(&mut self) -> Result<Option<Packet<'_>>, CaptureError> {
        while let Some(head) = self.head::<8>()? {
            let [kind, length] = [0, 4].map(|place| number(&head, place, self.is_big));
            if kind == NG_SECTION {
                let order = self.must::<4>()?;
                self.begin_section([number(&head, 4, false), number(&order, 0, false)], 12)?;
                continue;
            }
            let Some(rest) = length.checked_sub(8).filter(|rest| *rest >= 4 && rest % 4 == 0)
            else {
                return Err(self.damaged(format!("comes after a block of {length} bytes")));
            };
            if !matches!(kind, NG_INTERFACE | NG_PACKET) {
                self.skip(rest)?;
                continue;
            }
            self.packets += u64::from(kind == NG_PACKET);
            self.read_data(rest)?;
            let least = if kind == NG_PACKET { 24 } else { 12 };
            if self.data.len() < least {
                return Err(self.damaged(format!("has a block of {length} bytes")));
            }
            self.data.truncate(self.data.len() - 4);
            let Format::Ng(interfaces) = &mut self.format else {
                return Ok(None);
            };
            if kind == NG_INTERFACE {
                if interfaces.len() < MOST_INTERFACES {
                    interfaces.push(Interface::of_block(&self.data, self.is_big));
                }
                continue;
            }
            let [of, high, low, kept, length] =
                [0, 4, 8, 12, 16].map(|place| number(&self.data, place, self.is_big));
            let interface = interfaces.get(of as usize).copied();
            let Some(interface) = interface else {
                return Err(self.damaged(format!("is of interface {of}, which is not described")));
            };
            if self.data.len() - 20 < kept as usize {
                return Err(self.damaged(format!("is {kept} bytes long in a shorter block")));
            }
            let time = u128::from(high) << 32 | u128::from(low);
            let since = (time * 1_000_000 / u128::from(interface.units)) as u64;
            let at_us = since.saturating_add_signed(interface.offset_us);
            let (link, data) = (interface.link, &self.data[20..20 + kept as usize]);
            return Ok(Some(Packet { at_us, link, data, is_cut: kept < length }));
        }
        Ok(None)
    }

    /// Starts a section, of which `read` bytes were consumed. Its length and byte-order mark were
    /// read as little-endian.
    fn begin_section(&mut self, [length, order]: [u32; 2], read: u32) -> Result<(), CaptureError> {
        self.is_big = match order {
            0x1a2b_3c4d => false,
            0x4d3c_2b1a => true,
            _ => return Err(self.damaged("comes after a section without byte order".to_owned())),
        };
        let length = if self.is_big { length.swap_bytes() } else { length };
        self.format = Format::Ng(Vec::new());
        match length.checked_sub(read) {
            Some(rest) if length % 4 == 0 => self.skip(rest),
            _ => Err(self.damaged(format!("comes after a section header of {length} bytes"))),
        }
    }

    /// The header of the next packet or block; `None` at the end.
    fn head<const N: usize>(&mut self) -> Result<Option<[u8; N]>, CaptureError> {
        self.input.consume(std::mem::take(&mut self.used));
        let mut head = [0; N];
        let mut filled = 0;
        while filled < N {
            match self.input.read(&mut head[filled..]) {
                Ok(0) if filled == 0 => return Ok(None),
                Ok(0) => return Err(CaptureError::Truncated(self.packets + 1)),
                Ok(read) => filled += read,
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return Err(error.into()),
            }
        }
        Ok(Some(head))
    }

    fn must<const N: usize>(&mut self) -> Result<[u8; N], CaptureError> {
        self.head()?.ok_or(CaptureError::Truncated(self.packets + 1))
    }

    fn read_data(&mut self, length: u32) -> Result<(), CaptureError> {
        if length > MOST_PACKET_BYTES {
            return Err(self.damaged(format!("would be {length} bytes long")));
        }
        self.data.resize(length as usize, 0);
        match self.input.read_exact(&mut self.data) {
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => {
                Err(CaptureError::Truncated(self.packets))
            }
            result => Ok(result?),
        }
    }

    fn skip(&mut self, length: u32) -> Result<(), CaptureError> {
        let skipped = io::copy(&mut self.input.by_ref().take(length.into()), &mut io::sink())?;
        let is_whole = skipped == u64::from(length);
        if is_whole { Ok(()) } else { Err(CaptureError::Truncated(self.packets + 1)) }
    }

    fn damaged(&self, reason: String) -> CaptureError {
        CaptureError::Damaged { packet: self.packets.max(1), reason }
    }
}

impl Interface {
    /// Parses an interface description block: the link type and the timestamp options.
    fn of_block(block: &[u8], is_big: bool) -> Interface {
        let short = |place: usize| {
            let two = block[place..].first_chunk().copied().unwrap_or_default();
            if is_big { u16::from_be_bytes(two) } else { u16::from_le_bytes(two) }
        };
        let mut found = Interface { link: u32::from(short(0)), units: 1_000_000, offset_us: 0 };
        let mut place = 8;
        while place + 4 <= block.len() {
            let (code, length) = (short(place), usize::from(short(place + 2)));
            let Some(value) = block.get(place + 4..place + 4 + length) else {
                break;
            };
            match (code, value) {
                (0, _) => break,
                // The unit is a power of ten or, with the highest bit, of two.
                (9, [power]) if power & 0x80 == 0 => {
                    found.units = 10_u64.pow(u32::from(*power).min(19))
                }
                (9, [power]) => found.units = 1 << (power & 0x7f).min(63),
                (14, _) if length == 8 => {
                    let eight = value.first_chunk().copied().unwrap_or_default();
                    let seconds =
                        if is_big { i64::from_be_bytes(eight) } else { i64::from_le_bytes(eight) };
                    found.offset_us = seconds.saturating_mul(1_000_000);
                }
                _ => {}
            }
            place += 4 + length.next_multiple_of(4);
        }
        found
    }
}
