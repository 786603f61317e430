//! A scenario or a saved run, as the input of a command that runs it with changes.

use std::path::{Path, PathBuf};

use clap::Args;
use laconic_model::limits::Limits;
use laconic_model::tuning_file::{self, Profile};
use laconic_sim::scenario::Scenario;
use laconic_tune::Experiment;

use super::budget::experiment_of;
use super::failure::Failure;
use super::output::complain;
use super::overrides::Overrides;
use super::saved_run::SavedRun;
use super::sim::parse_seed;

/// What a scenario needs to become a run.
#[derive(Args)]
pub struct ScenarioFlags {
    /// The profile with which a scenario runs [default: course]
    #[arg(long)]
    profile: Option<String>,
    /// The seed with which a scenario runs [default: its own, or else 1]
    #[arg(long, value_name = "N", value_parser = parse_seed)]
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

/// Whether `path` names a scenario. A directory hides a built-in scenario of the same name.
pub fn is_scenario(path: &Path) -> bool {
    if path.exists() {
        let is_json = path.extension().is_some_and(|ending| ending == "json");
        path.is_file() && is_json && !path.ends_with("run.json")
    } else {
        Scenario::embedded(&path.to_string_lossy()).is_some()
    }
}

/// All that decides a run in virtual time.
#[derive(Clone)]
pub struct Subject {
    /// It has one seed.
    pub experiment: Experiment,
    /// The name or the file of the profile.
    pub profile: String,
    /// The limits that the profile states.
    pub limits: Limits,
    /// Whether the scenario was a built-in one before `--set` changed it.
    pub is_built_in: bool,
    /// The changes that the experiment already has.
    pub overrides: Overrides,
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
        let (experiment, facts) = experiment_of(directory, 1)?;
        if facts.engine != "virtual" {
            let words =
                "a real run, which cannot be repeated: laconic sim without --real makes one";
            return Err(Failure::input_at(directory, words));
        }
        Ok(Subject {
            experiment,
            limits: facts.profile_limits(),
            is_built_in: !facts.own_scenario,
            overrides: Overrides::of_run(SavedRun::open(directory)?.json()),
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
}
