//! The report as one self-contained HTML file: the same text as in the other formats, the charts,
//! and the reports as JSON for the space-time diagram. All text is escaped.

use laconic_util::blocks::{Block, heading, table};
use laconic_util::words::{count, number};

use super::advice::{WITHOUT_SAVING, findings_with, overlap, sentences};
use super::charts::{Chart, chart};
use super::diff::Difference;
use super::document::{is_simulated_here, lost_credit, partial, parts, setup, title, verdict};
use super::first_screen::{FirstScreen, Tone};
use super::markup::{Html, tag};
use super::overview;
use super::page::{elements, fill, side_by_side};
use super::report::{BudgetReport, Figure, Finding, FindingVerdict, SCHEMA};

pub use super::document::problems;
pub use super::markup::embedded;
pub use super::page::style;

const PAGE: &str = include_str!("assets/page.html");

/// The script that every page has: element builders, number formats, tooltips and the theme.
pub const HELPERS: &str = include_str!("assets/page.js");

/// The scripts that display reports, in dependency order.
pub const SCRIPTS: [&str; 4] = [
    HELPERS,
    include_str!("assets/space_time.js"),
    include_str!("assets/steering.js"),
    include_str!("assets/report.js"),
];

/// The script that switches between the reports of a page.
const MAIN: &str = include_str!("assets/main.js");

/// One HTML file that shows `reports`, at least one; the first is shown first.
pub fn html(reports: &[BudgetReport]) -> String {
    page(reports, None, &[])
}

/// What a page shows besides a report. An empty part is left out.
#[derive(Debug, Default)]
pub struct Additions {
    /// Replaces the first screen that the report alone would get.
    pub first: Option<FirstScreen>,
    /// The heading and the text of the section that follows the first screen.
    pub above_curves: Vec<Block>,
    /// The charts of that section.
    pub curves: Vec<Chart>,
    /// The section after that.
    pub advice: Vec<Block>,
    /// The last section.
    pub last: Vec<Block>,
}

/// Like [`html`], with additions to each report.
pub fn html_with(reports: &[BudgetReport], more: &[Additions]) -> String {
    page(reports, None, more)
}

/// One HTML file that shows what changed between two `reports`, and then either of them.
pub fn html_of_difference(reports: &[BudgetReport; 2], difference: &Difference) -> String {
    page(reports, Some(difference), &[])
}

fn page(reports: &[BudgetReport], difference: Option<&Difference>, more: &[Additions]) -> String {
    let names = names(reports, difference.is_some());
    let mut above = Vec::new();
    let mut page_title = "Message budget".to_owned();
    if let (Some(difference), [_, after]) = (difference, reports) {
        let details = section("changes").with(elements(&difference.details()));
        above = vec![difference.first_screen().html(), details];
        page_title = format!("Before and after: {}", title(&after.run));
    }
    if reports.len() > 1 {
        above.push(section("runs").with(elements(&table_of_runs(reports, &names))));
    }

    let nothing = Additions::default();
    let runs = reports.iter().zip(&names).enumerate().map(|(place, (report, name))| {
        shown(report, name, more.get(place).unwrap_or(&nothing), difference.is_none())
    });
    fill(
        PAGE,
        &[
            ("title", &Html::from(page_title)),
            ("style", &style()),
            ("above", &Html::from_iter(above)),
            ("version", &format!("Laconic {}, schema {SCHEMA}.", env!("CARGO_PKG_VERSION"))),
            ("shown", &Html::from_iter(runs)),
            ("difference", &embedded(&difference)),
            ("reports", &embedded(&reports)),
            ("scripts", &scripts(&[&SCRIPTS[..], &[MAIN]].concat())),
        ],
    )
}

/// These scripts as elements.
pub fn scripts(scripts: &[&str]) -> String {
    scripts.iter().map(|script| format!("<script>\n{script}\n</script>\n")).collect()
}

/// For each run the shortest name that no other run of the page has.
fn names(reports: &[BudgetReport], is_difference: bool) -> Vec<String> {
    let names = Vec::from_iter((1..).zip(reports).map(|(number, BudgetReport { run, .. })| {
        let with_profile = format!("{}, profile {}", title(run), run.profile);
        [title(run), with_profile.clone(), format!("{with_profile}, run {number}")]
    }));
    if is_difference {
        return vec![format!("Before: {}", names[0][1]), format!("After: {}", names[1][1])];
    }
    let is_unique = |name: &&String| names.iter().filter(|it| it.contains(name)).count() == 1;
    names.iter().map(|own| own.iter().find(is_unique).unwrap_or(&own[2]).clone()).collect()
}

