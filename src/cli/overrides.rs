//! `--set KEY=VALUE`: other values for settings and for keys of a scenario, without a file.

use laconic_budget::{Adjusted, adjust, written};
use laconic_raft::Tuning;
use laconic_records::KnobChange;
use laconic_sim::scenario::{Scenario, Warning};
use laconic_util::nearest::did_you_mean;
use laconic_util::text_file::{printable, shell_word};
use laconic_util::words::{knob_value, value};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::failure::Failure;
use super::output::complain;

/// The key of `run.json` that has the overrides of a run.
pub const OVERRIDES: &str = "set";

/// Reads `KEY=VALUE`. The value is a number, true, false, JSON or a word.
pub fn parse_override(text: &str) -> Result<(String, Value), String> {
    let parts = text.split_once('=').filter(|(key, _)| !key.is_empty());
    let (key, value) = parts.ok_or("must be KEY=VALUE, as in drops=0.02")?;
    Ok((key.to_owned(), written(value)))
}

/// The values of `--set`, by what they change.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Overrides {
    pub settings: Vec<(String, Value)>,
    pub scenario: Vec<(String, Value)>,
}

impl Overrides {
    /// Sorts the values of `--set`. What is not a setting must be a key of the scenario.
    pub fn new(all: &[(String, Value)]) -> Overrides {
        let known = json!(Tuning::default());
        let (settings, scenario) = all.iter().cloned().partition(|it| known.get(&it.0).is_some());
        Overrides { settings, scenario }
    }

    /// The overrides that the content of a `run.json` has.
    pub fn of_run(run: &Value) -> Overrides {
        Overrides::deserialize(&run[OVERRIDES]).unwrap_or_default()
    }

    pub fn is_empty(&self) -> bool {
        self.settings.is_empty() && self.scenario.is_empty()
    }

    /// The `tuning` of the profile `name` with the new settings. Says which other timers it moves.
    pub fn tuning(&self, name: &str, tuning: &Tuning) -> Result<Tuning, Failure> {
        let adjusted = adjust(tuning, &self.settings);
        let Adjusted { tuning, moved } =
            adjusted.map_err(|rule| Failure::input(format!("--set: {rule}")))?;

        let in_words = |KnobChange { name, before, after }: &KnobChange| {
            format!("{name} {} → {}", knob_value(name, before), knob_value(name, after))
        };
        if !moved.is_empty() {
            let moved = Vec::from_iter(moved.iter().map(in_words)).join(", ");
            complain(format!("--set also moved dependent timers of {name}: {moved}"));
        }
        Ok(tuning)
    }

    /// Loads the scenario `name` with the new keys. A dot leads into an object.
    pub fn load_scenario(&self, name: &str) -> Result<(Scenario, Vec<Warning>), Failure> {
        let (scenario, mut warnings) = Scenario::load_noting(name).map_err(Failure::input)?;
        if self.scenario.is_empty() {
            return Ok((scenario, warnings));
        }

        let mut file = scenario.to_json();
        for (key, value) in &self.scenario {
            let mut place = &mut file;
            for part in key.split('.') {
                let object = place.as_object_mut().ok_or_else(|| unknown(key, &scenario))?;
                place = object.entry(part).or_insert(json!({}));
            }
            *place = value.clone();
        }

        // Without this, the error would be about a key that the user has never written.
        let is_cap_set = self.scenario.iter().any(|(key, _)| key == "max_packets");
        let max_packets = scenario.max_packets;
        if !is_cap_set && file["requests"].as_u64() > Some(max_packets) {
            return Err(Failure::input(format!(
                "--set: requests: the run would stop after {max_packets} messages; also set \
                 max_packets"
            )));
        }

        let parsed = Scenario::parse_noting(&scenario.name, "--set", &file.to_string());
        let (changed, more) = parsed.map_err(Failure::input)?;
        // Only the file's unknown keys are not reported again for the changed scenario.
        warnings.retain(|warning| matches!(warning, Warning::UnknownKey { .. }));
        for warning in more {
            if let Warning::UnknownKey { key, .. } = &warning {
                return Err(unknown(key, &scenario));
            }
            warnings.push(warning);
        }
        Ok((changed, warnings))
    }

    /// Adds the overrides to the `command` that repeats a run.
    pub fn add_to(&self, command: &str) -> String {
        let flag = |(key, new): &(String, Value)| {
            format!(" --set {}", shell_word(&printable(&format!("{key}={}", value(new)))))
        };
        let flags = String::from_iter(self.scenario.iter().chain(&self.settings).map(flag));
        // The command may end with a remark, so the flags cannot go to its end.
        command.replacen(" --seed ", &format!("{flags} --seed "), 1)
    }
}

fn unknown(key: &str, scenario: &Scenario) -> Failure {
    let file = scenario.to_json();
    let mut known = [keys(&json!(Tuning::default())), keys(&file)].concat();
    known.extend(keys(&file["network"]).iter().map(|inner| format!("network.{inner}")));
    known.extend(["clients", "network.links"].map(str::to_owned));

    let mut hint = hint_for(key, &known);
    if hint.is_empty() {
        hint =
            "; the delay is network.one_way_ms, the loss drops, and the size replicas".to_owned();
    }
    Failure::input(format!("--set: no setting or scenario key is called {key}{hint}"))
}

/// The keys of a JSON object.
pub fn keys(object: &Value) -> Vec<String> {
    object.as_object().into_iter().flat_map(|object| object.keys().cloned()).collect()
}

/// Which of the `known` names a user may mean by `key`, as the end of a sentence. The name
/// `heartbeat` alone stands for the timer.
pub fn hint_for(key: &str, known: &[String]) -> String {
    let stem = format!("{}_", key.replace('-', "_"));
    let is_timer = |name: &&str| name.starts_with(&stem) && name.ends_with("_us");
    let names = || known.iter().map(String::as_str);
    let timers = Vec::from_iter(names().filter(is_timer));
    if timers.is_empty() || timers.contains(&format!("{stem}us").as_str()) {
        did_you_mean(key, names())
    } else {
        format!(", did you mean {}?", timers.join(" or "))
    }
}
