//! What changed from one observation to another. `words` says that in sentences, and `document`
//! adds the tables and the top of a page.

mod document;
mod words;

use std::collections::{BTreeMap, BTreeSet};

use laconic_model::observation::{Observation, Source};
use laconic_model::shared_settings::SharedSetting;
use laconic_util::words::{knob_value, number};
use serde::Serialize;
use serde_json::{Value, json};

use super::first_screen::Tone;
use super::report::SCHEMA;

/// Two loads count as the same if they differ by at most this share.
const SAME_LOAD: f64 = 0.02;

/// Reads one figure of an observation.
type Reading = fn(&Observation) -> Option<f64>;

/// The figures that any source may have. The first three are the big figures of a page.
const FIGURES: [(&str, Reading); 9] = [
    ("Messages per commit", |it| it.spent.messages_per_commit),
    ("Messages per read", |it| it.spent.messages_per_read),
    ("Idle messages per second", |it| it.spent.idle_messages_per_second),
    ("Messages per second", Observation::messages_per_second),
    ("Syncs per commit", |it| it.syncs_per_commit),
    ("Median latency, µs", |it| it.spent.p50_latency_us),
    ("99th percentile, µs", |it| it.spent.p99_latency_us),
    ("Without a leader, µs", |it| it.spent.leaderless_us),
    ("Answers a second", |it| it.answers_per_second),
];

/// The difference between two observations. `docs/reference/reports.md` describes its keys.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Difference {
    /// Version of the schema, which is the report's.
    pub schema: u32,
    /// For a what-if run, the time at which the knobs changed, in microseconds. Otherwise absent.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub forked_at_us: Option<u64>,
    /// What differs in the load or the cluster.
    pub conditions: Vec<ValueChange>,
    /// The change in messages and its price, in one or two sentences.
    pub verdict: String,
    /// The result of `--fail-above`, if that was given.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub gate: Option<Gate>,
    /// The changes in sentences, largest first.
    pub words: Vec<String>,
    /// Messages by the cause that they are charged to, largest change first. The last row is the
    /// sum.
    pub causes: Vec<DifferenceRow>,
    /// The figures that at least one side has measured.
    pub figures: Vec<DifferenceRow>,
    /// The settings that both sides know and that differ, by name.
    pub settings: Vec<ValueChange>,
    /// The messages a second of two served clusters, by a heading such as `client`.
    pub rates: BTreeMap<&'static str, Vec<DifferenceRow>>,
    #[serde(skip)]
    tone: Tone,
    #[serde(skip)]
    sides: [Observation; 2],
}

/// One number on both sides; `None` where it is unknown.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct DifferenceRow {
    /// The number's name.
    pub name: String,
    /// Its first value.
    pub before: Option<f64>,
    /// Its second value.
    pub after: Option<f64>,
}

impl DifferenceRow {
    fn new(name: &str, [before, after]: [Option<f64>; 2]) -> DifferenceRow {
        DifferenceRow { name: name.to_owned(), before, after }
    }

    /// The change, rounded to hundredths to hide timer jitter.
    fn change(&self) -> Option<f64> {
        // Adding zero turns -0 into 0.
        Some(((self.after? - self.before?) * 100.0).round() / 100.0 + 0.0)
    }

    /// The change as a share of the first value.
    fn rise(&self) -> Option<f64> {
        Some(self.after? / self.before.filter(|before| *before > 0.0)? - 1.0)
    }
}

/// A setting, or a condition of the load or the cluster, that differs.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct ValueChange {
    /// Its name, as in `--set`.
    pub setting: String,
    /// Its first value.
    pub before: Value,
    /// Its second value.
    pub after: Value,
    /// Both values with their units.
    #[serde(skip)]
    shown: [String; 2],
}

impl ValueChange {
    fn new(key: &str, values: [Value; 2]) -> ValueChange {
        let shown = values.each_ref().map(|value| match value {
            Value::Null => "none".to_owned(),
            // A seed is a name, and too large for a float.
            Value::Number(seed) if key == "seed" => seed.to_string(),
            Value::Number(share) if share.is_f64() => number(share.as_f64().unwrap_or(0.0), 3),
            _ => knob_value(key, value),
        });
        let [before, after] = values;
        ValueChange { setting: key.to_owned(), before, after, shown }
    }

