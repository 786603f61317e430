//! Writes lines as etcd does, and asks the doctor about them.

use std::io::Cursor;
use std::time::{Duration, UNIX_EPOCH};

use laconic_doctor::{Diagnosis, Severity};
use laconic_history::{Evidence, Period};

use crate::{LogSource, add_logs};

pub const OWN_ID: &str = "a1a1a1a1a1a1a1a1";
pub const PEER: &str = r#","remote-peer-id":"b2b2b2b2b2b2b2b2""#;

/// A line of JSON. Each of the `fields` comes after a comma.
pub fn line(second: u64, level: &str, message: &str, fields: &str) -> String {
    let time = humantime::format_rfc3339(UNIX_EPOCH + Duration::from_secs(1_700_000_000 + second));
    let head = format!(r#""level":"{level}","ts":"{time}","caller":"etcdserver/a.go:1""#);
    format!("{{{head},\"msg\":\"{message}\"{fields}}}\n")
}

pub fn failure(second: u64, level: &str, message: &str, error: &str) -> String {
    line(second, level, message, &format!(",\"error\":{error:?}"))
}

pub fn start(second: u64) -> String {
    let setup =
        r#","name":"one","data-dir":"/my data","initial-advertise-peer-urls":["http://a:1"]"#;
    line(second, "info", "starting an etcd server", setup)
        + &line(second, "info", &format!("{OWN_ID} became follower at term 2"), "")
}

pub fn ready(second: u64) -> String {
    line(second, "info", "published local member to cluster through raft", "")
}

pub fn slow_sync(second: u64) -> String {
    line(second, "warn", "slow fdatasync", r#","took":"2.5s""#)
}

pub fn slow_put(second: u64, took: &str) -> String {
    let request = r#""request":"header:<ID:1> put:<key:\"/a/b\" >","response":"size:4""#;
    line(second, "warn", "apply request took too long", &format!(r#","took":"{took}",{request}"#))
}

pub fn read(content: impl Into<Vec<u8>>) -> Result<Evidence, String> {
    let mut evidence = Evidence::default();
    let source = LogSource::File("-".into(), Box::new(Cursor::new(content.into())));
    add_logs(&mut evidence, vec![source]).map(|()| evidence)
}

pub fn diagnose(content: impl Into<Vec<u8>>) -> Diagnosis {
    Diagnosis::of(&read(content).unwrap(), Period::ALWAYS)
}

/// The kind and the culprit of each trouble that is no note.
pub fn accused(diagnosis: &Diagnosis) -> Vec<String> {
    let serious = diagnosis.troubles.iter().filter(|trouble| trouble.severity > Severity::Note);
    serious.map(|trouble| format!("{} {}", trouble.kind, trouble.culprit)).collect()
}
