//! Imports of etcd packet captures.

#[allow(dead_code, reason = "the importers' own tests use the rest")]
#[path = "../../../foreign/etcd/forms.rs"]
mod forms;
mod gaps;

use std::collections::{BTreeMap, BTreeSet};
use std::io::{BufRead, BufReader, Write};
use std::net::TcpStream;
use std::process::Stdio;
use std::time::Duration;

use forms::{ETHERNET, kept, packets, pcap, read};
use laconic_instruments::metrics::exposition::samples;
use serde_json::Value;

use super::{good, write_all};
use crate::workdir::{Done, Workdir, program};

/// Imports `captures` as the directory `run` of a new working directory.
fn import(captures: &[&[u8]], flags: &str) -> (Workdir, Done) {
    let workdir = Workdir::new();
    let files = write_all(&workdir, "etcd.pcap", captures);
    let done = workdir.run(&format!("import etcd {files} -o run {flags}"));
    (workdir, done)
}

/// The counts of `tests/etcd/totals.py`, an independent decoder, for the same capture.
#[test]
fn a_capture_of_three_members_becomes_a_run() {
    let names = "a=127.0.0.1:23101,b=a6328f4c8ea6650f,c=127.0.0.1:23103";
    let (workdir, done) = import(&[&kept()], &format!("--members {names}"));
    let text = good(done).unwrapped();
    assert!(text.contains("--watch-writes") && !text.contains("etcdctl"), "{text}");
    let per_read = text.split("Messages per read ").nth(1).unwrap().split(' ').next().unwrap();
    // Two heartbeats and two replies. A timer heartbeat during the round also names the reads.
    assert!((4.0..4.2).contains(&per_read.parse::<f64>().unwrap()), "{per_read}");
    // The default timers suit this fast network.
    assert!(!text.contains("--election-timeout="), "{text}");
    assert!(text.contains("b sent c an append only to announce a commit"), "{text}");

    let imported = &workdir.read_json("run/run.json")["program"];
    // In the order of their IDs.
    assert_eq!(imported["names"], serde_json::json!(["c", "a", "b"]));
    let others = [("MsgProp", 62), ("MsgReadIndex", 60), ("MsgReadIndexResp", 60)];
    others.iter().for_each(|(name, count)| assert_eq!(imported["others"][name], *count, "{name}"));
    // Writes are passed on with all that is in them.
    assert!(imported["others_bytes"]["MsgProp"].as_u64().unwrap() > 62 * 50, "{imported}");
    assert_eq!(imported["doubts"], serde_json::json!([]));

    let chart = good(workdir.run("budget run --format svg --chart causes")).out;
    assert!(chart.contains("182 · 14 %"), "the messages that are no part of Raft are drawn too");

    let mut totals: BTreeMap<String, u64> = BTreeMap::new();
    for line in good(workdir.run("records run --as message-log")).json_lines() {
        if let Some(kind) = line["kind"].as_str() {
            *totals.entry(kind.to_owned()).or_default() += 1;
            *totals.entry("entries".to_owned()).or_default() +=
                line["entries"].as_u64().unwrap_or_default();
            let is_for_reads = line["cause"] == "confirm";
            *totals.entry("for reads".to_owned()).or_default() += u64::from(is_for_reads);
        }
    }
    let expected = [
        ("append", 252 + 308),
        ("append_reply", 249 + 308),
        ("entries", 130),
        ("for reads", 240),
        ("vote", 2),
        ("vote_reply", 2),
    ];
    assert_eq!(totals, expected.map(|(name, count)| (name.to_owned(), count)).into());
}

/// Our own core, set to do what etcd does, needs as many messages for the same requests.
#[test]
fn a_model_of_the_cluster_sends_what_etcd_sent() {
    let (workdir, done) = import(&[&kept()], "");
    good(done);
    let reports = good(workdir.run("budget run --model --format json")).json();
    let rows = reports[0]["model"]["rows"].as_array().unwrap();
    for cause in ["replicate", "heartbeat", "confirm", "commit"] {
        let row = rows.iter().find(|row| row["cause"] == cause).unwrap();
        let [seen, predicted] = ["seen", "predicted"].map(|key| row[key].as_f64().unwrap());
        assert!(seen > 200.0 && (predicted / seen - 1.0).abs() < 0.1, "{row}");
    }
}

