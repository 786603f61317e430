//! Hand-written message logs, and invalid ones.

mod raft_text;
mod unknown;

use std::io::Write;
use std::process::{Command, Stdio};

use serde_json::Value;

use super::{budget, good, write_all};
use crate::workdir::{Done, PROGRAM, Workdir};

/// Imports `text`, and returns what the command said with the directory that it made.
fn import(workdir: &Workdir, text: &str) -> Done {
    let mut command = workdir.command("import - --force -o run");
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command.spawn().unwrap();
    // A log that is refused is not read to its end.
    let _ = child.stdin.take().unwrap().write_all(text.as_bytes());
    Done::of(child.wait_with_output().unwrap())
}

/// A leader, two followers, and puts a tenth of a second apart.
fn log_of(puts: u64) -> String {
    let mut log = String::new();
    for put in 1..=puts {
        let at = put * 100_000;
        log += &format!(
            "{{\"at_us\":{at},\"client\":\"c\",\"request\":\"r{put}\",\"operation\":\"put\",\
             \"key\":\"k\",\
             \"value\":\"v\",\"to\":\"a\",\"answered_at_us\":{},\"answer\":\"ok\"}}\n",
            at + 900
        );
        for (place, to) in (1..).zip(["b", "c"]) {
            let (sent, back, index) = (at + place * 10, at + 500 + place * 10, put - 1);
            log += &format!(
                "{{\"at_us\":{sent},\"from\":\"a\",\"to\":\"{to}\",\"kind\":\"AppendEntries\",\
                 \"term\":3,\
                 \"index\":{index},\"entries\":1}}\n"
            );
            log += &format!(
                "{{\"at_us\":{back},\"from\":\"{to}\",\"to\":\"a\",\"kind\":\"MsgAppResp\",\
                 \"term\":3,\
                 \"index\":{put},\"yes\":true}}\n"
            );
        }
    }
    log
}

#[test]
fn a_few_keys_are_enough_for_a_budget() {
    let workdir = Workdir::new();
    good(import(&workdir, &log_of(40)));
    let report = budget(&workdir);
    assert_eq!((&report["run"]["messages"], &report["run"]["puts"]), (&160.into(), &40.into()));
    assert_eq!(report["figures"][0]["value"], 4.0);
    assert_eq!(report["program"]["names"], serde_json::json!(["a", "b", "c"]));
    let causes = |row: &Value| (row["cause"].clone(), row["count"].clone());
    let table: Vec<_> = report["table"].as_array().unwrap().iter().map(causes).collect();
    // The first appends of a term tell who leads.
    let of = |cause: &str, count: u64| (cause.into(), count.into());
    let wanted = [of("replicate", 78), of("heartbeat", 2), of("replicate", 78), of("heartbeat", 2)];
    assert_eq!(table, wanted);
    // No read was asked, so there is nothing to say of reads.
    assert!(report["figures"][1]["value"].is_null());
}

#[test]
fn an_invalid_message_log_is_refused_in_one_line() {
    let workdir = Workdir::new();
    let valid = log_of(3);
    let with = |line: &str| format!("{valid}{line}\n");
    let long = "x".repeat(2 << 20);
    for (text, words) in [
        (String::new(), "the log is empty"),
        ("hello\n".to_owned(), "line 1: not JSON"),
        ("[1]\n".to_owned(), "line 1: not an object"),
        (long, "line 1: longer than 1 MB"),
        (with("{\"at_us\":1,\"from\":\"a\"}"), "line 16: missing field `to`"),
        (with("{\"at_us\":-5,\"from\":\"a\",\"to\":\"b\",\"kind\":\"x\"}"), "-5 is not a time"),
        (with("{\"at_us\":1,\"from\":\"a\",\"to\":\"a\",\"kind\":\"x\"}"), "the same replica"),
        (with("{\"at_us\":1,\"event\":\"kiled\",\"replica\":\"a\"}"), "did you mean killed?"),
        (
            with("{\"at_us\":1,\"from\":\"a\",\"to\":\"b\",\"kind\":\"x\",\"cause\":\"hartbeat\"}"),
            "did you mean heartbeat?",
        ),
        ("{\"message_log\":9}\n".to_owned(), "a log of version 9, this program reads 1"),
        (valid.replace("\"b\"", "\"a2\"").replace("\"c\"", "\"a2\""), "names 2 replicas"),
    ] {
        import(&workdir, &text).assert_refused(2, &[words]);
    }
    let unknown =
        with("{\"at_us\":9e5,\"from\":\"a\",\"to\":\"b\",\"kind\":\"gossip\",\"trem\":1}");
    let told = good(import(&workdir, &unknown)).err;
    assert!(told.contains("did you mean term?"), "{told}");
    assert_eq!(budget(&workdir)["program"]["others"], serde_json::json!({"gossip": 1}));
}

