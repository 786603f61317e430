//! The forms in which people have logs.

use std::fs;
use std::io::{Cursor, Write};

use laconic_doctor::Diagnosis;
use laconic_history::{Evidence, Period};

use super::logs::*;
use crate::{Input, LogSource, add_logs};

/// One slow sync in each format and wrapping.
fn forms() -> Vec<String> {
    let json = slow_sync(0).trim().to_owned();
    let quoted = format!("{json:?}");
    let sentence = "sync duration of 2.5s, expected less than 1s";
    vec![
        json.replace("T22:13:20Z", "T23:13:20+0100"),
        json.replace("\"2.5s\"", "2.5"),
        json.replace('}', r#","expected-dur>"#),
        json.replace("\":", "\": ").replace(',', ",\n").replace('{', "{\n").replace('}', "\n}"),
        format!("Nov 14 22:13:20 etcd k3s[7]: {json}\r"),
        format!("[pod/etcd/etcd] 2023-11-14T22:13:20.5Z stderr F {json}"),
        format!("\u{1b}[36metcd |\u{1b}[0m {json}"),
        format!(r#"{{"log":{quoted},"stream":"stderr"}}"#),
        format!(r#"{{"__CURSOR":"s","MESSAGE":{quoted}}}"#),
        format!(r#"time="2023-11-14 22:13:20" level=info msg={quoted} component=etcd"#),
        format!("> 11月 14 22:13:20 etcd k3s[7]: {json}"),
        format!("{{\n  \"message\" : {quoted},\n}}"),
        json.replace(',', ",\n"),
        json.replace("slow fdata", "slow \r\nfdata\r\n"),
        format!("[{quoted}]"),
        format!("[\n {json}\n]"),
        format!("7,\"{}\"", json.replace('"', "\"\"")),
        "2023-11-14T22:13:20Z\twarn\twal/wal.go:8\tslow fdatasync\t{\"took\": \"2.5s\"}".to_owned(),
        format!("2023-11-14 22:13:20.000001 W | wal: {sentence}"),
        format!(
            "Nov 14 23:13:20 etcd etcd[7]: {sentence}\n\
             Nov 14 23:13:20 etcd etcd[7]: raft2023/11/14 22:13:20 INFO: a"
        ),
    ]
}

#[test]
fn a_line_means_the_same_in_each_form() {
    let plain = diagnose(slow_sync(0));
    for form in forms() {
        let diagnosis = diagnose(form.clone());
        assert_eq!(accused(&diagnosis), ["slow_disk etcd"], "{form}");
        assert_eq!(diagnosis.timeline, plain.timeline, "{form}");
    }
}

#[test]
fn a_cut_line_does_not_swallow_the_next() {
    let cut = ready(0).replace('}', r#","cluster-id":"ab>"#);
    assert_eq!(accused(&diagnose(cut.clone() + "panic: odd {1}")), ["crash etcd"]);
    assert_eq!(accused(&diagnose(cut + &slow_sync(1))), ["slow_disk etcd"]);
}

#[test]
fn a_line_may_be_cut_anywhere() {
    for form in forms() {
        for place in form.char_indices().map(|(place, _)| place) {
            match read(format!("{}é\né{}", &form[..place], &form[place..])) {
                Ok(evidence) => assert!(!evidence.members.is_empty()),
                Err(cause) => assert!(cause.starts_with("-: ") && !cause.contains('\n')),
            }
        }
    }
}

#[test]
fn members_in_one_file_stay_apart() {
    for (prefix, name) in [
        ("etcd_#  | ", "etcd_2"),
        ("10.0.0.#: ", "10.0.0.2"),
        ("Nov 14 22:13:2# host# etcd[7#]: ", "host2"),
        ("==== START logs for container etcd of pod kube-system/cp# ====\n", "cp2"),
    ] {
        let lines = [("1", ready(0)), ("2", slow_sync(1)), ("3", ready(2)), ("1", ready(3))];
        let diagnosis = diagnose(lines.map(|(it, line)| prefix.replace('#', it) + &line).concat());
        assert_eq!(accused(&diagnosis), [format!("slow_disk {name}")]);
        assert_eq!(diagnosis.member_states.len(), 3);
    }

    let other = start(0).replace("a1", "b2").replace("one", "two") + &ready(1);
    let found = accused(&diagnose(start(0) + &ready(1) + &slow_sync(9) + &other));
    assert_eq!(found, ["slow_disk one"]);
}

#[test]
fn a_line_without_an_id_among_those_of_several_members_accuses_none_of_them() {
    let both = |line: String| line.clone() + &line.replace("a1", "b2").replace("one", "two");
    let named_ready = ready(1).replace('}', &format!(r#","local-member-id":"{OWN_ID}"}}"#));
    let calm = both(start(0)) + &both(named_ready);
    assert!(accused(&diagnose(calm.clone())).is_empty());
    assert_eq!(accused(&diagnose(calm.clone() + &slow_sync(9))), ["slow_disk some member"]);

    let diagnosis = diagnose(calm + &failure(9, "fatal", "failed", "walpb: crc mismatch"));
    assert_eq!(accused(&diagnosis), ["damaged_files some member"]);
    assert!(diagnosis.verdict.words.contains("of 2 members"));
    let advice = &diagnosis.troubles[0].advice;
    assert!(advice.contains("`etcdctl member remove ID`") && !advice.contains("my data"));
}

#[test]
fn a_short_gzip_that_breaks_off_is_read_as_far_as_it_goes() {
    let packed = gzip((slow_sync(0) + &start(1)).as_bytes());
    let evidence = read(&packed[..packed.len() - 20]).unwrap();
    assert!(evidence.problems[0].contains("it breaks off"));
    assert_eq!(evidence.members[0].slices[0].syncs.count, 1);
}

fn gzip(content: &[u8]) -> Vec<u8> {
    let mut packed = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    packed.write_all(content).unwrap();
    packed.finish().unwrap()
}

#[test]
fn directories_and_archives_are_searched_and_other_programs_are_left_out() {
    let files = [
        ("pods/cp1/logs/current.log", ready(9).into_bytes()),
        ("pods/cp2/logs/current.log", ready(9).into_bytes()),
        ("pods/cp2/logs/previous.log.gz", gzip(slow_sync(0).as_bytes())),
        ("pods/shop/logs/current.log", b"panic: no space left on device".to_vec()),
    ];
    let directory = tempfile::tempdir().unwrap();
    let mut tar = tar::Builder::new(Vec::new());
    let mut zip = zip::ZipWriter::new(Cursor::new(Vec::new()));
    for (name, content) in files {
        let path = directory.path().join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(&path, &content).unwrap();
        tar.append_path_with_name(path, name).unwrap();
        zip.start_file(name, zip::write::SimpleFileOptions::default()).unwrap();
        zip.write_all(&content).unwrap();
    }
    std::os::unix::fs::symlink(directory.path(), directory.path().join("loop")).unwrap();

    let mut of_directory = Evidence::default();
    add_logs(&mut of_directory, vec![LogSource::Directory(directory.path().into())]).unwrap();
    let of_tar = read(gzip(&tar.into_inner().unwrap())).unwrap();
    for evidence in [of_directory, of_tar, read(zip.finish().unwrap().into_inner()).unwrap()] {
        assert_eq!((evidence.members.len(), evidence.problems.len()), (2, 0));
        assert_eq!(accused(&Diagnosis::of(&evidence, Period::ALWAYS)), ["slow_disk cp2"]);
    }
}

/// The start of a database of etcd.
fn database() -> Vec<u8> {
    [&[0; 16][..], &0xED0C_DAED_u32.to_le_bytes(), &[2], &[0; 4_096]].concat()
}

fn tar_of(files: &[(&str, &[u8])]) -> Vec<u8> {
    let mut tar = tar::Builder::new(Vec::new());
    for (name, content) in files {
        let mut header = tar::Header::new_ustar();
        header.set_size(content.len() as u64);
        tar.append_data(&mut header, name, *content).unwrap();
    }
    tar.into_inner().unwrap()
}

#[test]
fn a_snapshot_that_the_finder_has_zipped_is_a_snapshot() {
    let mut zip = zip::ZipWriter::new(tempfile::NamedTempFile::new().unwrap());
    for (name, content) in [("a.db", database()), ("__MACOSX/._a.db", b"\0\x05\x16\x07".to_vec())] {
        zip.start_file(name, zip::write::SimpleFileOptions::default()).unwrap();
        zip.write_all(&content).unwrap();
    }
    assert!(matches!(Input::of(zip.finish().unwrap().path()), Ok(Input::Snapshot(_))));
}

#[test]
fn a_tar_may_begin_with_a_short_name_and_its_snapshot_is_named() {
    let file = tempfile::NamedTempFile::new().unwrap();
    fs::write(&file, gzip(&tar_of(&[("a", slow_sync(0).as_bytes()), ("b.db", &database())])))
        .unwrap();
    let Ok(Input::Log(source)) = Input::of(file.path()) else { panic!("it has a log") };
    let mut evidence = Evidence::default();
    add_logs(&mut evidence, vec![source]).unwrap();

    let advice = "b.db: it is a snapshot, so unpack it";
    assert!(evidence.members.len() == 1 && evidence.problems[0].contains(advice));
    assert!(read(tar_of(&[("b.db", &database())])).unwrap_err().contains(advice));
}

#[test]
fn settings_other_programs_and_the_terminal_are_no_members() {
    let log = start(0) + &ready(1) + &slow_sync(9);
    let stop = line(20, "info", "received signal; shutting down", "");
    for text in [
        format!("==> Last Start <==\netcd:\n  local:\n==> etcd [0a] <==\n{log}"),
        format!("Jan 01 00:00:00 a etcd-backup[7]: saved\n{log}"),
        format!("{log}^C{stop}"),
        format!("{log}^[[A^C{stop}"),
        format!("{log}root@host:~# {stop}"),
    ] {
        let words = diagnose(text.clone()).verdict.words;
        assert!(words.contains("of 1 member cover") && words.contains(" seconds from"), "{text}");
    }

    let undated = diagnose(format!("==> etcd [0a] <==\n{log}==> etcd-b <==\npanic: odd"));
    assert!(undated.verdict.words.contains("cover 9 seconds"));
}

#[test]
fn a_part_of_an_id_or_of_a_duration_does_not_count() {
    let cut = |line: String, end: &str| line[..line.find(end).unwrap()].to_owned() + ">\n";
    let peer = cut(line(2, "warn", "prober detected unhealthy status", PEER), "b2\"}");
    let evidence =
        read(start(0) + &ready(1) + &peer + &cut(slow_put(3, "150ms"), "s\",\"request")).unwrap();
    assert_eq!(evidence.members[0].state.members.len(), 1);
    assert!(evidence.members[0].slices.iter().all(|slice| slice.slow.is_empty()));
}

#[test]
fn what_is_not_etcds_or_is_packed_too_often_is_refused() {
    let packed = |times| (0..times).fold(ready(0).into_bytes(), |content, _| gzip(&content));
    assert!(read(packed(6)).is_ok());
    assert_eq!(read(packed(7)).unwrap_err(), "-: it is packed more than 6 times");

    let foreign = line(0, "error", "no stock", "").replace("etcdserver", "shop");
    for text in ["", "Dear diary", "{}", &foreign] {
        assert!(read(text).unwrap_err().starts_with("-: not a file of"), "{text}");
    }
}

#[test]
fn a_page_of_metrics_gives_the_totals_since_the_start() {
    let page = |leader: u8, seconds: u32| {
        let syncs = "etcd_disk_wal_fsync_duration_seconds";
        let state =
            format!("etcd_server_has_leader {leader}\netcd_server_id{{server_id=\"a1\"}} 1");
        accused(&diagnose(format!("{syncs}_sum {seconds}\n{syncs}_count 1000\n{state}")))
    };
    assert!(page(1, 6).is_empty());
    assert_eq!(page(1, 160), ["slow_disk a1"]);
    assert_eq!(page(0, 6), ["no_leader a1"]);
}

#[test]
fn a_long_log_in_any_order_gets_coarser_and_keeps_its_counts() {
    let lines = (0..33_000).rev().map(|it| slow_sync(it) + &line(it, "error", "odd", ""));
    let evidence = read(String::from_iter(lines)).unwrap();

    let slices = &evidence.members[0].slices;
    assert_eq!(slices.iter().map(|slice| slice.syncs.count).sum::<u64>(), 33_000);
    assert!(slices.len() <= 2_000 && Evidence::decode(&evidence.encode()[..]).is_ok());
    assert_eq!(evidence.etcd.unwrap().remarks.iter().map(|it| it.count).sum::<u64>(), 33_000);
}

#[test]
fn a_log_that_is_no_text_is_named() {
    let directory = tempfile::tempdir().unwrap();
    let utf_16 = Vec::from_iter(slow_sync(0).encode_utf16().flat_map(u16::to_le_bytes));
    fs::write(directory.path().join("one.log"), ready(9)).unwrap();
    for name in ["two.log", "._one.log", "program"] {
        fs::write(directory.path().join(name), &utf_16).unwrap();
    }

    let mut evidence = Evidence::default();
    add_logs(&mut evidence, vec![LogSource::Directory(directory.path().into())]).unwrap();
    let [problem] = &evidence.problems[..] else { panic!("{:?}", evidence.problems) };
    assert!(problem.contains("two.log") && problem.contains("byte-order mark"), "{problem}");
}

#[test]
fn the_month_of_a_journal_may_be_in_another_language() {
    let timeline = |month: &str| {
        let sentence = "sync duration of 2.5s, expected less than 1s";
        diagnose(format!("{month} 14 22:13:20 etcd etcd[7]: {sentence}")).timeline
    };
    for month in ["Okt", "oct.", "окт", "10月"] {
        assert_eq!(timeline(month), timeline("Oct"), "{month}");
    }
    assert_ne!(timeline("Dez"), timeline("Oct"));
}
