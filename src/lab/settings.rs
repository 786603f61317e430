//! The page's settings. They are all in the URL's query, so a link identifies a run:
//!
//! | key | what |
//! | --- | --- |
//! | `scenario`, `profile` | the built-in ones from which the others differ |
//! | `seed`, `precise` | as the flags of `laconic sim` |
//! | `set.SETTING` | a setting that differs from the profile |
//! | `from`, `then.SETTING` | a moment in seconds, and the settings from then on |
//! | `against` | another link: the run to compare with |
//! | any other | a key of a scenario file, with dots between its parts |

use std::sync::OnceLock;

use laconic_budget::{Adjusted, adjust, written};
use laconic_model::tuning_file;
use laconic_model::tuning_file::EMBEDDED;
use laconic_raft::{Micros, Tuning};
use laconic_sim::scenario::{Scenario, Warning, names};
use laconic_sim::virtual_time::{Keep, Observer, Retuning, VirtualRun, run_observed};
use laconic_tune::Experiment;
use laconic_util::nearest::did_you_mean;
use laconic_util::text_file::shell_word;
use serde_json::Value;

/// The longest run, in simulated seconds.
pub(super) const MAX_SECONDS: u64 = 1_200;
/// The most requests of a run.
pub(super) const MAX_REQUESTS: u64 = 20_000;

/// The name of a modified scenario or profile, and of the files that the page exports for them.
pub(super) const OWN: &str = "lab";

/// The settings of a run.
#[derive(Clone, Debug)]
pub(super) struct Settings {
    /// The experiment, with one seed.
    pub experiment: Experiment,
    /// The base profile.
    pub base: String,
    /// The settings that differ from it.
    pub set: Vec<(String, Value)>,
    /// A retuning during the run, and the settings that it changes.
    pub fork: Option<(Retuning, Vec<(String, Value)>)>,
    /// Warnings about the scenario, one line each.
    pub remarks: Vec<String>,
    /// The link of the run to compare with.
    pub against: Option<String>,
}

impl Settings {
    /// Reads a link: the part of the page's address after `?`.
    ///
    /// # Errors
    /// One line that names the key and the rule that it breaks.
    pub fn parse(link: &str) -> Result<Settings, String> {
        let (mut scenario, mut base) = ("simple-2".to_owned(), "course".to_owned());
        let (mut seed, mut precise, mut from, mut against) = (1, false, None, None);
        let (mut set, mut then, mut keys) = (Vec::new(), Vec::new(), Vec::new());
        for (key, text) in form_urlencoded::parse(link.as_bytes()) {
            let wrong = |rule: &str| Err(format!("{key}: must be {rule}, is {text:?}"));
            let setting = |name: &str| (name.to_owned(), written(&text));
            match key.as_ref() {
                "scenario" => scenario = text.into_owned(),
                "profile" => base = text.into_owned(),
                "against" => against = Some(text.into_owned()),
                "seed" => match text.parse() {
                    Ok(number) => seed = number,
                    Err(_) => return wrong("a whole number"),
                },
                "precise" => match text.parse() {
                    Ok(is_so) => precise = is_so,
                    Err(_) => return wrong("true or false"),
                },
                "from" => match text.parse::<f64>() {
                    Ok(seconds) if (0.0..1e6).contains(&seconds) => {
                        from = Some(Micros((seconds * 1e6).round() as u64));
                    }
                    _ => return wrong("a moment in seconds"),
                },
                other => match other.split_once('.') {
                    Some(("set", name)) => set.push(setting(name)),
                    Some(("then", name)) => then.push(setting(name)),
                    _ => keys.push(setting(other)),
                },
            }
        }
        let (scenario, remarks) = scenario_of(&scenario, keys)?;
        let Adjusted { tuning, moved } = adjust(&profile(&base)?, &set)?;
        set.extend(moved.into_iter().map(|change| (change.name.to_owned(), change.after)));
        let fork = match from {
            None if then.is_empty() => None,
            None => return Err("then: needs from, the time of the change".to_owned()),
            Some(at) => Some((Retuning { at, tuning: adjust(&tuning, &then)?.tuning }, then)),
        };
        let experiment = Experiment { scenario, tuning, precise, seeds: vec![seed] };
        Ok(Settings { experiment, base, set, fork, remarks, against })
    }

