//! The charts of a budget: the spending beside each limit, the batch wait, and the decisions.

use crate::compliance::{batch_wait_us, budget_events, spending};
use laconic_budget::drawing::{Panel, bar};
use laconic_history::budget_words::event_words;
use laconic_history::{Evidence, Period};
use laconic_mvcc::control::Resource;
use laconic_raft::Micros;

use crate::console::grid::Grid;
use crate::console::plot::{MARGIN, Plot, Readout, area, line};
use crate::console::series::{Series, Unit};
use crate::in_force::BudgetsInForce;

/// The height of the lane of decisions, in pixels.
const LANE_HEIGHT: f64 = 18.0;

fn series(grid: Grid, value: impl Fn(Period) -> Option<f64>) -> Series {
    (0..grid.count).map(|place| value(grid.column(place))).collect()
}

/// The chart of `resource`, if it had a limit at some time.
fn limit(
    evidence: &Evidence,
    grid: Grid,
    resource: Resource,
    in_force: &BudgetsInForce,
) -> Option<Plot> {
    let allowed = series(grid, |column| in_force.limit_at(column.until.since(Micros(1)), resource));
    if allowed.iter().all(Option::is_none) {
        return None;
    }

    let (title, names, unit) = match resource {
        Resource::Messages => ("Message budget", ["messages sent", "messages allowed"], Unit::Rate),
        Resource::Syncs => ("Sync budget", ["syncs", "syncs allowed"], Unit::Rate),
        Resource::Bytes => ("Bytes a day", ["busiest disk", "bytes allowed"], Unit::BytesPerDay),
    };
    let spent = series(grid, |period| spending(evidence, period, resource));
    let curves = vec![area(names[0], "heartbeat", spent), line(names[1], "bad", allowed)];
    Some(Plot { title, unit, curves })
}

fn batch_wait(evidence: &Evidence, grid: Grid) -> Plot {
    let series = series(grid, |it| Some(batch_wait_us(evidence, it) as f64).filter(|us| *us > 0.0));
    let curve = area("longest wait", "replicate", series);
    Plot { title: "Batch wait", unit: Unit::Micros, curves: vec![curve] }
}

/// A mark for each decision. The tooltip describes the decision.
fn decisions(evidence: &Evidence, grid: Grid) -> (Panel, Readout) {
    let mut values = vec![String::new(); grid.count];
    for row in budget_events(evidence, grid.period()) {
        let place = Micros(row.at_us).since(grid.period().from).0 / grid.step.0;
        if let Some(words) = values.get_mut(place as usize) {
            *words = event_words(&row.news);
        }
    }
    let mut panel = Panel::new(MARGIN, LANE_HEIGHT);
    panel.title(13.0, "Decisions", "strong fill-ink");
    for place in (0..grid.count).filter(|place| !values[*place].is_empty()) {
        let Period { from, until } = grid.column(place);
        panel.add(bar(grid.share(from), grid.share(until), 4.0, 10.0).set("class", "fill-accent"));
    }
    (panel, Readout { name: "decision".to_owned(), values })
}

/// The panels of the cluster's budget, or none if the cluster has no budget.
pub fn panels(evidence: &Evidence, grid: Grid, readouts: &mut Vec<Readout>) -> Vec<Panel> {
    let present = evidence.authoritative_member().map(|it| &it.state);
    let in_force = BudgetsInForce::of(evidence, grid.period(), present);
    let limits = Resource::ALL.into_iter().filter_map(|it| limit(evidence, grid, it, &in_force));
    let mut plots = Vec::from_iter(limits);
    if plots.is_empty() {
        return Vec::new();
    }
    plots.push(batch_wait(evidence, grid));
    let (lane, words) = decisions(evidence, grid);
    readouts.extend(plots.iter().flat_map(Plot::readouts).chain([words]));
    plots.iter().map(Plot::panel).chain([lane]).collect()
}
