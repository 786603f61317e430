//! Small programs, each with its own message format and flaw (`replicas/`), analysed from their
//! datagrams alone. `kept/` has the datagrams of one run of each, and its correct lexicon.

use laconic_import::import::Learnt;
use laconic_import::lexicon::{Lexicon, suggest};
use laconic_import::symptoms::SymptomKind;
use laconic_records::archive::datagram::Datagram;

use super::flaws::PROGRAMS;
use super::learn::{REPLICAS, datagrams_in, explained, place};

fn datagrams_of(program: &str) -> Vec<Datagram> {
    datagrams_in(&format!("kept/{program}.jsonl.gz"))
}

fn learn(datagrams: &[Datagram], lexicon: &Lexicon) -> Learnt {
    explained(datagrams, lexicon, &[]).1
}

fn check_lexicons(programs: &[(&str, Option<SymptomKind>)]) {
    for (program, _) in programs {
        let found = suggest(&datagrams_of(program), REPLICAS);
        let kept = place(&format!("kept/{program}.toml"));
        if std::env::var_os("UPDATE_EXPECT").is_some() {
            std::fs::write(&kept, found.toml()).unwrap();
        }
        let right = Lexicon::parse(&std::fs::read_to_string(&kept).unwrap()).unwrap();
        assert_eq!(found.lexicon, right, "{program}");
        assert_eq!(Lexicon::parse(&found.toml()).as_ref(), Ok(&right), "{program}");
        assert_eq!((found.share_read, &found.doubts[..]), (1.0, &[][..]), "{program}");
    }
}

#[test]
fn the_proposed_lexicon_is_right() {
    check_lexicons(&PROGRAMS[..3]);
}

#[test]
#[ignore = "slow"]
fn slow_the_proposed_lexicon_of_every_program_is_right() {
    check_lexicons(&PROGRAMS);
}

fn check_first_findings(programs: &[(&str, Option<SymptomKind>)]) {
    for &(program, disease) in programs {
        let datagrams = datagrams_of(program);
        let learnt = learn(&datagrams, &suggest(&datagrams, REPLICAS).lexicon);
        let found: Vec<SymptomKind> = learnt.symptoms.iter().map(|found| found.disease).collect();
        assert_eq!(found.first().copied(), disease, "{program}: {found:?}");
        assert_eq!(learnt.tally.others, Default::default(), "{program}");
        for symptom in &learnt.symptoms {
            assert!(!symptom.what.is_empty() && !symptom.change.is_empty(), "{symptom:?}");
        }
    }
}

#[test]
fn the_first_finding_names_the_disease() {
    check_first_findings(&PROGRAMS[..3]);
}

#[test]
#[ignore = "slow"]
fn slow_the_first_finding_names_the_disease_of_every_program() {
    check_first_findings(&PROGRAMS);
}

fn first_finding(datagrams: &[Datagram]) -> SymptomKind {
    learn(datagrams, &suggest(datagrams, REPLICAS).lexicon).symptoms[0].disease
}

#[test]
fn two_candidates_whose_requests_alternate_are_no_storm() {
    assert_eq!(first_finding(&datagrams_of("mapped-two-candidates")), SymptomKind::CommitAlone);
}

/// In this run, many appends follow a heartbeat closely, but no heartbeat follows an append so.
#[test]
fn a_healthy_program_gets_no_finding_in_a_course_scenario() {
    let datagrams = datagrams_of("healthy-simple-2");
    assert_eq!(learn(&datagrams, &suggest(&datagrams, REPLICAS).lexicon).symptoms, []);
}

#[test]
fn resends_to_a_dead_follower_are_not_the_whole_log() {
    let mut datagrams = datagrams_of("hasty");
    let is_long = |sent: &&Datagram| sent.body["es"].as_array().is_some_and(|it| it.len() == 5);
    let mut resend = datagrams.iter().find(is_long).unwrap().clone();
    datagrams.truncate(300);
    resend.at = datagrams[299].at;
    datagrams.extend(vec![resend; 3_000]);
    let forms = suggest(&datagrams, REPLICAS).lexicon.message;
    let append = forms.iter().find(|form| form.entries.is_some()).unwrap();
    assert!(!append.whole_log && append.index.is_some(), "{append:?}");
}

/// A saving counts only messages that were sent and would disappear: no replies that were never
/// sent, and no appends that only get shorter.
#[test]
fn savings_are_messages_that_were_sent() {
    let found = |program: &str, disease: SymptomKind| {
        let datagrams = datagrams_of(program);
        let learnt = learn(&datagrams, &suggest(&datagrams, REPLICAS).lexicon);
        let of_type = |kind: &str| {
            let same = datagrams.iter().filter(|datagram| datagram.body["type"] == kind);
            same.map(|datagram| datagram.to.len() as u64).sum::<u64>()
        };
        let symptom = learnt.symptoms.iter().find(|symptom| symptom.disease == disease).unwrap();
        for symptom in &learnt.symptoms {
            assert!(symptom.saving <= learnt.tally.counted, "{program}: {symptom:?}");
        }
        (symptom.saving, of_type("committed"))
    };
    assert_eq!(found("whole", SymptomKind::WholeLog).0, 0);
    let (saving, committed) = found("mapped", SymptomKind::CommitAlone);
    assert!(saving > 0 && saving <= committed, "{saving} of {committed}");
}
