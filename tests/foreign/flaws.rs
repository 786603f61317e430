//! The programs in `replicas/`.

use laconic_import::symptoms::SymptomKind;

/// Each program and what is wrong with it.
pub const PROGRAMS: [(&str, Option<SymptomKind>); 13] = [
    ("beside", Some(SymptomKind::BesideAppends)),
    ("broadcast", Some(SymptomKind::AnswersToAll)),
    ("circle", Some(SymptomKind::RedirectCircle)),
    ("early", Some(SymptomKind::EarlyOk)),
    ("hasty", Some(SymptomKind::HastyResends)),
    ("healthy", None),
    ("mapped", Some(SymptomKind::CommitAlone)),
    ("refusals", Some(SymptomKind::RefusalsFirst)),
    ("rounds", Some(SymptomKind::ReadRounds)),
    ("single", Some(SymptomKind::OneByOne)),
    ("storm", Some(SymptomKind::ElectionStorm)),
    ("typed", Some(SymptomKind::FrequentHeartbeats)),
    ("whole", Some(SymptomKind::WholeLog)),
];
