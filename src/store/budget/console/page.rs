//! The page around the views: the style and the helpers that every report has, and the console's.

use crate::Report;
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use laconic_budget::{fill, html};
use laconic_history::Evidence;
use ring::digest::{SHA256, digest};

use crate::console::markup::{Html, button, tag};
use crate::console::view::{empty, fixed};

const PAGE: &str = include_str!("assets/console.html");
const STYLE: &str = include_str!("assets/console.css");
/// The page's scripts. Each comes before the scripts that use it.
const SCRIPTS: [&str; 3] =
    [html::HELPERS, include_str!("assets/timeline.js"), include_str!("assets/console.js")];

/// The windows that the page offers: the label, and the seconds.
const WINDOWS: [(&str, u32); 6] = [
    ("1 min", 60),
    ("5 min", 300),
    ("1 h", 3_600),
    ("6 h", 21_600),
    ("1 day", 86_400),
    ("1 week", 604_800),
];

/// `mode` tells the script what the page can do: `live`, `saved` or `report`.
fn page(mode: &str, controls: Vec<Html>, views: Html) -> String {
    let script = SCRIPTS.join("\n");
    // Only this script may run, whatever else finds its way into the page.
    let hash = BASE64_STANDARD.encode(digest(&SHA256, script.as_bytes()));
    let connect = if mode == "report" { "'none'" } else { "'self'" };
    let title = if mode == "report" { "Message budget of a served cluster" } else { "Laconic" };
    fill(
        PAGE,
        &[
            ("title", &title),
            ("mode", &mode),
            ("hash", &hash),
            ("connect", &connect),
            ("controls", &tag("div").set("id", "controls").with_all(controls)),
            ("version", &env!("CARGO_PKG_VERSION")),
            ("style", &(html::style() + STYLE)),
            ("script", &script),
            ("views", &views),
        ],
    )
}

/// The page that asks its server for other periods. It has no `view` while no member answers.
pub fn console_page(view: Option<Html>, is_live: bool) -> String {
    let windows = WINDOWS.map(|(label, seconds)| button(label).set("data-last", seconds));
    let windows = tag("span").class("joined").set("role", "group").with_all(windows);
    let (mode, label, id) =
        if is_live { ("live", "Pause", "pause") } else { ("saved", "All", "all") };
    let controls = vec![windows.set("aria-label", "The time shown"), button(label).set("id", id)];
    page(mode, controls, view.unwrap_or_else(empty))
}

/// One file that shows each of `reports` with its evidence, and loads nothing.
pub fn report_page<'a>(reports: impl IntoIterator<Item = (&'a Report, &'a Evidence)>) -> String {
    let views = reports.into_iter().map(|(report, evidence)| fixed(evidence, report));
    page("report", Vec::new(), views.collect())
}
