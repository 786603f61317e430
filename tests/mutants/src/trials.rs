//! The tests, what each reaches, and how a mutant is tried against them.

use std::cmp::Reverse;
use std::collections::HashMap;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use wait_timeout::ChildExt;

use crate::reach::Reach;

/// A test of a program of tests.
#[derive(Clone, Debug)]
pub struct Test {
    /// The program that it is in.
    pub program: PathBuf,
    /// What comes after `--exact`.
    pub name: String,
    /// The target that it belongs to, and its name.
    pub full_name: String,
}

/// How a test ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum End {
    Passed,
    Failed,
    TimedOut,
}

/// What became of a mutant.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// A test failed.
    Caught,
    /// A test took many times as long as without it.
    TimedOut,
    /// All tests that reach it passed.
    Survived,
    /// No test reaches it.
    Unreached,
}

/// Not counted in a test's time limit: it starts, and the machine may be busy.
const SLACK: Duration = Duration::from_secs(2);

/// The time limit of a test without a mutant.
const MAX_TEST_TIME: Duration = Duration::from_secs(300);

/// The number of tests that are tried first, because they have caught the most mutants.
const PROMISING: usize = 5;

/// How many times as long as without a mutant a test may take.
const PATIENCE: u32 = 10;

impl Test {
    /// Runs the test with these environment variables. A property test takes the same cases each
    /// time, and does not shrink them.
    fn run(&self, root: &Path, variables: &[(&str, &str)], limit: Duration) -> Result<End> {
        let mut command = Command::new(&self.program);
        command.args(["--exact", &self.name, "--test-threads=1"]).current_dir(root);
        command.envs(variables.iter().copied()).env_remove("LACONIC_TEST_SEEDS");
        command.env("RAYON_NUM_THREADS", "1").env("RUST_BACKTRACE", "0");
        command.env("PROPTEST_RNG_SEED", "1").env("PROPTEST_MAX_SHRINK_ITERS", "0");
        command.env("PROPTEST_DISABLE_FAILURE_PERSISTENCE", "true");
        command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());

        let mut child = command.spawn().with_context(|| self.full_name.clone())?;
        let Some(status) = child.wait_timeout(limit)? else {
            child.kill()?;
            child.wait()?;
            return Ok(End::TimedOut);
        };
        Ok(if status.success() { End::Passed } else { End::Failed })
    }

    /// How long the test takes now, with all mutants off.
    ///
    /// # Errors
    /// The test cannot be started, or does not pass.
    pub fn time_without_mutant(&self, root: &Path, variables: &[(&str, &str)]) -> Result<Duration> {
        let began = Instant::now();
        let end = self.run(root, variables, MAX_TEST_TIME)?;
        ensure!(end == End::Passed, "{} fails without any mutant", self.full_name);
        Ok(began.elapsed())
    }

    /// Runs the test with one mutant on. `usual` is the time that the test took without mutants.
    fn judge(&self, root: &Path, mutant: usize, usual: Duration) -> Result<End> {
        let number = mutant.to_string();
        let run =
            |usual: Duration| self.run(root, &[("MUTANT", &number)], usual * PATIENCE + SLACK);
        if run(usual)? == End::Passed {
            return Ok(End::Passed);
        }

        // A slow moment of the machine must not count as a caught mutant. So only a second run
        // counts, and its time limit follows the machine's present speed.
        run(self.time_without_mutant(root, &[])?)
    }
}

/// How often each test was the one that failed, in all and by file and function of the mutant.
#[derive(Default)]
pub struct Kills {
    all: HashMap<usize, u32>,
    near: HashMap<(usize, String), u32>,
}

impl Kills {
    /// Notes that a test failed on a mutant in these places.
    pub fn add(&mut self, test: usize, places: &[String]) {
        *self.all.entry(test).or_default() += 1;
        for place in places {
            *self.near.entry((test, place.clone())).or_default() += 1;
        }
    }

    /// Tests in the order in which they are tried: first those few that have caught most for the
    /// time that they take, of which what they caught nearby counts more, then the quickest.
    pub fn sort(&self, tests: &mut [usize], places: &[String], time_ms: impl Fn(usize) -> u64) {
        tests.sort_by_cached_key(|test| {
            let near = |place: &String| self.near.get(&(*test, place.clone())).unwrap_or(&0);
            let near: u32 = places.iter().map(near).sum();
            let caught = self.all.get(test).unwrap_or(&0) + 30 * near;
            Reverse(u64::from(caught) * 1_000_000 / (time_ms(*test) + 5))
        });
        let rest = tests.len().min(PROMISING);
        tests[rest..].sort_by_key(|test| time_ms(*test));
    }
}

/// Tries a mutant against tests in their order, up to the first that does not pass, and says which.
///
/// # Errors
/// A test cannot be started, or fails without the mutant.
pub fn try_mutant<'a>(
    number: usize,
    root: &Path,
    tests: impl Iterator<Item = (usize, &'a Test, &'a Reach)>,
) -> Result<(Outcome, Option<usize>)> {
    let mut outcome = Outcome::Unreached;
    for (place, test, reach) in tests {
        match test.judge(root, number, Duration::from_millis(reach.time_ms))? {
            End::Passed => outcome = Outcome::Survived,
            End::Failed => return Ok((Outcome::Caught, Some(place))),
            End::TimedOut => return Ok((Outcome::TimedOut, Some(place))),
        }
    }
    Ok((outcome, None))
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    /// The verdict of a shell script that plays a test, in an empty directory.
    fn judged(name: &str, script: &str) -> Result<End> {
        let root = tempfile::tempdir().unwrap();
        let program = root.path().join("test");
        crate::system::write(&program, format!("#!/bin/sh\n{script}\n").as_bytes())?;
        std::fs::set_permissions(&program, PermissionsExt::from_mode(0o700)).unwrap();

        let test = Test { program, name: name.to_owned(), full_name: name.to_owned() };
        test.judge(root.path(), 7, Duration::ZERO)
    }

    #[test]
    fn a_test_catches_a_mutant_only_if_it_fails_twice_with_the_mutant_and_passes_without() {
        assert_eq!(judged("caught", r#"[ "$MUTANT" != 7 ]"#).unwrap(), End::Failed);
        assert_eq!(
            judged("hangs", r#"[ -z "$MUTANT" ] || exec sleep 600"#).unwrap(),
            End::TimedOut
        );

        let stalls_once = "[ -e stalled ] || { touch stalled; exec sleep 600; }";
        assert_eq!(judged("stalls", stalls_once).unwrap(), End::Passed);
        assert_eq!(
            judged("broken", "false").unwrap_err().to_string(),
            "broken fails without any mutant"
        );
    }
}
