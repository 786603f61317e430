//! What a run's directory says besides its records and its history: how the run was done, and what
//! the simulator counted.

use std::path::Path;

use laconic_raft::{Micros, Tuning};
use laconic_records::{SettingChange, changed_settings};
use laconic_util::text_file;
use laconic_util::text_file::shell_word;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::bounds;
use super::limits::{Limits, StatedBy};

/// The `engine` of a run that another simulator has started.
pub const EXTERNAL_ENGINE: &str = "external";
/// Its `profile` if the replicas' settings are those of no built-in profile.
pub const OWN_PROFILE: &str = "own";
/// Its `profile` if no replica has left its settings.
pub const UNKNOWN_PROFILE: &str = "unknown";

/// How a run was done, and what the simulator counted.
#[derive(Clone, Debug)]
pub struct RunInfo {
    /// The scenario's name.
    pub scenario: String,
    /// Whether the scenario is a file of the user's own, not a built-in one.
    pub own_scenario: bool,
    /// The seed of its random draws.
    pub seed: u64,
    /// `virtual` or `real`.
    pub engine: String,
    /// `course` or `precise`.
    pub timing: String,
    /// The profile's name.
    pub profile: String,
    /// Number of replicas.
    pub replicas: usize,
    /// When the run ended.
    pub ended_at: Micros,
    /// Number of requests that the scenario asks for.
    pub requests: u64,
    /// Fraction of the requests that are gets.
    pub mix: f64,
    /// Probability that a delivery was lost.
    pub drops: f64,
    /// By how much the messages may stay below one for each replica and put.
    pub maximum_appends_batched_fraction: f64,
    /// The run's settings.
    pub tuning: Tuning,
    /// Messages that the simulator counted, from the datagrams that it read.
    pub counted: u64,
    /// Limits, and where each is stated.
    pub limits: Vec<(StatedBy, Limits)>,
    /// How the run was judged; `None` if it was not.
    pub verdict: Option<RunVerdict>,
    /// Version of the program that ran it.
    pub ran_by: String,
}

/// The keys of `run.json` that the analysis needs.
#[derive(Deserialize)]
struct RunFile {
    #[serde(default)]
    laconic_version: String,
    scenario: ScenarioPart,
    #[serde(default)]
    own_scenario: bool,
    tuning: Option<Tuning>,
    #[serde(default)]
    budget: Limits,
    outcome: OutcomePart,
}

#[derive(Deserialize)]
struct ScenarioPart {
    replicas: usize,
    requests: u64,
    mix: f64,
    drops: f64,
    tests: Option<TestsPart>,
    #[serde(default)]
    budget: Limits,
}

#[derive(Deserialize)]
struct TestsPart {
    maximum_appends_batched_fraction: f64,
}

#[derive(Deserialize)]
struct OutcomePart {
    scenario: String,
    seed: u64,
    engine: String,
    timing: String,
    profile: String,
    ended_at_us: u64,
    messages: MessagesPart,
    passed: Option<bool>,
    over: Option<Value>,
    #[serde(default)]
    checks: Vec<CheckPart>,
    #[serde(default)]
    benchmarks: Vec<BenchmarkPart>,
    #[serde(default)]
    unanswered: Vec<Value>,
}

#[derive(Deserialize)]
struct CheckPart {
    name: String,
    passed: bool,
}

#[derive(Deserialize)]
struct BenchmarkPart {
    name: String,
    tier: u8,
}

impl OutcomePart {
    fn verdict(&self) -> Option<RunVerdict> {
        let failed = self.checks.iter().filter(|check| !check.passed);
        let tiers = self.benchmarks.iter().map(|found| (found.name.clone(), found.tier));
        Some(RunVerdict {
            passed: self.passed?,
            interrupted: self.over.is_none(),
            failed_checks: failed.map(|check| check.name.clone()).collect(),
            tiers: tiers.collect(),
            unanswered: self.unanswered.len() as u64,
        })
    }
}

#[derive(Deserialize)]
struct MessagesPart {
    counted: u64,
}

impl RunInfo {
    /// Reads the content of `run.json`.
    ///
    /// # Errors
    /// If a key is missing or wrong, or if the replicas are a foreign program, whose messages have
    /// no causes.
    pub fn from_json(run: &Value) -> Result<RunInfo, String> {
        let file = RunFile::deserialize(run).map_err(|error| error.to_string())?;
        let RunFile { laconic_version, scenario, own_scenario, tuning, budget, mut outcome } = file;
        let tuning = tuning.ok_or(
            "a run of a foreign program, whose messages name no causes: laconic records prints its \
             deliveries",
        )?;
        if !(3..=21).contains(&scenario.replicas) {
            return Err(format!("scenario.replicas must be 3 to 21, is {}", scenario.replicas));
        }
        // A scenario without tests has no grades, and no minimum of messages.
        if scenario.tests.is_none() {
            outcome.benchmarks.clear();
        }
        let batched = scenario.tests.map_or(1.0, |tests| tests.maximum_appends_batched_fraction);

        Ok(RunInfo {
            verdict: outcome.verdict(),
            // The file may come from anywhere, and reports show these on terminals.
            ran_by: text_file::printable(&laconic_version),
            scenario: text_file::printable(&outcome.scenario),
            own_scenario,
            seed: outcome.seed,
            engine: outcome.engine,
            timing: outcome.timing,
            profile: text_file::printable(&outcome.profile),
            replicas: scenario.replicas,
            ended_at: Micros(outcome.ended_at_us),
            requests: scenario.requests,
            mix: scenario.mix,
            drops: scenario.drops,
            maximum_appends_batched_fraction: batched,
            tuning,
            counted: outcome.messages.counted,
            limits: vec![(StatedBy::Scenario, scenario.budget), (StatedBy::Profile, budget)],
        })
    }

