//! Captures in other forms than tcpdump wrote them, made of the one that is kept.

use std::collections::BTreeMap;
use std::io::Read;

use laconic_import::etcd::capture::Capture;
use laconic_import::etcd::tap::{Overview, Sighting, Tap};

/// A packet: its time in microseconds, and its bytes with their Ethernet header.
pub type Packet = (u64, Vec<u8>);

pub const ETHERNET: u32 = 1;

/// Three members of etcd 3.4.23 that start, elect a leader, and serve sixty puts and sixty
/// linearizable gets, all asked of a follower.
pub fn kept() -> Vec<u8> {
    unpacked(include_bytes!("three.pcap.gz"))
}

pub fn unpacked(packed: &[u8]) -> Vec<u8> {
    let mut capture = Vec::new();
    flate2::read::GzDecoder::new(packed).read_to_end(&mut capture).unwrap();
    capture
}

pub fn packets() -> Vec<Packet> {
    let bytes = kept();
    let mut capture = Capture::open(&bytes[..]).unwrap();
    let mut packets = Vec::new();
    while let Some(packet) = capture.next_packet().unwrap() {
        packets.push((packet.at_us, packet.data.to_vec()));
    }
    packets
}

/// The messages in a capture.
pub fn read(bytes: &[u8]) -> Result<(Vec<Sighting>, Overview), String> {
    let mut capture = Capture::open(bytes).map_err(|error| error.to_string())?;
    let (mut tap, mut found) = (Tap::default(), Vec::new());
    while let Some(packet) = capture.next_packet().map_err(|error| error.to_string())? {
        tap.take_in(&packet, &mut found);
    }
    Ok((found, tap.finish()))
}

/// A pcap file, in either order of bytes, with micro- or nanoseconds.
pub fn pcap(packets: &[Packet], link: u32, is_big: bool, nanos: bool) -> Vec<u8> {
    let long = |value: u32| if is_big { value.to_be_bytes() } else { value.to_le_bytes() };
    let magic = if nanos { 0xa1b2_3c4d } else { 0xa1b2_c3d4 };
    let versions = if is_big { [0, 2, 0, 4] } else { [2, 0, 4, 0] };
    let mut file = [long(magic), versions, long(0), long(0), long(262_144), long(link)].concat();
    for (at, data) in packets {
        let part = (at % 1_000_000) as u32 * if nanos { 1_000 } else { 1 };
        let (seconds, length) = ((at / 1_000_000) as u32, data.len() as u32);
        [seconds, part, length, length].iter().for_each(|value| file.extend(long(*value)));
        file.extend(data);
    }
    file
}

/// A pcapng file whose times are in units of 2^-20 s, with blocks that mean nothing here.
pub fn pcapng(packets: &[Packet], is_big: bool) -> Vec<u8> {
    let long = |value: u32| if is_big { value.to_be_bytes() } else { value.to_le_bytes() };
    let short = |value: u16| if is_big { value.to_be_bytes() } else { value.to_le_bytes() };
    let block = |kind: u32, body: Vec<u8>| {
        let rest = vec![0; body.len().next_multiple_of(4) - body.len()];
        let length = long((12 + body.len() + rest.len()) as u32);
        [&long(kind)[..], &length, &body, &rest, &length].concat()
    };
    let section = [&long(0x1a2b_3c4d)[..], &short(1), &short(0), &[0xff; 8]].concat();
    let unit = [&short(9)[..], &short(1), &[0x80 | 20, 0, 0, 0], &short(0), &short(0)].concat();
    let interface = [&short(1)[..], &short(0), &long(0), &unit].concat();
    let mut file =
        [block(0x0a0d_0d0a, section), block(5, vec![1, 2, 3]), block(1, interface)].concat();
    for (at, data) in packets {
        let time = ((u128::from(*at) << 20).div_ceil(1_000_000)) as u64;
        let length = long(data.len() as u32);
        let times = [long((time >> 32) as u32), long(time as u32)].concat();
        file.extend(block(6, [&long(0)[..], &times, &length, &length, data].concat()));
    }
    file
}

