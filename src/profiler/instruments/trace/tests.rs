//! Tests of arrow endings and slices that are hard to produce in a run.

use std::collections::BTreeSet;

use laconic_raft::{Cause, Disposition, Kind, To, Why};
use laconic_records::{Address, AnswerKind, Fate, OperationKind};

use super::*;

fn ids(replicas: u8) -> Labels {
    Labels::new(BTreeMap::new(), replicas)
}

fn sent(at: u64, to: To, number: u64) -> Record {
    let (kind, why) = (Kind::Append, Why::Own(Cause::Replicate));
    let fact = Fact::Sent { to, number, kind, why, term: 1, first: 1, entries: 0, bytes: 9 };
    Record { at: Micros(at), source: Member(0), fact }
}

fn received(at: u64, number: u64) -> Record {
    let (from, kind, disposition) = (Member(0), Kind::Append, Disposition::Accepted);
    let why = Why::Own(Cause::Replicate);
    let fact = Fact::Received { from, number, kind, why, term: 1, disposition };
    Record { at: Micros(at), source: Member(1), fact }
}

#[test]
fn messages_that_come_too_early_twice_or_never_are_told_apart() {
    let to = To::Member(Member(1));
    let (from, to_third) = (Member(0), Member(2));
    let forwarded = Fact::Routed { from, to: to_third, number: 4, fate: Fate::Delivered, bytes: 9 };
    let records = [
        received(4, 2),
        sent(5, to, 1),
        received(5, 1),
        sent(6, to, 2),
        sent(7, To::Everyone, 4),
        Record { at: Micros(8), source: SIMULATOR, fact: forwarded },
        received(9, 4),
        received(10, 4),
        sent(11, to, 5),
    ];
    let mut out = Vec::new();
    let arrows = draw(records, ids(3), Vec::new(), Vec::new(), Window::ALL, &mut out).unwrap();
    let wanted = Arrows {
        taken_in: 2,
        not_taken_in: 1,
        against_the_clock: 1,
        unread: 1,
        ..Arrows::default()
    };
    assert_eq!((arrows, arrows.counted()), (wanted, 4));
    let file: serde_json::Value = serde_json::from_slice(&out).unwrap();
    let tips = |phase: &str| {
        let events = file["traceEvents"].as_array().unwrap();
        events.iter().filter(|event| event["ph"] == phase).count()
    };
    assert_eq!((tips("s"), tips("f")), (5, 5));
}

#[test]
fn a_message_and_its_reply_can_share_a_microsecond() {
    let question = sent(5, To::Member(Member(1)), 1);
    let reply = Record { source: Member(1), ..sent(5, To::Member(Member(0)), 1) };
    let mut heard = Record { source: Member(0), ..received(5, 1) };
    if let Fact::Received { from, .. } = &mut heard.fact {
        *from = Member(1);
    }
    let arrows_of = |records: [Record; 4]| {
        let arrows =
            draw(records, ids(3), Vec::new(), Vec::new(), Window::ALL, Vec::new()).unwrap();
        (arrows.taken_in, arrows.against_the_clock)
    };

    assert_eq!(arrows_of([question, heard, received(5, 1), reply]), (2, 0));
    // Here each message would have caused the other.
    assert_eq!(arrows_of([heard, question, received(5, 1), reply]), (0, 2));
}

/// Draws one client's requests, given the microseconds of their sending and their answer. Returns
/// for each slice its row, from 0, and the microseconds in which it begins and ends.
fn slices_of_requests(times: &[(u64, Option<u64>)]) -> Vec<(u64, u64, u64)> {
    let requests = (0..).zip(times).map(|(request, &(sent, answered))| ClientRequest {
        client: Address(0x15),
        mid: format!("{request}").into(),
        request,
        operation: OperationKind::Put,
        key: "key".into(),
        value: None,
        invoked_at_us: sent,
        answered_at_us: answered,
        answer: answered.map(|_| AnswerKind::Ok),
    });
    let mut out = Vec::new();
    draw([received(99, 1)], ids(2), requests.collect(), Vec::new(), Window::ALL, &mut out).unwrap();

    let file: serde_json::Value = serde_json::from_slice(&out).unwrap();
    let events = file["traceEvents"].as_array().unwrap().iter();
    let slices = Vec::from_iter(events.filter(|event| event["args"]["key"] == "key"));
    let rows = BTreeSet::from_iter(slices.iter().map(|slice| slice["tid"].as_u64()));
    let drawn = slices.iter().map(|slice| {
        let row = rows.range(..slice["tid"].as_u64()).count();
        let begin = slice["ts"].as_f64().unwrap();
        let end = begin + slice["dur"].as_f64().unwrap();
        (row as u64, begin as u64, end as u64)
    });
    drawn.collect()
}

