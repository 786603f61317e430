//! Everything that the page can set: settings and scenario keys with their limits and descriptions,
//! events and faults.

use laconic_model::tuning_file::{EMBEDDED, TuningFileError, explain, load};
use laconic_raft::{choices_of, limits_of};
use laconic_sim::scenario::names;
use serde::Serialize;
use serde_json::{Value, json};

use super::lessons::{Lesson, lessons};
use super::settings::{MAX_REQUESTS, MAX_SECONDS};

/// A setting as the page offers it.
#[derive(Debug, Serialize)]
struct SettingRow {
    name: String,
    meaning: String,
    /// Its range, if it is a number.
    limits: Option<(u64, u64)>,
    /// Its values, if it is a choice.
    choices: Option<&'static [&'static str]>,
}

/// A key of a scenario file as the page offers it.
#[derive(Debug, Serialize)]
pub(super) struct Key {
    /// Its name, with dots between its parts.
    pub name: &'static str,
    label: &'static str,
    /// The range that the page offers; `None` for a switch.
    pub limits: Option<(f64, f64)>,
    /// The distance between two values.
    step: f64,
    /// The page multiplies the value by this, to show percent or milliseconds.
    scale: u32,
    /// One sentence of help. Stars mark a word that it defines.
    about: &'static str,
}

/// A switch, unless [`Key::number`] gives it a range.
const fn key(name: &'static str, label: &'static str, about: &'static str) -> Key {
    Key { name, label, limits: None, step: 1.0, scale: 1, about }
}

impl Key {
    const fn number(self, least: f64, most: f64, step: f64) -> Key {
        Key { limits: Some((least, most)), step, ..self }
    }

    const fn shown_times(self, scale: u32) -> Key {
        Key { scale, ..self }
    }
}

/// The keys of a scenario, in the page's order.
pub(super) const KEYS: [Key; 14] = [
    key("replicas", "replicas", "A *replica* is a server that keeps a copy of the data.")
        .number(3.0, 21.0, 1.0),
    key("requests", "requests", "Each *request* reads or writes one value.").number(
        0.0,
        MAX_REQUESTS as f64,
        10.0,
    ),
    key("drops", "lost messages, %", "The network loses this share of all messages.")
        .number(0.0, 0.9, 0.01)
        .shown_times(100),
    key("network.one_way_ms", "delay, ms", "Each message takes this many extra milliseconds.")
        .number(0.0, 200.0, 0.1),
    key("lifetime", "duration, ms", "Requests are spread over this time, in whole seconds.")
        .number(5.0, 600.0, 1.0)
        .shown_times(1000),
    key("start_wait", "quiet start, ms", "The first request comes after this time.")
        .number(0.0, 20.0, 0.5)
        .shown_times(1000),
    key("mix", "reads, %", "This share of the requests reads, and the rest writes.")
        .number(0.0, 1.0, 0.01)
        .shown_times(100),
    key("burst", "requests at once", "Clients send this many requests together.")
        .number(0.0, 256.0, 1.0),
    key("network.delayed", "late messages, %", "This share of all messages arrives late.")
        .number(0.0, 1.0, 0.01)
        .shown_times(100),
    key(
        "network.delay_max_ms",
        "late by up to, ms",
        "A late message takes up to this much longer.",
    )
    .number(0.0, 500.0, 1.0),
    key("network.duplicates", "duplicates, %", "This share of all messages arrives twice.")
        .number(0.0, 1.0, 0.01)
        .shown_times(100),
    key("value_bytes", "value size, bytes", "Written values are padded to at most this size.")
        .number(0.0, 20_000.0, 100.0),
    key("shared_keys", "shared keys", "Clients read and write the same values at the same time."),
    key("pace", "slow simulator", "The simulator is as slow as that of the university course."),
];

/// A setting's meaning from the table of settings, without links and references.
fn meaning(setting: &str) -> String {
    let start = format!("| `{setting}` | ");
    let mut rows = include_str!("../../profiles/README.md").lines();
    let cell = rows.find_map(|row| row.strip_prefix(&start)?.split(" | ").next());
    let outside_parentheses = cell.unwrap_or_default().split(['(', ')']).step_by(2);
    let text: String = outside_parentheses.map(str::trim_end).collect();
    text.replace("_us`", "").replace(['`', '[', ']'], "").replace('_', " ")
}

