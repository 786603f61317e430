//! Messages in each second by cause. Above them, on the same axis, the cluster: which replicas
//! lived, which one led, what failed.

use laconic_raft::Member;
use laconic_util::words::{count, counted, moment, spaced};

use super::super::report::{BudgetReport, EventRow};
use super::drawing::{Chart, Panel, Plane, Symbol, bar, segment, tip};
use super::palette::cause_key;
use super::scale::Scale;

const MARGIN: f64 = 46.0;
const COLUMNS: f64 = 200.0;
/// Height below a panel for the labels of its axis, in pixels.
const BELOW: f64 = 24.0;

/// The symbol of each kind of event, its class, and its words in the legend.
const SIGNS: [(&str, Symbol, &str, &str); 9] = [
    ("leader", Symbol::Triangle, "fill-surface stroke-ink", "elected"),
    ("stepped_down", Symbol::Diamond, "fill-surface stroke-bad", "stepped down"),
    ("silent", Symbol::Cross, "stroke-bad no-fill", "fell silent"),
    ("killed", Symbol::Cross, "stroke-bad no-fill", "killed"),
    ("ended", Symbol::Cross, "stroke-ink no-fill", "exited"),
    ("paused", Symbol::Square, "fill-resend", "paused"),
    ("fault", Symbol::Diamond, "fill-resend", "other fault"),
    ("began", Symbol::Diamond, "fill-accent faint", "restarted"),
    ("partitioned", Symbol::Square, "fill-cut", "partitioned"),
];

/// The chart.
pub fn seconds(report: &BudgetReport) -> Option<Chart> {
    report.seconds.first()?;
    let x = time_scale(report);
    let title = "Messages per second by cause, with each replica's timeline";
    let chart = Chart::new("seconds", title, vec![cluster(report, x), columns(report, x)]);

    let seen = SIGNS.into_iter().filter(|sign| report.events.iter().any(|it| it.kind == sign.0));
    let signs = seen.map(|(_, symbol, class, words)| (symbol, class, words));
    let leads = (Symbol::Bar, "fill-accent faint", "leads");
    Some(chart.signs([leads]).signs(signs).colours(cause_key(report)))
}

/// The seconds of the run, up to where its last row of messages ends.
pub(super) fn time_scale(report: &BudgetReport) -> Scale {
    let last_second = report.seconds.len() as u64 * report.seconds_each;
    Scale::up_to(at(report.run.duration_us).max(last_second as f64))
}

/// Most columns: more cannot be told apart.
const MAX_COLUMNS: usize = 1_000;

/// Messages by cause in each column, and how many seconds a column spans.
fn column_counts(report: &BudgetReport) -> (Vec<Vec<u64>>, u64) {
    let rows = report.seconds.len().div_ceil(MAX_COLUMNS).max(1);
    let sum = |rows: &[Vec<u64>]| {
        let of = |cause| rows.iter().map(|row| row[cause]).sum();
        (0..report.causes.len()).map(of).collect()
    };
    (report.seconds.chunks(rows).map(sum).collect(), rows as u64 * report.seconds_each)
}

/// Microseconds as seconds.
pub(super) fn at(us: u64) -> f64 {
    us as f64 / 1e6
}

/// The label of a tick on the scale of time.
pub(super) fn in_seconds(second: f64) -> String {
    format!("{second} s")
}

/// The time of the first event after `from` that `is_end` accepts, or else the run's end.
fn until(report: &BudgetReport, from: u64, is_end: impl Fn(&EventRow) -> bool) -> u64 {
    let mut later = report.events.iter().filter(|event| event.at_us > from);
    later.find(|event| is_end(event)).map_or(report.run.duration_us, |event| event.at_us)
}

/// The time in which a replica led a term.
pub(super) struct Led<'a> {
    /// The replica.
    pub member: u8,
    /// From when it led.
    pub from: u64,
    /// Until when it led.
    pub to: u64,
    /// The same in words.
    text: &'a str,
}

/// All leaderships of the run.
pub(super) fn leaderships(report: &BudgetReport) -> impl Iterator<Item = Led<'_>> {
    let elected = report.events.iter().filter(|event| event.kind == "leader");
    elected.filter_map(|leader| {
        let ends = |event: &EventRow| {
            let kinds = ["stepped_down", "silent", "killed", "ended", "leader"];
            event.member == leader.member && kinds.contains(&event.kind)
        };
        let (from, text) = (leader.at_us, leader.text.as_str());
        Some(Led { member: leader.member?, from, to: until(report, from, ends), text })
    })
}

