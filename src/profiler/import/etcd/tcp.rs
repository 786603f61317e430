//! TCP: segments of packets, and the bytes of one direction of a connection in their order.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};

use etherparse::{EtherType, LaxNetSlice, LaxSlicedPacket, TransportSlice};

use super::capture::Packet;

/// The maximum number of bytes that wait for earlier ones, and of their segments.
const MAX_WAITING_BYTES: usize = 1 << 22;
const MAX_WAITING: usize = 1 << 12;
/// An acknowledgement may be captured this long before the bytes that it covers.
const GRACE_US: u64 = 10_000;
/// The longest wait for missing bytes that were not acknowledged.
const LATE_US: u64 = 3_000_000;

/// A TCP segment.
#[derive(Clone, Copy, Debug)]
pub struct Segment<'a> {
    /// When it was captured, in microseconds since 1970.
    pub at_us: u64,
    /// Its sender.
    pub from: SocketAddr,
    /// Its receiver.
    pub to: SocketAddr,
    /// Number of its first byte.
    pub sequence: u32,
    /// The next number that its sender awaits.
    pub acknowledged: Option<u32>,
    /// Whether the connection begins.
    pub begins: bool,
    /// Whether nothing more comes.
    pub ends: bool,
    /// Its bytes, as far as they were captured.
    pub data: &'a [u8],
    /// The number of bytes that the capture cut off.
    pub cut: u64,
}

/// Link types.
const NULL: u32 = 0;
const ETHERNET: u32 = 1;
const RAW: [u32; 5] = [12, 14, 101, 228, 229];
const LOOP: u32 = 108;
const SLL: u32 = 113;
const SLL2: u32 = 276;

/// Whether packets of that link type are understood.
pub fn is_known(link: u32) -> bool {
    matches!(link, NULL | ETHERNET | LOOP | SLL | SLL2) || RAW.contains(&link)
}

/// The segment in `packet`, if there is one.
pub fn segment<'a>(packet: &Packet<'a>) -> Option<Segment<'a>> {
    let data = packet.data;
    let of_type = |place: usize, rest: usize| {
        let kind = u16::from_be_bytes(*data.get(place..)?.first_chunk()?);
        Some(LaxSlicedPacket::from_ether_type(EtherType(kind), data.get(rest..)?))
    };
    let sliced = match packet.link {
        ETHERNET => LaxSlicedPacket::from_ethernet(data).ok()?,
        SLL => of_type(14, 16)?,
        SLL2 => of_type(0, 20)?,
        NULL | LOOP => LaxSlicedPacket::from_ip(data.get(4..)?).ok()?,
        link if RAW.contains(&link) => LaxSlicedPacket::from_ip(data).ok()?,
        _ => return None,
    };
    // With the length of what follows IP's own header.
    let (from, to, length): (IpAddr, IpAddr, usize) = match sliced.net? {
        LaxNetSlice::Ipv4(ip) => {
            let head = ip.header();
            let length = usize::from(head.total_len()).saturating_sub(head.slice().len());
            (head.source_addr().into(), head.destination_addr().into(), length)
        }
        LaxNetSlice::Ipv6(ip) => {
            let head = ip.header();
            let more = ip.extensions().slice().len();
            let length = usize::from(head.payload_length()).saturating_sub(more);
            (head.source_addr().into(), head.destination_addr().into(), length)
        }
        LaxNetSlice::Arp(_) => return None,
    };
    let TransportSlice::Tcp(tcp) = sliced.transport? else {
        return None;
    };
    let captured = tcp.slice().len();
    let cut = if packet.is_cut { length.saturating_sub(captured) as u64 } else { 0 };
    Some(Segment {
        at_us: packet.at_us,
        from: SocketAddr::new(from, tcp.source_port()),
        to: SocketAddr::new(to, tcp.destination_port()),
        sequence: tcp.sequence_number(),
        acknowledged: tcp.ack().then(|| tcp.acknowledgment_number()),
        begins: tcp.syn(),
        ends: tcp.fin() || tcp.rst(),
        data: tcp.payload(),
        cut,
    })
}

/// What comes next in one direction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Piece<'a> {
    /// Bytes, right after the ones before.
    Bytes(&'a [u8]),
    /// This many bytes were not captured.
    Missing(u64),
}

/// Puts the segments of one direction in order, once each.
#[derive(Debug, Default)]
pub struct Order {
    /// The next byte, counted from 2^32 on so that earlier ones have numbers too. The lower half is
    /// TCP's number. `None`: nothing was seen.
    next: Option<u64>,
    /// Bytes that came before earlier ones, by the number of the first, each with how many more
    /// were not captured.
    waiting: BTreeMap<u64, (Vec<u8>, u64)>,
    waiting_bytes: usize,
    waits_since_us: u64,
    /// The other side has got everything before this byte.
    acknowledged: u64,
}