/// The same counts as an import's, line by line and for Prometheus.
#[test]
fn a_cluster_is_watched_while_packets_come() {
    let mut command = program(&["watch", "etcd", "--metrics", "0", "--every", "2"]);
    let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
    let mut input = child.stdin.take().unwrap();
    input.write_all(&kept()).unwrap();
    let mut lines = BufReader::new(child.stdout.take().unwrap()).lines().map(Result::unwrap);
    let first = lines.next().unwrap();
    let address = first.trim_start_matches("Metrics: http://").trim_end_matches("/metrics");
    let scrape = || {
        let mut stream = TcpStream::connect(address).unwrap();
        stream.write_all(b"GET /metrics HTTP/1.1\r\nHost: x\r\n\r\n").unwrap();
        let text = std::io::read_to_string(stream).unwrap();
        let samples = samples(&text).map(|(series, count)| {
            (series.name.clone(), series.label("operation").map(str::to_owned), count)
        });
        samples.collect::<Vec<_>>()
    };
    // The last packets may still be on their way through the pipe.
    let sum = |name: &str, operation: Option<&str>| {
        let found = scrape().into_iter().filter(|(series, of, _)| {
            series == name && (operation.is_none() || of.as_deref() == operation)
        });
        found.map(|(.., count)| count).sum::<f64>() as u64
    };
    let expected = 252 + 308 + 249 + 308 + 4;
    let is_done = |_: &u32| {
        std::thread::sleep(Duration::from_millis(50));
        sum("laconic_messages_sent_total", None) == expected
    };
    assert!((0..200).any(|turn| is_done(&turn)), "{}", sum("laconic_messages_sent_total", None));
    assert_eq!(sum("laconic_client_requests_total", Some("get")), 60);
    assert_eq!(sum("laconic_client_requests_total", Some("put")), 60);
    drop(input);
    let told: Vec<String> = lines.collect();
    let names_the_leader =
        told.len() >= 3 && told.iter().all(|line| line.contains("leads in term 2"));
    assert!(names_the_leader, "{told:?}");
    assert!(told.iter().any(|line| line.contains("rounds of reads (4.")), "{told:?}");
    assert!(child.wait().unwrap().success());
}

/// A real capture begins in the middle of every stream.
#[test]
fn a_capture_can_begin_at_any_time() {
    let (all, _) = read(&kept()).unwrap();
    let packets = packets();
    let late = &packets[packets.len() / 2..];
    let (workdir, done) = import(&[&pcap(late, ETHERNET, false, false)], "");
    assert!(done.status == 0 && done.err.contains("was guessed"), "{}", done.err);
    let imported = &workdir.read_json("run/run.json")["program"];
    let sum = |key: &str| {
        imported[key].as_object().unwrap().values().filter_map(Value::as_u64).sum::<u64>()
    };
    let since = late[0].0;
    let expected = all.iter().filter(|message| message.at_us >= since).count() as u64;
    let counted = sum("grounds") + sum("others");
    assert!(counted <= expected && counted + 3 >= expected, "{counted} of {expected}");
}

/// One line that says what is wrong, and exit status 2.
#[test]
fn invalid_captures_are_refused() {
    let whole = kept();
    let packets = packets();
    let mut lying = whole.clone();
    lying[24 + 8..24 + 12].copy_from_slice(&u32::MAX.to_le_bytes());
    let cut: Vec<forms::Packet> =
        packets.iter().map(|(at, data)| (*at, data[..data.len().min(60)].to_vec())).collect();
    let hello = |(at, data): &forms::Packet| {
        let start = 34 + usize::from(data[46] >> 4) * 4;
        let mut data = data.clone();
        if data.len() > start + 5 {
            data[start..start + 5].copy_from_slice(&[0x17, 3, 3, 0, 40]);
        }
        (*at, data)
    };
    let encrypted: Vec<forms::Packet> = packets.iter().map(hello).collect();
    // Without all connections of one member.
    let ports = |data: &[u8]| BTreeSet::from([data[34..36].to_vec(), data[36..38].to_vec()]);
    let is_theirs = |data: &[u8]| {
        let listens = ports(data).contains(&23_103_u16.to_be_bytes()[..]);
        listens || data.windows(16).any(|text| text == b"30167845879b00c6")
    };
    let theirs = packets.iter().filter(|(_, data)| is_theirs(data)).map(|(_, data)| ports(data));
    let theirs: BTreeSet<_> = theirs.collect();
    let mut two = packets.clone();
    two.retain(|(_, data)| !theirs.contains(&ports(data)));
    for (bytes, reason) in [
        (b"".to_vec(), "empty"),
        (b"127.0.0.1 says hello\n".to_vec(), "a text"),
        (b"{\"at_us\":1}\n".to_vec(), "JSON"),
        (b"\x28\xb5\x2f\xfd\x04".to_vec(), "unzstd"),
        (vec![7; 5_000], "something else"),
        (whole[..20].to_vec(), "cut off"),
        (lying, "packet 1 would be 4294967295 bytes long"),
        (pcap(&packets, 105, false, false), "link type 105"),
        (pcap(&[], ETHERNET, false, false), "2380"),
        (pcap(&encrypted, ETHERNET, false, false), "TLS"),
        (pcap(&cut, ETHERNET, false, false), ""),
        (pcap(&two, ETHERNET, false, false), "2 members"),
    ] {
        let (workdir, done) = import(&[&bytes], "");
        done.assert_refused(2, &[reason]);
        assert!(!workdir.join("run").exists(), "{reason}");
    }
    let (_, done) = import(&[&whole], "--members a=10.0.0.1:2380");
    done.assert_refused(2, &["127.0.0.1:23101"]);
}