    /// The keys that both maps have, with different values.
    fn between([before, after]: [&BTreeMap<String, Value>; 2]) -> Vec<ValueChange> {
        let changed = before.iter().filter_map(|(key, old)| {
            let new = after.get(key).filter(|new| *new != old)?;
            Some(ValueChange::new(key, [old.clone(), new.clone()]))
        });
        changed.collect()
    }
}

/// Whether the messages per commit have risen by more than is allowed.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub struct Gate {
    /// The allowed rise, as a share: 0.1 for 10 %.
    pub allowed: f64,
    /// The measured rise; `None` if a side has no known load.
    pub rise: Option<f64>,
    /// Whether the rise is known, and at most what is allowed.
    pub passed: bool,
}

impl Difference {
    /// Whether the second side has failed a check that the first has passed.
    pub fn fails_only_after(&self) -> bool {
        words::failed_only("after", &self.sides[1], &self.sides[0]).is_some()
    }

    /// Adds the gate that allows this rise of the messages per commit.
    pub fn check(&mut self, allowed: f64) -> Gate {
        // An idle cluster may still commit entries of its own.
        let under_load =
            |side: &Observation| side.spent.messages_per_commit.filter(|_| side.requests > Some(0));
        let per_commit = self.sides.each_ref().map(under_load);
        let rise = match per_commit {
            // A single member sends no messages.
            [Some(0.0), Some(0.0)] => Some(0.0),
            [Some(0.0), Some(_)] => Some(f64::INFINITY),
            _ => DifferenceRow::new("", per_commit).rise(),
        };
        // A rise of exactly the allowed share must not fail by a rounding error.
        let passed = rise.is_some_and(|rise| rise <= allowed + 1e-9);
        *self.gate.insert(Gate { allowed, rise, passed })
    }
}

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

/// The counts of the load and the duration that differ noticeably.
fn changed_load(sides: [&Observation; 2]) -> Vec<ValueChange> {
    let duration_us = |side: &Observation| Some((side.seconds * 1e6) as u64);
    let counts = [
        ("requests", sides.map(|side| side.requests)),
        ("commits", sides.map(|side| side.commits)),
        ("duration_us", sides.map(duration_us)),
    ];
    let changed = counts.into_iter().filter_map(|(name, [old, new])| {
        let (old, new) = old.zip(new)?;
        let differs = old.abs_diff(new) as f64 > SAME_LOAD * old.max(new) as f64;
        differs.then(|| ValueChange::new(name, [old, new].map(Value::from)))
    });
    changed.collect()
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
    if sides.iter().any(|side| side.source == Source::Served) {
        for change in &mut changes {
            let key = change.setting.as_str();
            let flag = SharedSetting::called(key).map_or(key, |shared| shared.name());
            change.setting = flag.trim_end_matches("_us").replace('_', "-");
        }
    }
    changes
}

fn causes([before, after]: [&Observation; 2]) -> Vec<DifferenceRow> {
    let pairs = before.by_cause.iter().zip(&after.by_cause);
    let used = pairs.filter(|(old, new)| old.1 + new.1 > 0.0);
    let mut rows =
        Vec::from_iter(used.map(|(old, new)| DifferenceRow::new(old.0, [old.1, new.1].map(Some))));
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
    let tables = before.rates.iter().zip(&after.rates);
    tables.map(|((heading, old), (_, new))| (*heading, paired([old, new], Some(0.0)))).collect()
}

/// A row for each name in either map. A map that lacks the name has the value `absent`.
fn paired(maps: [&BTreeMap<String, f64>; 2], absent: Option<f64>) -> Vec<DifferenceRow> {
    let names = BTreeSet::from_iter(maps.iter().flat_map(|map| map.keys()));
    let row =
        |name: &String| DifferenceRow::new(name, maps.map(|map| map.get(name).copied().or(absent)));
    names.into_iter().map(row).collect()
}