#[test]
fn requests_that_overlap_last_until_their_answers_on_further_rows() {
    let times = [(10, Some(30)), (20, Some(40)), (25, None), (50, Some(60))];
    assert_eq!(slices_of_requests(&times), [(0, 10, 30), (0, 50, 60), (1, 20, 40), (2, 25, 100)]);
}

#[test]
fn a_request_in_the_microsecond_of_an_answer_needs_no_further_row() {
    let times = [(10, Some(20)), (20, Some(30)), (20, Some(20))];
    assert_eq!(slices_of_requests(&times), [(0, 10, 20), (0, 20, 20), (0, 20, 30)]);
}

#[test]
fn a_full_disk_is_told() {
    struct Full(usize);
    impl Write for Full {
        fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
            self.0 = self.0.checked_sub(bytes.len()).ok_or(io::ErrorKind::StorageFull)?;
            Ok(bytes.len())
        }
        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }
    let draw_into =
        |room| draw([received(1, 1)], ids(2), Vec::new(), Vec::new(), Window::ALL, Full(room));
    assert!(draw_into(10_000).is_ok());
    for room in [0, 40, 700] {
        assert_eq!(draw_into(room).unwrap_err().kind(), io::ErrorKind::StorageFull, "{room}");
    }
}

/// The lines of a span file: anchors as clock and time, both in microseconds, then a span at 100.
fn span_file(anchors: &[(u64, f64)]) -> Box<dyn io::BufRead> {
    let mut lines = vec!["[".to_owned()];
    for (clock_us, ts) in anchors {
        let args = format!(r#"{{"clock_us":"{clock_us}","rank":"1"}}"#);
        lines.push(format!(r#"{{"ph":"i","name":"anchor","ts":{ts},"args":{args}}},"#));
    }
    for (phase, ts) in [("B", 100.0), ("B", 100.25), ("E", 100.5), ("E", 101.0), ("B", 102.0)] {
        lines.push(format!(r#"{{"ph":"{phase}","name":"step","ts":{ts},"args":{{}}}},"#));
    }
    Box::new(io::Cursor::new(lines.join("\n")))
}

#[test]
fn spans_stand_where_the_closest_anchor_says() {
    // Before the first anchor's time was written, 5 ms passed after its clock was read.
    let anchors = [(1_000_030, 5_030.0), (1_005_040, 40.5), (1_005_050, 60.0)];
    let file = SpanFile::open(span_file(&anchors), 1_000_000).unwrap().expect("spans");
    assert_eq!(file.rank(), 1);
    let mut out = Vec::new();
    draw([received(1, 1)], ids(2), Vec::new(), vec![file], Window::ALL, &mut out).unwrap();
    let file: serde_json::Value = serde_json::from_slice(&out).unwrap();
    let slices = file["traceEvents"].as_array().unwrap().iter();
    let steps = slices.filter(|event| event["ph"] == "X" && event["name"] == "step");
    let steps: Vec<_> = steps.map(|step| (step["ts"].as_f64(), step["dur"].as_f64())).collect();
    // The inner span ends first. The one that never ended is left out.
    let wanted = [(Some(5_099.75), Some(0.25)), (Some(5_099.5), Some(1.0))];
    assert_eq!(steps, wanted);
}

#[test]
fn a_span_file_without_anchors_is_foreign_and_an_empty_one_is_none() {
    let open = |text: &'static str| SpanFile::open(Box::new(text.as_bytes()), 1).map(|_| ());
    assert!(SpanFile::open(span_file(&[]), 1).is_err_and(|error| error == BadSpans::Foreign));
    assert_eq!(open("{}\n"), Err(BadSpans::Foreign));
    let anchor = "[\n{\"ph\":\"i\",\"name\":\"anchor\",\"ts\":1,\
                  \"args\":{\"rank\":\"300\",\"clock_us\":\"1\"}}";
    assert_eq!(open(anchor), Err(BadSpans::Foreign), "no rank");
    for text in ["", "[\n", "[\n{\"ph\":\"i\",\"na"] {
        assert!(SpanFile::open(Box::new(text.as_bytes()), 1).is_ok_and(|file| file.is_none()));
    }
}
