//! The console's section on the costs in the period: the charts and the tables of `laconic budget`.

use laconic_budget::{sections, side_by_side};
use laconic_doctor::background;
use laconic_util::blocks::{Block, list};
use laconic_util::words::number;

use crate::console::markup::{Html, tag};
use crate::document::{advice, chart, details, spending};
use crate::first_screen::first_screen;
use crate::report::{Cost, Report};

fn tile(cost: Cost) -> Html {
    let beside = match cost.ratio() {
        Some(ratio) => {
            format!("{} times the minimum of {}", number(ratio, 1), cost.amount(cost.minimum))
        }
        None => "the minimum is 0".to_owned(),
    };
    let spent = format!("{} {}", cost.amount(cost.spent), cost.name.trim_start_matches("bytes "));
    tag("div").class("tile").with(tag("b").with(spent)).with(tag("span").with(beside))
}

/// The summary of `laconic budget`, followed by its curves.
pub fn answer(report: &Report) -> Html {
    let names = ["batch_wait", "timers"].into_iter().filter(|_| report.etcd.is_none());
    let curves = Vec::from_iter(names.filter_map(|name| chart(report, name)));
    let section = tag("section").with(tag("h2").with("What each setting does"));
    let section = (!curves.is_empty()).then(|| section.with(side_by_side(&curves)));
    tag("div").with_all(first_screen(report).map(|screen| screen.html())).with_all(section)
}

/// Where the messages went, and what to change.
pub fn messages(report: &Report) -> Html {
    if let Some(costs) = &report.etcd {
        return tables("messages", &costs.document(true));
    }
    let charts = ["prefixes", "clients", "purposes"].iter().filter_map(|name| chart(report, name));
    let overview = tag("section")
        .class("budget")
        .with(tag("h2").with("Message budget"))
        .with(tag("div").class("tiles").with_all(report.costs.all().map(tile)))
        .with(side_by_side(&Vec::from_iter(charts)));
    tag("div").with(overview).with(tables("messages", &[advice(report), spending(report)].concat()))
}

/// The limits, and who causes the load.
pub fn load(report: &Report) -> Html {
    if report.etcd.is_none() {
        return tables("load", &details(report));
    }
    let unseen = list("What the doctor could not see", report.diagnosis.unseen.clone());
    tables("load", &[background(&report.diagnosis, true), unseen].concat())
}

/// One section for each heading of `blocks`. `name` distinguishes their keys from those of other
/// sections.
fn tables(name: &str, blocks: &[Block]) -> Html {
    // Make each section focusable, so that a wide table can be scrolled with the keyboard.
    let parts = sections(blocks).enumerate();
    let parts =
        parts.map(|(place, it)| it.set("tabindex", 0).set("data-key", format!("{name}-{place}")));
    tag("div").class("details").with_all(parts)
}
