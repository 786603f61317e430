//! The console's section on the costs in the period: the charts and the tables of `laconic budget`.

use crate::{Cost, Report, advice, chart, details, etcd_timers, first_screen, spending};
use laconic_doctor::background;
use laconic_util::blocks::{Block, heading};
use laconic_util::words::{count, number, size};

use crate::console::markup::{Element, Html, muted_text, tag};

fn tile(cost: Cost, amount: fn(u64) -> String) -> Element {
    let beside = match cost.minimum {
        0 => "the minimum is 0".to_owned(),
        minimum => {
            let ratio = number(cost.spent as f64 / minimum as f64, 1);
            format!("{ratio} times the minimum of {}", amount(minimum))
        }
    };
    let spent = format!("{} {}", amount(cost.spent), cost.name.trim_start_matches("bytes "));
    tag("div").class("tile").with(tag("b").with(spent)).with(tag("span").with(beside))
}

/// The charts with these `names`, side by side.
fn charts(report: &Report, names: &[&str]) -> Element {
    let charts = names.iter().filter_map(|name| chart(report, name));
    let charts =
        charts.map(|chart| tag("div").with(muted_text(&*chart.title)).with(Html::of_chart(&chart)));
    tag("div").class("two").with_all(charts)
}

/// The summary of `laconic budget`, followed by its curves.
pub fn answer(report: &Report) -> Element {
    let screen = first_screen(report).map(|screen| Html::of_first_screen(&screen));
    let has_curves = report.replays.as_ref().is_some_and(|replays| {
        !replays.batch_wait_curve.is_empty() || !replays.failover_curve.is_empty()
    });
    let curves = has_curves.then(|| {
        let section = tag("section").with(tag("h2").with("What each setting does"));
        section.with(charts(report, &["batch_wait", "timers"]))
    });
    tag("div").with_all(screen).with_all(curves)
}

/// Where the messages went, and what to change.
pub fn messages(report: &Report) -> Element {
    if let Some(costs) = &report.etcd {
        let timers = costs.timers.iter().flat_map(|it| etcd_timers::document(Some(it), true));
        return tables("messages", &Vec::from_iter(timers.chain(costs.document())));
    }
    let costs = report.costs;
    let tiles = [
        tile(costs.messages, count),
        tile(costs.syncs, count),
        tile(costs.bytes_sent, size),
        tile(costs.bytes_written, size),
    ];
    let overview = tag("section")
        .class("budget")
        .with(tag("h2").with("Message budget"))
        .with(tag("div").class("tiles").with_all(tiles))
        .with(charts(report, &["prefixes", "clients", "purposes"]));
    tag("div").with(overview).with(tables("messages", &[advice(report), spending(report)].concat()))
}

/// The limits, and who causes the load.
pub fn load(report: &Report) -> Element {
    if report.etcd.is_none() {
        return tables("load", &details(report));
    }
    let mut blocks = background(&report.diagnosis, true);
    blocks.push(heading("What the doctor could not see"));
    blocks.push(Block::List(report.diagnosis.unseen.clone()));
    tables("load", &blocks)
}

/// One section for each heading of `blocks`. `name` distinguishes their keys from those of other
/// sections.
fn tables(name: &str, blocks: &[Block]) -> Element {
    let parts = blocks.chunk_by(|_, next| !matches!(next, Block::Heading(_)));
    // Make each section focusable, so that a wide table can be scrolled with the keyboard.
    let parts = parts.enumerate().map(|(place, part)| {
        let section = tag("section").set("tabindex", 0).set("data-key", format!("{name}-{place}"));
        section.with(Html::of_blocks(part))
    });
    tag("div").class("details").with_all(parts)
}
