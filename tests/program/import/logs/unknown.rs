//! A number that a log lacks, or mistypes, never becomes 0.

use serde_json::{Value, json};

use super::{budget, good, import, log_of};
use crate::workdir::Workdir;

/// `log` without `key` in any line.
fn without(key: &str, log: &str) -> String {
    let strip = |line: &str| {
        let mut line: Value = serde_json::from_str(line).unwrap();
        line.as_object_mut().unwrap().remove(key);
        format!("{line}\n")
    };
    log.lines().map(strip).collect()
}

#[test]
fn a_line_with_a_wrong_number_and_an_event_without_its_number_are_refused() {
    let workdir = Workdir::new();
    let event = r#""replica":"a","client":"0100","request":"1f","event""#;
    let append = r#""from":"a","to":"b","kind":"append""#;
    for (keys, words) in [
        (format!(r#"{event}:"leader""#), "the event leader needs term"),
        (format!(r#"{event}:"leader","term":null"#), "the event leader needs term"),
        (format!(r#"{event}:"leader","term":3,"index":"x""#), "index: \"x\" is not a number"),
        (format!(r#"{event}:"candidate","trem":3"#), "the event candidate needs term"),
        (format!(r#"{event}:"pre_candidate","term":[3]"#), "term: [3] is not a number"),
        (format!(r#"{event}:"stepped_down","term":-1"#), "term: -1 is not a whole number"),
        (format!(r#"{event}:"committed""#), "the event committed needs index"),
        (format!(r#"{event}:"committed","index":1.5"#), "index: 1.5 is not a whole number"),
        (format!(r#"{event}:"batch","index":4"#), "the event batch needs first"),
        (format!(r#"{event}:"taken","index":4"#), "the event taken needs term"),
        (format!(r#"{event}:"answered","answer":"ok","term":3"#), "the event answered needs index"),
        (format!(r#"{append},"term":true"#), "term: true is not a number"),
        (format!(r#"{append},"index":1e30"#), "index: 18446744073709551615 is too large"),
    ] {
        let log = format!("{}{{\"at_us\":1,{keys}}}\n", log_of(3));
        let done = import(&workdir, &log);
        assert_eq!(done.err, format!("laconic: standard input: line 16: {words}\n"));
        assert_eq!(done.status, 2);
    }
}

#[test]
fn an_event_needs_only_the_keys_that_the_manual_names() {
    let workdir = Workdir::new();
    let events = r#"{"message_log":1,"replicas":["a","b","c"],"states":true}
        {"at_us":1,"event":"committed","replica":"b","index":"40"}
        {"at_us":"2","event":"leader","replica":"a","term":3.0}
    "#;
    good(import(&workdir, &(events.to_owned() + &log_of(3))));
    let records = good(workdir.run("records run")).json_lines();
    assert_eq!(records[0]["through"], 40);
    assert_eq!([&records[1]["term"], &records[1]["opened"]], [3, 40]);
}

#[test]
fn figures_that_need_a_missing_key_are_unknown() {
    let workdir = Workdir::new();
    for (key, in_records) in [("index", "first"), ("entries", "entries")] {
        good(import(&workdir, &without(key, &log_of(40))));
        let report = budget(&workdir);
        let per_commit = &report["figures"][0];
        assert_eq!(per_commit["value"], 4.0);
        assert!(per_commit["floor"].is_null() && report["run"]["batches"].is_null(), "{key}");
        assert_eq!(report["program"]["symptoms"], json!([]), "{key}");
        let first_row = &report["table"][0];
        assert_eq!((&first_row["cause"], &first_row["count"]), (&json!("replicate"), &json!(78)));
        assert!(good(workdir.run("budget run --full")).out.contains("too little data"));
        assert!(good(workdir.run("budget run --format html")).out.contains("too little data"));

        let records = good(workdir.run("records run")).json_lines();
        let mut sent = records.iter().filter(|record| record["fact"] == "sent");
        assert!(sent.all(|record| record[in_records].is_null() && record["bytes"].is_null()));
        let exported = good(workdir.run("records run --as message-log")).json_lines();
        let messages = Vec::from_iter(exported.iter().filter(|line| line["kind"].is_string()));
        assert_eq!(messages.len(), 160);
        assert!(messages.iter().all(|line| line[key].is_null() && line["term"] == 3));
    }
}

#[test]
fn terms_and_lengths_that_no_message_has_are_not_invented() {
    let workdir = Workdir::new();
    good(import(&workdir, &without("term", &log_of(40))));
    let report = budget(&workdir);
    assert_eq!(report["run"]["batches"], 40);
    assert!(report["run"]["bytes"].is_null() && report["table"][0]["bytes"].is_null());
    let exported = good(workdir.run("records run --as message-log")).json_lines();
    assert!(exported.iter().all(|line| line["kind"].is_null() || line["term"].is_null()));
}

#[test]
fn an_append_without_a_count_is_empty_only_if_the_others_have_all_entries() {
    let workdir = Workdir::new();
    let heartbeat = r#"{"at_us":5000000,"from":"a","to":"b","kind":"append","term":3,"index":40}"#;
    good(import(&workdir, &(log_of(40) + heartbeat)));
    assert_eq!(budget(&workdir)["run"]["batches"], 40);

    let with_gap = log_of(40).replace("\"index\":7,\"entries\":1", "\"index\":7");
    good(import(&workdir, &with_gap));
    assert!(budget(&workdir)["run"]["batches"].is_null());
}
