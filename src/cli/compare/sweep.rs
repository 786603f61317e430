//! A sweep: each combination of the values of `--set`, for each profile and scenario.

use laconic_advice::{Curve, Evaluator, Frontier, Measure, Point};
use laconic_tune::{ComparedProfile, Judge, shown_figures};
use laconic_util::words::setting_value;
use serde_json::{Map, Value, json};

use crate::cli::failure::Failure;
use crate::cli::overrides::{Overrides, parse_override};

/// A sweep has at most this many combinations.
const MAX_COMBINATIONS: usize = 1_000;

/// A key of `--set`, and its values.
pub type Values = (String, Vec<Value>);

/// Reads `KEY=VALUE,...`. The commas of JSON separate nothing, nor does that of a number as 2,000.
pub fn parse_values(text: &str) -> Result<Values, String> {
    let (key, list) = text.split_once('=').unwrap_or((text, ""));
    let is_group = |part: &str| matches!(part.as_bytes(), [b'0', b'0'..=b'9', ..]);
    if list.is_empty() || list.starts_with(['[', '{', '"']) || list.split(',').skip(1).any(is_group)
    {
        return parse_override(text).map(|(key, value)| (key, vec![value]));
    }
    let parse = |value: &str| parse_override(&format!("{key}={}", value.trim()));
    let parsed = list.trim_end_matches(',').split(',').map(parse).collect::<Result<Vec<_>, _>>()?;
    Ok((parsed[0].0.clone(), parsed.into_iter().map(|(_, value)| value).collect()))
}

/// The keys of `--set`, each once.
pub struct Sweep(Vec<Values>);

impl Sweep {
    /// A key that is given several times has all of its values.
    pub fn new(given: &[Values]) -> Result<Sweep, Failure> {
        let mut keys: Vec<Values> = Vec::new();
        for (key, values) in given {
            match keys.iter_mut().find(|(other, _)| other == key) {
                Some((_, known)) => known.extend_from_slice(values),
                None => keys.push((key.clone(), values.clone())),
            }
        }
        if keys.iter().fold(1, |all: usize, it| all.saturating_mul(it.1.len())) > MAX_COMBINATIONS {
            let words = format!("--set: a sweep has at most {MAX_COMBINATIONS} combinations");
            return Err(Failure::input(words));
        }
        Ok(Sweep(keys))
    }

    /// The changes, if each key has one value.
    pub fn only_overrides(&self) -> Option<Overrides> {
        let [only] = &self.combinations()[..] else { return None };
        Some(Overrides::new(only))
    }

    /// All combinations. The first key changes fastest.
    fn combinations(&self) -> Vec<Vec<(String, Value)>> {
        self.0.iter().fold(vec![Vec::new()], |all, (key, values)| {
            let with = |value: &Value| {
                let pair = [(key.clone(), value.clone())];
                Vec::from_iter(all.iter().map(|others| [&others[..], &pair].concat()))
            };
            values.iter().flat_map(with).collect()
        })
    }

    /// Runs all combinations, for which `scenarios` gives each scenario with each profile. Each
    /// curve follows the first key that has several values.
    pub fn run(
        &self,
        scenarios: impl Fn(&Overrides) -> Result<Vec<Vec<ComparedProfile>>, Failure>,
    ) -> Result<Frontier, Failure> {
        // All input is checked before the first run.
        let mut cases = Vec::new();
        for combination in self.combinations() {
            let all = scenarios(&Overrides::new(&combination))?.into_iter().flatten();
            for (place, (profile, experiment)) in all.enumerate() {
                let tuning = json!(experiment.tuning);
                let mut settings = Map::from_iter(combination.iter().map(|it| named(it, &tuning)));
                settings.insert("profile".to_owned(), profile.into());
                settings.insert("scenario".to_owned(), experiment.scenario.name.clone().into());
                cases.push((place, settings, experiment));
            }
        }
        cases.sort_by_key(|(place, ..)| *place);

        let mut figures: Option<Vec<Measure>> = None;
        let points = Vec::from_iter(cases.into_iter().map(|(_, settings, experiment)| {
            let judge = Judge::new(experiment, Default::default());
            let figures = figures.get_or_insert_with(|| shown_figures(&judge));
            Point { settings, ..judge.point(judge.base(), figures) }
        }));

        let swept = self.0.iter().find(|(_, values)| values.len() > 1);
        let (setting, length) = swept.map_or(("profile", 1), |it| (it.0.as_str(), it.1.len()));
        let prices = vec![Measure::P50LatencyUs, Measure::SilentFailoverUs];
        let curve = |own: &[Point]| {
            let differs = |(name, value): &(&String, &Value)| {
                *name != setting && points.iter().any(|other| other.settings[*name] != **value)
            };
            let others = own[0].settings.iter().filter(differs);
            let others =
                others.map(|(name, value)| format!(", {name} = {}", setting_value(name, value)));
            let title = format!("{setting}{}", String::from_iter(others));
            let setting = setting.to_owned();
            Curve { setting, title, prices: prices.clone(), points: own.to_vec() }
        };
        Ok(Frontier {
            cost: figures.map_or(Measure::Messages, |figures| figures[0]),
            present: None,
            recommended: None,
            is_searched: false,
            changes: Vec::new(),
            minimum: None,
            curves: points.chunks(length).map(curve).collect(),
            prices,
        })
    }
}

/// A change. A setting has its value as the `tuning` has it, without a unit.
fn named((key, given): &(String, Value), tuning: &Value) -> (String, Value) {
    (key.to_owned(), tuning.get(key).unwrap_or(given).clone())
}

#[test]
fn only_a_list_of_plain_values_is_split() {
    let count = |text| parse_values(text).unwrap().1.len();
    let texts =
        ["linger_us=0,2ms", "drops=0,0.02", "linger_us=2ms,0", "linger_us=2,000", "x=[1,2]"];
    assert_eq!(texts.map(count), [2, 2, 2, 1, 1]);
    assert_eq!(count("batch-wait=2ms,0ms"), 2);
}
