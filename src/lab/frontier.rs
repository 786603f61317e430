//! The trade-off around a run's heartbeat interval and batch wait.

use laconic_budget::frontier_chart;
use laconic_model::limits::Limits;
use laconic_tune::{Advice, Judge};
use serde_json::{Value, json};

use super::picture::{NoPicture, Wanted};
use super::settings::Settings;

/// A page must not wait for long, so each point has few seeds.
const SEEDS: usize = 2;

/// The frontier of `settings`, as the `chart` of an object.
pub(super) fn frontier(settings: &Settings, wanted: Wanted<'_>) -> Result<Value, NoPicture> {
    let experiment = settings.experiment.clone().with_equal_work();
    let round_trip_us = 2 * experiment.scenario.network.one_way.0;
    let judge = Judge::new(experiment, Limits::default()).on_seeds(settings.seed(), SEEDS);
    let advice = Advice::without_search(&judge);
    if !wanted() {
        return Err(NoPicture::Unwanted);
    }
    let chart = frontier_chart("frontier", &laconic_tune::frontier(&judge, &advice, round_trip_us));
    Ok(json!({ "chart": chart.map(|it| it.html().to_string()).unwrap_or_default() }))
}

#[test]
fn the_frontier_marks_the_settings_of_the_link() {
    let settings = Settings::parse("requests=50&lifetime=5&set.linger_us=7000").unwrap();
    let chart = frontier(&settings, &|| true).unwrap()["chart"].to_string();
    assert!(chart.contains("batch wait") && chart.contains("7 ms"), "{chart}");
}
