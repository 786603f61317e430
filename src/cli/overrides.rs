//! `--set KEY=VALUE`: other values for settings and for keys of a scenario, without a file.

mod shared;

use laconic_budget::{Adjusted, adjust, written};
use laconic_model::shared_settings::SharedSetting;
use laconic_raft::Tuning;
use laconic_records::SettingChange;
use laconic_sim::scenario::{Scenario, Warning};
use laconic_util::nearest::did_you_mean;
use laconic_util::text_file::{printable, shell_word};
use laconic_util::words::{setting_value, value};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::failure::Failure;
use super::output::complain;

/// The key of `run.json` that has the overrides of a run.
pub const OVERRIDES: &str = "set";

/// Reads `KEY=VALUE`. The value is a number, true, false, JSON or a word. A name that a served
/// cluster uses, such as `batch-wait`, becomes its key in a profile or a scenario.
pub fn parse_override(text: &str) -> Result<(String, Value), String> {
    let parts = text.split_once('=').filter(|(name, _)| !name.is_empty());
    let (name, value) = parts.ok_or("must be KEY=VALUE, as in drops=0.02")?;
    let (key, value) = (key_of(name), written(value));
    // Such a name has no unit that a bare number could take.
    if key.ends_with("_us") && !name.ends_with("_us") {
        shared::milliseconds(&value)?;
    }
    Ok((key.to_owned(), value))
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

    /// Adds `later` overrides, which replace those of the same keys.
    pub fn extend(&mut self, later: &Overrides) {
        let lists = [(&mut self.settings, &later.settings), (&mut self.scenario, &later.scenario)];
        for (old, new) in lists {
            old.retain(|(key, _)| new.iter().all(|(other, _)| other != key));
            old.extend_from_slice(new);
        }
    }

    pub fn is_empty(&self) -> bool {
        self.settings.is_empty() && self.scenario.is_empty()
    }

    /// The `tuning` of the profile `name` with the new settings. Says which other timers it moves.
    pub fn tuning(&self, name: &str, tuning: &Tuning) -> Result<Tuning, Failure> {
        check_distinct(&self.settings)?;
        let adjusted = adjust(tuning, &self.settings);
        let Adjusted { tuning, moved } =
            adjusted.map_err(|rule| Failure::input(format!("--set: {rule}")))?;

        let in_words = |SettingChange { name, before, after }: &SettingChange| {
            format!("{name} {} → {}", setting_value(name, before), setting_value(name, after))
        };
        if !moved.is_empty() {
            let moved = Vec::from_iter(moved.iter().map(in_words)).join(", ");
            complain(format!("--set also moved dependent timers of {name}: {moved}"));
        }
        Ok(tuning)
    }

    /// Loads the scenario `name` with the new keys.
    pub fn load_scenario(&self, name: &str) -> Result<(Scenario, Vec<Warning>), Failure> {
        let (scenario, mut warnings) = Scenario::load_noting(name).map_err(Failure::input)?;
        if self.scenario.is_empty() {
            return Ok((scenario, warnings));
        }

        let (changed, more) = self.change_scenario(&scenario)?;
        // Only the file's unknown keys are not reported again for the changed scenario.
        warnings.retain(|warning| matches!(warning, Warning::UnknownKey { .. }));
        warnings.extend(more);
        Ok((changed, warnings))
    }

    /// The `scenario` with the new keys. A dot leads into an object.
    pub fn change_scenario(
        &self,
        scenario: &Scenario,
    ) -> Result<(Scenario, Vec<Warning>), Failure> {
        check_distinct(&self.scenario)?;
        let mut file = scenario.to_json();
        let mut derived = Vec::new();
        for (key, value) in &self.scenario {
            if let Some(setting) = SharedSetting::called(key).filter(|it| it.key().is_none()) {
                derived.push((setting, value));
                continue;
            }
            let mut place = &mut file;
            for part in key.split('.') {
                let object = place.as_object_mut().ok_or_else(|| unknown(key, scenario))?;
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

        // A file loses such a fraction, as in the course. Here it would go unnoticed.
        if let Some(seconds) = file["lifetime"].as_f64().filter(|seconds| seconds.fract() != 0.0) {
            complain(format!("--set: lifetime has whole seconds, so {seconds} is rounded down"));
        }

        // These come last, because they depend on keys such as `replicas` and `requests`.
        for (setting, value) in derived {
            let applied = shared::apply(setting, value, &mut file);
            applied.map_err(|rule| Failure::input(format!("--set: {} {rule}", setting.name())))?;
        }

        let parsed = Scenario::parse_noting(&scenario.name, "--set", &file.to_string());
        let (changed, warnings) = parsed.map_err(Failure::input)?;
        for warning in &warnings {
            if let Warning::UnknownKey { key, .. } = warning {
                return Err(unknown(key, scenario));
            }
        }
        Ok((changed, warnings))
    }

    /// The overrides as flags, each after a space.
    pub fn flags(&self) -> String {
        let flag = |(key, new): &(String, Value)| {
            format!(" --set {}", shell_word(&printable(&format!("{key}={}", value(new)))))
        };
        self.scenario.iter().chain(&self.settings).map(flag).collect()
    }

    /// Adds the overrides to the `command` that repeats a run.
    pub fn add_to(&self, command: &str) -> String {
        // The command may end with a remark, so the flags cannot go to its end.
        command.replacen(" --seed ", &format!("{} --seed ", self.flags()), 1)
    }
}

/// The key that `name` stands for: `linger_us` for `batch-wait`.
fn key_of(name: &str) -> &str {
    SharedSetting::called(name).map_or(name, |setting| setting.key().unwrap_or(setting.name()))
}

/// Refuses a key that is given twice, because one of its values would have no effect.
pub fn check_distinct(given: &[(String, Value)]) -> Result<(), Failure> {
    for (place, (key, second)) in given.iter().enumerate() {
        if let Some((_, first)) = given[..place].iter().find(|(earlier, _)| earlier == key) {
            let both = format!("as {} and as {}", value(first), value(second));
            // The user may have written either name.
            let name = SharedSetting::called(key).map(SharedSetting::name).filter(|it| it != key);
            let name = name.map_or(key.clone(), |name| format!("{name} ({key})"));
            return Err(Failure::input(format!("--set: {name} is given twice, {both}")));
        }
    }
    Ok(())
}

fn unknown(key: &str, scenario: &Scenario) -> Failure {
    let file = scenario.to_json();
    let mut known = [keys(&json!(Tuning::default())), keys(&file)].concat();
    known.extend(keys(&file["network"]).iter().map(|inner| format!("network.{inner}")));
    known.extend(["clients", "network.bandwidth_mbit", "network.links"].map(str::to_owned));
    known.extend(SharedSetting::names().map(str::to_owned));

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
