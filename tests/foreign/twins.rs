//! Each saving that a finding promises, checked by a twin of the program with exactly the advised
//! change. `twins/fixed` has the twins, and `twins/record` makes the runs of both.

use laconic_import::import::Learnt;
use laconic_import::lexicon::suggest;
use laconic_import::symptoms::SymptomKind;

use super::learn::{REPLICAS, datagrams_in, explained};

/// Each finding that promises a saving, and a program that gets it.
const TWINS: [(&str, SymptomKind); 9] = [
    ("single", SymptomKind::OneByOne),
    ("beside", SymptomKind::BesideAppends),
    ("rounds", SymptomKind::ReadRounds),
    ("broadcast", SymptomKind::AnswersToAll),
    ("hasty", SymptomKind::HastyResends),
    ("mapped", SymptomKind::CommitAlone),
    ("refusals", SymptomKind::RefusalsFirst),
    ("storm", SymptomKind::ElectionStorm),
    ("typed", SymptomKind::FrequentHeartbeats),
];

fn learn(run: &str) -> Learnt {
    let datagrams = datagrams_in(&format!("twins/{run}.jsonl.gz"));
    explained(&datagrams, &suggest(&datagrams, REPLICAS).lexicon, &[]).1
}

fn check_twins(twins: &[(&str, SymptomKind)]) {
    for &(program, disease) in twins {
        let (flawed, fixed) = (learn(program), learn(&format!("{program}-fixed")));
        let saved = flawed.tally.counted as f64 - fixed.tally.counted as f64;
        let promised = flawed.symptoms.iter().find(|it| it.disease == disease).unwrap().saving;
        assert!((promised as f64 / saved - 1.0).abs() <= 0.25, "{program}: {promised}, {saved}");

        let has = |learnt: &Learnt, kind| learnt.symptoms.iter().any(|it| it.disease == kind);
        assert!(!has(&fixed, disease), "{program}: the twin still gets the finding");
        // All other programs restart their heartbeat timers.
        let is_blamed = [&flawed, &fixed].map(|learnt| has(learnt, SymptomKind::BesideAppends));
        assert_eq!(is_blamed, [program == "beside", false], "{program}");
    }
}

#[test]
fn a_promised_saving_is_right_within_a_quarter() {
    check_twins(&TWINS[..3]);
}

#[test]
#[ignore = "slow"]
fn slow_every_promised_saving_is_right_within_a_quarter() {
    check_twins(&TWINS);
}
