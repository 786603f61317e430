//! Settings over time: for each setting that the controller of a leader changed, a small panel with
//! a line in steps for each such leader, and a mark for each decision.

use std::collections::BTreeSet;

use laconic_raft::Member;
use laconic_records::Setting;
use laconic_util::words::{limit as setting_in_words, moment, setting_value};

use super::super::report::{BudgetReport, DecisionRow};
use super::drawing::{Chart, Panel, Plane, Symbol};
use super::scale::{Scale, Spacing};
use super::seconds::{at, in_seconds, leaderships, life_end, time_scale};

const MARGIN: f64 = 82.0;
/// The room above a plane, its height, and the room below it, in pixels.
const HEIGHTS: [f64; 3] = [22.0, 44.0, 24.0];

const WHILE_LEADING: &str = "thick stroke-accent";
const OTHERWISE: &str = "dashed stroke-quiet";

/// The chart.
pub fn settings(report: &BudgetReport) -> Option<Chart> {
    let panels = Vec::from_iter(Setting::ALL.iter().filter_map(|setting| panel(report, *setting)));
    panels.first()?;
    Some(Chart::new("knobs", "Settings over time, as the controller set them", panels).signs([
        (Symbol::Line, WHILE_LEADING, "while the replica leads"),
        (Symbol::Line, OTHERWISE, "before and after it leads"),
        (Symbol::Disc, "fill-accent", "a decision"),
    ]))
}

/// The panel of `setting`; `None` if no leader has changed it.
fn panel(report: &BudgetReport, setting: Setting) -> Option<Panel> {
    let rows = report.decisions.iter().filter(|row| row.led && row.setting == setting.name());
    let values = rows.clone().flat_map(|row| [&row.before, &row.after]);
    let values = values.map(|value| setting.to_number(value));
    let (least, most) = (values.clone().min()? as f64, values.max()? as f64);

    let x = time_scale(report);
    let mut plane = Plane::new(MARGIN, HEIGHTS, x, Scale::new(Spacing::Linear, least, most));
    plane.panel.write(0.0, 13.0, &setting_in_words(setting.name()), "strong fill-ink");
    plane.ticks_left(&[least, most], |it| {
        setting_value(setting.name(), &setting.of_number(it as u64))
    });
    plane.ticks_below(&x.ticks(8), in_seconds);

    for member in BTreeSet::from_iter(rows.clone().map(|row| row.member)) {
        let own = Vec::from_iter(rows.clone().filter(|row| row.member == member));
        plane.steps(&values_between(setting, &own, 0, life_end(report, member)), OTHERWISE);
        for led in leaderships(report).filter(|led| led.member == member) {
            plane.steps(&values_between(setting, &own, led.from, led.to), WHILE_LEADING);
        }
    }
    for row in rows {
        let place = (at(row.at_us), setting.to_number(&row.after) as f64);
        plane.mark(place, 3.5, "mark fill-accent", tooltip(row));
    }
    Some(plane.panel)
}

/// The value of `setting` at the time `from`, after each of a replica's `decisions`, and at `to`.
fn values_between(
    setting: Setting,
    decisions: &[&DecisionRow],
    from: u64,
    to: u64,
) -> Vec<(f64, f64)> {
    let point = |us: u64| {
        let latest = decisions.iter().rfind(|row| row.at_us <= us);
        (at(us), setting.to_number(latest.map_or(&decisions[0].before, |row| &row.after)) as f64)
    };
    let changes = decisions.iter().map(|row| row.at_us).filter(|us| (from..to).contains(us));
    [from].into_iter().chain(changes).chain([to]).map(point).collect()
}

fn tooltip(row: &DecisionRow) -> String {
    let [before, after] = [&row.before, &row.after].map(|value| setting_value(row.setting, value));
    let (who, setting, when) =
        (Member(row.member), setting_in_words(row.setting), moment(row.at_us));
    format!("{when}: {who} changes {setting}\nfrom {before} to {after}\n{}", row.because)
}
