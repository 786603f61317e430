//! Stages of requests. Each has a row of its own, which begins where the one above ends.

use laconic_util::words::{counted, time};

use super::super::report::BudgetReport;
use super::drawing::{Chart, Panel, bar, tip};
use super::scale::Scale;

const MARGIN: f64 = 86.0;
const ROW: f64 = 19.0;
const ABOVE: f64 = 24.0;
const BELOW: f64 = 26.0;
/// The share of the area that bars may take. The time of the last stage is written beside its bar.
const FULL: f64 = 0.78;

/// A panel below its `title`. Each of the `stages` has its name, its length in microseconds, and a
/// remark for its tooltip.
fn panel(title: &str, stages: &[(&str, f64, String)]) -> Panel {
    let bottom = ABOVE + ROW * stages.len() as f64;
    let mut panel = Panel::new(MARGIN, bottom + BELOW);
    panel.title(14.0, title, "strong fill-ink");
    let scale = Scale::up_to(stages.iter().map(|stage| stage.1).sum());
    let x = |us: f64| scale.share(us) * FULL;
    panel.ticks_below(bottom, &Vec::from_iter(scale.ticks(3).iter().map(|it| (x(*it), time(*it)))));

    let mut reached = 0.0;
    for (place, (name, lasted_us, remark)) in stages.iter().enumerate() {
        let y = ABOVE + ROW * place as f64;
        let (from, to) = (x(reached), x(reached + lasted_us));
        reached += lasted_us;
        panel.label(y + ROW / 2.0, name);
        panel.write_behind(to, y + ROW / 2.0 + 4.0, &time(*lasted_us), "fill-ink");
        if *lasted_us > 0.0 {
            let mark = bar(from, to, y + 2.0, ROW - 4.0).add(tip(format!("{name}: {remark}")));
            panel.add(mark.set("class", "mark fill-accent"));
        }
    }
    panel
}

/// The mean time of answered requests, for each kind.
pub fn latency(report: &BudgetReport) -> Option<Chart> {
    report.latency.first()?;
    let panels = report.latency.iter().map(|row| {
        let stages = row.stages.iter().map(|it| {
            (it.stage.as_str(), it.time.mean_us, format!("p99 {}", time(it.time.p99_us as f64)))
        });
        let requests = counted(row.count, "request", "requests");
        let title = format!("{} · {requests} · mean {}", row.kind, time(row.total.mean_us));
        panel(&title, &Vec::from_iter(stages))
    });
    Some(Chart::new("latency", "Mean time of answered requests, stage by stage", panels.collect()))
}

/// The request at the 99th percentile.
pub fn story(report: &BudgetReport) -> Option<Chart> {
    let story = report.story.as_ref()?;
    let stages = story.stages.iter().filter(|(_, us)| *us != 0);
    let stages = stages.map(|(name, us)| (name.as_str(), *us as f64, format!("{us} µs")));
    let panel = panel(&time(story.latency_us as f64), &Vec::from_iter(stages));
    Some(Chart::new("story", "The request at the 99th percentile", vec![panel]))
}