    /// The seed of the run.
    pub fn seed(&self) -> u64 {
        self.experiment.seeds.first().copied().unwrap_or_default()
    }

    /// Runs the simulation and keeps its records in memory.
    ///
    /// # Errors
    /// One line that says why it cannot be done.
    pub fn run(&self, observer: &mut dyn Observer) -> Result<VirtualRun, String> {
        let Experiment { scenario, tuning, .. } = &self.experiment;
        let options = self.experiment.options(tuning, self.seed(), Keep::Memory);
        let run = run_observed(scenario, &options, self.retuning(), observer);
        run.map_err(|error| error.to_string())
    }

    /// The settings that the replicas get while they run.
    pub fn retuning(&self) -> Option<&Retuning> {
        self.fork.as_ref().map(|(retuning, _)| retuning)
    }

    /// The profile's name.
    pub fn profile(&self) -> String {
        if self.set.is_empty() { self.base.clone() } else { format!("{OWN}.toml") }
    }

    /// The command line that repeats this run. A modified scenario or profile must be exported
    /// first.
    pub fn command(&self) -> String {
        let Experiment { scenario, precise, .. } = &self.experiment;
        let ending = if scenario.name == OWN { ".json" } else { "" };
        let mut command = format!("laconic sim {}{ending} --seed {}", scenario.name, self.seed());
        if *precise {
            command += " --precise";
        }
        if self.profile() != "course" {
            command += &format!(" --profile {}", self.profile());
        }
        if let Some((retuning, then)) = &self.fork {
            let settings = then.iter().map(|(setting, value)| {
                let value = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
                format!(" --set {setting}={}", shell_word(&value))
            });
            let (at, settings) = (retuning.at.as_seconds(), settings.collect::<String>());
            command += &format!(" --out run; laconic whatif run --at {at}{settings}");
        }
        command
    }
}

/// The settings of the built-in profile `name`. Files are not read.
fn profile(name: &str) -> Result<Tuning, String> {
    // Every redraw needs the profile, and parsing it is slow.
    static PARSED: [OnceLock<Result<Tuning, String>>; EMBEDDED.len()] =
        [const { OnceLock::new() }; EMBEDDED.len()];
    let known = || EMBEDDED.iter().map(|(name, _)| *name);
    let Some(place) = known().position(|known| known == name) else {
        let hint = did_you_mean(name, known());
        return Err(format!("profile: unknown name {name:?}{hint}"));
    };
    let parse = || tuning_file::load(name).map(|file| file.tuning).map_err(|e| e.to_string());
    PARSED[place].get_or_init(parse).clone()
}

