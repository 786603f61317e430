//! The console's section on the costs in the period: the charts and the tables of `laconic budget`.

use laconic_budget::{sections, side_by_side};
use laconic_doctor::background;
use laconic_util::blocks::{Block, list};

use crate::console::markup::{Html, tag};
use crate::document::{advice, chart, details, spending};
use crate::first_screen::first_screen;
use crate::report::Report;

/// A section with the charts of these `names`; `None` if none has anything to draw.
fn charts(title: &str, names: &[&str], report: &Report) -> Option<Html> {
    let charts = Vec::from_iter(names.iter().filter_map(|name| chart(report, name)));
    let section = tag("section").with(tag("h2").with(title));
    (!charts.is_empty()).then(|| section.with(side_by_side(&charts)))
}

/// The summary of `laconic budget`, followed by its curves.
pub fn answer(report: &Report) -> Html {
    let curves = charts("What each setting does", &["batch_wait", "timers"], report);
    let curves = curves.filter(|_| report.etcd.is_none());
    tag("div").with_all(first_screen(report).map(|screen| screen.html())).with_all(curves)
}

/// Where the messages went, and what to change.
pub fn messages(report: &Report) -> Html {
    if let Some(costs) = &report.etcd {
        return tables("messages", &costs.document(true));
    }
    let shares = charts("Message budget", &["prefixes", "clients", "purposes"], report);
    let tables = tables("messages", &[advice(report), spending(report)].concat());
    tag("div").with_all(shares).with(tables)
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
