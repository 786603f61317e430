//! Span files of real replicas: what they hold, what a sample is, and what can go wrong with them.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};

use laconic_raft::Event;
use laconic_records::archive::read_records;
use laconic_records::{Fact, Record, request_id};
use rustix::process::Signal;
use serde_json::{Value, json};

use crate::process::Running;
use crate::workdir::{Done, Workdir, program, project, wait_until};

const NAMES: [&str; 7] = ["receive", "decode", "step", "apply", "answer", "encode", "send"];

/// A span.
#[derive(Debug)]
struct Span {
    name: String,
    /// The names of the spans around this one.
    around: Vec<String>,
    args: Value,
}

impl Span {
    fn text(&self, key: &str) -> &str {
        self.args[key].as_str().unwrap_or_else(|| panic!("no {key}: {self:?}"))
    }

    /// The sampled MIDs that the span names.
    fn mids(&self) -> impl Iterator<Item = &str> {
        self.text("mid").split_terminator(' ')
    }

    fn is(&self, name: &str, kind: &str, mid: &str) -> bool {
        self.name == name
            && (kind.is_empty() || self.text("kind") == kind)
            && self.mids().any(|of| of == mid)
    }
}

/// The spans of a whole file, in the order of their ends.
fn spans_of(path: &Path) -> Vec<Span> {
    let text = fs::read_to_string(path).unwrap();
    let events: Vec<Value> = serde_json::from_str(&text).expect("a whole file");
    let (mut open, mut spans) = (Vec::<String>::new(), Vec::new());
    let mut last = 0.0;
    for event in events.iter().filter(|event| event["ph"] != "M") {
        let at = event["ts"].as_f64().unwrap();
        assert!(at >= last, "{event}");
        last = at;
        let name = event["name"].as_str().unwrap();
        match event["ph"].as_str().unwrap() {
            "B" => open.push(name.to_owned()),
            "E" => {
                assert_eq!(open.pop().as_deref(), Some(name));
                let (name, around) = (name.to_owned(), open.clone());
                spans.push(Span { name, around, args: event["args"].clone() });
            }
            "i" => assert_eq!(name, "anchor"),
            other => panic!("{other}: {event}"),
        }
    }
    assert_eq!(open, [""; 0]);
    spans
}

/// A short real run of five replicas.
struct Run {
    directory: Workdir,
    spans: Vec<Vec<Span>>,
    records: Vec<Vec<Record>>,
}

impl Run {
    fn with(sampling: &str, profile: &str) -> Run {
        let directory = Workdir::new();
        let mut command =
            directory.command(&format!("sim --real --seed 1 --out run --profile {profile}"));
        let done =
            Done::run(command.arg(project("scenarios/short.json")).env("LACONIC_SPANS", sampling));
        assert!(matches!(done.status, 0 | 1), "{done:?}");
        let path = |what: &str, rank: u8| directory.path().join(format!("run/{what}/{rank:04X}"));
        let spans = (0..5).map(|rank| spans_of(&path("spans", rank).with_extension("json")));
        let spans = spans.collect();
        let records = |rank| read_records(&path("records", rank).with_extension("bin")).unwrap();
        let records = (0..5).map(|rank| records(rank).records).collect();
        Run { directory, spans, records }
    }

    /// All answered requests: the replica that answered, the MID, and whether it was a put answered
    /// ok.
    fn answered(&self) -> Vec<(usize, String, bool)> {
        let history = self.directory.read("run/history.jsonl");
        let lines = history.lines().map(|line| serde_json::from_str::<Value>(line).unwrap());
        let answered = lines.filter_map(|line| {
            let mid = line["mid"].as_str().unwrap().to_owned();
            let asked = request_id(&mid);
            let is = |record: &Record| {
                matches!(record.fact, Fact::Answered { request, .. } if request == asked)
            };
            let rank = self.records.iter().position(|records| records.iter().any(is))?;
            Some((rank, mid, line["operation"] == "put" && line["answer"] == "ok"))
        });
        answered.collect()
    }
}