/// The built-in scenario `name` with the overrides `keys`, and its warnings.
fn scenario_of(name: &str, keys: Vec<(String, Value)>) -> Result<(Scenario, Vec<String>), String> {
    let Some(built_in) = Scenario::embedded(name) else {
        let hint = did_you_mean(name, names());
        return Err(format!("scenario: unknown name {name:?}{hint}"));
    };
    let built_in = built_in.map_err(|error| error.to_string())?;
    let mut file = built_in.to_json();
    // A run ends at this many messages. Raise the limit, because the user may add requests or
    // replicas.
    if !keys.iter().any(|(key, _)| key == "max_packets") {
        file["max_packets"] = 900_000.into();
    }
    for (key, value) in keys {
        let place = key.split('.').try_fold(&mut file, |value, part| {
            value.as_object_mut().map(|object| object.entry(part).or_insert(Value::Null))
        });
        *place.ok_or_else(|| format!("{key}: unknown scenario key"))? = value;
    }
    let (mut scenario, warnings) =
        Scenario::parse_noting(OWN, "scenario", &file.to_string()).map_err(|e| e.to_string())?;
    let mut remarks = Vec::new();
    for warning in warnings {
        let told = warning.to_string();
        match warning {
            Warning::UnknownKey { .. } => return Err(told),
            warning => remarks.push(format!("{told}: {}", warning.remedy())),
        }
    }
    let same =
        Scenario { max_packets: built_in.max_packets, name: name.into(), ..scenario.clone() };
    if same == built_in {
        scenario = built_in;
    }
    let seconds = scenario.duration().0 / 1_000_000;
    for (what, value, most) in
        [("simulated seconds", seconds, MAX_SECONDS), ("requests", scenario.requests, MAX_REQUESTS)]
    {
        if value > most {
            let rule = format!("the lab does runs of at most {most} {what}, not {value}");
            return Err(format!("{rule}; laconic sim does longer ones"));
        }
    }
    Ok((scenario, remarks))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_link_is_a_run_and_its_command_does_the_same() {
        let told = |link: &str| Settings::parse(link).unwrap().command();
        assert_eq!(told(""), "laconic sim simple-2 --seed 1");
        let command = told("scenario=crash-3&seed=7&profile=quiet&precise=true");
        assert_eq!(command, "laconic sim crash-3 --seed 7 --precise --profile quiet");
        let own = "replicas=7&network.one_way_ms=20&set.linger_us=2_000";
        assert_eq!(told(own), "laconic sim lab.json --seed 1 --profile lab.toml");
        let settings = Settings::parse(own).unwrap();
        assert_eq!(settings.experiment.scenario.replicas, 7);
        assert_eq!(settings.experiment.scenario.network.one_way, Micros::from_millis(20));
        assert_eq!(settings.experiment.tuning.linger_us, 2_000);
        let forked = "from=12.5&then.fan_out=star";
        let command = "laconic sim simple-2 --seed 1 --out run; laconic whatif run --at 12.5 --set \
                       fan_out=star";
        assert_eq!(told(forked), command);
        // Setting a built-in value changes nothing.
        assert_eq!(told("replicas=5"), "laconic sim simple-2 --seed 1");
        let events = "events=%5B%7B%22type%22%3A%22kill_leader%22%2C%22time%22%3A5%7D%5D";
        assert_eq!(Settings::parse(events).unwrap().experiment.scenario.events.len(), 1);
    }

    #[test]
    fn an_error_is_reported_in_one_line_with_its_key() {
        for (link, told) in [
            ("scenario=simple-22", "scenario: unknown name \"simple-22\", did you mean simple-2?"),
            ("scenario=/etc/passwd", "scenario: unknown name \"/etc/passwd\""),
            ("profile=/etc/passwd", "profile: unknown name \"/etc/passwd\""),
            ("seed=x", "seed: must be a whole number, is \"x\""),
            ("replicas=2", "scenario: replicas: must be"),
            ("replicsa=5", "scenario: replicsa: unknown scenario key, did you mean replicas?"),
            ("replicas.x=5", "replicas.x: unknown scenario key"),
            ("requests=1000000000", "scenario: requests: must be"),
            ("requests=100000", "at most 20000 requests"),
            ("lifetime=100000", "at most 1200 simulated seconds"),
            ("set.linger=5", "no setting is called linger"),
            ("set.linger_us=soon", "linger_us: invalid type"),
            ("set.chain_length=11", "chain_length: must be 0 to 10, is 11"),
            ("then.linger_us=5", "then: needs from"),
            ("from=soon", "from: must be a moment in seconds"),
        ] {
            let refused = Settings::parse(link).unwrap_err();
            assert!(refused.contains(told), "{link}: {refused}");
            assert_eq!(refused.lines().count(), 1, "{refused}");
        }
    }
}