/// The events and faults that can be added to the timeline, each with its label and defaults.
fn troubles() -> Value {
    json!([
        ["crash leader", {"type": "kill_leader"}],
        ["crash follower", {"type": "kill_non_leader"}],
        ["cut leader off", {"type": "cut_leader"}],
        ["partition", {"type": "part_hard"}],
        ["partition, leader in majority", {"type": "part_easy"}],
        ["end partition", {"type": "part_end"}],
        ["crash and restart", {"type": "crash", "replica": "leader", "lasts": 2}],
        ["pause", {"type": "pause", "replica": "leader", "lasts": 2}],
        ["slow", {"type": "slow", "replica": "leader", "turn_ms": 5, "lasts": 4}],
        ["mute", {"type": "mute", "replica": "leader", "lasts": 3}],
        ["deaf", {"type": "deaf", "replica": "leader", "lasts": 3}],
        ["loss", {"type": "loss", "fraction": 0.3, "lasts": 5}],
        ["delay", {"type": "delay", "fraction": 0.3, "most_ms": 50, "lasts": 5}],
        ["duplicates", {"type": "duplicates", "fraction": 0.3, "most_ms": 20, "lasts": 5}],
        ["isolate", {"type": "split", "side": [0, 1], "lasts": 4}],
        ["cut one way", {"type": "cut", "from": [0], "to": [1], "lasts": 4}],
        ["small socket", {"type": "small_socket", "replica": "leader", "bytes": 8000, "lasts": 4}],
    ])
}

/// The catalogue as JSON for the page's scripts.
///
/// # Errors
/// If a built-in profile or lesson cannot be read. A test makes sure that they can.
pub(super) fn catalogue() -> Result<Value, TuningFileError> {
    let settings = explain("course")?.settings.into_iter().map(|explained| SettingRow {
        limits: limits_of(&explained.name),
        choices: choices_of(&explained.name),
        meaning: meaning(&explained.name),
        name: explained.name,
    });
    let settings: Vec<SettingRow> = settings.collect();
    let profiles = EMBEDDED.iter().map(|(name, _)| {
        let about = explain(name)?.about;
        Ok(json!({ "name": name, "about": about, "settings": load(name)?.tuning }))
    });
    let profiles = profiles.collect::<Result<Vec<Value>, TuningFileError>>()?;
    let lessons: Vec<Lesson> = lessons();
    Ok(json!({
        "scenarios": names(),
        "profiles": profiles,
        "settings": settings,
        "keys": KEYS,
        "troubles": troubles(),
        "lessons": lessons,
        "most_seconds": MAX_SECONDS,
    }))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::settings::Settings;

    fn parse(pairs: &[(&str, &str)]) -> Result<Settings, String> {
        let mut link = form_urlencoded::Serializer::new(String::new());
        link.extend_pairs(pairs);
        Settings::parse(&link.finish())
    }

    #[test]
    fn every_setting_is_offered_as_what_it_is() {
        let catalogue = catalogue().unwrap();
        let values = &catalogue["profiles"][0]["settings"];
        let settings = catalogue["settings"].as_array().unwrap();
        assert_eq!(settings.len(), values.as_object().unwrap().len());
        for setting in settings {
            let name = setting["name"].as_str().unwrap();
            assert_ne!(setting["meaning"], "", "{name}");
            match &values[name] {
                Value::String(word) => {
                    let choices = setting["choices"].as_array().unwrap();
                    assert!(choices.contains(&json!(word)), "{name}");
                    for choice in choices {
                        // Some choices need other settings too, but each is one that is known.
                        let refused = parse(&[(&format!("set.{name}"), choice.as_str().unwrap())]);
                        assert!(!refused.is_err_and(|line| line.contains("variant")), "{name}");
                    }
                }
                Value::Number(_) if !name.starts_with("least_") && !name.starts_with("most_") => {
                    assert!(setting["limits"].is_array(), "{name}");
                }
                _ => {}
            }
        }
    }

    #[test]
    fn every_key_takes_all_that_is_offered() {
        for key in KEYS {
            let (least, most) = key.limits.unwrap_or_default();
            let values = match key.limits {
                Some(_) => [least.to_string(), most.to_string()],
                None => ["false".to_owned(), "true".to_owned()],
            };
            for value in values {
                parse(&[(key.name, &value), ("start_wait", "0")]).unwrap();
            }
        }
    }

    #[test]
    fn every_trouble_fits_into_a_scenario() {
        for trouble in troubles().as_array().unwrap() {
            let mut wanted = trouble[1].clone();
            wanted["time"] = json!(5);
            let key = if wanted["lasts"].is_null() { "events" } else { "network.faults" };
            parse(&[(key, &json!([wanted]).to_string())]).unwrap();
        }
    }
}
