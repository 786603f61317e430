//! Advised settings as a profile, for `laconic budget --save-profile`.

use laconic_model::run_info::RunInfo;
use laconic_model::tuning_file::EMBEDDED;
use laconic_raft::Tuning;
use laconic_records::{KnobChange, changed_knobs};

use super::candidates::built_in;
use super::choice::Choice;
use crate::profile_lines::{budget_table, comments, toml_value, with_reasons, wrap};

/// The settings and limits of the run that `info` describes, with the changes of `choice`. The
/// profile has a built-in base, so it needs no other file.
pub fn advised_profile(info: &RunInfo, choice: Option<&Choice>) -> String {
    let tuning = choice.map_or(&info.tuning, |choice| &choice.tuning);
    let (base, base_tuning) = nearest_base(&info.tuning);

    let mut lines = vec![(format!("base = \"{base}\""), "for all other settings".to_owned())];
    let advised = choice.map_or(&[][..], |choice| &choice.changes);
    for change in advised {
        let reason = choice.and_then(|choice| choice.reasons.get(change.knob));
        let reason = reason.map_or("", String::as_str);
        let line = format!("{} = {}", change.knob, toml_value(&change.to));
        lines.push((line, format!("was {}. {reason}", toml_value(&change.from))));
    }
    for KnobChange { name, after, .. } in changed_knobs(&base_tuning, tuning) {
        if advised.iter().all(|change| change.knob != name) {
            lines.push((format!("{name} = {}", toml_value(&after)), "as in the run".to_owned()));
        }
    }

    let settings = format!("The settings of a run of {}", info.scenario);
    let origin = match choice.map(Choice::effect) {
        Some(effect) => {
            format!("{settings}, with the changes that `laconic budget` has advised. {effect}")
        }
        None => format!("{settings}. `laconic budget` has advised no change."),
    };
    comments(&wrap(&origin)) + &with_reasons(&lines) + &budget_table(&info.profile_limits())
}

/// The built-in profile from which `tuning` differs least.
fn nearest_base(tuning: &Tuning) -> (&'static str, Tuning) {
    let nearest = built_in().min_by_key(|(_, base)| changed_knobs(base, tuning).len());
    nearest.unwrap_or_else(|| (EMBEDDED[0].0, Tuning::course()))
}
