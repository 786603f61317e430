//! Repeats a run with other seeds, to show how much its figures vary.

use laconic_budget::spreads;
use laconic_tune::{ComparedRow, RunFigures, side_by_side};
use rayon::prelude::*;
use serde::Serialize;

use super::picture::{NoPicture, Wanted};
use super::settings::Settings;

/// The number of seeds, starting with the run's own.
const SEEDS: u64 = 20;

/// The numbers of a run over several seeds, beside those of the run that it is compared with.
#[derive(Debug, Serialize)]
pub(super) struct Spread {
    /// The page's current run comes last.
    rows: Vec<ComparedRow>,
    /// The same as a chart; empty if there is nothing to draw.
    chart: String,
}

/// Runs `settings` and the compared run with each seed. Stops early if no longer `wanted`.
pub(super) fn spread(settings: &Settings, wanted: Wanted<'_>) -> Result<Spread, NoPicture> {
    let before = settings.against.as_deref().map(Settings::parse).transpose()?;
    let mut runs = Vec::new();
    if let Some(before) = &before {
        runs.push(("before".to_owned(), measured(before, wanted)?));
    }
    let name = if before.is_some() { "now" } else { "this run" };
    runs.push((name.to_owned(), measured(settings, wanted)?));
    let rows = side_by_side(&settings.experiment.scenario.name, &runs);
    let panels = rows.chunks(runs.len()).filter(|rows| rows.iter().any(|row| row.values.p90 > 0.0));
    let panel = |rows: &[ComparedRow]| {
        (rows[0].objective.title().to_owned(), rows.iter().map(ComparedRow::drawn).collect())
    };
    let title = format!("{SEEDS} seeds from {}", settings.seed());
    let chart = spreads(&title, &panels.map(panel).collect::<Vec<_>>());
    Ok(Spread { rows, chart: chart.map(|it| it.html().to_string()).unwrap_or_default() })
}

fn measured(settings: &Settings, wanted: Wanted<'_>) -> Result<Vec<RunFigures>, NoPicture> {
    let seeds: Vec<u64> = (0..SEEDS).map(|place| settings.seed().wrapping_add(place)).collect();
    let run = |seed: &u64| {
        if !wanted() {
            return Err(NoPicture::Unwanted);
        }
        let tuning = &settings.experiment.tuning;
        Ok(settings.experiment.measure(tuning, settings.retuning(), *seed))
    };
    seeds.par_iter().map(run).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_spread_is_that_of_the_runs_on_these_seeds() {
        let settings =
            Settings::parse("scenario=simple-1&requests=50&seed=5&against=profile%3Dtextbook")
                .unwrap();
        let told = json!(spread(&settings, &|| true).unwrap());
        let rows = told["rows"].as_array().unwrap();
        assert_eq!((&rows[0]["profile"], &rows[1]["profile"]), (&json!("before"), &json!("now")));
        let run = |seed: u64| {
            let experiment = &settings.experiment;
            let run = experiment.measure(&experiment.tuning, None, seed);
            run.messages as f64 / run.puts as f64
        };
        let mut costs: Vec<f64> = (5..25).map(run).collect();
        costs.sort_by(f64::total_cmp);
        assert_eq!(rows[1]["objective"], json!("messages_per_commit"));
        assert_eq!(rows[1]["median"], json!(costs[10]));
        assert!(told["chart"].as_str().unwrap().contains("messages per commit"));
        assert_eq!(spread(&settings, &|| false).unwrap_err(), NoPicture::Unwanted);
    }
}