/// Slightly late lines are reordered. Files and pipes give the same result, and a pipe with a
/// header is streamed.
#[test]
fn a_log_is_the_same_run_in_whatever_way_it_comes() {
    let workdir = Workdir::new();
    let log = log_of(40);
    let header = "{\"message_log\":1,\"replicas\":[\"a\",\"b\",\"c\"]}\n";
    let mut late: Vec<&str> = log.lines().collect();
    late.chunks_mut(7).for_each(|lines| lines.reverse());
    let in_order = {
        let at = |line: &&str| line[9..].split(',').next().unwrap().parse::<u64>().unwrap();
        late.sort_by_key(at);
        late.join("\n") + "\n"
    };
    late.chunks_mut(7).for_each(|lines| lines.reverse());
    let late = late.join("\n") + "\n";
    let told = || (workdir.run("records run").out, workdir.read("run/history.jsonl"));
    good(import(&workdir, &in_order));
    let wanted = told();
    assert!(wanted.0.len() > 10_000 && in_order != late);
    // Lines of the same time keep their order, so only others may change places.
    let is_same = |found: (String, String)| found.0.len() == wanted.0.len() && found.1 == wanted.1;
    for text in [in_order.clone(), header.to_owned() + &in_order, header.to_owned() + &late] {
        good(import(&workdir, &text));
        assert!(is_same(told()));
        workdir.write("log.jsonl", &text);
        good(workdir.run("import log.jsonl --force -o run"));
        assert!(is_same(told()));
    }
    // An error in piped input leaves no partial run.
    let refused = import(&workdir, &(header.to_owned() + &in_order + "{}\n"));
    assert_eq!((refused.status, workdir.join("run/run.json").exists()), (2, false));
}

/// Another program's messages show its leader, its logs, and the time of the failure.
#[test]
fn an_imported_run_tells_of_its_last_failure_and_has_metrics() {
    let workdir = Workdir::new();
    let opening =
        "{\"at_us\":0,\"from\":\"a\",\"to\":\"b\",\"kind\":\"append\",\"term\":3,\"index\":0}\n";
    // The last put goes to one follower, who has no time to answer.
    let lost = "{\"at_us\":4100000,\"client\":\"c\",\"request\":\"r41\",\"operation\":\"put\",\
                \"key\":\"k\",\"value\":\"v\",\"to\":\"a\"}\n\
                {\"at_us\":4100010,\"from\":\"a\",\"to\":\"b\",\"kind\":\"append\",\"term\":3,\
                \"index\":40,\"entries\":1}\n\
                {\"at_us\":4100100,\"event\":\"killed\",\"replica\":\"a\"}\n";
    good(import(&workdir, &(opening.to_owned() + &log_of(40) + lost)));
    let postmortem = good(workdir.run("postmortem run --json")).json();
    let failure = &postmortem["failure"];
    assert_eq!((&failure["replica"], &failure["at_us"]), (&"0000".into(), &4_100_100.into()));
    assert_eq!(postmortem["leaders"][0]["term"], 3);
    let request = &postmortem["requests"][0];
    assert_eq!(request["state"], "replicating");
    assert_eq!(request["entry"]["index"], 41);
    assert_eq!(request["holders"], serde_json::json!(["0001"]));
    assert_eq!(request["fate"], Value::Null);
    let metrics = good(workdir.run("records run --as open-metrics")).out;
    let sample = |series: &str| {
        let line = metrics.lines().rfind(|line| line.contains(series));
        line.and_then(|line| line.rsplit(' ').nth(1)).map(str::to_owned)
    };
    let of = |name: &str, labels: &str| {
        let target = "job=\"laconic\",cluster=\"-\",replica=\"0000\"";
        sample(&format!("{name}{{{target}{labels}}}"))
    };
    let answered = ",operation=\"put\",outcome=\"ok\"";
    assert_eq!(of("laconic_client_requests_total", answered).as_deref(), Some("40"));
    assert_eq!(of("laconic_commit_index", "").as_deref(), Some("40"));
    assert_eq!(of("laconic_term", "").as_deref(), Some("3"));
    // These are not visible on the network.
    for name in ["laconic_tuning", "laconic_peer_lag", "laconic_elections"] {
        assert!(!metrics.contains(name), "{name}");
    }
}

