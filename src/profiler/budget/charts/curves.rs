//! Charts of points and curves: messages against delay, and the effect of a linger.

use laconic_util::words::{counted, number, time};

use super::super::report::{BudgetReport, LingerPoint, TradeOff};
use super::drawing::{Chart, Plane, Symbol};
use super::scale::{Scale, Spacing};

const MARGIN: f64 = 54.0;
/// The room above a plane, its height, and the room below it, in pixels.
const HEIGHTS: [f64; 3] = [24.0, 220.0, 40.0];
/// Radius of the largest disc, in pixels.
const RADIUS: f64 = 15.0;
/// With more delays than this, an even scale would squeeze the first few, which matter most.
const MAX_EVEN_DELAYS: u64 = 8;
/// The class of the batches' discs.
const BATCHES: &str = "faint fill-replicate stroke-replicate";

/// Messages of a batch against the hops until its commit, with the floor.
pub fn trade_off(report: &BudgetReport) -> Option<Chart> {
    let TradeOff { points, floor, .. } = &report.trade_off;
    let (first, last) = floor.first().zip(floor.last())?;
    let least = points.iter().map(|point| point.0).fold(2, u64::min);
    let furthest = points.iter().map(|point| point.0).fold(last.0, u64::max);
    let highest = points.iter().map(|point| point.1).fold(first.1, u64::max);
    let is_far = furthest > MAX_EVEN_DELAYS;
    let x = if is_far {
        Scale::new(Spacing::Logarithm, least as f64 * 0.85, furthest as f64 * 1.15)
    } else {
        Scale::new(Spacing::Linear, least as f64 - 0.5, furthest as f64 + 0.5)
    };
    let y = Scale::up_to(highest as f64 * 1.12);

    let mut plane = Plane::new(MARGIN, HEIGHTS, x, y);
    let whole = |ticks: Vec<f64>| Vec::from_iter(ticks.into_iter().filter(|it| it.fract() == 0.0));
    let hops = if is_far { x.round_values() } else { x.ticks(10) };
    plane.name_axes("one-way delays (hops) to the commit", "messages per batch");
    plane.ticks_left(&whole(y.ticks(6)), |messages| number(messages, 0));
    plane.ticks_below(&whole(hops), |hops| number(hops, 0));

    let many = points.iter().map(|point| point.2).max().unwrap_or(1) as f64;
    for &(hops, messages, batches) in points {
        let radius = 2.5 + (RADIUS - 2.5) * (batches as f64 / many).sqrt();
        let tooltip = format!(
            "{}\n{} each, {} to the commit",
            counted(batches, "batch", "batches"),
            counted(messages, "message", "messages"),
            counted(hops, "hop", "hops")
        );
        plane.mark((hops as f64, messages as f64), radius, &format!("mark {BATCHES}"), tooltip);
    }

    let corners = Vec::from_iter(floor.iter().map(|corner| (corner.0 as f64, corner.1 as f64)));
    plane.steps(&[&corners[..], &[(x.most, last.1 as f64)]].concat(), "thick stroke-ink");
    for (delays, messages) in corners {
        let tooltip = format!("minimum: {messages} messages within {delays} delays");
        plane.mark((delays, messages), 4.0, "floor fill-ink", tooltip);
    }

    let title = "Batches, by their messages and their delay";
    Some(Chart::new("trade_off", title, vec![plane.panel]).signs([
        (Symbol::Disc, BATCHES, "batches (a larger disc means more)"),
        (Symbol::Line, "stroke-ink", "the provable minimum"),
    ]))
}

/// Messages that a longer linger would have saved.
pub fn linger_saved(report: &BudgetReport) -> Option<Chart> {
    let title = "Messages that a longer linger would save";
    linger(report, "linger_saved", title, |point| point.messages_saved, |saved| number(saved, 0))
}

/// The wait that a longer linger would have added to a put.
pub fn linger_wait(report: &BudgetReport) -> Option<Chart> {
    let title = "Mean wait that it adds to a put";
    linger(report, "linger_wait", title, |point| point.added_wait_us, time)
}

fn linger(
    report: &BudgetReport,
    name: &'static str,
    title: &str,
    value: fn(&LingerPoint) -> f64,
    label: fn(f64) -> String,
) -> Option<Chart> {
    let points = &report.linger;
    let most = points.iter().map(value).reduce(f64::max)?;
    // The lingers grow by factors, so they are spread evenly.
    let x = Scale::up_to(points.len() as f64 - 1.0);
    let y = Scale::up_to(most.max(1.0) * 1.08);
    let places = Vec::from_iter((0..).map(f64::from).zip(points.iter().map(value)));
    let ticks = Vec::from_iter(places.iter().map(|(place, _)| *place));

    let mut plane = Plane::new(MARGIN, HEIGHTS, x, y);
    plane.name_axes("linger", if name == "linger_saved" { "messages saved" } else { "added wait" });
    plane.ticks_left(&y.ticks(4), label);
    plane.ticks_below(&ticks, |place| time(points[place as usize].linger_us as f64));
    plane.curve(&places, "thick stroke-accent");
    for (point, place) in points.iter().zip(places) {
        let tooltip = format!(
            "linger {}\n{}\n{} messages saved\n{} added to a put",
            time(point.linger_us as f64),
            counted(point.batches, "batch", "batches"),
            number(point.messages_saved, 0),
            time(point.added_wait_us)
        );
        plane.mark(place, 4.0, "mark fill-accent", tooltip);
    }
    Some(Chart::new(name, title, vec![plane.panel]))
}
