//! The diagnosis of `laconic doctor` as the subject of a campaign.

use std::collections::{BTreeMap, BTreeSet};

use laconic_campaign::results::{Found, Tally};
use laconic_campaign::{Shrinker, Subject};
use laconic_raft::Micros;
use laconic_store_sim::{DiagnosisCase, Grade, Violation};
use laconic_util::blocks::table;
use laconic_util::words::{count, number};
use serde::{Deserialize, Serialize};

use super::progress::{Printed, failures};

/// Of the runs that hurt clients, at least this part must be right, and at most this part wrong.
const LEAST_RIGHT: f64 = 0.95;
const MOST_WRONG: f64 = 0.01;
/// Fewer runs say too little about such parts.
const ENOUGH_RUNS: u64 = 500;
const LISTED_SEEDS: usize = 10;
const ANSWERS: [&str; 9] =
    ["down", "CPU", "disk", "apply", "cut", "far", "not named", "wrong cause", "wrong member"];
const HEAD: [&str; 10] =
    ["fault", "down", "CPU", "disk", "apply", "cut", "far", "none", "wrong", "elsewhere"];

pub struct Diagnosis;

/// How the diagnosis has fared.
#[derive(Default, Serialize, Deserialize)]
pub struct Grades {
    runs: u64,
    without_faults: u64,
    /// The runs in which clients were hurt. The other figures are about these.
    hurt: u64,
    missed: BTreeSet<u64>,
    wrong: BTreeSet<u64>,
    /// The runs with a wrong cause in which no client was hurt.
    wrong_unhurt: BTreeSet<u64>,
    /// How often each fault got each answer.
    answers: BTreeMap<String, BTreeMap<String, u64>>,
}

impl Grades {
    fn add(&mut self, fault: &str, answer: &str, count: u64) {
        let answers = self.answers.entry(fault.to_owned()).or_default();
        *answers.entry(answer.to_owned()).or_default() += count;
    }

    fn right(&self) -> u64 {
        self.hurt - (self.missed.len() + self.wrong.len()) as u64
    }

    fn share(&self, runs: u64) -> f64 {
        runs as f64 / self.hurt.max(1) as f64
    }
}

impl Tally for Grades {
    const SUBJECT: Option<&str> = Some("diagnosis");
    const SEEDS_PER_LINE: u64 = 25;

    fn runs(&self) -> u64 {
        self.runs
    }

    fn join(&mut self, other: &Grades) {
        self.runs += other.runs;
        self.without_faults += other.without_faults;
        self.hurt += other.hurt;
        self.missed.extend(&other.missed);
        self.wrong.extend(&other.wrong);
        self.wrong_unhurt.extend(&other.wrong_unhurt);
        for (fault, answers) in &other.answers {
            answers.iter().for_each(|(answer, count)| self.add(fault, answer, *count));
        }
    }

    fn is_too_weak(&self) -> bool {
        let wrong = self.share(self.wrong.len() as u64);
        self.runs >= ENOUGH_RUNS && (self.share(self.right()) < LEAST_RIGHT || wrong > MOST_WRONG)
    }
}

impl Subject for Diagnosis {
    type Case = (u64, DiagnosisCase);
    type Violation = Violation;
    type Tally = Grades;

    /// A case has at most two faults.
    const MAX_SHRINKING_RUNS: u64 = 0;
    const MAX_SHRUNK: usize = 20;

    fn draw(&self, seed: u64) -> Self::Case {
        (seed, DiagnosisCase::draw(seed))
    }

    fn run(&self, (seed, case): &Self::Case, grades: &mut Grades) -> Result<(), Violation> {
        let graded = case.run()?;
        grades.runs += 1;
        grades.without_faults += u64::from(graded.diagnosed_causes.is_empty());
        match (graded.has_client_impact, graded.grade) {
            (true, Grade::Missed) => grades.missed.extend([seed]),
            (true, Grade::Wrong) => grades.wrong.extend([seed]),
            (false, Grade::Wrong) => grades.wrong_unhurt.extend([seed]),
            _ => {}
        }
        if graded.has_client_impact {
            grades.hurt += 1;
            graded.diagnosed_causes.iter().for_each(|(fault, answer)| grades.add(fault, answer, 1));
        }
        Ok(())
    }

    fn describe(violation: &Violation) -> (&str, Option<Micros>, &str) {
        (&violation.kind, Some(violation.at), &violation.detail)
    }

    fn shrink(_: &mut Shrinker<'_, Diagnosis>) {}

    fn size((_, case): &Self::Case) -> usize {
        case.size()
    }

    fn story(&self, (_, case): &Self::Case, _: &Violation) -> String {
        case.story()
    }
}

impl Printed for Diagnosis {
    fn results(found: &Found<Grades>) -> String {
        let grades = &found.tally;
        let row = |(fault, answers): (&String, &BTreeMap<String, u64>)| {
            let cells =
                ANSWERS.map(|answer| answers.get(answer).map_or("-".into(), |it| count(*it)));
            [fault.clone()].into_iter().chain(cells).collect()
        };
        let confusion = table(&HEAD, 1, grades.answers.iter().map(row).collect());
        let mut text =
            anstream::adapter::strip_str(&laconic_util::terminal::text(&[confusion])).to_string();
        text += &failures(found);
        let percent = |runs: u64| number(100.0 * grades.share(runs), 2);
        text += &format!(
            "{} runs, {} of them without faults; {} said healthy or complained wrongly\n\
             clients were hurt in {}: {} % right, {} % missed, {} % wrong\n",
            count(grades.runs + found.failures.len() as u64),
            count(grades.without_faults),
            found.failures.len(),
            count(grades.hurt),
            percent(grades.right()),
            percent(grades.missed.len() as u64),
            percent(grades.wrong.len() as u64),
        );
        let lists = [
            ("missed", &grades.missed),
            ("wrong", &grades.wrong),
            ("wrong, though no client was hurt", &grades.wrong_unhurt),
        ];
        for (name, seeds) in lists.into_iter().filter(|(_, seeds)| !seeds.is_empty()) {
            let first = Vec::from_iter(seeds.iter().take(LISTED_SEEDS).map(u64::to_string));
            text += &format!("{} {name}, such as the seeds {}\n", seeds.len(), first.join(" "));
        }
        text
    }
}