/// Each member logs what it sends and what it gets, and its clock may be a little off.
#[test]
fn the_logs_of_members_make_one_run() {
    let workdir = Workdir::new();
    let mut logs = [String::new(), String::new(), String::new()];
    let mut tell = |member: usize, at_ms: u64, text: &str| {
        let (second, part) = (at_ms / 1_000, at_ms % 1_000);
        logs[member] += &format!("2026/12/20 03:04:{second:02}.{part:03} DEBUG: {text}\n");
    };
    for put in 1..=300 {
        for follower in [1, 2] {
            let (at, id) = (put * 100, follower + 1);
            let append = format!(
                "1->{id} MsgApp Term:6 Log:6/{} Commit:{} Entries:[6/{put} EntryNormal \"x\"]",
                put - 1,
                put - 1
            );
            let answer = format!("{id}->1 MsgAppResp Term:6 Log:0/{put}");
            tell(0, at, &append);
            tell(follower, at + 2, &append);
            tell(follower, at + 2, &answer);
            tell(0, at + 4, &answer);
        }
    }
    let files = write_all(&workdir, "log", &logs);
    good(workdir.run(&format!("import raft-text {files} -o run")));
    let report = budget(&workdir);
    assert_eq!([&report["run"]["messages"], &report["run"]["elections"]], [1_200, 1]);
    assert_eq!(report["books"]["faults"], serde_json::json!([]));
    assert_eq!(report["program"]["names"], serde_json::json!(["1", "2", "3"]));
}

/// Non-Raft messages are counted, and missing records are reported.
#[test]
fn books_hold_every_message_and_tell_what_is_missing() {
    let workdir = Workdir::new();
    let gossip = "{\"at_us\":9e5,\"from\":\"a\",\"to\":\"b\",\"kind\":\"gossip\"}\n";
    let unseen = gossip.replace("}", ",\"fate\":\"lost_in_socket\"}");
    good(import(&workdir, &(log_of(40) + gossip + &unseen)));
    let books = |sent: u64, faults: &[&str]| {
        serde_json::json!({
            "sent": sent, "counted": 161, "unread": 0, "lost": 0, "faults": faults,
        })
    };
    assert_eq!(budget(&workdir)["books"], books(161, &[]));
    let answers = workdir.join("run/records/0002.bin");
    let whole = std::fs::read(&answers).unwrap();
    // The last record of a follower tells that it sent its last answer.
    std::fs::write(&answers, &whole[..whole.len() - 64]).unwrap();
    let found = budget(&workdir)["books"].take();
    let told = found["faults"].as_array().unwrap();
    let wanted = "sent 160 does not equal counted 161 + unread 0 + lost 0";
    assert!(told.iter().any(|fault| fault == wanted), "{found}");
}

/// Times that count from 1970, and a clock that was set in the middle, cost no memory and no time.
fn check_large_numbers_cost_nothing(cases: &[&str]) {
    let workdir = Workdir::new();
    let since_1970 = 1_772_625_605_000_000_u64;
    let opening =
        "{\"at_us\":0,\"from\":\"a\",\"to\":\"b\",\"kind\":\"append\",\"term\":3,\"index\":0}\n";
    let log = opening.to_owned() + &log_of(40);
    let shifted = |keys: &[&str], from: usize| {
        let shift = |(place, line): (usize, &str)| {
            let mut line: Value = serde_json::from_str(line).unwrap();
            for key in keys {
                if let Some(number) = line[key].as_u64().filter(|_| place >= from) {
                    line[key] = (number + since_1970).into();
                }
            }
            line.to_string() + "\n"
        };
        log.lines().enumerate().map(shift).collect::<String>()
    };
    let times = ["at_us", "answered_at_us"];
    let all = [
        ("all", shifted(&times, 0)),
        ("the second half", shifted(&times, 101)),
        // A log can be old.
        ("high indexes", shifted(&["index"], 0)),
    ];
    for &name in cases {
        let (_, text) = all.iter().find(|(case, _)| *case == name).unwrap();
        good(import(&workdir, text));
        let report = budget(&workdir);
        let counts = (&report["run"]["messages"], &report["run"]["puts"]);
        assert_eq!(counts, (&161.into(), &40.into()), "{name}");
        if name == "all" {
            assert_eq!(report["run"]["duration_us"].as_u64().unwrap() / 100_000, 40, "{name}");
        }
        for words in [
            "budget run --format html -o out",
            "trace run -o out",
            "records run --as open-metrics",
            "records run --as message-log",
            "postmortem run",
        ] {
            // A table of the time in between exceeds the memory, and a loop over it the CPU time.
            let limited = format!("ulimit -v 2000000; ulimit -t 60; exec \"$0\" {words}");
            let mut command = Command::new("sh");
            let done =
                Done::run(command.args(["-c", &limited, PROGRAM]).current_dir(workdir.path()));
            let finds_nothing = words == "postmortem run";
            let status = if finds_nothing { 2 } else { 0 };
            assert_eq!(done.status, status, "{name}: {words}: {}", done.err);
            assert_eq!(
                done.err.contains("no failure found"),
                finds_nothing,
                "{name}: {}",
                done.err
            );
            assert!(done.out.len() < 2_000_000, "{name}: {words}");
        }
    }
}

#[test]
fn times_from_1970_cost_nothing() {
    check_large_numbers_cost_nothing(&["all"]);
}

#[test]
#[ignore = "slow"]
fn slow_clocks_that_jump_and_high_indexes_cost_nothing() {
    check_large_numbers_cost_nothing(&["the second half", "high indexes"]);
}
