//! The course's replica as the subject of a campaign.

use laconic_campaign::{Shrinker, Subject, panics, results};
use laconic_raft::Micros;

use super::case::{Case, Options};
use super::coverage::{Coverage, MarkCollector, Tally};
use super::draw::draw;
use super::judge::{self, Violation, ViolationKind};
use super::{shrink, story};
use crate::virtual_time::Keep;

/// With at least this many runs, an uncovered mark fails the campaign.
pub const ENOUGH_RUNS: u64 = 10_000;

/// Generates, runs and checks the case of `seed`.
///
/// # Errors
/// What was wrong with the run.
pub fn try_seed(seed: u64, options: &Options) -> Result<Coverage, Violation> {
    try_case(&draw(seed, options), options)
}

/// Runs and checks `case`.
///
/// # Errors
/// The first violation. A panic counts as one.
pub fn try_case(case: &Case, options: &Options) -> Result<Coverage, Violation> {
    panics::catch(|| try_unguarded(case, options)).unwrap_or_else(|words| {
        Err(Violation { kind: ViolationKind::Panicked, at: None, detail: words })
    })
}

fn try_unguarded(case: &Case, options: &Options) -> Result<Coverage, Violation> {
    // Most clusters recover early. Rerun with the full recovery time only if the short run fails.
    let early = case.cut_short().and_then(|short| try_run(case, &short, options).ok());
    early.map_or_else(|| try_run(case, case, options), Ok)
}

/// Runs `run`, which is `case` or a shortened version, and checks it as `case`.
fn try_run(case: &Case, run: &Case, options: &Options) -> Result<Coverage, Violation> {
    let mut collector = MarkCollector::default();
    let run = run.run_observed(options, Keep::Nothing, &mut collector);
    let stale_reads = judge::judge(case, &run)?;
    if let Some((at, detail)) = collector.changes.early {
        return Err(Violation { kind: ViolationKind::MembersChangedEarly, at: Some(at), detail });
    }
    let mut marks = collector.marks;
    run.replicas.iter().for_each(|replica| marks.join(replica.raft().marks()));
    let requests = run.conclusion.history.len() as u64;
    Ok(Coverage { marks, stale_reads, requests, messages: run.conclusion.counts.messages })
}

impl Subject for Options {
    type Case = Case;
    type Violation = Violation;
    type Tally = Tally;

    const MAX_SHRINKING_RUNS: u64 = 4_000;
    const MAX_SHRUNK: usize = 20;

    fn draw(&self, seed: u64) -> Case {
        draw(seed, self)
    }

    fn run(&self, case: &Case, tally: &mut Tally) -> Result<(), Violation> {
        try_case(case, self).map(|coverage| tally.add(&coverage))
    }

    fn describe(violation: &Violation) -> (&str, Option<Micros>, &str) {
        (violation.kind.name(), violation.at, &violation.detail)
    }

    fn shrink(shrinker: &mut Shrinker<'_, Options>) {
        shrink::in_phases(shrinker);
    }

    fn size(case: &Case) -> usize {
        shrink::size(case)
    }

    fn story(&self, case: &Case, violation: &Violation) -> String {
        story::tell(case, violation, self)
    }
}

impl results::Tally for Tally {
    fn runs(&self) -> u64 {
        self.runs
    }

    fn join(&mut self, other: &Tally) {
        Tally::join(self, other);
    }

    fn is_too_weak(&self) -> bool {
        self.runs >= ENOUGH_RUNS && !self.missing().is_empty()
    }
}
