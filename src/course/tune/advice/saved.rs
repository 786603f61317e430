//! Advised settings as a profile.

use laconic_model::limits::Limits;
use laconic_model::run_info::RunInfo;
use laconic_model::tuning_file::EMBEDDED;
use laconic_raft::Tuning;
use laconic_records::{SettingChange, changed_settings};
use laconic_util::words::{count, wrap};
use serde_json::{Value, json};

use super::candidates::built_in;
use super::choice::Choice;

/// The columns of a profile.
const WIDTH: usize = 100;

/// The settings and limits of the run that `info` describes, with the changes of `choice`.
pub fn advised_profile(info: &RunInfo, choice: Option<&Choice>) -> String {
    let settings = format!("The settings of a run of {}", info.scenario);
    let origin = match choice.map(Choice::effect) {
        Some(effect) => {
            format!("{settings}, with the changes that `laconic budget` has advised. {effect}")
        }
        None => format!("{settings}. `laconic budget` has advised no change."),
    };
    profile_text(&[origin], &info.tuning, &info.profile_limits(), choice)
}

/// The `present` settings with the changes of `choice`, below the paragraphs of their `origin`. The
/// profile has a built-in base, so it needs no other file.
pub fn profile_text(
    origin: &[String],
    present: &Tuning,
    limits: &Limits,
    choice: Option<&Choice>,
) -> String {
    let tuning = choice.map_or(present, |choice| &choice.tuning);
    let nearest = built_in().min_by_key(|(_, base)| changed_settings(base, present).len());
    let (base, mut base_tuning) = nearest.unwrap_or_else(|| (EMBEDDED[0].0, Tuning::course()));

    let mut lines = vec![(format!("base = \"{base}\""), "for all other settings".to_owned())];
    let advised = choice.map_or(&[][..], |choice| &choice.changes);
    for change in advised {
        let reason = choice.and_then(|choice| choice.reasons.get(change.setting));
        let reason = reason.map_or("", String::as_str);
        let line = format!("{} = {}", change.setting, toml_value(&change.to));
        lines.push((line, format!("was {}. {reason}", toml_value(&change.from))));
    }
    // A base's timeout under load gives way to a profile's own election timeout.
    let has_timeout = advised.iter().any(|change| change.setting == "election_timeout_min_us");
    if has_timeout || tuning.election_timeout_min_us != base_tuning.election_timeout_min_us {
        base_tuning.election_timeout_under_load_us = 0;
    }
    for SettingChange { name, after, .. } in changed_settings(&base_tuning, tuning) {
        if advised.iter().all(|change| change.setting != name) {
            lines.push((format!("{name} = {}", toml_value(&after)), "as before".to_owned()));
        }
    }

    let comment = |words: &String| wrap(words, WIDTH, "# ", "# ").trim_end().to_owned() + "\n";
    let mut text = String::from_iter(origin.iter().map(comment)) + "\n";
    let widest = lines.iter().map(|(line, _)| line.len()).max().unwrap_or_default();
    for (line, reason) in lines {
        let [first, later] = [line.as_str(), ""].map(|start| format!("{start:<widest$} # "));
        text += wrap(&reason, WIDTH, &first, &later).trim_end();
        text += "\n";
    }
    text + &budget_table(limits)
}

/// A value as TOML, numbers with groups of three digits.
fn toml_value(value: &Value) -> String {
    value.as_u64().map_or_else(|| value.to_string(), |number| count(number).replace(',', "_"))
}

/// The table at the end of a profile that states `limits`; empty if there are none.
pub fn budget_table(limits: &Limits) -> String {
    if limits.is_empty() {
        return String::new();
    }
    let mut text = "\n[budget]\n".to_owned();
    for (name, value) in json!(limits).as_object().into_iter().flatten() {
        text += &format!("{name} = {value}\n");
    }
    text
}
