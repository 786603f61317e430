//! Writes the picked trial as a profile. Comments give its origin, and each knob's old value and
//! trade-off.

use laconic_model::tuning_file::EMBEDDED;
use laconic_records::{KnobChange, changed_knobs};
use laconic_util::columns::aligned;

use super::figures::Objective;
use super::found::{Found, FrontMember, change_percent};
use super::knobs::knob;
use super::profile_lines::{comments, toml_value, with_reasons, wrap};
use super::search::Search;

/// The profile of `picked`. With a base that is built in, it says only what differs from that.
pub fn profile_text(search: &Search, found: &Found, picked: &FrontMember) -> String {
    let tuning = &picked.finalist.tuning;
    let changed = changed_knobs(&search.base, tuning);
    let has_base = EMBEDDED.iter().any(|(name, _)| *name == search.profile);
    let mut lines: Vec<(String, String)> = Vec::new();
    if has_base {
        lines.push((format!("base = \"{}\"", search.profile), "for all other settings".to_owned()));
    } else {
        let all = serde_json::json!(tuning);
        for (name, value) in all.as_object().into_iter().flatten() {
            if changed.iter().all(|change| change.name != *name) {
                let reason = format!("as in {}", search.profile);
                lines.push((format!("{name} = {}", toml_value(value)), reason));
            }
        }
    }
    lines.extend(changed.iter().map(|KnobChange { name, before, after }| {
        let trade = knob(name).map_or("", |row| row.trade);
        let reason = format!("was {}; {}", toml_value(before), trade);
        (format!("{name} = {}", toml_value(after)), reason)
    }));
    provenance(search, found, picked) + &with_reasons(&lines)
}

/// Where the values come from, as comments.
fn provenance(search: &Search, found: &Found, picked: &FrontMember) -> String {
    let names = search.scenario_names();
    let mut lines = wrap(&format!("Tuned for {names}: found by a search in virtual time."));
    lines.push(String::new());
    let version = env!("CARGO_PKG_VERSION");
    lines.extend(wrap(&format!("Command: {} (laconic {version})", search.command())));
    lines.extend(wrap(&format!(
        "Searched on {} seeds from {}. \"Validated\" is the result on {} other seeds from {}. \
         Several scenarios are combined by their geometric mean.",
        found.seeds.len(),
        search.seed,
        found.validation_seeds.len(),
        found.validation_seeds.first().copied().unwrap_or_default()
    )));
    lines.push(String::new());
    let (base, other_base) = (&found.base.finalist.searched, &found.base.validated);
    let (own, other) = (&picked.finalist.searched, &picked.validated);
    let profile = &search.profile;
    let head = ["", profile, "this", "change", "validated", "this", "change"].map(str::to_owned);
    let percent = |change: Option<f64>| change.map_or("-".to_owned(), |c| format!("{c:+.1} %"));
    let rows = Objective::ALL.iter().map(|objective| {
        let told = |value: f64| objective.told(value);
        [
            objective.title().to_owned(),
            told(base.value(*objective)),
            told(own.value(*objective)),
            percent(change_percent(base, own, *objective)),
            told(other_base.value(*objective)),
            told(other.value(*objective)),
            percent(change_percent(other_base, other, *objective)),
        ]
    });
    let rows: Vec<[String; 7]> = std::iter::once(head).chain(rows).collect();
    lines.extend(aligned(&rows, 1).iter().map(|row| format!("  {row}")));
    let floors = format!(
        "The minimum of messages per commit is {:.2} if all followers must notice a dead leader, \
         and {:.2} if only those of a majority must. The course's simulator demands {:.2}.",
        picked.floors.everyone, picked.floors.watchers, picked.floors.simulator
    );
    lines.push(String::new());
    lines.extend(wrap(&floors));
    comments(&lines)
}
