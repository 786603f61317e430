//! Draws one setting's curve: the cost above, and its prices below.

use laconic_advice::{Curve, Measure};
use serde_json::Value;

use super::drawing::{Chart, Plane, Symbol};
use super::frontier::described;
use super::scale::{Scale, Spacing};

const MARGIN: f64 = 54.0;
/// The room above a plane, its height, and the room below it, in pixels.
const HEIGHTS: [f64; 3] = [20.0, 84.0, 22.0];

/// The chart of `curve`, on which the `present` and the `advised` value of its setting are marked.
pub fn curve_chart(
    name: &'static str,
    title: &str,
    curve: &Curve,
    cost: Measure,
    [present, advised]: [Option<&Value>; 2],
) -> Chart {
    let is_known = |figure: &Measure| curve.points.iter().any(|it| it.figure(*figure).is_some());
    let figures = Vec::from_iter([cost].into_iter().chain(curve.prices.clone()).filter(is_known));
    // Only times can share a scale.
    let groups =
        figures.chunk_by(|one, next| [one, next].iter().all(|it| it.name().ends_with("_us")));
    let planes = groups.map(|group| {
        let mut plane = plane(curve, group);
        for (place, point) in curve.points.iter().enumerate() {
            let value = point.settings.get(&curve.setting);
            match (value == present, value == advised) {
                (true, true) => plane.flag(place as f64, "now, advised", "good"),
                (true, false) => plane.flag(place as f64, "now", "ink"),
                (false, true) => plane.flag(place as f64, "advised", "good"),
                (false, false) => {}
            }
        }
        plane.panel
    });

    let sign = |it: &Measure| (Symbol::Line, format!("stroke-{}", colour(*it)), it.title().into());
    let failure = curve.points.iter().find_map(|point| point.failure.as_ref());
    let failure =
        failure.map(|it| (Symbol::Disc, "fill-bad".into(), format!("the run fails: {it}")));
    Chart::new(name, title, planes.collect()).signs(figures.iter().map(sign).chain(failure))
}

/// The plane of these `figures`. The setting's values grow by factors, so they are spread evenly.
fn plane(Curve { setting, points, .. }: &Curve, figures: &[Measure]) -> Plane {
    let values = figures.iter().flat_map(|it| points.iter().filter_map(|point| point.figure(*it)));
    let x = Scale::new(Spacing::Linear, -0.5, points.len() as f64 - 0.5);
    let y = Scale::up_to(values.fold(0.0, f64::max) * 1.1);
    let places = Vec::from_iter((0..points.len()).map(|place| place as f64));

    let mut plane = Plane::new(MARGIN, HEIGHTS, x, y);
    plane.ticks_left(&y.ticks(4), |tick| figures[0].format(tick));
    plane.ticks_below(&places, |place| points[place as usize].setting(setting));
    for figure in figures {
        let known = places.iter().zip(points).filter_map(|(x, it)| Some((*x, it.figure(*figure)?)));
        let known = Vec::from_iter(known);
        plane.curve(&known, &format!("thick stroke-{}", colour(*figure)));
        for (x, value) in known {
            let point = &points[x as usize];
            let colour = if point.failure.is_some() { "bad" } else { colour(*figure) };
            plane.mark((x, value), 3.5, &format!("mark fill-{colour}"), described(point));
        }
    }
    plane
}

const fn colour(figure: Measure) -> &'static str {
    match figure {
        Measure::AnswersPerSecond | Measure::NeedlessElectionsPerDay => "confirm",
        Measure::P50LatencyUs | Measure::FailoverUs => "probe",
        Measure::P99LatencyUs | Measure::SilentFailoverUs => "catch_up",
        _ => "accent",
    }
}
