//! `laconic campaign --store`: random clusters of the multi-version store, with random faults.

use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

use indicatif::HumanCount;
use laconic_sim::campaign::results::Plan;
use laconic_store_sim::{Counts, story, try_seed};
use laconic_util::columns::Columns;
use laconic_util::interrupt;
use rayon::prelude::*;

use super::failure::{ExitStatus, Failure};
use super::output::{print, progress_bar, write};

/// The most failures that get a story. Each takes megabytes.
const MOST_STORIES: u64 = 5;

/// Runs the seeds of `plan`, until `minutes` have passed.
pub fn run(plan: &Plan, minutes: Option<f64>, stories: &Path) -> Result<ExitStatus, Failure> {
    let (start, wrong) = (Instant::now(), AtomicU64::new(0));
    let seconds = || start.elapsed().as_secs_f64();
    let goes_on =
        |_: &u64| !interrupt::seen() && minutes.is_none_or(|most| seconds() < most * 60.0);
    let bar = progress_bar(plan.count(), "{spinner} {human_pos} runs, {per_sec}, {elapsed}");
    let runs = plan.blocks().flatten().take_while(goes_on).par_bridge().map(|seed| {
        bar.inc(1);
        try_seed(seed).or_else(|violation| {
            let is_early = wrong.fetch_add(1, Ordering::Relaxed) < MOST_STORIES;
            bar.suspend(|| report(seed, &violation, is_early.then_some(stories)))?;
            Ok(Counts::new())
        })
    });
    let counts = runs.try_reduce(Counts::new, |mut sums, counts| {
        counts.into_iter().for_each(|(name, count)| *sums.entry(name).or_default() += count);
        Ok(sums)
    });
    let (runs, wrong) = (bar.position(), wrong.into_inner());
    bar.finish_and_clear();
    for (name, count) in counts? {
        print(&Columns::of(&[13, 0], 2).row(&[&HumanCount(count).to_string(), name]))?;
    }
    print(&format!("{} runs good, {} wrong\n", HumanCount(runs - wrong), HumanCount(wrong)))?;
    print(&format!("{:.1} s, {:.0} runs per second\n", seconds(), runs as f64 / seconds()))?;
    if interrupt::seen() {
        return Err(Failure::interrupted(format!("interrupted after {runs} runs")));
    }
    Ok(if wrong > 0 { ExitStatus::CheckFailed } else { ExitStatus::Good })
}

fn report(seed: u64, violation: &str, stories: Option<&Path>) -> Result<(), Failure> {
    print(&format!("seed {seed}: {violation}\n  again: laconic campaign --store --seed {seed}\n"))?;
    let Some(folder) = stories else { return Ok(()) };
    std::fs::create_dir_all(folder).map_err(|error| Failure::io(folder, error))?;
    let path = folder.join(format!("store-seed-{seed}.txt"));
    write(&path, &story(seed))?;
    print(&format!("  all events: {}\n", path.display()))
}
