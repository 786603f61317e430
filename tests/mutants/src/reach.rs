//! The tests, and which mutants each reaches.

use std::collections::BTreeSet;
use std::path::Path;
use std::process::Command;

use anyhow::Result;

use crate::system::output_of;
use crate::tree::Tree;
use crate::trials::Test;

/// What a test does without mutants.
#[derive(Clone, Debug)]
pub struct Reach {
    /// The time it takes, in milliseconds.
    pub time_ms: u64,
    /// The mutants that it reaches, by number.
    pub mutants: BTreeSet<u32>,
}

/// All tests of a program that are not ignored.
fn tests_of(target: &str, program: &Path) -> Result<Vec<Test>> {
    let names = |ignored: &[&str]| -> Result<Vec<String>> {
        let mut command = Command::new(program);
        let list = output_of(command.args(["--list", "--format", "terse"]).args(ignored))?;
        let list = String::from_utf8_lossy(&list).into_owned();
        let names = list.lines().filter_map(|line| line.strip_suffix(": test"));
        Ok(names.map(str::to_owned).collect())
    };
    let ignored = names(&["--ignored"])?;
    let tests = names(&[])?.into_iter().map(|name| {
        let full_name = format!("{target} {name}");
        Test { program: program.to_owned(), full_name, name }
    });
    Ok(tests.filter(|test| !ignored.contains(&test.name)).collect())
}

/// Runs a test without mutants; `file` is for what it reaches.
fn reach(test: &Test, root: &Path, file: &Path) -> Result<Reach> {
    let _ = std::fs::remove_file(file);
    let time = test.time_without_mutant(root, &[("MUTANTS_REACHED", &file.to_string_lossy())])?;
    let time_ms = time.as_millis() as u64;
    // A test that reaches none writes no file.
    let reached = std::fs::read_to_string(file).unwrap_or_default();
    let mutants: BTreeSet<u32> = reached.lines().filter_map(|line| line.parse().ok()).collect();
    Ok(Reach { time_ms, mutants })
}

/// All tests, and the mutants that each reaches.
///
/// # Errors
/// The tests do not build, or one fails.
pub fn reach_all(tree: &Tree, place: &Path) -> Result<(Vec<Test>, Vec<Reach>)> {
    let mut found = Vec::new();
    for (target, program) in tree.programs()? {
        let tests = tests_of(&target, &program)?;
        eprintln!("{target}: {} tests", tests.len());
        for test in tests {
            let reach = reach(&test, &tree.root, &place.join("reached"))?;
            found.push((test, reach));
        }
    }
    let time_ms: u64 = found.iter().map(|(_, reach)| reach.time_ms).sum();
    eprintln!("{} tests take {} s one after the other", found.len(), time_ms / 1_000);
    Ok(found.into_iter().unzip())
}
