//! The first screen of a page that has advice.

use laconic_advice::{Frontier, Measure, Price, Scorecard};
use laconic_budget::first_screen::{FirstScreen, PriceTile, Tone};
use laconic_budget::waterfall::Waterfall;
use laconic_budget::{BudgetReport, frontier_chart, overview};
use laconic_raft::Tuning;
use laconic_util::words::{counted, percent};

use super::choice::{Advice, Choice};
use super::levers::{OTHERS, way};
use super::waterfall::{from_textbook, to_advice};
use super::words::STALE_READS;
use crate::judge::Judge;

/// The figures that always get a tile, if the scenario has them.
const TILES: [Measure; 7] = [
    Measure::AnswersPerSecond,
    Measure::P50LatencyUs,
    Measure::P99LatencyUs,
    Measure::LossP99LatencyUs,
    Measure::FailoverUs,
    Measure::SilentFailoverUs,
    Measure::NeedlessElectionsPerDay,
];
/// A run that can save less than this share of its messages is good as it is.
const SMALL_SAVING: f64 = 0.1;

/// The first screen for `report`, whose `advice` comes from a search with `judge`.
pub fn first_screen(
    report: &BudgetReport,
    judge: &Judge,
    advice: &Advice,
    frontier: &Frontier,
) -> FirstScreen {
    let mut screen = overview::of_run(report);
    let choice = advice.recommended.as_ref();
    // If the course withholds credit, the advice says more than that grade.
    let trouble =
        overview::trouble(report).filter(|(_, tone)| *tone == Tone::Bad || choice.is_none());
    let trouble = advice.unsafe_lease.then(|| (STALE_READS.to_owned(), Tone::Bad)).or(trouble);

    let waterfall = match choice {
        Some(choice) => Some(to_advice(report, judge, choice)),
        None => from_textbook(report, judge).filter(|_| trouble.is_none()),
    };
    (screen.verdict, screen.tone) = match trouble {
        Some((trouble, tone)) => (format!("{trouble}; {}.", remedy(judge, advice)), tone),
        None => verdict(choice, waterfall.as_ref()),
    };
    if let Some(waterfall) = waterfall {
        screen.pictures = vec![waterfall.chart()];
    }
    screen.pictures.splice(..0, frontier_chart("frontier", frontier));

    screen.price_title = price_title(advice);
    screen.prices = tiles(&advice.before, choice);
    screen.notes = notes(advice);
    screen
}

/// What the advice does for a run in trouble, as a clause.
fn remedy(judge: &Judge, advice: &Advice) -> String {
    let Some(choice) = &advice.recommended else {
        let may_repair = advice.second_choice.as_ref().is_some_and(|choice| choice.repairs);
        if advice.unsolved.is_some() && !may_repair {
            return "no setting repairs that".to_owned();
        }
        return "no setting helps at a low price".to_owned();
    };
    if advice.unsolved.is_some() {
        return format!("no setting repairs that, but {}", savings(choice));
    }

    let once = judge.screening();
    let is_well = |tuning: &Tuning| {
        let run = &once.runs(tuning)[0];
        run.failed.is_empty() && run.exceeded.is_empty()
    };
    if is_well(judge.base()) {
        return savings(choice);
    }
    match way(judge.base(), &choice.tuning).into_iter().find(|step| is_well(&step.tuning)) {
        Some(step) if step.name != OTHERS => format!("the remedy: {}", step.name.to_lowercase()),
        _ => format!("{} repair that", the_changes(choice)),
    }
}

/// What `choice` saves, as a clause.
fn savings(choice: &Choice) -> String {
    if choice.is_only_faster() {
        return format!("{} make it faster ({})", the_changes(choice), choice.gains[0]);
    }
    if choice.saving <= 0.0 {
        return format!("{} make it safer", the_changes(choice));
    }
    let exact = choice.exact_saving.filter(|exact| *exact < choice.saving - SMALL_SAVING);
    let exact = exact.map(|it| format!(" ({} with exact times)", percent(it.max(0.0))));
    let share = percent(choice.saving);
    format!("{} save {share} of its messages{}", the_changes(choice), exact.unwrap_or_default())
}

fn the_changes(choice: &Choice) -> String {
    match choice.changes.len() {
        1 => "one change can".to_owned(),
        count => format!("{count} changes can"),
    }
}

/// The verdict on a run that has passed and kept its limits.
fn verdict(choice: Option<&Choice>, waterfall: Option<&Waterfall>) -> (String, Tone) {
    let Some(choice) = choice else {
        let saved =
            waterfall.and_then(|it| Some(1.0 - it.end.as_ref()?.messages() / it.start.messages()));
        let gain =
            saved.map(|it| format!(", with {} fewer messages than textbook Raft", percent(it)));
        let gain = gain.unwrap_or_default();
        return (format!("The run is on the frontier{gain}: change nothing."), Tone::Good);
    };

    let (state, tone) = if choice.saving <= 0.0 {
        ("The run passes", Tone::Fair)
    } else if choice.saving < SMALL_SAVING {
        ("The run is good", Tone::Good)
    } else {
        ("The run passes, but is wasteful", Tone::Fair)
    };
    (format!("{state}: {}.", savings(choice)), tone)
}

fn price_title(advice: &Advice) -> String {
    let seeds = counted(advice.seeds.len() as u64, "seed", "seeds");
    match advice.recommended.as_ref().map(|choice| choice.prices.as_slice()) {
        None => format!("What clients get, on {seeds}"),
        _ if advice.recommended.as_ref().is_some_and(|choice| choice.repairs) => {
            format!("What clients get before and after all these changes, on {seeds}")
        }
        Some([]) => format!("The price, on {seeds}: nothing gets more than a quarter worse"),
        Some(_) => format!("The price, on {seeds}: the red figures get worse"),
    }
}

/// The usual figures, and all that are a price.
fn tiles(before: &Scorecard, choice: Option<&Choice>) -> Vec<PriceTile> {
    let prices = Vec::from_iter(choice.iter().flat_map(|it| &it.prices).map(|price| price.figure));
    let tile = |figure: &Measure| {
        let before = *before.get(figure)?;
        let after = choice.map(|choice| choice.after[figure]);
        before.or(after.flatten())?;

        // Unlucky seeds can make a figure a price, although its value on all seeds is none.
        let tile = PriceTile::of(*figure, before, after);
        Some(if prices.contains(figure) { PriceTile { tone: Tone::Bad, ..tile } } else { tile })
    };
    TILES.iter().chain(prices.iter().filter(|it| !TILES.contains(it))).filter_map(tile).collect()
}

fn notes(advice: &Advice) -> Vec<String> {
    let mut notes = Vec::new();
    if let Some(choice) = &advice.recommended {
        let mut sentences = choice.caveats();
        sentences.push("`laconic budget RUN --save-profile FILE` saves these settings.".to_owned());
        notes.push(sentences.join(" "));
    }
    if let Some(Choice { saving, prices, .. }) = &advice.second_choice {
        let (share, price) = (percent(*saving), Price::list(&prices[..prices.len().min(2)]));
        let more = if prices.len() > 2 { ", and more" } else { "" };
        notes.push(format!("A second choice saves {share}, but at a price: {price}{more}."));
    }
    notes
}
