//! Shows a campaign's progress on stderr, reports failures at once, and decides when to stop.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use indicatif::ProgressBar;
use laconic_campaign::results::{Failure, Found, Plan, Tally};
use laconic_campaign::runner::Progress;
use laconic_campaign::{ShrunkOf, Subject};
use laconic_util::interrupt;

use crate::cli::output::{complain, progress_bar};

/// A subject whose results can be printed.
pub trait Printed: Subject {
    /// What the runs covered, the failures and the sums.
    fn results(found: &Found<Self::Tally>) -> String;
}

/// A failure in one line, and the command that repeats it in another.
pub fn failure_lines<T: Tally>(Failure { seed, kind, detail, .. }: &Failure) -> [String; 2] {
    let flag = T::SUBJECT.map(|subject| format!(" --{subject}")).unwrap_or_default();
    [
        format!("seed {seed}: {kind}: {detail}"),
        format!("  again: laconic campaign{flag} --seed {seed}"),
    ]
}

/// All failures of a campaign, for its results.
pub fn failures<T: Tally>(found: &Found<T>) -> String {
    found.failures.iter().flat_map(failure_lines::<T>).map(|line| line + "\n").collect()
}

pub struct Bar<'a, S> {
    bar: ProgressBar,
    start: Instant,
    until: Option<Duration>,
    stories: &'a Path,
    subject: &'a S,
}

impl<'a, S: Subject> Bar<'a, S> {
    pub fn new(
        subject: &'a S,
        plan: &Plan,
        done: u64,
        minutes: Option<f64>,
        stories: &'a Path,
    ) -> Self {
        let template = if plan.seeds.end == u64::MAX {
            "{spinner} {human_pos} runs, {per_sec}, {elapsed}"
        } else {
            "{bar:24} {human_pos}/{human_len} runs, {per_sec}, {eta} left"
        };
        let bar = progress_bar(plan.count(), template);
        bar.set_position(done);
        bar.reset_eta();
        let until = minutes.map(|minutes| Duration::from_secs_f64(minutes * 60.0));
        Bar { bar, start: Instant::now(), until, stories, subject }
    }

    /// Removes the bar, and returns the seconds since its start.
    pub fn finish(&self) -> f64 {
        self.bar.finish_and_clear();
        self.start.elapsed().as_secs_f64()
    }

    pub fn is_out_of_time(&self) -> bool {
        self.until.is_some_and(|until| self.start.elapsed() >= until)
    }

    /// Writes the story of a failing run. Returns its path.
    fn leave_story(&self, seed: u64, shrunk: &ShrunkOf<S>) -> std::io::Result<PathBuf> {
        std::fs::create_dir_all(self.stories)?;
        let prefix = S::Tally::SUBJECT.map(|subject| format!("{subject}-")).unwrap_or_default();
        let path = self.stories.join(format!("{prefix}seed-{seed}.txt"));
        std::fs::write(&path, self.subject.story(&shrunk.case, &shrunk.violation))?;
        Ok(path)
    }
}

impl<S: Subject> Progress<S> for Bar<'_, S> {
    fn on_run(&self) {
        self.bar.inc(1);
    }

    fn on_failure(&self, failure: &Failure, shrunk: Option<&ShrunkOf<S>>) {
        let story = shrunk.map(|shrunk| self.leave_story(failure.seed, shrunk));
        self.bar.suspend(|| {
            failure_lines::<S::Tally>(failure).into_iter().for_each(complain);
            match story {
                Some(Ok(path)) => {
                    let path = path.display();
                    let left = failure.smallest.unwrap_or_default();
                    complain(format!("  {path}: shrunk to {left} requests and faults"));
                }
                Some(Err(error)) => complain(format!("  {}: {error}", self.stories.display())),
                None => {}
            }
        });
    }

    fn is_stopped(&self) -> bool {
        interrupt::seen() || self.is_out_of_time()
    }
}
