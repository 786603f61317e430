//! The metrics that a replica writes into `ID.prom` when it stops. They are the only record of its
//! settings.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::path::Path;

use laconic_instruments::metrics::exposition::{Series, by_series};
use laconic_instruments::metrics::family::{
    BUDGET_ALLOWED, BUILD_INFO, Family, MESSAGES_SENT, REPLICAS, SAVED_UPTIME, TUNING,
    TUNING_CHOICE,
};
use laconic_raft::{Micros, Tuning};
use laconic_records::Decision;
use laconic_util::text_file;
use serde::Deserialize;
use serde_json::{Map, Value, json};

/// The last metrics of one replica.
pub struct LastMetrics(BTreeMap<Series, f64>);

impl LastMetrics {
    /// Reads the file `path`.
    ///
    /// # Errors
    /// One line with the cause and the place.
    pub fn read(path: &Path) -> Result<LastMetrics, String> {
        let failed = |cause: &str| format!("{}: {cause}", path.display());
        let text = text_file::read(path).map_err(|error| match error.kind() {
            ErrorKind::NotFound => failed(
                "is missing: the replica still runs, or was killed and has lost its last records",
            ),
            _ => failed(&error.to_string()),
        })?;
        let metrics = LastMetrics(by_series(&text));
        if metrics.first_tuning(&[]).is_none() || metrics.uptime() == Micros(0) {
            return Err(failed("does not have all the metrics of a replica"));
        }
        Ok(metrics)
    }

    fn of(&self, family: &Family) -> impl Iterator<Item = (&Series, f64)> {
        let samples = self.0.iter().filter(|(series, _)| series.name == family.name);
        samples.map(|(series, value)| (series, *value))
    }

    fn sum(&self, family: &Family) -> f64 {
        self.of(family).map(|(_, value)| value).sum()
    }

    /// For how long the replica ran.
    pub fn uptime(&self) -> Micros {
        let sample = self.0.iter().find(|(series, _)| series.name == SAVED_UPTIME);
        Micros(sample.map_or(0, |(_, seconds)| (seconds * 1e6).round() as u64))
    }

    /// How many replicas its cluster had.
    pub fn replicas(&self) -> usize {
        self.sum(&REPLICAS) as usize
    }

    /// How many messages it has counted as sent.
    pub fn sent(&self) -> u64 {
        self.sum(&MESSAGES_SENT) as u64
    }

    /// The version of its program.
    pub fn version(&self) -> &str {
        self.of(&BUILD_INFO).find_map(|(series, _)| series.label("version")).unwrap_or("unknown")
    }

    /// The gauges of `family`, by their `label` as a profile has it: times are in microseconds.
    fn as_in_a_profile(&self, family: &Family, label: &str) -> Vec<(String, f64)> {
        let named = |(series, value): (&Series, f64)| {
            let name = series.label(label)?;
            Some(match name.strip_suffix("_seconds") {
                Some(stem) => (format!("{stem}_us"), (value * 1e6).round()),
                None => (name.to_owned(), value),
            })
        };
        self.of(family).filter_map(named).collect()
    }

    /// The table `[budget]` of its profile.
    pub fn limits(&self) -> Value {
        let limits = self.as_in_a_profile(&BUDGET_ALLOWED, "limit").into_iter();
        Value::Object(limits.map(|(name, value)| (name, json!(value))).collect())
    }

    /// Its settings before its controller made these `decisions`; `None` if some are missing.
    pub fn first_tuning(&self, decisions: &[Decision]) -> Option<Tuning> {
        let types = json!(Tuning::default());
        let mut settings = Map::new();
        for (name, value) in self.as_in_a_profile(&TUNING, "knob") {
            let is_switch = types[&name].is_boolean();
            settings.insert(name, if is_switch { json!(value > 0.0) } else { json!(value as u64) });
        }
        for (series, _) in self.of(&TUNING_CHOICE).filter(|(_, value)| *value > 0.0) {
            settings.insert(series.label("knob")?.to_owned(), json!(series.label("choice")?));
        }
        for Decision { setting, before, .. } in decisions.iter().rev() {
            settings.insert(setting.name().to_owned(), setting.of_number(*before));
        }
        Tuning::deserialize(Value::Object(settings)).ok()
    }
}