/// The packets with another header than Ethernet's.
pub fn relinked(packets: &[Packet], header: &[u8]) -> Vec<Packet> {
    packets.iter().map(|(at, data)| (*at, [header, &data[14..]].concat())).collect()
}

/// The packets over IPv6, after a VLAN tag.
pub fn over_ipv6(packets: &[Packet]) -> Vec<Packet> {
    let convert = |(at, data): &Packet| {
        let total = usize::from(u16::from_be_bytes([data[16], data[17]]));
        let segment = &data[34..14 + total];
        let address = |last: &[u8]| [&[0xfd; 12][..], last].concat();
        let length = (segment.len() as u16).to_be_bytes();
        let tag = [0x81, 0, 0, 7, 0x86, 0xdd];
        let head = [&[0x60, 0, 0, 0][..], &length, &[6, 64]].concat();
        let ip = [head, address(&data[26..30]), address(&data[30..34])].concat();
        (*at, [&data[..12], &tag, &ip, segment].concat())
    };
    packets.iter().map(convert).collect()
}

/// The packets with segments of at most `most` bytes of data.
pub fn split(packets: &[Packet], most: usize) -> Vec<Packet> {
    let mut all = Vec::new();
    for (at, data) in packets {
        let end = 14 + usize::from(u16::from_be_bytes([data[16], data[17]]));
        let start = 34 + usize::from(data[46] >> 4) * 4;
        let number = u32::from_be_bytes(data[38..42].try_into().unwrap());
        if end - start <= most {
            all.push((*at, data.clone()));
            continue;
        }
        for (place, part) in data[start..end].chunks(most).enumerate() {
            let mut head = data[..start].to_vec();
            head[16..18].copy_from_slice(&((start - 14 + part.len()) as u16).to_be_bytes());
            let number = number.wrapping_add((place * most) as u32);
            head[38..42].copy_from_slice(&number.to_be_bytes());
            all.push((*at, [&head, part].concat()));
        }
    }
    all
}

/// The packets as if members spoke TLS: each segment is a record, of which only the length says
/// anything.
pub fn encrypted(packets: &[Packet]) -> Vec<Packet> {
    const ADDED: u32 = 5 + 17;
    // How many records came before each segment, by direction.
    let mut records: BTreeMap<Vec<u8>, Vec<u32>> = BTreeMap::new();
    let number =
        |data: &[u8], place: usize| u32::from_be_bytes(data[place..place + 4].try_into().unwrap());
    let mut all = Vec::new();
    for (at, data) in packets {
        let end = 14 + usize::from(u16::from_be_bytes([data[16], data[17]]));
        let start = 34 + usize::from(data[46] >> 4) * 4;
        let (way, back) = (data[34..38].to_vec(), [&data[36..38], &data[34..36]].concat());
        let mut packet = data[..start].to_vec();
        let before = |way: &Vec<u8>, number: u32| {
            let ends = records.get(way).into_iter().flatten();
            ends.filter(|end| number.wrapping_sub(**end) < 1 << 31).count() as u32
        };
        for (place, way) in [(38, &way), (42, &back)] {
            let moved = number(data, place).wrapping_add(before(way, number(data, place)) * ADDED);
            packet[place..place + 4].copy_from_slice(&moved.to_be_bytes());
        }
        if end > start {
            let length = (end - start) as u32;
            let last = number(data, 38).wrapping_add(length);
            let ends = records.entry(way).or_default();
            if !ends.contains(&last) {
                ends.push(last);
            }
            packet.extend([23, 3, 3]);
            packet.extend(((length + 17) as u16).to_be_bytes());
            packet.extend(vec![7; length as usize + 17]);
            let total = (packet.len() - 14) as u16;
            packet[16..18].copy_from_slice(&total.to_be_bytes());
        }
        all.push((*at, packet));
    }
    all
}

/// When each message came, what it is, and how many entries it has.
pub fn heard(found: &[Sighting]) -> Vec<(u64, u64, u64, u64, u64, u32)> {
    let tell = |seen: &Sighting| {
        let message = &seen.found.message;
        let (from, to) = (message.from, message.to);
        (seen.at_us, message.kind, from, to, message.index, message.entries)
    };
    found.iter().map(tell).collect()
}
