//! A difference as types, and as JSON.

use std::collections::BTreeMap;

use laconic_model::observation::Observation;
use laconic_util::words::{number, setting_value};
use serde::Serialize;
use serde_json::Value;

use crate::first_screen::Tone;

/// Two loads count as the same if they differ by at most this share.
const SAME_LOAD: f64 = 0.02;

/// Reads one figure of an observation.
type Reading = fn(&Observation) -> Option<f64>;

/// The figures that any source may have. The first three are the big figures of a page.
pub(super) const FIGURES: [(&str, Reading); 9] = [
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
    /// For a what-if run, the time at which the settings changed, in microseconds. Otherwise
    /// absent.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub forked_at_us: Option<u64>,
    /// What differs in the load or the cluster.
    pub conditions: Vec<ValueChange>,
    /// The change in messages and its price, in one or two sentences.
    pub verdict: String,
    /// The result of `--fail-above`, if that was given.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub gate: Option<Gate>,
    /// What neither the verdict nor the rows say, such as a check that only one side fails.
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
    pub(super) tone: Tone,
    #[serde(skip)]
    pub(super) sides: [Observation; 2],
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
    pub(super) fn new(name: &str, [before, after]: [Option<f64>; 2]) -> DifferenceRow {
        DifferenceRow { name: name.to_owned(), before, after }
    }

    /// The change, rounded to hundredths to hide timer jitter.
    pub(super) fn change(&self) -> Option<f64> {
        // Adding zero turns -0 into 0.
        Some(((self.after? - self.before?) * 100.0).round() / 100.0 + 0.0)
    }

    /// The change as a share of the first value.
    pub(super) fn rise(&self) -> Option<f64> {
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
    pub(super) shown: [String; 2],
}

impl ValueChange {
    pub(super) fn new(key: &str, values: [Value; 2]) -> ValueChange {
        let shown = values.each_ref().map(|value| match value {
            Value::Null => "none".to_owned(),
            // A seed is a name, and too large for a float.
            Value::Number(seed) if key == "seed" => seed.to_string(),
            Value::Number(share) if share.is_f64() => number(share.as_f64().unwrap_or(0.0), 3),
            _ => setting_value(key, value),
        });
        let [before, after] = values;
        ValueChange { setting: key.to_owned(), before, after, shown }
    }

    /// The keys that both maps have, with different values.
    pub(super) fn between([before, after]: [&BTreeMap<String, Value>; 2]) -> Vec<ValueChange> {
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

/// The counts of the load and the duration that differ noticeably.
pub(super) fn changed_load(sides: [&Observation; 2]) -> Vec<ValueChange> {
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