/// When a replica died for good, or the run ended.
pub(super) fn life_end(report: &BudgetReport, member: u8) -> u64 {
    let is_own = |event: &&EventRow| event.member == Some(member) && event.kind == "began";
    let began_at = report.events.iter().rfind(is_own).map_or(0, |event| event.at_us);
    let dies =
        |event: &EventRow| event.member == Some(member) && matches!(event.kind, "killed" | "ended");
    until(report, began_at, dies)
}

fn cluster(report: &BudgetReport, x: Scale) -> Panel {
    let replicas = report.run.replicas;
    let row = if replicas > 9 { 12.0 } else { 19.0 };
    let height = replicas as f64 * row;
    let middle = |member: u8| (f64::from(member) + 0.5) * row + 4.0;
    let mut panel = Panel::new(MARGIN, height + 8.0);
    for cut in report.events.iter().filter(|event| event.kind == "partitioned") {
        let end = until(report, cut.at_us, |event| matches!(event.kind, "partitioned" | "healed"));
        let shade = bar(x.share(at(cut.at_us)), x.share(at(end)), 2.0, height + 4.0);
        panel.add(shade.set("class", "fill-cut"));
    }
    for member in 0..replicas as u8 {
        if replicas <= 9 || member % 5 == 0 {
            panel.label(middle(member), &Member(member).to_string());
        }
        let (end, y) = (x.share(at(life_end(report, member))), middle(member));
        panel.add(segment((0.0, y), (end, y), "life thick stroke-line"));
    }
    for Led { member, from, to, text } in leaderships(report) {
        let led = bar(x.share(at(from)), x.share(at(to)), middle(member) - 4.0, 8.0);
        let tooltip = format!("{text}\nfrom {} to {}", moment(from), moment(to));
        panel.add(led.set("class", "leadership fill-accent faint").add(tip(tooltip)));
    }
    for event in &report.events {
        let (x, tooltip) =
            (x.share(at(event.at_us)), format!("{}\n{}", moment(event.at_us), event.text));
        let sign = SIGNS.iter().find(|(kind, ..)| *kind == event.kind);
        if let Some((member, (_, symbol, class, _))) = event.member.zip(sign) {
            panel.add(symbol.at(x, middle(member), class).set("class", "event").add(tip(tooltip)));
        } else {
            let edge = segment((x, 2.0), (x, height + 6.0), "event dashed stroke-resend");
            panel.add(edge.add(tip(tooltip)));
        }
    }
    panel
}

fn columns(report: &BudgetReport, x: Scale) -> Panel {
    let (all, each) = column_counts(report);
    let most = all.iter().map(|counts| counts.iter().sum()).fold(1, u64::max);
    let y = Scale::up_to(most as f64 * 1.04);
    let mut plane = Plane::new(MARGIN, [10.0, COLUMNS, BELOW], x, y);
    plane.ticks_left(&y.ticks(4), |messages| count(messages as u64));
    plane.ticks_below(&x.ticks(8), in_seconds);

    for (column, counts) in all.iter().enumerate() {
        let second = column as u64 * each;
        let (from, to) = (x.share(second as f64), x.share(second as f64 + 0.92 * each as f64));
        let mut below = 0;
        for (cause, messages) in report.causes.iter().zip(counts).filter(|(_, count)| **count > 0) {
            let [bottom, top] = [below, below + messages].map(|sum| plane.height(sum as f64));
            let part = bar(from, to, top, bottom - top);
            plane.panel.add(part.set("class", format!("mark fill-{cause}")));
            below += messages;
        }
        if below > 0 {
            let tooltip = tip(tooltip(&report.causes, counts, second, each));
            plane.panel.add(bar(from, to, 10.0, COLUMNS).set("class", "over").add(tooltip));
        }
    }
    plane.panel
}

fn tooltip(causes: &[&str], counts: &[u64], second: u64, each: u64) -> String {
    let all = counted(counts.iter().sum(), "message", "messages");
    let causes = causes.iter().zip(counts).filter(|(_, count)| **count > 0);
    let lines = causes.map(|(cause, messages)| format!("\n{} {}", spaced(cause), count(*messages)));
    let span = match each {
        1 => format!("second {second}"),
        _ => format!("seconds {second} to {}", second + each - 1),
    };
    format!("{span}: {all}{}", lines.collect::<String>())
}
