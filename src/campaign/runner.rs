//! Does the runs of a campaign on all cores, block by block.

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Mutex, PoisonError};

use laconic_util::journal::{Journal, JournalError};
use rayon::prelude::*;

use crate::results::{Block, Failure, Found, Plan, Tally};
use crate::subject::{Shrinker, ShrunkOf, Subject};

/// Sees a campaign as it goes on, from several threads.
pub trait Progress<S: Subject>: Sync {
    /// A run has ended.
    fn on_run(&self);

    /// A run failed. Only the first few failures are shrunk.
    fn on_failure(&self, failure: &Failure, shrunk: Option<&ShrunkOf<S>>);

    /// Whether to stop starting runs.
    fn is_stopped(&self) -> bool;
}

/// Does the runs of `plan` that are not in `done` yet, and keeps each block in `journal`. A block
/// that is stopped in the middle does not count.
///
/// # Errors
/// If the journal cannot be written.
pub fn run_all<S: Subject>(
    plan: &Plan,
    subject: &S,
    journal: Option<&Journal<Block<S::Tally>>>,
    done: Vec<Block<S::Tally>>,
    progress: &(impl Progress<S> + ?Sized),
) -> Result<Found<S::Tally>, JournalError> {
    let begun: BTreeSet<u64> = done.iter().map(|block| block.first).collect();
    let mut found = Found::default();
    done.into_iter().for_each(|block| found.add(block));
    let (found, failures) = (Mutex::new(found), AtomicUsize::new(0));
    let length = S::Tally::SEEDS_PER_LINE;
    let lines = plan.blocks().flat_map(|Range { start, end }| {
        let line = move |first: u64| first..first.saturating_add(length).min(end);
        (start..end).step_by(length as usize).map(line)
    });
    let lines = lines.filter(|seeds| !begun.contains(&seeds.start));
    lines.take_while(|_| !progress.is_stopped()).par_bridge().try_for_each(|seeds| {
        let Some(block) = run_block(seeds, subject, progress, &failures) else {
            return Ok(());
        };
        journal.map_or(Ok(()), |journal| journal.keep(&block))?;
        found.lock().unwrap_or_else(PoisonError::into_inner).add(block);
        Ok(())
    })?;
    Ok(found.into_inner().unwrap_or_else(PoisonError::into_inner))
}

/// Tries the seeds of a block; `None` if it was stopped before its end.
fn run_block<S: Subject>(
    seeds: Range<u64>,
    subject: &S,
    progress: &(impl Progress<S> + ?Sized),
    failures: &AtomicUsize,
) -> Option<Block<S::Tally>> {
    let mut block = Block { first: seeds.start, tally: S::Tally::default(), failures: Vec::new() };
    for seed in seeds {
        if progress.is_stopped() {
            return None;
        }
        let case = subject.draw(seed);
        if let Err(violation) = subject.run(&case, &mut block.tally) {
            let is_early = failures.fetch_add(1, Ordering::Relaxed) < S::MAX_SHRUNK;
            let shrunk = is_early
                .then(|| Shrinker::shrink(subject, case, violation.clone(), S::MAX_SHRINKING_RUNS));
            let (kind, at, detail) = S::describe(&violation);
            let failure = Failure {
                seed,
                kind: kind.to_owned(),
                at_us: at.map(|at| at.0),
                detail: detail.to_owned(),
                smallest: shrunk.as_ref().map(|shrunk| S::size(&shrunk.case)),
            };
            progress.on_failure(&failure, shrunk.as_ref());
            block.failures.push(failure);
        }
        progress.on_run();
    }
    Some(block)
}
