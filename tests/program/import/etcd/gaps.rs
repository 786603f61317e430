//! Imperfect captures must not cause false findings: partial, duplicated, reordered, or with clock
//! steps.

use std::collections::BTreeMap;
use std::io::Write;

use flate2::write::GzEncoder;
use laconic_import::etcd::tap::Sighting;
use serde_json::Value;

use super::forms::{ETHERNET, Packet, encrypted, heard, kept, packets, pcap, read, unpacked};
use super::{good, import};
use crate::import::budget;

/// What an import says, and its report.
fn imported(captures: &[&[u8]]) -> (String, Value) {
    let (workdir, done) = import(captures, "");
    let done = good(done);
    (done.err + &done.out, budget(&workdir))
}

fn events(report: &Value) -> Vec<(String, u64)> {
    let told = |event: &Value| {
        (event["kind"].as_str().unwrap().to_owned(), event["at_us"].as_u64().unwrap() / 1_000)
    };
    report["events"].as_array().unwrap().iter().map(told).collect()
}

fn findings(report: &Value) -> Vec<String> {
    let found = report["findings"].as_array().unwrap().iter();
    let found = found.filter(|finding| finding["verdict"] == "found");
    found.map(|finding| finding["name"].as_str().unwrap().to_owned()).collect()
}

#[test]
fn a_leader_that_was_killed_fell_silent_and_nobody_led_until_the_next() {
    let capture = unpacked(include_bytes!("leader-killed.pcap.gz"));
    let (told, report) = imported(&[&capture]);
    let told = told.split_whitespace().collect::<Vec<_>>().join(" ");
    let words = "the leader 127.0.0.1:24020 fell silent. There was no leader for 1.21 s, until";
    assert!(told.contains(words), "{told}");
    let silent = [("silent", 4_699), ("leader", 5_909)];
    assert_eq!(events(&report), silent.map(|(kind, at)| (kind.to_owned(), at)));
    assert_eq!(report["run"]["leaderless_us"].as_u64().unwrap() / 10_000, 120);

    let (workdir, _) = import(&[&capture], "");
    let postmortem = workdir.run("postmortem run --json").json();
    assert_eq!(postmortem["failure"]["kind"], "silent", "{postmortem}");
    assert_eq!(postmortem["failure"]["at_us"].as_u64().unwrap() / 1_000, 4_699);
    assert_eq!(postmortem["leaders"][0]["term"], 2);
}

#[test]
fn members_that_connect_from_other_addresses_than_they_listen_on_are_heard() {
    let capture = unpacked(include_bytes!("dialled-from-elsewhere.pcap.gz"));
    let (found, _) = read(&capture).unwrap();
    let (_, report) = imported(&[&capture]);
    assert_eq!((found.len(), &report["run"]["messages"]), (518, &518.into()));
    assert_eq!(report["run"]["puts"], 49);
}

#[test]
fn packets_that_were_cut_short_make_no_elections_and_no_advice() {
    let capture = unpacked(include_bytes!("snaplen128.pcap.gz"));
    let (told, report) = imported(&[&capture]);
    assert!(told.contains("84 packets were captured only in part"), "{told}");
    // That comes first.
    let place = |words: &str| told.find(words).unwrap();
    assert!(place("Incomplete") < place("Message budget"), "{told}");
    assert_eq!((events(&report), &report["run"]["elections"]), (vec![], &0.into()));
    assert_eq!(findings(&report), [] as [String; 0]);

    // The beginning of a message identifies it.
    let whole = packets();
    let cut: Vec<Packet> =
        whole.iter().map(|(at, data)| (*at, data[..data.len().min(128)].to_vec())).collect();
    let mut bytes = pcap(&cut, ETHERNET, false, false);
    let mut place = 24;
    for (_, data) in &whole {
        bytes[place + 12..place + 16].copy_from_slice(&(data.len() as u32).to_le_bytes());
        place += 16 + data.len().min(128);
    }
    let known = |found: Vec<Sighting>| {
        let known = found.iter().map(|seen| (seen.found.message.kind, seen.found.message.term));
        known.filter(|(kind, _)| (3..=9).contains(kind)).collect::<Vec<_>>()
    };
    let [short, long] = [&bytes, &kept()].map(|capture| known(read(capture).unwrap().0));
    // Later messages in the same packet are lost.
    assert!(short.len() * 100 > long.len() * 97, "{} of {}", short.len(), long.len());
    assert!(short.iter().all(|message| long.contains(message)));
}

/// The same segments with the numbers of another address, some microseconds later.
fn translated(packets: &[Packet], share: usize) -> Vec<Packet> {
    let copy = |(at, data): &Packet| {
        let mut data = data.clone();
        for place in [26, 30] {
            let port = if place == 26 { 34 } else { 36 };
            if data[port..port + 2] == 23_103_u16.to_be_bytes() {
                data[place..place + 4].copy_from_slice(&[172, 17, 0, 2]);
                data[port..port + 2].copy_from_slice(&2_380_u16.to_be_bytes());
            }
        }
        (at + 6, data)
    };
    let pairs = packets.iter().enumerate().flat_map(|(place, packet)| {
        let copy = (place % share == 0).then(|| copy(packet));
        [Some(packet.clone()), copy]
    });
    pairs.flatten().collect()
}

