//! The data directories and backups of the releases that have users, and a live budget.
//!
//! Each store got users and roles, values of up to 1 MB, leases and a compaction. `answers.json`
//! has requests to the JSON gateway, and what that program answered before it stopped. A password
//! is its user's name in capitals. Since 0.3.0 the stores also have limits by prefix, and since
//! 0.4.0 a full prefix has used its overdraft. `tests/serve/keep_release.py` writes these files.

use std::collections::BTreeMap;
use std::fs;
use std::io::Write;
use std::net::TcpStream;

use flate2::Crc;
use rustix::process::Signal;
use serde_json::{Value, json};

use crate::member::{Member, PATIENCE, free_address};
use crate::{
    LATEST, V0_6, assert_agrees, laconic, of, path, read_json, since, told, told_json, unpack,
    unpacked,
};

const FIRST_WITH_USERS: &str = "9fc8b99";
/// `answers.json` has only the length and the checksum of a longer text.
const MAX_TEXT_BYTES: usize = 100;

/// Sends a request to the gateway. Returns the HTTP status and the answer.
fn post(address: &str, path: &str, token: Option<&str>, request: &Value) -> (u64, Value) {
    let body = request.to_string();
    let mut head = format!("POST /v3/{path} HTTP/1.0\r\nContent-Length: {}\r\n", body.len());
    if let Some(token) = token {
        head += &format!("Authorization: {token}\r\n");
    }
    let mut stream = TcpStream::connect(address).unwrap();
    stream.set_read_timeout(Some(PATIENCE)).unwrap();
    stream.write_all(format!("{head}\r\n{body}").as_bytes()).unwrap();

    let response = std::io::read_to_string(stream).unwrap();
    let (head, body) = response.split_once("\r\n\r\n").unwrap();
    let status = head.split(' ').nth(1).unwrap().parse().unwrap();
    (status, serde_json::from_str(body).unwrap())
}

/// Returns a token of this user.
fn log_in(user: &str, address: &str) -> String {
    let login = json!({"name": user, "password": user.to_uppercase()});
    let (status, answer) = post(address, "auth/authenticate", None, &login);
    assert_eq!(status, 200, "{user}: {answer}");
    answer["token"].as_str().unwrap().to_owned()
}

fn post_as(user: &str, address: &str, path: &str, request: &Value) -> (u64, Value) {
    post(address, path, Some(&log_in(user, address)), request)
}

/// Shortens long texts, and removes what depends on the member or on the time.
fn normalise(answer: &mut Value) {
    match answer {
        Value::Object(fields) => {
            fields.remove("TTL");
            if let Some(header) = fields.get_mut("header") {
                *header = json!({"revision": header["revision"]});
            }
            fields.values_mut().for_each(normalise);
        }
        Value::Array(items) => items.iter_mut().for_each(normalise),
        Value::String(text) if text.len() > MAX_TEXT_BYTES => {
            let mut crc = Crc::new();
            crc.update(text.as_bytes());
            *text = format!("{} bytes, CRC {:08x}", text.len(), crc.sum());
        }
        _ => {}
    }
}

fn assert_same_answers(member: &mut Member, commit: &str, case: &str) {
    let address = member.address_when_ready();
    let rows = read_json(commit, &format!("served/{case}/answers.json"));
    let rows = rows.as_array().unwrap();
    assert!(!rows.is_empty());
    // A login hashes the password, which takes longer than most requests.
    let mut tokens = BTreeMap::new();
    for row in rows {
        let (user, path) = (row["user"].as_str().unwrap(), row["path"].as_str().unwrap());
        let token = tokens.entry(user).or_insert_with(|| log_in(user, address));
        let (status, mut answer) = post(address, path, Some(token), &row["request"]);
        normalise(&mut answer);
        assert_eq!(row["status"], status, "{commit}: {row}: {answer}");
        assert_eq!(row["answer"], answer, "{commit}: {user}: {path} {}", row["request"]);
    }
}

