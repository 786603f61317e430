//! Reads pcap and pcapng captures from a file or pipe, in constant memory.

use std::io::{self, BufRead, Read};

use laconic_util::packing::Packing;
use pcap_parser::nom::{self, IResult, Needed};
use pcap_parser::{
    Block, EPB_MAGIC, IDB_MAGIC, InterfaceDescriptionBlock, PcapError, SHB_MAGIC, parse_block_be,
    parse_block_le, parse_pcap_frame, parse_pcap_frame_be, parse_pcap_header,
    parse_sectionheaderblock, parse_unknownblock_be, parse_unknownblock_le,
};

/// No packet is longer: tcpdump cuts them at 256 KiB, and offloading makes none above 64 KiB.
const MAX_PACKET_BYTES: usize = 1 << 20;
/// Other blocks of a pcapng file can hold tables of names or keys.
const MAX_BLOCK_BYTES: usize = 16 << 20;
/// More interfaces than a machine captures from.
const MAX_INTERFACES: usize = 4_096;

type Parsed<'a, T> = IResult<&'a [u8], T, PcapError<&'a [u8]>>;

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

/// The packets of a capture, one after the other.
#[derive(Debug)]
pub struct Capture<R> {
    input: R,
    /// The only interface of a pcap file. `None` in a pcapng file.
    pcap: Option<Interface>,
    interfaces: Vec<Interface>,
    is_big: bool,
    packets: u64,
    /// The current packet or block.
    block: Vec<u8>,
}

/// Guesses the type of a file that is not a capture, from its first bytes.
fn other_kind(start: &[u8]) -> &'static str {
    let is_text = |byte: &u8| matches!(byte, b'\t' | b'\n' | b'\r' | b' '..=b'~' | 0x80..);
    match Packing::of(start) {
        Some(Packing::Gzip) => return "compressed: gunzip it first",
        Some(Packing::Zstd) => return "compressed: unzstd it first",
        Some(Packing::Xz) => return "compressed: unxz it first",
        Some(Packing::Bzip2) => return "compressed: bunzip2 it first",
        Some(Packing::Lz4) => return "compressed: unlz4 it first",
        Some(Packing::Zip | Packing::Tar) => return "an archive: unpack it first",
        None => {}
    }
    match start {
        [] => "empty",
        [b'{' | b'[', ..] => "JSON: laconic import reads a message log without the word etcd",
        _ if std::str::from_utf8(start).is_ok() && start.iter().all(is_text) => {
            "a text: tcpdump writes a capture with -w FILE"
        }
        _ => "something else: tcpdump writes one with -w FILE",
    }
}

impl<R: BufRead> Capture<R> {
    /// Reads the head of a capture.
    ///
    /// # Errors
    /// If the input is not a capture.
    pub fn open(mut input: R) -> Result<Capture<R>, CaptureError> {
        let mut block = Vec::new();
        input.by_ref().take(24).read_to_end(&mut block)?;
        let (pcap, is_big) = match parse_pcap_header(&block) {
            Ok((_, header)) if !header.is_modified_format() => {
                let units =
                    if header.is_nanosecond_precision() { 1_000_000_000 } else { 1_000_000 };
                // The upper bits say whether packets end in a checksum.
                let link = header.network.0 as u32 & 0xffff;
                (Some(Interface { link, units, offset_us: 0 }), header.is_bigendian())
            }
            _ if block.starts_with(&SHB_MAGIC.to_le_bytes()) => (None, false),
            Err(nom::Err::Incomplete(_)) if block.len() >= 4 => {
                return Err(CaptureError::Truncated(1));
            }
            _ => return Err(CaptureError::Other(other_kind(&block))),
        };
        let mut capture =
            Capture { input, pcap, interfaces: Vec::new(), is_big, packets: 0, block };
        if pcap.is_none() {
            capture.begin_section()?;
        }
        Ok(capture)
    }