    /// The limits that the run's profile states.
    pub fn profile_limits(&self) -> Limits {
        let stated = self.limits.iter().find(|(by, _)| *by == StatedBy::Profile);
        stated.map(|(_, limits)| *limits).unwrap_or_default()
    }

    /// The scenario as `laconic sim` takes it.
    fn scenario_argument(&self) -> String {
        let ending = if self.own_scenario { ".json" } else { "" };
        format!("{}{ending}", self.scenario)
    }

    /// The command line that repeats the run, without its profile.
    pub fn command_without_profile(&self) -> String {
        let scenario = self.scenario_argument();
        let mut command = format!("laconic sim {} --seed {}", shell_word(&scenario), self.seed);
        if self.engine == "real" {
            command += " --real";
        }
        if self.timing == "precise" {
            command += " --precise";
        }
        command
    }

    /// The command line that repeats the run. Directories are not kept with a run, so it says which
    /// of the names are files of the user's own.
    pub fn command(&self) -> String {
        let scenario = self.scenario_argument();
        let mut command = self.command_without_profile();
        if self.profile != "course" && !self.profile.is_empty() {
            command = format!("{command} --profile {}", shell_word(&self.profile));
        }
        // No built-in name has a dot.
        let own = [&scenario, &self.profile].map(|name| name.as_str()).into_iter();
        let own: Vec<&str> = own.filter(|name| name.contains('.')).collect();
        match own.as_slice() {
            [] => command,
            [file] => format!("{command} (your file {file})"),
            files => format!("{command} (your files {})", files.join(" and ")),
        }
    }

    /// What the course's simulator demands of the run, in messages.
    pub fn simulator_floor(&self) -> f64 {
        let RunInfo { requests, mix, maximum_appends_batched_fraction, .. } = *self;
        let replicas = self.replicas as u64;
        bounds::simulator_floor(requests, replicas, mix, maximum_appends_batched_fraction)
    }

    /// f: how many others make a quorum together with the leader.
    pub const fn others_needed(&self) -> u64 {
        self.replicas as u64 / 2
    }
}

/// The JSON document in `directory/run.json`.
///
/// # Errors
/// One line that says why it cannot be read.
pub fn read_run(directory: &Path) -> Result<Value, String> {
    let path = directory.join("run.json");
    let at_path = |reason: String| format!("{}: {reason}", path.display());
    let text = text_file::read_up_to(&path, text_file::MAX_SAVED_MB);
    let text = text.map_err(|error| at_path(error.to_string()))?;
    serde_json::from_str(&text).map_err(|error| at_path(text_file::json_reason(&error)))
}

/// A setting whose value differs from that in the profile `course`.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct ChangedSetting {
    /// The setting's name in a profile.
    #[serde(rename = "knob")]
    pub setting: String,
    /// Its value in the profile `course`.
    pub course: Value,
    /// Its value in the run.
    pub run: Value,
}

impl ChangedSetting {
    /// The settings of `tuning` that differ from those of the profile `course`.
    pub fn all_of(tuning: &Tuning) -> Vec<ChangedSetting> {
        let tell = |SettingChange { name, before, after }| ChangedSetting {
            setting: name,
            course: before,
            run: after,
        };
        changed_settings(&Tuning::course(), tuning).into_iter().map(tell).collect()
    }
}

/// How a run was judged.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct RunVerdict {
    /// Whether every check passed.
    pub passed: bool,
    /// Whether the run was interrupted and judged by what it had shown until then.
    pub interrupted: bool,
    /// The checks that it failed.
    pub failed_checks: Vec<String>,
    /// The tier of each benchmark: 0 bonus, 1 full, 2 partial, 3 none. Tiers count only if the run
    /// passed.
    pub tiers: Vec<(String, u8)>,
    /// Requests without an answer.
    pub unanswered: u64,
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The command must reproduce the run, and omits default values.
    #[test]
    fn the_command_names_what_is_not_usual() {
        let told = |own_scenario: bool, engine: &str, timing: &str, profile: &str| {
            let run = serde_json::json!({
                "scenario": {"replicas": 5, "requests": 0, "mix": 0.5, "drops": 0.0},
                "own_scenario": own_scenario,
                "tuning": Tuning::course(),
                "outcome": {
                    "scenario": "simple-1", "seed": 7, "engine": engine, "timing": timing,
                    "profile": profile, "ended_at_us": 0, "messages": {"counted": 0},
                },
            });
            let info = RunInfo::from_json(&run).unwrap();
            assert_eq!(ChangedSetting::all_of(&info.tuning), []);
            info.command()
        };
        let command = |engine, timing, profile| told(false, engine, timing, profile);
        let usual = "laconic sim simple-1 --seed 7";
        assert_eq!(command("virtual", "course", "course"), usual);
        assert_eq!(command("virtual", "course", ""), usual);
        assert_eq!(command("virtual", "course", "fast"), format!("{usual} --profile fast"));
        let all = format!("{usual} --real --precise --profile wan");
        assert_eq!(command("real", "precise", "wan"), all);
        let own = format!("{usual} --profile my.toml (your file my.toml)");
        assert_eq!(command("virtual", "course", "my.toml"), own);
        let own = "laconic sim simple-1.json --seed 7 --profile my.toml (your files simple-1.json \
                   and my.toml)";
        assert_eq!(told(true, "virtual", "course", "my.toml"), own);
    }
}
