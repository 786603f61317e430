//! Fault campaigns: thousands of random clusters in virtual time, each with random faults, knobs
//! and clients, each judged. A campaign looks for the run in which the replica is wrong.
//!
//! # How to read it
//!
//! - [`case`]: a test case; [`mod@draw`]: generates it from a seed, with `draw_knobs`,
//!   `draw_troubles` (combined faults) and `draw_disks` (restarts and disk faults);
//! - [`judge`]: checks a run; `members`: checks its membership changes;
//! - [`shrink`]: minimises a failing case; [`story`]: prints it;
//! - [`coverage`]: which rare branches the runs took;
//! - [`runner`]: runs seeds on all cores; [`results`]: stores and merges the results.

pub mod case;
pub mod coverage;
pub mod draw;
mod draw_disks;
mod draw_knobs;
mod draw_troubles;
pub mod judge;
mod members;
pub mod results;
pub mod runner;
pub mod shrink;
pub mod story;

use laconic_campaign::panics;

use crate::virtual_time::Keep;
use coverage::MarkCollector;

pub use case::{Case, Options};
pub use coverage::{Coverage, Tally};
pub use draw::draw;
pub use judge::{Violation, ViolationKind};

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
    Ok(Coverage {
        marks,
        stale_reads,
        requests: run.conclusion.history.len() as u64,
        messages: run.conclusion.counts.messages,
    })
}
