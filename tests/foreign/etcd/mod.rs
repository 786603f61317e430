//! Reads etcd's packets from captures of every form, also damaged ones.

#[allow(dead_code, reason = "the tests of `laconic import` use the rest")]
mod forms;

use forms::{ETHERNET, heard, kept, over_ipv6, packets, pcap, pcapng, read, relinked, split};
use laconic_campaign::test_seeds;
use laconic_import::etcd::tap::Sighting;
use rand::{RngExt, SeedableRng};
use rand_pcg::Pcg64Mcg;

#[test]
fn every_form_of_capture_says_the_same() {
    let packets = packets();
    let (expected, _) = read(&kept()).unwrap();
    let expected = heard(&expected);
    assert!(expected.len() > 1_300);
    let with = |header: &[u8]| relinked(&packets, header);
    let cooked = [&[0; 14][..], &[8, 0]].concat();
    let cooked_2 = [&[8, 0][..], &[0; 18]].concat();
    for (name, bytes) in [
        ("nanoseconds", pcap(&packets, ETHERNET, false, true)),
        ("the highest byte first", pcap(&packets, ETHERNET, true, false)),
        ("both", pcap(&packets, ETHERNET, true, true)),
        ("raw", pcap(&with(&[]), 101, false, false)),
        ("BSD's loopback", pcap(&with(&[2, 0, 0, 0]), 0, false, false)),
        ("cooked", pcap(&with(&cooked), 113, false, false)),
        ("cooked, second version", pcap(&with(&cooked_2), 276, false, false)),
        ("IPv6", pcap(&over_ipv6(&packets), ETHERNET, false, false)),
        ("small segments", pcap(&split(&packets, 40), ETHERNET, false, false)),
        ("pcapng", pcapng(&packets, false)),
        ("pcapng, the highest byte first", pcapng(&packets, true)),
    ] {
        let (found, overview) = read(&bytes).unwrap();
        assert_eq!(heard(&found), expected, "{name}");
        assert_eq!(overview.skipped, 0, "{name}");
    }
}

#[test]
fn segments_may_come_twice_in_another_order_or_not_at_all() {
    let mut random = Pcg64Mcg::seed_from_u64(1);
    let all = packets();
    let (expected, _) = read(&kept()).unwrap();
    let untimed = |found: &[Sighting]| {
        let mut heard = heard(found);
        heard.iter_mut().for_each(|message| message.0 = 0);
        heard.sort_unstable();
        heard
    };
    let mut mixed = all.clone();
    for place in 1..all.len() {
        if random.random_bool(0.1) {
            mixed.swap(place - 1, place);
        }
    }
    let mut twice = Vec::new();
    for packet in mixed {
        if random.random_bool(0.1) {
            twice.push(packet.clone());
        }
        twice.push(packet);
    }
    let (found, overview) = read(&pcap(&twice, ETHERNET, false, false)).unwrap();
    assert_eq!((untimed(&found), overview.skipped), (untimed(&expected), 0));

    // One in fifty was not captured: little more than that is missing.
    let mut holes = all.clone();
    holes.retain(|_| !random.random_bool(0.02));
    let (found, overview) = read(&pcap(&holes, ETHERNET, false, false)).unwrap();
    assert!(found.len() * 100 > expected.len() * 90, "{} of {}", found.len(), expected.len());
    assert!(found.len() < expected.len() && overview.skipped > 0, "{overview:?}");
    let known = untimed(&expected);
    let made_up = untimed(&found).iter().filter(|one| known.binary_search(one).is_err()).count();
    assert!(made_up * 100 < found.len(), "{made_up} of {} were never sent", found.len());
}

/// A host that is gone acknowledges nothing: what it was sent is counted.
#[test]
fn messages_that_never_arrived_are_counted() {
    let packets = packets();
    let (_, overview) = read(&kept()).unwrap();
    assert!(overview.under_way <= 2, "{overview:?}");
    // From the middle on, the followers' machine sends nothing.
    let mut silent = packets.clone();
    let since = packets[packets.len() / 2].0;
    let leader = 23_102_u16.to_be_bytes();
    silent.retain(|(at, data)| *at < since || data[36..38] != leader);
    let (found, overview) = read(&pcap(&silent, ETHERNET, false, false)).unwrap();
    let is_from_leader = |seen: &&Sighting| seen.at_us >= since && seen.way.0.port() == 23_102;
    let sent = found.iter().filter(is_from_leader).count() as u64;
    assert!(sent > 100 && overview.under_way.abs_diff(sent) <= 4, "{sent}: {overview:?}");
}