/// Checks the data. Then today's program rewrites the files and crashes, and the data is checked
/// again. Last, the store must accept a write.
fn check_and_continue(member: &mut Member, commit: &str, case: &str) {
    assert_same_answers(member, commit, case);
    let cleaned =
        post_as("root", member.address_when_ready(), "maintenance/defragment", &json!({}));
    assert_eq!(cleaned.0, 200, "{cleaned:?}");
    member.stop(Signal::KILL);
    member.start_again();
    assert_same_answers(member, commit, case);

    // The key is `late/`, which the last change of roles has allowed.
    let put = json!({"key": "bGF0ZS8="});
    let (_, answer) = post_as("app", member.address_when_ready(), "kv/put", &put);
    assert_eq!(answer["header"]["revision"], "22", "{answer}");
}

fn open(commit: &str, case: &str, name: &str) {
    let directory = tempfile::tempdir().unwrap();
    unpack(&of(commit, &format!("served/{case}/data")), &directory.path().join(name));
    let mut member = Member::start(directory.path(), name, &free_address(), &[]);
    check_and_continue(&mut member, commit, case);
}

#[test]
fn the_directory_of_a_killed_member_with_only_a_log_opens() {
    open(LATEST, "log", "m1");
}

/// Its values are in the log, and in a file that a clean-up wrote. Entries follow its snapshot.
#[test]
fn the_directory_of_a_killed_member_with_a_snapshot_opens() {
    open(LATEST, "cleaned", "m1");
}

#[test]
fn a_directory_that_was_restored_from_a_backup_opens() {
    open(LATEST, "restored", "m1");
}

/// `m2` joined, got a snapshot, and stayed when the founder was removed.
#[test]
fn a_directory_after_a_membership_change_opens() {
    open(LATEST, "joined", "m2");
}

fn restore(commit: &str) {
    let directory = tempfile::tempdir().unwrap();
    let backup = directory.path().join("backup");
    fs::write(&backup, unpacked(&of(commit, "served/backup/backup.gz"))).unwrap();
    let flags = ["--restore", backup.to_str().unwrap(), "--bump-revision=0"];
    let mut member = Member::start(directory.path(), "m1", &free_address(), &flags);
    check_and_continue(&mut member, commit, "backup");
}

#[test]
fn a_backup_restores() {
    restore(LATEST);
}

#[test]
#[ignore = "slow"]
fn slow_the_directories_and_backups_of_the_earlier_releases_open() {
    for commit in since(FIRST_WITH_USERS).filter(|commit| *commit != LATEST) {
        for (case, name) in [("log", "m1"), ("cleaned", "m1"), ("restored", "m1"), ("joined", "m2")]
        {
            open(commit, case, name);
        }
        restore(commit);
    }
}

/// `laconic budget --endpoints URL --out run` saved it from three members.
#[test]
fn a_saved_live_budget_opens() {
    let run = path("9fc8b99", "budget/run");
    assert!(told(&["budget", "diff", &run, &run]).contains("Syncs per commit"));

    let report = told_json(&["budget", &run, "--seeds=0", "--format=json"]);
    assert_agrees(&read_json("9fc8b99", "budget/report.json"), &report, "live");
    assert_eq!(report["replays"], Value::Null);

    for flag in ["--verify", "--set=members=5", "--save-profile=unwritten.toml"] {
        let refused = laconic(&["budget", &run, "--seeds=0", flag]);
        let cause = String::from_utf8_lossy(&refused.stderr);
        assert!(cause.contains("needs replays, which --seeds 0 skips"), "{flag}: {cause}");
        assert_eq!(refused.status.code(), Some(2));
    }
}

/// Each report replays the saved load for its advice, which takes seconds.
#[test]
#[ignore = "slow"]
fn slow_a_saved_live_budget_has_the_same_figures() {
    let run = path("9fc8b99", "budget/run");
    let report = told_json(&["budget", &run, "--format", "json"]);
    assert_agrees(&read_json("9fc8b99", "budget/report.json"), &report, "live");
    for format in ["text", "markdown", "html"] {
        assert!(told(&["budget", &run, "--format", format]).contains("/config/"), "{format}");
    }
}

#[test]
#[ignore = "slow"]
fn slow_an_observation_without_senders_is_replayed_and_says_what_it_assumes() {
    let answer = told(&["budget", &path(V0_6, "budget/run"), "--set", "round-trip=40ms"]);
    assert!(answer.contains("What if round-trip=40ms?"), "{answer}");

    let words = Vec::from_iter(answer.split_whitespace()).join(" ");
    assert!(words.contains("The load is assumed to be") && words.contains("expect a median of"));
}
