//! The same messages in logs of every kind: as a program writes them, and as others collect them.

use std::io::Write;

use serde_json::json;

use super::{budget, good, write_all};
use crate::workdir::{Done, Workdir};

/// What three members log, each its own: 200 messages with 146 entries, over midnight.
fn logs() -> [String; 3] {
    let packed: [&[u8]; 3] =
        [include_bytes!("n1.log.gz"), include_bytes!("n2.log.gz"), include_bytes!("n3.log.gz")];
    packed.map(|packed| std::io::read_to_string(flate2::read::GzDecoder::new(packed)).unwrap())
}

fn import(workdir: &Workdir, logs: &[impl AsRef<[u8]>], flags: &str) -> Done {
    let files = write_all(workdir, "log", logs);
    workdir.run(&format!("import raft-text --force -o run {files} {flags}"))
}

/// What a run has: messages, entries, batches and elections, and its length in hundredths of a
/// second.
fn told(workdir: &Workdir) -> [u64; 5] {
    let report = budget(workdir);
    let of = |key: &str| report["run"][key].as_u64().unwrap();
    let lines = good(workdir.run("records run --as message-log")).json_lines();
    let entries = lines.iter().map(|line| line["entries"].as_u64().unwrap_or(0)).sum();
    [of("messages"), entries, of("batches"), of("elections"), of("duration_us") / 10_000]
}

/// `line` with its time, its level and its text.
fn parts(line: &str) -> (&str, &str) {
    let (time, rest) = line.split_once(' ').unwrap();
    (time, rest.strip_prefix("DEBUG ").unwrap())
}

/// How many microseconds since 1970 a line's time is, which is on one of two days.
fn micros(time: &str) -> u64 {
    let number = |from: usize, to: usize| time[from..to].parse::<u64>().unwrap();
    let clock = (number(11, 13) * 60 + number(14, 16)) * 60 + number(17, 19);
    // The fourth of March 2026.
    let day = 20_516 + number(8, 10) - 4;
    (day * 86_400 + clock) * 1_000_000 + number(20, 26)
}

/// Entries have a line each, as since version 3.6.
fn in_lines(text: &str) -> String {
    match text.split_once("Entries:[") {
        Some((head, list)) if list.contains(", ") => {
            let list = list.trim_end_matches(']').replace(", 2/", "\n  2/");
            format!("{head}Entries:[\n  {list}\n]")
        }
        _ => text.to_owned(),
    }
}

