//! Programs that students wrote, with the true cause of each of their messages (`labelled/`): the
//! causes that are found, and what is said first.

use std::collections::BTreeMap;

use laconic_import::course::judge;
use laconic_import::infer::Inferred;
use laconic_import::lexicon::suggest;
use laconic_import::log::Line;
use laconic_import::symptoms::{SymptomKind, worst_first};
use laconic_raft::{Member, Micros, Why};
use serde_json::Value;

use super::learn::{REPLICAS, datagrams_in, explained, unpacked};

/// Each run, and the problem that its author should fix first.
const RUNS: [(&str, SymptomKind); 22] = [
    ("p01-run", SymptomKind::CommitAlone),
    ("p01-crash", SymptomKind::CommitAlone),
    ("p02-run", SymptomKind::OneByOne),
    ("p02-crash", SymptomKind::Unanswered),
    ("p04-run", SymptomKind::LateAnswers),
    ("p04-crash", SymptomKind::LateAnswers),
    ("p05-run", SymptomKind::ForgottenEntries),
    ("p05-crash", SymptomKind::ForgottenEntries),
    ("p07-run", SymptomKind::FrequentHeartbeats),
    ("p07-crash", SymptomKind::FailsWithoutLeader),
    ("p09-run", SymptomKind::OneByOne),
    ("p09-crash", SymptomKind::OneByOne),
    ("p10-run", SymptomKind::RefusalsFirst),
    ("p10-crash", SymptomKind::LostWaiting),
    ("p11-run", SymptomKind::OneByOne),
    ("p11-crash", SymptomKind::OneByOne),
    ("p12-run", SymptomKind::OneEntryAtATime),
    ("p12-crash", SymptomKind::OneEntryAtATime),
    ("p16-run", SymptomKind::EmptyEntries),
    ("p16-crash", SymptomKind::EmptyEntries),
    ("p18-run", SymptomKind::OneByOne),
    ("p18-crash", SymptomKind::NeedlessElection),
];

/// Identifies a delivery: time, sender, receiver and length.
type Delivery = (Micros, Member, Member, u32);

/// Of all messages whose cause is known: how many got the right one.
fn share_right(run: &str, explained: &[(Line, Option<Inferred>)]) -> f64 {
    let mut found: BTreeMap<Delivery, Vec<Why>> = BTreeMap::new();
    for (line, cause) in explained {
        if let (Line::Message(message), Some(cause)) = (line, cause) {
            let delivery = (message.at, message.from, message.to, message.bytes.unwrap());
            found.entry(delivery).or_default().push(cause.why);
        }
    }
    let datagrams = datagrams_in(&format!("labelled/{run}.jsonl.gz"));
    let (mut right, mut all) = (0, 0);
    for row in unpacked(&format!("labelled/{run}.truth.csv.gz")).lines().skip(1) {
        let [line, receiver, cause, answers] = row.split(',').collect::<Vec<_>>()[..] else {
            panic!("{run}: {row}");
        };
        let datagram = &datagrams[line.parse::<usize>().unwrap() - 1];
        let to = Member(u8::from_str_radix(receiver, 16).unwrap());
        let truth = if cause.is_empty() { answers } else { cause };
        if truth.is_empty() {
            continue;
        }
        let delivery = (datagram.at, datagram.from.unwrap(), to, datagram.bytes);
        let why = found.get_mut(&delivery).map(|causes| causes.remove(0));
        let is_right = why.map_or(truth == "other", |why| {
            let is_own = matches!(why, Why::Own(_));
            is_own != cause.is_empty() && truth.split('/').any(|name| name == why.cause().name())
        });
        all += 1;
        right += u32::from(is_right);
    }
    f64::from(right) / f64::from(all)
}

