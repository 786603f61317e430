//! A scenario or a saved run, as the input of a command that runs it with changes.

use std::path::{Path, PathBuf};

use clap::Args;
use laconic_model::faults::APPLIED_FAULTS;
use laconic_model::limits::Limits;
use laconic_model::run_info::RunInfo;
use laconic_model::tuning_file::{self, Profile};
use laconic_sim::directory::{self, Tuned};
use laconic_sim::scenario::{COURSE, Scenario};
use laconic_sim::virtual_time::{self, Keep};
use laconic_tune::Experiment;
use serde_json::json;
use tempfile::TempDir;

use super::failure::Failure;
use super::output::{complain, file_name};
use super::overrides::{OVERRIDES, Overrides};
use super::saved_run::{SavedRun, is_scenario, read_facts};

/// What a scenario needs to become a run.
#[derive(Args)]
pub struct ScenarioFlags {
    /// The profile with which a scenario runs [default: course]
    #[arg(long)]
    profile: Option<String>,
    /// The seed with which a scenario runs [default: its own, or else 1]
    #[arg(long, value_name = "N")]
    seed: Option<u64>,
}

impl ScenarioFlags {
    /// Refuses the flags, because the input is no scenario.
    pub fn refuse(&self) -> Result<(), Failure> {
        if self.profile.is_some() || self.seed.is_some() {
            return Err(Failure::input("--profile and --seed are for a scenario"));
        }
        Ok(())
    }

    /// The profile's file, if it is one.
    pub fn file(&self) -> Option<PathBuf> {
        self.profile.as_ref().map(PathBuf::from)
    }
}

/// The scenarios of these names, files or saved runs; `all` stands for the course's seventeen.
pub fn load_scenarios(names: &[String], overrides: &Overrides) -> Result<Vec<Scenario>, Failure> {
    let names = names.iter().flat_map(|name| match name.as_str() {
        "all" => COURSE.to_vec(),
        name => vec![name],
    });
    let load = |name: &str| match saved_run(name)? {
        Some(saved) => overrides.change_scenario(&saved.experiment.scenario),
        None => overrides.load_scenario(name),
    };
    names.map(|name| Ok(load(name)?.0)).collect()
}

/// Prints the warnings about these scenario files, such as a key that is misspelt.
pub fn warn_of_files(names: &[String]) {
    let files = names.iter().filter(|name| Path::new(name).is_file());
    files.flat_map(|name| Scenario::load_noting(name)).flat_map(|it| it.1).for_each(complain);
}

/// The profile of this name, file or saved run, with the settings of `overrides`.
pub fn load_profile(name: &str, overrides: &Overrides) -> Result<Profile, Failure> {
    let Profile { tuning, budget } = match saved_run(name)? {
        Some(saved) => Profile { tuning: saved.experiment.tuning, budget: saved.limits },
        None => tuning_file::load(name).map_err(Failure::input)?,
    };
    Ok(Profile { tuning: overrides.tuning(name, &tuning)?, budget })
}

/// The run in the directory `name`, if there is one and no built-in scenario or profile hides it.
pub fn saved_run(name: &str) -> Result<Option<Subject>, Failure> {
    let is_built_in =
        Scenario::embedded(name).is_some() || tuning_file::EMBEDDED.iter().any(|it| it.0 == name);
    let is_run = !is_built_in && Path::new(name).join("run.json").is_file();
    is_run.then(|| Subject::saved_in(Path::new(name))).transpose()
}

/// All that decides a run in virtual time.
#[derive(Clone)]
pub struct Subject {
    /// It has one seed.
    pub experiment: Experiment,
    /// The name or the file of the profile.
    profile: String,
    /// The limits that the profile states.
    limits: Limits,
    /// Whether the scenario was a built-in one before `--set` changed it.
    is_built_in: bool,
    /// The changes that the experiment already has.
    overrides: Overrides,
}

