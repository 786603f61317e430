//! The charts on the shared time axis: incidents, members, the cluster's figures and the heat map.

use laconic_budget::Chart;
use laconic_budget::drawing::{Panel, bar};
use laconic_doctor::{Severity, Trouble};
use laconic_history::{Evidence, MemberHistory, Period, Slice};
use serde::Serialize;

use crate::console::compliance;
use crate::console::grid::{Grid, format_time_of_day};
use crate::console::heat::{MEASURES, Measure};
use crate::console::markup::{Html, button, muted_text, tag};
use crate::console::plot::{self, MARGIN, Plot, Readout, SHADES, area, line};
use crate::console::series::{
    Unit, latencies, minimum_messages, overdue, peak, ranks, rates, total,
};
use crate::console::verdict::{css_class_of_severity, title};

/// The height of a member's lane, in pixels.
const LANE_HEIGHT: f64 = 14.0;

/// The most troubles that get a lane. The worst ones are chosen.
const MAX_INCIDENTS: usize = 6;
/// The most occurrences of one trouble that are marked. The latest ones are chosen.
const MAX_MARKS: usize = 50;

/// The data about the time axis that the page's script needs. Times are in Unix seconds.
#[derive(Serialize)]
struct Axis {
    from: u64,
    step: u64,
    count: usize,
    curves: Vec<Readout>,
    /// The rows of each heat map.
    heat: Vec<Vec<Readout>>,
}

fn plots(evidence: &Evidence, grid: Grid) -> [Plot; 4] {
    let rate = |amount: fn(&Slice) -> u64| rates(evidence, grid, amount);
    let goal = evidence.authoritative_member().map(|member| member.latency_goal);
    let goal = goal.unwrap_or(MemberHistory::DEFAULT_LATENCY_GOAL);
    let requests = vec![
        area("requests", "heartbeat", rate(Slice::all_requests)),
        line("commits", "replicate", rate(|it| it.total.commits)),
    ];
    let errors = vec![
        area("slow", "catch_up", rate(|it| total(it.slow.iter().map(|row| row.count)))),
        area("failed", "bad", rate(|it| total(it.errors.iter().map(|row| row.count)))),
    ];
    let latency = vec![
        area("still waiting", "catch_up", overdue(evidence, grid, goal)),
        line("median", "confirm", latencies(evidence, grid, 0.5)),
        line("99th percentile", "probe", latencies(evidence, grid, 0.99)),
    ];
    let messages = vec![
        area("messages", "heartbeat", rate(|it| total(it.sent.iter().map(|row| row.messages)))),
        line("minimum", "ink", rates(evidence, grid, |it| minimum_messages(evidence, it))),
    ];
    [
        Plot { title: "Requests", unit: Unit::Rate, curves: requests },
        Plot { title: "Errors", unit: Unit::Rate, curves: errors },
        Plot { title: "Latency", unit: Unit::Micros, curves: latency },
        Plot { title: "Messages", unit: Unit::Rate, curves: messages },
    ]
}

/// The role of the member with this `rank` in `slice`, and its colour.
fn role(rank: u8, slice: &Slice) -> (&'static str, &'static str) {
    let is_mostly_leaderless = slice.standing.leaderless_us > slice.period.length().0 / 2;
    match slice.standing.leader {
        Some(leader) if !is_mostly_leaderless && leader == rank => ("leads", "accent"),
        Some(_) if !is_mostly_leaderless => ("follows", "line"),
        _ => ("knows no leader", "resend"),
    }
}

/// One lane for each member, with its role over time. A gap means that it has no history there.
fn member_role_lanes(evidence: &Evidence, grid: Grid, readouts: &mut Vec<Readout>) -> Panel {
    let ranks = ranks(evidence);
    let mut panel = Panel::new(MARGIN, LANE_HEIGHT * ranks.len() as f64);
    for (place, rank) in ranks.into_iter().enumerate() {
        let y = LANE_HEIGHT * place as f64;
        let name = evidence.name_of(rank);
        panel.label(y + 5.0, &plot::label(&name));
        let slices = evidence.member(rank).map_or(&[][..], |it| it.during(grid.period()));
        let goes_on = |one: &Slice, next: &Slice| {
            one.period.until == next.period.from && role(rank, one) == role(rank, next)
        };
        let mut values = vec![String::new(); grid.count];
        for run in slices.chunk_by(goes_on) {
            let period = run[0].period.joined(run[run.len() - 1].period);
            let (words, colour) = role(rank, &run[0]);
            let lane = bar(grid.share(period.from), grid.share(period.until), y + 1.0, 8.0);
            panel.add(lane.set("class", format!("lane fill-{colour}")));
            for (place, _) in grid.overlaps(period).filter(|_| words != "follows") {
                words.clone_into(&mut values[place]);
            }
        }
        readouts.push(Readout { name, values });
    }
    panel.title(9.0, "Leader", "strong fill-ink");
    panel
}

