//! A scenario whose advice is asked for and followed. The inputs are in `cases/`.

use serde_json::Value;

use crate::workdir::{Workdir, copy, project};

/// A scenario, in a directory that has all inputs.
pub struct Case {
    pub workdir: Workdir,
    pub scenario: &'static str,
}

impl Case {
    pub fn new(scenario: &'static str) -> Case {
        let workdir = Workdir::new();
        copy(&project("tests/program/budget/cases"), workdir.path());
        Case { workdir, scenario }
    }

    /// The output of a command, without its line breaks.
    pub fn text(&self, words: &str) -> String {
        self.workdir.run(words).unwrapped()
    }

    pub fn json(&self, words: &str) -> Value {
        self.workdir.run(words).json()
    }

    /// Saves a run as `run`, and returns its exit status.
    pub fn simulate(&self, profile: &str) -> i32 {
        let words = format!("sim {} --seed 1 --profile {profile} --out run --force", self.scenario);
        self.workdir.run(&words).status
    }

    /// Saves the advice for `profile` as `mine.toml`, and returns the report.
    pub fn follow(&self, profile: &str) -> String {
        self.simulate(profile);
        self.text("budget run --save-profile mine.toml")
    }

    /// The mean messages of five fresh seeds, and how many of them pass.
    pub fn measure(&self, profile: &str) -> (f64, usize) {
        let words =
            format!("sim {} --seed 501 --repeat 5 --json --profile {profile}", self.scenario);
        let runs = self.workdir.run(&words).json_lines();
        assert_eq!(runs.len(), 5, "{words}");

        let messages: f64 = runs.iter().map(|run| run["messages"]["total"].as_f64().unwrap()).sum();
        let passes = |run: &&Value| run["passed"] == true || run["failed_by_chance_alone"] == true;
        (messages / 5.0, runs.iter().filter(passes).count())
    }

    pub fn saving(&self, before: &str, after: &str) -> f64 {
        1.0 - self.measure(after).0 / self.measure(before).0
    }

    /// The medians of `objective` in `scenario`, with `base` and with `mine.toml`.
    pub fn medians(&self, scenario: &str, base: &str, objective: &str) -> [f64; 2] {
        let flags = format!("--scenario {scenario} --repeat 10 --seed 5001 --json");
        let compared = self.json(&format!("compare profiles {base} mine.toml {flags}"));
        let rows = compared["rows"].as_array().unwrap().iter();
        let rows = rows.filter(|row| row["objective"] == objective);
        Vec::from_iter(rows.map(|row| row["median"].as_f64().unwrap())).try_into().unwrap()
    }
}