impl Subject {
    /// The scenario or the saved run in `path`.
    pub fn of(path: &Path, flags: &ScenarioFlags) -> Result<Subject, Failure> {
        if !is_scenario(path) {
            flags.refuse()?;
            return Subject::saved_in(path);
        }

        let profile = flags.profile.clone().unwrap_or("course".to_owned());
        let Profile { tuning, budget } = tuning_file::load(&profile).map_err(Failure::input)?;
        let loaded = Scenario::load_noting(&path.to_string_lossy());
        let (scenario, warnings) = loaded.map_err(Failure::input)?;
        warnings.iter().for_each(complain);

        let seed = flags.seed.or(scenario.seed).unwrap_or(1);
        Ok(Subject {
            profile,
            limits: budget,
            is_built_in: scenario.is_built_in(),
            overrides: Overrides::default(),
            experiment: Experiment { scenario, tuning, precise: false, seeds: vec![seed] },
        })
    }

    fn saved_in(directory: &Path) -> Result<Subject, Failure> {
        let (run, facts) = read_facts(directory, &mut Vec::new())?;
        if matches!(run, SavedRun::External(_)) {
            let words = "another simulator has done this run, so it cannot be repeated: its \
                         scenario is unknown";
            return Err(Failure::input_at(directory, words));
        }
        let experiment =
            experiment_of(directory, scenario_of(directory, &run, &facts)?, &facts, 1)?;
        if facts.engine != "virtual" {
            let words =
                "a real run, which cannot be repeated: laconic sim without --real makes one";
            return Err(Failure::input_at(directory, words));
        }
        Ok(Subject {
            experiment,
            limits: facts.profile_limits(),
            is_built_in: !facts.own_scenario,
            overrides: Overrides::of_run(run.json()),
            profile: facts.profile,
        })
    }

    /// The same subject with these `changes`.
    pub fn with(&self, changes: &Overrides) -> Result<Subject, Failure> {
        let mut changed = self.clone();
        let Experiment { scenario, tuning, .. } = &mut changed.experiment;
        *tuning = changes.tuning(&self.profile, tuning)?;
        if !changes.scenario.is_empty() {
            (*scenario, _) = changes.change_scenario(scenario)?;
        }
        changed.overrides.extend(changes);
        Ok(changed)
    }

    /// Does the run, and saves it in a temporary directory.
    pub fn save(&self) -> Result<TempDir, Failure> {
        let Experiment { scenario, tuning, seeds, .. } = &self.experiment;
        let scratch = directory::scratch().map_err(Failure::environment)?;
        let records = Keep::Folder(scratch.path().to_owned());
        let options = self.experiment.options(tuning, seeds[0], records);
        let mut run = virtual_time::run(scenario, &options).map_err(Failure::environment)?;
        let faults = std::mem::take(&mut run.applied_faults);
        let (mut outcome, _) = self.experiment.judge(run);
        outcome.setup.profile = file_name(Path::new(&self.profile));

        let tuned = Tuned { tuning: Some(tuning), budget: &self.limits };
        let mut json = directory::run_json(scenario, tuned, &outcome);
        json[APPLIED_FAULTS] = json!(faults);
        json[OVERRIDES] = json!(self.overrides);
        json["own_scenario"] = json!(!self.is_built_in);
        let requests = directory::client_requests(&outcome.conclusion.history);
        directory::finish(scratch.path(), &json, &requests).map_err(Failure::environment)?;
        Ok(scratch)
    }
}

/// The scenario of the `run` in `directory`.
pub fn scenario_of(directory: &Path, run: &SavedRun, facts: &RunInfo) -> Result<Scenario, Failure> {
    let path = directory.join("run.json").display().to_string();
    let text = run.json()["scenario"].to_string();
    Scenario::parse(&facts.scenario, &path, &text).map_err(Failure::input)
}

/// The run with these `facts` as an experiment with this `scenario`. The first seed is its own.
pub fn experiment_of(
    directory: &Path,
    scenario: Scenario,
    facts: &RunInfo,
    seeds: u64,
) -> Result<Experiment, Failure> {
    facts.tuning.check().map_err(|violation| Failure::input_at(directory, violation))?;
    let seeds = (0..seeds).map(|place| facts.seed.wrapping_add(place)).collect();
    let precise = facts.timing == "precise";
    Ok(Experiment { scenario, tuning: facts.tuning.clone(), precise, seeds })
}
