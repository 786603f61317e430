//! What changed from one observation to another. `words` says that in sentences, and `document`
//! adds the tables and the top of a page.

mod difference;
mod document;
mod words;

use std::collections::{BTreeMap, BTreeSet};

use laconic_model::observation::{Observation, Source};
use laconic_model::shared_settings::SharedSetting;
use serde_json::json;

use super::first_screen::Tone;
use super::report::SCHEMA;
use difference::{FIGURES, changed_load};

pub use difference::{Difference, DifferenceRow, Gate, ValueChange};

/// What changed from `before` to `after`.
pub fn diff(before: &Observation, after: &Observation) -> Difference {
    let sides = [before, after];
    let mut difference = Difference {
        schema: SCHEMA,
        forked_at_us: None,
        conditions: conditions(sides),
        verdict: String::new(),
        gate: None,
        words: Vec::new(),
        causes: causes(sides),
        figures: figures(sides),
        settings: settings(sides),
        rates: rates(sides),
        tone: Tone::Neutral,
        sides: sides.map(Observation::clone),
    };
    (difference.verdict, difference.tone) = words::verdict(&difference);
    difference.words = words::changes(&difference);
    difference
}

fn conditions(sides: [&Observation; 2]) -> Vec<ValueChange> {
    let mut all = vec![
        ValueChange::new("source", sides.map(|side| json!(side.source.words()))),
        ValueChange::new("members", sides.map(|side| json!(side.members))),
    ];
    all.retain(|change| change.before != change.after);
    all.extend(changed_load(sides));
    all.extend(ValueChange::between(sides.map(|side| &side.conditions)));
    all
}

fn settings(sides: [&Observation; 2]) -> Vec<ValueChange> {
    let mut changes = ValueChange::between(sides.map(|side| &side.settings));
    // An operator knows these settings by the flags of `laconic serve`.
    if sides.iter().any(|side| matches!(side.source, Source::Served | Source::Etcd)) {
        for change in &mut changes {
            let key = change.setting.as_str();
            let flag = SharedSetting::called(key).map_or(key, |shared| shared.name());
            change.setting = flag.trim_end_matches("_us").replace('_', "-");
        }
    }
    changes
}

fn causes([before, after]: [&Observation; 2]) -> Vec<DifferenceRow> {
    let used = before.causes_beside(after).into_iter().filter(|(_, both)| *both != [0.0; 2]);
    let mut rows =
        Vec::from_iter(used.map(|(name, both)| DifferenceRow::new(name, both.map(Some))));
    let size = |row: &DifferenceRow| row.change().unwrap_or(0.0).abs();
    rows.sort_by(|one, other| size(other).total_cmp(&size(one)));
    rows.push(DifferenceRow::new("all", [before, after].map(|side| Some(side.messages as f64))));
    rows
}

fn figures(sides: [&Observation; 2]) -> Vec<DifferenceRow> {
    let mut rows = Vec::from(FIGURES.map(|(title, of)| DifferenceRow::new(title, sides.map(of))));
    rows.retain(|row| row.before.or(row.after).is_some());
    rows.extend(paired(sides.map(|side| &side.other_figures), None));
    rows
}

fn rates([before, after]: [&Observation; 2]) -> BTreeMap<&'static str, Vec<DifferenceRow>> {
    let table = |(heading, old): &(&'static str, _)| {
        let (_, new) = after.rates.iter().find(|(other, _)| other == heading)?;
        Some((*heading, paired([old, new], Some(0.0))))
    };
    before.rates.iter().filter_map(table).collect()
}

/// A row for each name in either map. A map that lacks the name has the value `absent`.
fn paired(maps: [&BTreeMap<String, f64>; 2], absent: Option<f64>) -> Vec<DifferenceRow> {
    let names = BTreeSet::from_iter(maps.iter().flat_map(|map| map.keys()));
    let row =
        |name: &String| DifferenceRow::new(name, maps.map(|map| map.get(name).copied().or(absent)));
    names.into_iter().map(row).collect()
}