fn counts<T: Ord>(of: impl Iterator<Item = T>) -> BTreeMap<T, usize> {
    let mut counts = BTreeMap::new();
    of.for_each(|one| *counts.entry(one).or_default() += 1);
    counts
}

/// The budget must have timed each append at its sender and at its receiver.
fn check_times_in_budget(run: &Run) {
    let budget =
        |format| run.directory.run(&format!("budget run --seeds 0 --full --format {format}")).out;
    let reports: Value = serde_json::from_str(&budget("json")).unwrap();
    let rows = reports[0]["message_times"].as_array().unwrap();
    let row = rows.iter().find(|row| row["kind"] == "append").unwrap();
    let timed = run.spans.iter().flatten().filter(|span| ["step", "send"].contains(&&*span.name));
    assert_eq!(row["spans"], timed.filter(|span| span.text("kind") == "append").count());
    assert!(row["send_us"].as_f64() > Some(0.0) && row["receive_us"].as_f64() > Some(0.0));
    assert!(["text", "html"].map(budget).iter().all(|it| it.contains("Time by type of message")));
}

#[test]
fn with_all_in_the_sample_spans_and_records_tell_the_same() {
    let run = Run::with("1", "course");
    check_times_in_budget(&run);
    let mut wakes = 0;
    for (spans, records) in run.spans.iter().zip(&run.records) {
        let names: BTreeSet<&str> = spans.iter().map(|span| &*span.name).collect();
        assert_eq!(names, NAMES.into(), "every name, and no other");
        let steps = spans.iter().filter(|span| span.name == "step");
        let mut kinds = counts(steps.map(|span| span.text("kind")));
        wakes += kinds.remove("wake").unwrap_or(0);
        let recorded = records.iter().filter_map(|record| match record.fact {
            Fact::Received { kind, .. } => Some(kind.name()),
            Fact::Asked { operation, .. } => Some(operation.name()),
            Fact::Garbage { .. } => Some("garbage"),
            _ => None,
        });
        assert_eq!(kinds, counts(recorded), "a step for each that came");
        let named = |name: &str| spans.iter().filter(|span| span.name == name).count();
        let facts = |is: fn(&Fact) -> bool| records.iter().filter(|it| is(&it.fact)).count();
        assert_eq!(named("answer"), facts(|fact| matches!(fact, Fact::Answered { .. })));
        let sent = |fact: &Fact| matches!(fact, Fact::Answered { .. } | Fact::Sent { .. });
        // The replica's hello belongs to no step, so it is not among these spans.
        assert_eq!(named("encode"), facts(sent));
        assert_eq!(named("send"), named("encode"));
        assert_eq!(named("receive"), named("decode"));
        let committed = records.iter().filter_map(|record| match record.fact {
            Fact::State(Event::Committed { through }) => Some(through),
            _ => None,
        });
        let applied = spans.iter().filter(|span| span.name == "apply");
        let applied: Vec<u64> = applied.map(|span| span.text("index").parse().unwrap()).collect();
        assert_eq!(applied, (1..=committed.max().unwrap()).collect::<Vec<_>>());
    }
    assert!(wakes > 10, "a leader's heartbeats");
    let all = || run.spans.iter().flatten();
    let within = |name: &str, outer: &[&str]| {
        all()
            .filter(|span| span.name == name)
            .all(|span| outer.iter().all(|o| span.around.contains(&(*o).to_owned())))
    };
    assert!(
        within("decode", &["receive"]) && within("apply", &["step"]) && within("answer", &["step"])
    );
    let replies = all().filter(|span| span.name == "step" && span.text("kind") == "append_reply");
    assert!(replies.filter(|span| span.text("term") == "1").count() > 20);
}

