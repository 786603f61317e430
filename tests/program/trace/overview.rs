//! The upper rows of a trace, compared with the records.

use std::collections::BTreeMap;
use std::fs;

use serde_json::Value;

use super::{Kept, Slice, Trace, nanoseconds, read_trace};

/// A run in which two leaders are killed.
const CRASHES: &str = "crash-4 --seed 1 --set requests=100";

impl Trace {
    pub fn row(&self, name: &str) -> &[Slice] {
        let found = self.names.iter().find(|(_, of)| *of == name);
        let (track, _) = found.unwrap_or_else(|| panic!("no row {name}: {:?}", self.names));
        &self.tracks[track]
    }

    fn labels(&self, row: &str) -> Vec<&str> {
        self.row(row).iter().map(|slice| slice.name.as_str()).collect()
    }
}

impl Kept {
    /// The records that have this `fact`.
    pub fn records(&self, fact: &str) -> Vec<Value> {
        let lines = self.directory.run("records run").out;
        let lines = lines.lines().filter(|line| line.contains(&format!(r#""fact":"{fact}""#)));
        lines.map(|line| serde_json::from_str(line).unwrap()).collect()
    }
}

fn time_of(record: &Value) -> u64 {
    nanoseconds(&record["at_us"])
}

/// The ID of the replica that has made `record`.
fn id_of(record: &Value) -> String {
    format!("{:04X}", record["source"].as_u64().unwrap())
}

#[test]
fn the_top_rows_say_who_leads_and_who_is_dead() {
    let kept = Kept::of(CRASHES);
    let trace = &kept.trace;
    let top: Vec<&str> = trace.names.values().take(4).map(String::as_str).collect();
    assert_eq!(top, ["5 replicas", "leader", "elections", "0000 role"]);

    let wins = kept.records("became_leader");
    let kills = kept.records("killed");
    assert_eq!((wins.len(), kills.len()), (3, 2));
    let terms = trace.row("leader").chunks(2);
    let won = trace.row("elections");
    assert_eq!((terms.len(), won.len()), (3, 3), "{won:?}");
    assert_eq!(won[0].begin, time_of(&kept.records("became_pre_candidate")[0]));
    for (place, (slices, election)) in terms.zip(won).enumerate() {
        let [gap, led] = slices else { panic!("{slices:?}") };
        let win = &wins[place];
        let id = id_of(win);
        assert_eq!((gap.name.as_str(), gap.end), ("no leader", time_of(win)));
        assert_eq!(led.name, format!("{id} leads term {}", win["term"]));
        assert_eq!(election.name, format!("{id} wins term {}", win["term"]));
        assert!(gap.begin <= election.begin && election.end == led.begin, "{election:?}");
        if let Some(kill) = kills.get(place) {
            let dead = trace.row(&format!("{id} role")).last().unwrap();
            assert_eq!(dead.name, "dead");
            assert_eq!([led.end, dead.begin], [time_of(kill); 2]);
        }
    }
}

/// The course's simulator leaves no records, so nothing says that a replica was killed.
#[test]
fn without_a_simulator_a_replica_has_a_role_only_until_its_last_record() {
    let kept = Kept::of(CRASHES);
    let directory = &kept.directory;
    fs::create_dir(directory.join("course")).unwrap();
    fs::rename(directory.join("run/records"), directory.join("course/records")).unwrap();
    assert_eq!(directory.run("trace course -o course.json").status, 0);
    let trace = Trace::parse(&read_trace(&directory.join("course.json")));

    let [_, led, silence, ..] = trace.row("leader") else { panic!("{:?}", trace.row("leader")) };
    let id = &led.name[..4];
    let last_step = trace.row(&format!("{id} handling")).last().unwrap().begin;
    assert_eq!(silence.name, format!("{id} is silent"));
    assert_eq!(led.end / 1_000, last_step / 1_000);
    assert!(
        trace.labels(&format!("{id} role")).ends_with(&["leader of term 1", "no more records"])
    );
    let ends = trace.ends_of("message");
    assert_eq!(Vec::from_iter(ends.into_keys()), ["handling", "no receipt recorded"]);
}

#[test]
fn each_message_is_on_the_row_of_its_type_and_cause_for_as_long_as_it_flies() {
    let kept = Kept::of(CRASHES);
    let trace = &kept.trace;
    let mut flights = BTreeMap::<String, Vec<_>>::new();
    for arrow in trace.arrows.iter().filter(|arrow| arrow.category == "message") {
        // The name is `append replicate`, `append relay` or `append_reply ack{of: replicate}`.
        let kind = arrow.name.split(' ').next().unwrap();
        let cause = arrow.name.trim_end_matches('}').rsplit(' ').next().unwrap();
        let cause = if cause == "relay" { "replicate" } else { cause };
        flights.entry(format!("{kind} ({cause})")).or_default().push(arrow);
    }
    assert!(flights.len() >= 8, "{:?}", flights.keys());
    for (topic, arrows) in flights {
        let row = trace.row(&topic);
        let drawn: u64 = row.iter().map(|slice| slice.args["messages"].as_u64().unwrap()).sum();
        assert_eq!(drawn, arrows.len() as u64, "{topic}");
        // Handlings of one microsecond share it, but flights have whole microseconds.
        let whole = |ns: u64| ns / 1_000 * 1_000;
        for slice in row.iter().filter(|slice| slice.args["lost"] == 0) {
            let during = |at| (slice.begin..slice.end).contains(&at);
            let within = Vec::from_iter(arrows.iter().filter(|arrow| during(arrow.from.at)));
            let first = within.iter().map(|arrow| whole(arrow.from.at)).min();
            let last = within.iter().map(|arrow| whole(arrow.to.at)).max();
            assert_eq!((first, last), (Some(slice.begin), Some(slice.end)), "{slice:?}");
            if let [arrow] = within[..] {
                let [from, to] = [&arrow.from, &arrow.to].map(|tip| &trace.names[&tip.track][..4]);
                assert_eq!(slice.name, format!("{from} → {to}: {topic}"));
            }
        }
    }
}

fn check_batches(requests: usize) {
    let kept = Kept::of(&format!("simple-2 --seed 1 --set requests={requests}"));
    let batches = kept.records("batch_sent");
    let commits = kept.records("committed");
    let sending = |key: &str, slice: &Slice| {
        batches.iter().find(|batch| batch[key] == slice.args[key]).unwrap()
    };
    let committing = kept.trace.row("batches committing");
    let drawn: u64 = committing.iter().map(|slice| slice.args["batches"].as_u64().unwrap()).sum();
    let is_complete = drawn == batches.len() as u64 && batches.len() > requests / 5;
    assert!(is_complete, "{drawn} of {}", batches.len());
    for slice in committing {
        let [first, last] = ["first", "last"].map(|key| slice.args[key].as_u64().unwrap());
        let commit = commits.iter().find(|commit| commit["through"].as_u64() >= Some(last));
        assert_eq!(slice.begin, time_of(sending("first", slice)));
        assert_eq!(slice.end, time_of(commit.unwrap()));
        assert!(slice.name.starts_with(&format!("{} entr", last - first + 1)), "{slice:?}");
    }
    let appends = kept.records("appended");
    let filling = kept.trace.row("batches filling");
    assert!(filling.len() > requests / 5);
    for slice in filling {
        let first = slice.args["first"].as_u64();
        let append = appends.iter().find(|append| append["last"].as_u64() >= first);
        assert_eq!(slice.begin, time_of(append.unwrap()));
        // A batch that leaves at once is drawn for a microsecond.
        assert!(slice.end.abs_diff(time_of(sending("last", slice))) <= 1_000, "{slice:?}");
    }
}

#[test]
fn a_batch_fills_until_it_is_sent_and_then_waits_for_its_commit() {
    check_batches(60);
}

#[test]
#[ignore = "slow"]
fn slow_every_batch_of_a_long_run_fills_and_then_waits_for_its_commit() {
    check_batches(500);
}