/// A table of the runs. The script turns their names into buttons.
fn table_of_runs(reports: &[BudgetReport], names: &[String]) -> Vec<Block> {
    let row = |(report, name): (&BudgetReport, &String)| {
        let figures = report.figures.iter().map(|Figure { value, floor, .. }| {
            let told = value
                .zip(*floor)
                .map(|(value, floor)| format!("{} ({})", number(value, 2), number(floor, 2)));
            told.unwrap_or_else(|| "-".to_owned())
        });
        let run = [name.clone(), count(report.run.messages), count(report.run.puts)];
        run.into_iter().chain(figures).collect()
    };
    let figures = reports.iter().take(1).flat_map(|report| &report.figures);
    let head = ["run", "messages", "puts"].into_iter().chain(figures.map(|figure| figure.title));
    let rows = reports.iter().zip(names).map(row).collect();
    vec![
        heading("Runs"),
        Block::Paragraph("Each figure with its minimum in brackets.".to_owned()),
        table(&head.collect::<Vec<_>>(), 1, rows),
    ]
}

/// What changed, as a section with the ID `changes`.
pub fn changes(difference: &Difference) -> Html {
    section("changes").with(elements(&difference.document()))
}

/// What the page's script shows when a run is chosen: its name, its verdict, and its parts. Below a
/// difference, a run has no first screen of its own.
fn shown(report: &BudgetReport, name: &str, more: &Additions, has_first_screen: bool) -> Html {
    let run = &report.run;
    let tone = match run.verdict.as_ref().is_some_and(|verdict| verdict.passed) {
        true if lost_credit(run).is_some() => Tone::Fair,
        true => Tone::Good,
        // Only our own simulator judges a run.
        false if !is_simulated_here(run) => Tone::Neutral,
        false => Tone::Bad,
    };
    let badge = tag("span").class(format!("badge {tone}")).with(verdict(run));
    let state = tag("span").set("id", "verdict").with(badge).with(" ").with(setup(report));
    let mut all = vec![tag("div").with(tag("h1").set("id", "name").with(name)).with(state)];

    let optional =
        |id, blocks: &[Block]| (!blocks.is_empty()).then(|| section(id).with(elements(blocks)));
    all.extend(optional("partial", &partial(report)));
    if has_first_screen {
        all.push(more.first.clone().unwrap_or_else(|| overview::of_run(report)).html());
    }
    all.extend(
        optional("curves", &more.above_curves).map(|it| it.with(side_by_side(&more.curves))),
    );
    all.extend(optional("advice", &more.advice));

    for (id, charts, blocks) in parts(report, true) {
        let content = match id {
            "partial" => continue,
            "findings" => findings(report),
            _ => with_charts(report, charts, &blocks),
        };
        all.push(section(id).with(content));
    }
    all.extend(optional("more", &more.last));
    tag("template").class("run").with_all(all)
}

fn section(id: &str) -> Html {
    tag("section").set("id", id)
}

fn folded(title: &str, content: Html) -> Html {
    tag("details").with(tag("summary").with(title)).with(content)
}

/// A part's introduction, its charts, and their numbers in a collapsed section.
fn with_charts(report: &BudgetReport, names: &[&str], told: &[Block]) -> Html {
    let charts = Vec::from_iter(names.iter().filter_map(|name| chart(report, name)));
    if charts.is_empty() {
        return elements(told);
    }
    let is_sentence = |block: &&Block| matches!(block, Block::Heading(_) | Block::Paragraph(_));
    let (sentences, numbers) = told.split_at(told.iter().take_while(is_sentence).count());
    let numbers = folded("In words and numbers", elements(numbers));
    elements(sentences).with(side_by_side(&charts)).with(numbers)
}

/// A card for each finding, and the other checks in collapsed sections.
fn findings(report: &BudgetReport) -> Html {
    let card = |finding: &Finding| {
        let card = tag("div").class("card finding").set("data-finding", finding.name);
        let told = sentences(report, finding).into_iter().map(|it| tag("p").with(it));
        card.with(tag("h3").with(finding.title)).with_all(told)
    };
    let cards = findings_with(report, FindingVerdict::Found).map(card);
    let mut all = vec![tag("h2").with("Findings"), tag("div").class("grid").with_all(cards)];
    all.push(elements(overlap(report).as_slice()));

    let item = |finding: &Finding| {
        let title = tag("b").with(finding.title).with(". ");
        tag("li").set("data-finding", finding.name).with(title).with(&finding.summary)
    };
    for (verdict, words) in WITHOUT_SAVING {
        let items = Vec::from_iter(findings_with(report, verdict).map(item));
        if !items.is_empty() {
            all.push(folded(words, tag("ul").class("compact").with_all(items)));
        }
    }
    Html::from_iter(all)
}