impl Order {
    /// The long form of TCP's number `sequence`.
    fn long(&self, sequence: u32) -> u64 {
        let next = self.next.unwrap_or(1 << 32 | u64::from(sequence));
        next.wrapping_add_signed(i64::from(sequence.wrapping_sub(next as u32) as i32))
    }

    /// Processes a segment's bytes. What is in order by now goes to `out`.
    pub fn take_in(&mut self, segment: &Segment<'_>, out: &mut impl FnMut(Piece<'_>)) {
        let mut first = self.long(segment.sequence);
        if segment.begins {
            // SYN takes one sequence number.
            first += 1;
        }
        let next = *self.next.get_or_insert(first);
        let (mut data, mut cut) = (segment.data, segment.cut);
        if first < next {
            (data, cut) = after(data, cut, next - first);
            first = next;
        }
        if data.is_empty() && cut == 0 {
            return;
        }
        if first == next {
            self.pass_on(data, cut, out);
            if !self.waiting.is_empty() {
                self.release(out);
            }
            return;
        }
        if self.waiting.is_empty() {
            self.waits_since_us = segment.at_us;
        }
        let known = self.waiting.get(&first).map_or(0, |(known, _)| known.len());
        if known < data.len() {
            self.waiting_bytes += data.len() - known;
            self.waiting.insert(first, (data.to_vec(), cut));
        }
        self.look(segment.at_us, out);
    }

    /// The other side has got everything before TCP's number `sequence`.
    pub fn acknowledge(&mut self, sequence: u32, at_us: u64, out: &mut impl FnMut(Piece<'_>)) {
        if self.next.is_some() {
            self.acknowledged = self.acknowledged.max(self.long(sequence));
        }
        if !self.waiting.is_empty() {
            self.look(at_us, out);
        }
    }

    /// The number of the next byte.
    pub fn next(&self) -> u64 {
        self.next.unwrap_or_default()
    }

    /// The other side has got everything before this byte; `None`: it was never heard.
    pub fn acknowledged(&self) -> Option<u64> {
        Some(self.acknowledged).filter(|acknowledged| *acknowledged > 0)
    }

    /// Skips a gap if its bytes can no longer arrive.
    fn look(&mut self, at_us: u64, out: &mut impl FnMut(Piece<'_>)) {
        let waits_us = at_us.saturating_sub(self.waits_since_us);
        let next = self.next.unwrap_or_default();
        let is_full = self.waiting_bytes > MAX_WAITING_BYTES || self.waiting.len() > MAX_WAITING;
        let was_got = self.acknowledged > next && waits_us >= GRACE_US;
        if was_got || waits_us >= LATE_US || is_full {
            self.give_up(out);
            self.waits_since_us = at_us;
        }
    }

    /// Skips the gap before the first buffered bytes.
    pub fn give_up(&mut self, out: &mut impl FnMut(Piece<'_>)) {
        if let (Some((first, _)), Some(next)) = (self.waiting.first_key_value(), self.next) {
            out(Piece::Missing(first.saturating_sub(next)));
            self.next = Some(next.max(*first));
            self.release(out);
        }
    }

    /// The number of buffered bytes.
    pub fn held(&self) -> usize {
        self.waiting_bytes
    }

    fn release(&mut self, out: &mut impl FnMut(Piece<'_>)) {
        while let (Some(entry), Some(next)) = (self.waiting.first_entry(), self.next) {
            if *entry.key() > next {
                return;
            }
            let known = next - entry.key();
            let (data, cut) = entry.remove();
            self.waiting_bytes -= data.len();
            let (new, cut) = after(&data, cut, known);
            self.pass_on(new, cut, out);
        }
    }

    /// The next bytes, and how many were not captured after them.
    fn pass_on(&mut self, data: &[u8], cut: u64, out: &mut impl FnMut(Piece<'_>)) {
        self.next = self.next.map(|next| next + data.len() as u64 + cut);
        if !data.is_empty() {
            out(Piece::Bytes(data));
        }
        if cut > 0 {
            out(Piece::Missing(cut));
        }
    }
}

/// What is left of `data`, and of the `cut` bytes that followed, after the first `known` bytes.
fn after(data: &[u8], cut: u64, known: u64) -> (&[u8], u64) {
    let beyond = known.saturating_sub(data.len() as u64);
    (data.get(known as usize..).unwrap_or_default(), cut.saturating_sub(beyond))
}