/// The Unix seconds that cover `period`.
fn whole_seconds(period: Period) -> (u64, u64) {
    let from = period.from.0 / 1_000_000;
    (from, period.until.0.div_ceil(1_000_000).max(from + 1))
}

/// The lane of a trouble, with a button for each time, and their shades behind all charts.
fn trouble_lane(row: usize, trouble: &Trouble, grid: Grid) -> (Html, Vec<Html>) {
    let tone = css_class_of_severity(trouble.severity);
    let title = title(trouble);
    let mut buttons = Vec::new();
    let mut shades = Vec::new();
    for period in &trouble.periods[trouble.periods.len().saturating_sub(MAX_MARKS)..] {
        let left = 100.0 * grid.share(period.from);
        let width = 100.0 * grid.share(period.until) - left;
        let place = format!("--left: {left:.2}%; width: {width:.2}%");
        let (from, to) = whole_seconds(*period);
        let [began, ended] = [period.from, period.until].map(format_time_of_day);
        let label = format!("{title}, {began} to {ended}\n{}", trouble.culprit);
        let button = button("").set("style", &place);
        let button = button.set("data-from", from).set("data-to", to).set("aria-label", &label);
        buttons.push(button.with_tooltip(format!("mark-{row}-{from}"), &label));
        shades.push(tag("div").class(format!("shade {tone}")).set("style", place));
    }
    let lane = tag("div").class(format!("beside incident {tone}")).with(tag("b").with(title));
    (lane.with(tag("div").class("marks").with_all(buttons)), shades)
}

fn heat_map(measure: &Measure, evidence: &Evidence, grid: Grid) -> (Html, Vec<Readout>) {
    let rows = measure.rows(evidence, grid);
    let map = tag("div").class("heat");
    if rows.is_empty() {
        let words = format!("No prefix had {} in this time.", measure.name);
        return (map.with(muted_text(words)), Vec::new());
    }
    let most = rows.iter().map(|row| peak(&row.rates)).fold(0.0, f64::max);
    let chart = Chart::new("heat", measure.name, vec![plot::heat_map(&rows, grid.count, most)]);
    let swatches = (1..=SHADES).map(|shade| tag("i").class(format!("heat-{shade}")));
    let least = most / 3f64.powi(SHADES as i32 - 1);
    let key = tag("div").class("key").with(measure.unit.words(least)).with_all(swatches);
    let readouts = rows.iter().map(|row| Readout::of(&row.prefix, &row.rates, measure.unit));
    (map.with(chart.html()).with(key.with(measure.unit.words(most))), readouts.collect())
}

/// A note on the members that have only totals and no history, as in saved observations.
fn caveat(evidence: &Evidence) -> Option<Html> {
    let without_history = evidence.members.iter().filter(|member| member.version.is_empty());
    let names = Vec::from_iter(without_history.map(|member| member.state.name())).join(", ");
    let words =
        format!("There is no history of {names}: the charts have their averages, and no errors.");
    (!names.is_empty()).then(|| muted_text(words))
}

/// All charts for `window`, which has these `troubles`.
pub fn timeline(evidence: &Evidence, window: Period, troubles: &[Trouble]) -> Html {
    let grid = Grid::of(window);
    let plots = plots(evidence, grid);
    let mut curves = Vec::from_iter(plots.iter().flat_map(Plot::readouts));
    let mut panels = vec![member_role_lanes(evidence, grid, &mut curves)];
    panels.extend(plots.iter().map(Plot::panel));
    panels.extend(compliance::panels(evidence, grid, &mut curves));
    let mut ticks = Panel::new(MARGIN, 20.0);
    ticks.ticks_below(0.0, &grid.ticks());
    panels.push(ticks);

    let notable = troubles.iter().filter(|trouble| trouble.severity != Severity::Note);
    let incidents = notable.take(MAX_INCIDENTS).enumerate();
    let (incidents, shades): (Vec<_>, Vec<_>) =
        incidents.map(|(row, trouble)| trouble_lane(row, trouble, grid)).unzip();
    let (maps, heat): (Vec<_>, _) = MEASURES.iter().map(|it| heat_map(it, evidence, grid)).unzip();
    let choices = MEASURES.iter().enumerate().map(|(place, measure)| {
        button(measure.name).set("data-measure", place).set("data-key", format!("measure-{place}"))
    });
    let choices = tag("span").class("joined").with_all(choices);
    let (from, _) = whole_seconds(grid.period());
    let axis = Axis { from, step: grid.step.0 / 1_000_000, count: grid.count, curves, heat };
    tag("div")
        .with(tag("div").class("shades").with_all(shades.into_iter().flatten()))
        .with_all(incidents)
        .with(Chart::new("timeline", "The cluster over time", panels).html())
        .with(tag("div").class("beside").with(tag("b").with("Prefixes")).with(choices))
        .with_all(maps)
        .with_all(caveat(evidence))
        .with(Html::data(&axis))
}