#[test]
fn a_packet_captured_before_and_after_its_addresses_are_translated_counts_once() {
    let expected = heard(&read(&kept()).unwrap().0);
    // Some copies may be missing.
    for share in [1, 2, 3] {
        let twice = pcap(&translated(&packets(), share), ETHERNET, false, false);
        let (found, overview) = read(&twice).unwrap();
        assert_eq!((found.len(), overview.skipped), (expected.len(), 0), "{share}");
    }
}

#[test]
fn times_that_are_out_of_order_or_of_a_clock_that_was_set_change_nothing() {
    let whole = packets();
    let shifted = |shift: &dyn Fn(usize, u64) -> u64| -> Vec<Packet> {
        let all = whole.iter().enumerate();
        all.map(|(place, (at, data))| (shift(place, *at), data.clone())).collect()
    };
    let half = whole.len() / 2;
    let hour = 3_600_000_000;
    let (_, expected) = imported(&[&kept()]);
    for (name, packets) in [
        ("out of order", shifted(&|place, at| at + (place as u64 * 7_919) % 300)),
        ("set back", shifted(&|place, at| if place < half { at } else { at - hour })),
        ("set forward", shifted(&|place, at| if place < half { at } else { at + hour })),
    ] {
        let (_, report) = imported(&[&pcap(&packets, ETHERNET, false, false)]);
        for key in ["messages", "puts", "reads", "elections"] {
            assert_eq!(report["run"][key], expected["run"][key], "{name}: {key}");
        }
        let length = |report: &Value| report["run"]["duration_us"].as_u64().unwrap() / 100_000;
        assert!(length(&report).abs_diff(length(&expected)) <= 1, "{name}: {report}");
        assert_eq!(findings(&report), findings(&expected), "{name}");
    }
}

#[test]
fn rotated_captures_are_read_as_one_packed_or_not_and_in_any_order() {
    let (_, expected) = imported(&[&kept()]);
    let whole = packets();
    let parts: Vec<Vec<u8>> =
        whole.chunks(1_000).map(|part| pcap(part, ETHERNET, false, false)).collect();
    let mut packed = GzEncoder::new(Vec::new(), flate2::Compression::fast());
    packed.write_all(&parts[2]).unwrap();
    let packed = packed.finish().unwrap();
    let (_, report) = imported(&[&packed, &parts[0], &parts[1]]);
    assert_eq!(parts.len(), 3);
    for key in ["messages", "puts", "reads", "duration_us"] {
        assert_eq!(report["run"][key], expected["run"][key], "{key}");
    }
    // A truncated file is read up to its last complete packet.
    let (told, report) = imported(&[&kept()[..200_000]]);
    assert!(told.contains("ends within packet"), "{told}");
    assert!(report["run"]["messages"].as_u64().unwrap() > 600, "{report}");
}

/// At least nine of ten messages are classified as they are without TLS.
#[test]
fn tls_messages_are_classified_by_length() {
    let causes = |report: &Value| {
        let mut counts = BTreeMap::new();
        for row in report["table"].as_array().unwrap() {
            // Forwarded requests have their own message types.
            let key = (row["kind"].to_string(), row["why"].to_string(), row["form"].to_string());
            *counts.entry(key).or_insert(0) += row["count"].as_u64().unwrap();
        }
        counts
    };
    let (_, expected) = imported(&[&kept()]);
    let (told, found) = imported(&[&pcap(&encrypted(&packets()), ETHERNET, false, false)]);
    assert!(told.contains("speak TLS") && told.contains("estimated"), "{told}");
    // Small writes share a record, so no length tells how many there were.
    for unknown in [&found["run"]["puts"], &found["run"]["batches"], &found["figures"][0]["value"]]
    {
        assert!(unknown.is_null(), "{unknown}");
    }
    assert!(found["table"].as_array().unwrap().iter().all(|row| row["per_put"].is_null()));
    let (expected, found) = (causes(&expected), causes(&found));
    let all = expected.values().sum::<u64>();
    let same = |(key, count): (&(String, String, String), &u64)| {
        found.get(key).map_or(0, |found| *found.min(count))
    };
    let right = expected.iter().map(same).sum::<u64>();
    assert!(right * 10 > all * 9, "{right} of {all}: {expected:?} {found:?}");
}

/// A timeout must have room for two votes, each of which takes a round trip.
#[test]
fn timers_are_advised_only_where_the_network_is_too_slow_for_them() {
    let delayed = |us: u64| {
        let mut packets = packets();
        let is_follower = |data: &[u8]| {
            [23_101_u16, 23_103].iter().any(|port| data[34..36] == port.to_be_bytes())
        };
        let late = packets.iter_mut().filter(|(_, data)| is_follower(data));
        late.for_each(|(at, _)| *at += us);
        packets.sort_by_key(|(at, _)| *at);
        imported(&[&pcap(&packets, ETHERNET, false, false)]).0
    };
    let told = delayed(665_000).split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(told.contains("heartbeat-interval to 140 and election-timeout to 1400"), "{told}");
    assert!(told.contains("messages a second"), "{told}");
    assert!(told.contains("a failover takes about"), "{told}");
    assert!(!delayed(265_000).contains("--election-timeout="));
}

#[test]
fn the_model_does_not_replay_puts_that_tls_hides() {
    let (workdir, done) = import(&[&pcap(&encrypted(&packets()), ETHERNET, false, false)], "");
    good(done);
    workdir.run("budget run --model").assert_refused(2, &["needs the puts"]);
}