#[test]
#[ignore = "slow"]
fn slow_a_sampled_request_is_whole_and_others_leave_nothing() {
    // Everyone hears heartbeats, and so of the last commits too.
    let run = Run::with("1/3", "fast");
    let is_sampled = |mid: &str| request_id(mid).is_multiple_of(3);
    for span in run.spans.iter().flatten() {
        // All that happens in a sampled step has spans, whichever request it is for.
        let of_a_step = span.around.contains(&"step".to_owned());
        assert!(of_a_step || span.mids().all(is_sampled), "{span:?}");
    }
    let answered = run.answered();
    let (mut sampled, mut puts) = (0, 0);
    for (rank, mid, put) in answered.iter().filter(|(_, mid, _)| is_sampled(mid)) {
        let has = |spans: &[Span], name, kind| spans.iter().any(|span| span.is(name, kind, mid));
        let asked = if has(&run.spans[*rank], "step", "put") { "put" } else { "get" };
        for (name, kind) in [
            ("receive", ""),
            ("decode", ""),
            ("step", asked),
            ("answer", ""),
            ("encode", "answer"),
            ("send", "answer"),
        ] {
            assert!(has(&run.spans[*rank], name, kind), "{mid}: {name} {kind}");
        }
        sampled += 1;
        if *put {
            puts += 1;
            let whole = |spans: &&Vec<Span>| {
                let names = [("receive", ""), ("decode", ""), ("step", "append"), ("apply", "")];
                names.iter().all(|(name, kind)| has(spans, name, kind))
            };
            assert!(run.spans.iter().filter(whole).count() >= 2, "{mid}: followers");
            for (name, kind) in [("encode", "append"), ("send", "append"), ("apply", "")] {
                assert!(has(&run.spans[*rank], name, kind), "{mid}: {name} {kind}");
            }
        }
    }
    assert!(sampled >= 5 && sampled * 2 < answered.len() && puts >= 2, "{sampled} {puts}");
    for (spans, records) in run.spans.iter().zip(&run.records) {
        let received = records.iter().filter_map(|record| match record.fact {
            Fact::Received { kind, .. } => Some(kind.name()),
            _ => None,
        });
        let all = counts(received);
        let steps = spans.iter().filter(|span| span.name == "step" && span.text("mid").is_empty());
        let steps = counts(steps.map(|span| span.text("kind")));
        for (kind, count) in all {
            let spanned = steps.get(kind).copied().unwrap_or(0);
            assert!((1..=count.div_ceil(3)).contains(&spanned), "{kind}: {spanned} of {count}");
        }
    }
}

#[test]
#[ignore = "slow"]
fn slow_a_file_that_is_torn_is_drawn_up_to_there_and_a_foreign_one_is_named() {
    let run = Run::with("1", "course");
    // The election decides which replicas form the quorum. The others may see few requests.
    let mut ranks = Vec::from_iter(0..run.spans.len());
    let is_of_request = |span: &&Span| span.mids().next().is_some();
    ranks.sort_by_key(|rank| Reverse(run.spans[*rank].iter().filter(is_of_request).count()));
    let file = |place: usize| format!("spans/{:04X}.json", ranks[place]);
    let path = |place: usize| run.directory.join("run").join(file(place));
    let drawn = |status: i32| {
        let done = run.directory.run("trace run");
        assert_eq!(done.status, status, "{done:?}");
        let trace = run.directory.read_json("trace.json");
        let events = trace["traceEvents"].as_array().unwrap();
        let of = |place: usize| {
            let name = format!("{:04X} spans · row", ranks[place]);
            let track = events.iter().find(|event| event["args"]["name"] == *name);
            let is = |event: &&Value| {
                track.is_some_and(|track| track["tid"] == event["tid"])
                    && event["args"]["mid"].is_string()
            };
            events.iter().filter(is).count()
        };
        ([0, 1, 2].map(of), done.err)
    };
    let (whole, printed) = drawn(0);
    assert_eq!((&whole.map(|count| count > 50), printed.as_str()), (&[true; 3], ""));
    let text = fs::read(path(0)).unwrap();
    fs::write(path(0), &text[..text.len() / 2]).unwrap();
    fs::write(path(1), "").unwrap();
    let ([torn, empty, third], printed) = drawn(0);
    assert!(torn > 20 && torn < whole[0] && empty == 0 && third == whole[2], "{torn}");
    assert_eq!(printed, "");
    fs::write(path(2), "{}\n").unwrap();
    let (counts, printed) = drawn(2);
    assert_eq!((counts[2], printed.lines().count()), (0, 1));
    assert!(printed.contains(&format!("{}: not a span file", file(2))), "{printed}");
}