/// Corrupt bytes cause an error or are skipped. Nothing panics, and false lengths allocate no
/// memory.
#[test]
fn damaged_captures_do_no_harm() {
    let whole = kept();
    let packets = packets();
    for seed in 0..test_seeds::count(60) {
        let mut random = Pcg64Mcg::seed_from_u64(seed);
        let mut bytes = if seed % 3 == 0 { pcapng(&packets, false) } else { whole.clone() };
        let from = if seed % 2 == 0 { 0 } else { 24 };
        for _ in 0..random.random_range(1..2_000) {
            let place = random.random_range(from..bytes.len());
            bytes[place] = random.random();
        }
        // Its error or its messages: both are fine.
        let _ = read(&bytes);
        // Here packets stay whole, so that what they carry is read.
        let damaged = packets.iter().map(|(at, data)| {
            let mut data = data.clone();
            if random.random_bool(0.05) {
                let place = random.random_range(0..data.len());
                data[place] = random.random();
            }
            (*at, data)
        });
        let damaged = pcap(&damaged.collect::<Vec<_>>(), ETHERNET, false, false);
        let (found, _) = read(&damaged).unwrap();
        assert!(found.iter().all(|seen| (seen.found.bytes as usize) < whole.len()));
    }
}

/// Five hundred connections, each with a message that claims 32 MB and never ends: a quarter of a
/// gigabyte comes, and little of it stays.
#[cfg(target_os = "linux")]
#[test]
fn messages_that_never_end_take_no_memory() {
    use laconic_import::etcd::capture::Packet;
    use laconic_import::etcd::tap::Tap;

    let most = || {
        let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
        let line = status.lines().find(|line| line.starts_with("VmRSS:")).map(str::to_owned);
        line.and_then(|line| line.split_whitespace().nth(1)?.parse::<u64>().ok()).unwrap_or(0)
    };
    let packets = packets();
    let open = packets.iter().find(|(_, data)| data.windows(8).any(|text| text == b"/msgapp/"));
    let head = b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n7fffffff\r\n";
    let answer = [&head[..], b"\x02\0\0\0\0\x01\xff\xff\xff\x08"].concat();
    let (mut tap, mut found) = (Tap::default(), Vec::new());
    let before = most();
    let mut highest = 0;
    let (_, request) = open.unwrap();
    let start = 34 + usize::from(request[46] >> 4) * 4;
    let segment = |port: u16, number: u32, data: &[u8], is_answer: bool| {
        // Each connection begins its numbers somewhere.
        let number = number.wrapping_add(u32::from(port).wrapping_mul(1_000_003));
        let mut packet = request[..start].to_vec();
        packet[16..18].copy_from_slice(&((start - 14 + data.len()) as u16).to_be_bytes());
        let ports = [port.to_be_bytes(), 2_380_u16.to_be_bytes()];
        let (from, to) = if is_answer { (ports[1], ports[0]) } else { (ports[0], ports[1]) };
        packet[34..36].copy_from_slice(&from);
        packet[36..38].copy_from_slice(&to);
        packet[38..42].copy_from_slice(&number.to_be_bytes());
        packet.extend_from_slice(data);
        packet
    };
    let junk = vec![8; 50_000];
    for round in 0..11_u32 {
        for port in 10_000..10_500 {
            let data = match round {
                0 => segment(port, 0, &request[start..], false),
                1 => segment(port, 0, &answer, true),
                _ => segment(port, answer.len() as u32 + (round - 2) * 50_000, &junk, true),
            };
            let packet = Packet { at_us: 1, link: ETHERNET, data: &data, is_cut: false };
            tap.take_in(&packet, &mut found);
        }
        highest = highest.max(most());
    }
    assert!(found.is_empty());
    assert!(highest < before + 200_000, "from {before} to {highest} kB");
}