type Form = (&'static str, fn(&str) -> String);

const FORMS: [Form; 18] = [
    ("a line for each entry", |line| in_lines(line)),
    ("JSON", |line| {
        let (time, text) = parts(line);
        json!({ "level": "debug", "ts": time, "msg": text, "caller": "raft.go:12" }).to_string()
    }),
    ("JSON with escaped arrows, and lines within", |line| {
        let (time, text) = parts(line);
        let text = in_lines(text);
        json!({ "level": "debug", "ts": time, "msg": text }).to_string().replace('>', "\\u003e")
    }),
    ("seconds since 1970", |line| {
        let (time, text) = parts(line);
        let at = micros(time);
        format!("{{\"ts\":{}.{:06},\"msg\":{}}}", at / 1_000_000, at % 1_000_000, json!(text))
    }),
    ("microseconds since 1970", |line| {
        let (time, text) = parts(line);
        format!("{} {text}", micros(time))
    }),
    ("journald", |line| format!("Mar {} {} host demo[812]: {line}", &line[8..10], &line[11..19])),
    ("journald, with a line for each entry", |line| {
        let head = format!("Mar {} {} host demo[812]: ", &line[8..10], &line[11..19]);
        head.clone() + &in_lines(line).replace('\n', &format!("\n{head}"))
    }),
    ("docker, with a line for each entry", |line| {
        let time = format!("{}123Z", &line[..26]);
        let lines = in_lines(line);
        let lines = lines.lines().map(|line| {
            json!({ "log": line.to_owned() + "\n", "stream": "stderr", "time": time }).to_string()
        });
        lines.collect::<Vec<_>>().join("\n")
    }),
    ("docker around JSON", |line| {
        let (time, text) = parts(line);
        let inner = json!({ "ts": time, "msg": text }).to_string();
        json!({ "log": inner + "\n", "time": "2026-03-05T01:00:00Z" }).to_string()
    }),
    ("logfmt", |line| {
        let (time, text) = parts(line);
        format!("ts={time} level=debug msg={text:?} member=1 took=3ms")
    }),
    ("klog", |line| {
        let (time, text) = parts(line);
        format!("D{}{} {}     812 raft.go:12] {text}", &time[5..7], &time[8..10], &time[11..26])
    }),
    ("syslog", |line| format!("<15>1 {} host demo 812 - - {}", &line[..27], parts(line).1)),
    ("a time at the end", |line| {
        let (time, text) = parts(line);
        format!("DEBUG {text} [{time}]")
    }),
    ("fields after the text", |line| format!("{line}\t{{\"member\": \"1\", \"took\": \"10:20\"}}")),
    ("a zone", |line| {
        let (time, text) = parts(line);
        let hour = (time[11..13].parse::<u64>().unwrap() + 1) % 24;
        // An hour later it is the next day already.
        format!("2026-03-05T{hour:02}{}+01:00 {text}", &time[13..26])
    }),
    ("no date", |line| format!("{} {}", &line[11..26], parts(line).1)),
    ("colours", |line| line.replace("DEBUG ", "\u{1b}[36mDEBUG\u{1b}[0m \u{1b}[1m")),
    ("a table", |line| {
        let (time, text) = parts(line);
        format!("{time},debug,\"{}\",7", text.replace('"', "\"\""))
    }),
];

#[test]
#[ignore = "slow"]
fn slow_the_same_messages_are_the_same_run_in_every_kind_of_log() {
    let workdir = Workdir::new();
    let plain = logs();
    good(import(&workdir, &plain, ""));
    let expected = told(&workdir);
    assert_eq!(expected[..2], [200, 146]);
    for (name, form) in FORMS {
        let convert = |log: &String| log.lines().map(|line| form(line) + "\n").collect::<String>();
        let converted: Vec<String> = plain.iter().map(convert).collect();
        let utf_16 = |log: &String| -> Vec<u8> {
            let marked = "\u{feff}".to_owned() + &log.replace('\n', "\r\n");
            marked.encode_utf16().flat_map(u16::to_le_bytes).collect()
        };
        let packed = |log: &String| {
            let mut packed = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
            packed.write_all(log.as_bytes()).unwrap();
            packed.finish().unwrap()
        };
        let mixed = vec![
            ("\u{feff}".to_owned() + &converted[0]).into_bytes(),
            utf_16(&converted[1]),
            packed(&converted[2]),
        ];
        for logs in [converted.iter().cloned().map(String::into_bytes).collect(), mixed] {
            let done = import(&workdir, &logs, "");
            assert_eq!(done.status, 0, "{name}: {}", done.err);
            assert_eq!(told(&workdir), expected, "{name}: {}", &converted[0][..500]);
        }
    }
}

/// The other logs have the first message too, so nothing is lost.
#[test]
#[ignore = "slow"]
fn slow_a_log_that_is_cut_anywhere_in_its_first_line_gives_the_same_run() {
    let workdir = Workdir::new();
    let epoch = |line: &str| format!("{} {}", micros(parts(line).0), parts(line).1);
    let long_ids = |line: &str| {
        let (time, text) = parts(line);
        format!("{time} ab{}", text.replacen("->", "->ab", 1))
    };
    for form in [str::to_owned, epoch, long_ids] as [fn(&str) -> String; 3] {
        let logs = logs().map(|log| log.lines().map(|line| form(line) + "\n").collect::<String>());
        let mut bytes = logs.clone().map(String::into_bytes);
        good(import(&workdir, &bytes, ""));
        let expected = told(&workdir);
        for cut in (1..logs[1].find("Msg").unwrap()).filter(|cut| *cut < 12 || cut % 2 == 1) {
            bytes[1] = logs[1][cut..].into();
            good(import(&workdir, &bytes, ""));
            assert_eq!(told(&workdir), expected, "{}", &logs[1][cut..][..60]);
        }
    }
}

#[test]
fn a_log_without_dates_takes_them_from_the_others() {
    let workdir = Workdir::new();
    let mut bytes = logs().map(String::into_bytes);
    good(import(&workdir, &bytes, ""));
    let expected = told(&workdir);
    bytes[0] = logs()[0].lines().flat_map(|line| [&line[11..], "\n"]).collect::<String>().into();
    good(import(&workdir, &bytes, ""));
    assert_eq!(told(&workdir), expected);
}

/// CockroachDB logs all ranges of a node into one file.
#[test]
fn of_several_groups_one_is_chosen() {
    let workdir = Workdir::new();
    let of_range = |range: u8, log: &String| {
        let tag = format!("[n1,s1,r{range}/1:/Table/{range}] 138709  ");
        log.lines().map(|line| line.replace("DEBUG ", &tag) + "\n").collect::<String>()
    };
    let both = logs().map(|log| (of_range(70, &log) + &of_range(71, &log)).into_bytes());
    import(&workdir, &both, "").assert_refused(2, &["r70 (", "add --group r7"]);
    good(import(&workdir, &both, "--group r70"));
    assert_eq!(told(&workdir)[..2], [200, 146]);
    import(&workdir, &both, "--group 70").assert_refused(2, &["has no group 70, but r7"]);
}