fn check_runs(runs: &[(&str, SymptomKind)]) {
    for &(run, disease) in runs {
        let datagrams = datagrams_in(&format!("labelled/{run}.jsonl.gz"));
        let lexicon = suggest(&datagrams, REPLICAS).lexicon;
        let outcome: Value =
            serde_json::from_str(&unpacked(&format!("labelled/{run}.outcome.json.gz"))).unwrap();
        let ends = outcome["ends"].as_array().unwrap().iter().map(|end| {
            let member = u8::from_str_radix(end["replica"].as_str().unwrap(), 16).unwrap();
            (Micros(end["at_us"].as_u64().unwrap()), Member(member))
        });
        let (explained, learnt) = explained(&datagrams, &lexicon, &ends.collect::<Vec<_>>());
        let share = share_right(run, &explained);
        assert!(share >= 0.97, "{run}: {share}");
        let mut symptoms = learnt.symptoms;
        let judged = judge(&outcome, "", &datagrams, &lexicon, &symptoms);
        symptoms.extend(judged);
        worst_first(&mut symptoms);
        let found: Vec<SymptomKind> = symptoms.iter().map(|symptom| symptom.disease).collect();
        assert_eq!(found.first(), Some(&disease), "{run}: {found:?}");
    }
}

#[test]
fn causes_are_right_and_the_worst_finding_comes_first() {
    check_runs(&RUNS[..4]);
}

#[test]
#[ignore = "slow"]
fn slow_causes_are_right_and_the_worst_finding_comes_first() {
    check_runs(&RUNS);
}

#[test]
fn findings_name_the_types_and_fields_of_the_program() {
    let datagrams = datagrams_in("labelled/p01-run.jsonl.gz");
    let lexicon = suggest(&datagrams, REPLICAS).lexicon;
    let (_, learnt) = explained(&datagrams, &lexicon, &[]);
    let first = &learnt.symptoms[0];
    assert!(first.what.contains("(`append`) carry a new `leader_commit`"), "{}", first.what);
}

/// Edits the messages of a run with one election and no resends, and returns the findings.
fn findings_after(edit: impl Fn(&mut Value, usize)) -> Vec<SymptomKind> {
    let mut datagrams = datagrams_in("labelled/p11-run.jsonl.gz");
    for (place, datagram) in datagrams.iter_mut().enumerate() {
        edit(&mut datagram.body, place);
    }
    let (_, learnt) = explained(&datagrams, &suggest(&datagrams, REPLICAS).lexicon, &[]);
    learnt.symptoms.iter().map(|symptom| symptom.disease).collect()
}

#[test]
fn a_misleading_term_or_index_causes_no_false_finding() {
    let change = |body: &mut Value, kind: &str, key: &str, new: &dyn Fn(u64) -> Value| {
        if let Some(old) = body[key].as_u64().filter(|_| body["type"] == kind) {
            body[key] = new(old);
        }
    };
    type Edit = fn(u64, usize) -> Value;
    let cases: [(&str, &str, &str, Edit); 6] = [
        ("no term in a vote request", "VoteRequest", "newterm", |_, _| Value::Null),
        ("the term before the election", "VoteRequest", "newterm", |term, _| (term - 1).into()),
        ("a term in appends that differs", "AppendEntry", "term", |term, _| (term + 1).into()),
        ("a counter called term", "update", "term", |_, place| (place % 7).into()),
        ("an index that sometimes stands still", "AppendEntry", "lastIndex", |n, _| {
            (n - n / 9).into()
        }),
        ("a count of keys in replies", "AppendEntryResponse", "loglength", |n, _| (n / 2).into()),
    ];
    for (name, kind, key, new) in cases {
        let found = findings_after(|body, place| change(body, kind, key, &|old| new(old, place)));
        assert_eq!(found.first(), Some(&SymptomKind::OneByOne), "{name}: {found:?}");
        let wrong =
            [SymptomKind::NeedlessElection, SymptomKind::ElectionStorm, SymptomKind::HastyResends];
        assert!(!found.iter().any(|disease| wrong.contains(disease)), "{name}: {found:?}");
    }
}