/// Starts a replica that writes all its spans to `out`.
fn serve(out: &Path) -> Running {
    Running::start(&[("LACONIC_OUT", out), ("LACONIC_SPANS", Path::new("1"))])
}

#[test]
fn sigterm_leaves_a_whole_file() {
    let out = tempfile::tempdir().unwrap();
    let replica = serve(out.path());
    for _ in 0..200 {
        replica.send(b"{\"type\": \"nothing\"}");
    }
    // The answer to a later request shows that the replica has read them all.
    let get = json!({"src": "0100", "dst": "0001", "leader": "FFFF", "type": "get",
            "MID": "last", "key": "k"});
    replica.send(get.to_string().as_bytes());
    replica.read_until(|answer| answer["MID"] == "last");

    let (status, printed) = replica.stop(Signal::TERM);
    assert!(status.success(), "{printed}");
    let spans = spans_of(&out.path().join("spans/0001.json"));
    let garbage = spans.iter().filter(|span| span.name == "step" && span.text("kind") == "garbage");
    assert_eq!(garbage.count(), 200);
}

/// A span that is in the file while the replica runs is not lost by SIGKILL.
#[test]
fn spans_are_written_while_the_replica_runs() {
    let out = tempfile::tempdir().unwrap();
    let file = out.path().join("spans/0001.json");
    let replica = serve(out.path());
    replica.send(b"{\"type\": \"nothing\"}");
    let written = || fs::read_to_string(&file).unwrap_or_default();
    wait_until("no span was written", || written().contains("\"kind\":\"garbage\""));
    // A buffer that is only written when it is full would have written twice as much.
    assert!(written().len() < 4_096, "{}", written());
}

#[test]
fn an_obstacle_is_one_line_and_the_replica_serves() {
    let full = tempfile::tempdir().unwrap();
    fs::create_dir(full.path().join("spans")).unwrap();
    symlink("/dev/full", full.path().join("spans/0001.json")).unwrap();
    let blocked = tempfile::tempdir().unwrap();
    fs::write(blocked.path().join("spans"), "a file").unwrap();
    // Only Linux has /dev/full.
    let obstacles = [cfg!(target_os = "linux").then_some(full.path()), Some(blocked.path())];
    for out in obstacles.into_iter().flatten() {
        let (status, printed) = serve(out).stop(Signal::TERM);
        assert_eq!((status.code(), printed.lines().count()), (Some(0), 1), "{printed}");
        let path: PathBuf = out.join("spans/0001.json");
        let wanted = format!("LACONIC_SPANS: {}: ", path.display());
        assert!(printed.contains(&wanted) && printed.contains("continuing"), "{printed}");
    }
    for (out, text, named) in [("out", "1/0", "\"1/0\" is neither"), ("", "1", "LACONIC_OUT")] {
        let mut command = program(&["replica", "4000", "0001", "0000"]);
        command.current_dir(full.path()).env("LACONIC_OUT", out).env("LACONIC_SPANS", text);
        let done = Done::run(&mut command);
        assert_eq!((done.status, done.err.lines().count()), (2, 1), "{done:?}");
        assert!(done.err.contains(named), "{done:?}");
    }
}