    /// The next packet; `None`: there are no more.
    ///
    /// # Errors
    /// If the capture is cut off or damaged, or cannot be read.
    pub fn next_packet(&mut self) -> Result<Option<Packet<'_>>, CaptureError> {
        let Some(Interface { link, units, .. }) = self.pcap else { return self.next_ng() };
        if !self.begin_block(16)? {
            return Ok(None);
        }
        let parse = if self.is_big { parse_pcap_frame_be } else { parse_pcap_frame };
        self.complete(MAX_PACKET_BYTES, |bytes| parse(bytes).map(|(rest, _)| (rest, ())))?;
        let frame = parse(&self.block).ok().map(|(_, frame)| frame);
        let frame = frame.filter(|frame| u64::from(frame.ts_usec) < units);
        let frame = frame.ok_or_else(|| self.damaged("has an invalid timestamp"))?;
        self.packets += 1;
        let at_us =
            u64::from(frame.ts_sec) * 1_000_000 + u64::from(frame.ts_usec) * 1_000_000 / units;
        Ok(Some(Packet { at_us, link, data: frame.data, is_cut: frame.caplen < frame.origlen }))
    }

    /// Blocks of other types are skipped unparsed, so damage inside them does no harm.
    fn next_ng(&mut self) -> Result<Option<Packet<'_>>, CaptureError> {
        while self.begin_block(12)? {
            if self.block.starts_with(&SHB_MAGIC.to_le_bytes()) {
                self.begin_section()?;
                continue;
            }
            let frame = if self.is_big { parse_unknownblock_be } else { parse_unknownblock_le };
            let kind = self.complete(MAX_BLOCK_BYTES, |bytes| {
                frame(bytes).map(|(rest, block)| (rest, block.block_type))
            })?;
            let parse = if self.is_big { parse_block_be } else { parse_block_le };
            let kind = if self.is_big { kind.swap_bytes() } else { kind };
            if kind == IDB_MAGIC && self.interfaces.len() < MAX_INTERFACES {
                let Ok((_, Block::InterfaceDescription(found))) = parse(&self.block) else {
                    return Err(self.damaged("comes after an invalid interface"));
                };
                self.interfaces.push(Interface::of(&found, self.is_big));
            } else if kind == EPB_MAGIC {
                let Ok((_, Block::EnhancedPacket(packet))) = parse(&self.block) else {
                    return Err(self.damaged("does not fit its block"));
                };
                let interface = self.interfaces.get(packet.if_id as usize).copied();
                let Interface { link, units, offset_us } = interface
                    .ok_or_else(|| self.damaged("is of an interface that is not described"))?;
                self.packets += 1;
                let time = u128::from(packet.ts_high) << 32 | u128::from(packet.ts_low);
                let at_us = ((time * 1_000_000 / u128::from(units)) as u64)
                    .saturating_add_signed(offset_us);
                let data = &packet.data[..packet.caplen as usize];
                let is_cut = packet.caplen < packet.origlen;
                return Ok(Some(Packet { at_us, link, data, is_cut }));
            }
        }
        Ok(None)
    }

    fn begin_section(&mut self) -> Result<(), CaptureError> {
        self.interfaces.clear();
        self.is_big = self.complete(MAX_BLOCK_BYTES, |bytes| {
            parse_sectionheaderblock(bytes).map(|(rest, section)| (rest, section.big_endian()))
        })?;
        Ok(())
    }

    /// Reads the first `bytes` of the next block. False at the end of the input.
    fn begin_block(&mut self, bytes: u64) -> io::Result<bool> {
        self.block.clear();
        Ok(self.input.by_ref().take(bytes).read_to_end(&mut self.block)? > 0)
    }

    /// Reads what `parse` asks for and no more, because a live capture may not have more yet.
    fn complete<T>(
        &mut self,
        max_bytes: usize,
        parse: impl Fn(&[u8]) -> Parsed<'_, T>,
    ) -> Result<T, CaptureError> {
        loop {
            let needed = match parse(&self.block) {
                Ok((_, parsed)) => return Ok(parsed),
                Err(nom::Err::Incomplete(Needed::Size(needed))) => needed.get(),
                Err(_) => return Err(self.damaged("comes after an invalid block")),
            };
            if needed > max_bytes.saturating_sub(self.block.len()) {
                return Err(self.damaged(&format!("would be {needed} bytes long")));
            }
            if self.input.by_ref().take(needed as u64).read_to_end(&mut self.block)? < needed {
                return Err(CaptureError::Truncated(self.packets + 1));
            }
        }
    }

    fn damaged(&self, reason: &str) -> CaptureError {
        CaptureError::Damaged { packet: self.packets + 1, reason: reason.to_owned() }
    }
}

impl Interface {
    /// pcap-parser rejects units that are powers of two, and reads the offset as little-endian.
    fn of(block: &InterfaceDescriptionBlock<'_>, is_big: bool) -> Interface {
        let binary = || 1 << (block.if_tsresol & 0x7f).min(63);
        let seconds = if is_big { block.if_tsoffset.swap_bytes() } else { block.if_tsoffset };
        let units = block.ts_resolution().unwrap_or_else(binary);
        let offset_us = seconds.saturating_mul(1_000_000);
        Interface { link: block.linktype.0 as u32, units, offset_us }
    }
}
