//! The report as one self-contained HTML file: the same text as in the other formats, the charts,
//! and the reports as JSON for the space-time diagram. All text is escaped.

use laconic_util::blocks::{Block, heading, table};
use laconic_util::words::{count, number};
use serde::Serialize;

use super::advice::{OVERLAP, WITHOUT_SAVING, findings_with, savings_overlap, sentences};
use super::charts::{Chart, chart};
use super::diff::Difference;
use super::document::{
    is_simulated_here, judged, knobs, lost_credit, next_step, opening, partial, parts, setup,
    spent, title, verdict,
};
use super::first_screen::FirstScreen;
use super::markup::{escaped, text, with_code};
use super::overview::{self, big_figure};
use super::page::elements;
use super::report::{BudgetReport, Figure, FindingVerdict, SCHEMA};

pub use super::document::problems;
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
///
/// # Errors
/// If a report cannot be written as JSON.
pub fn html(reports: &[BudgetReport]) -> Result<String, serde_json::Error> {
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
///
/// # Errors
/// If a report cannot be written as JSON.
pub fn html_with(
    reports: &[BudgetReport],
    more: &[Additions],
) -> Result<String, serde_json::Error> {
    page(reports, None, more)
}

/// One HTML file that shows what changed between two `reports`, and then either of them.
///
/// # Errors
/// If they cannot be written as JSON.
pub fn html_of_difference(
    reports: &[BudgetReport; 2],
    difference: &Difference,
) -> Result<String, serde_json::Error> {
    page(reports, Some(difference), &[])
}

fn page(
    reports: &[BudgetReport],
    difference: Option<&Difference>,
    more: &[Additions],
) -> Result<String, serde_json::Error> {
    let names = names(reports, difference.is_some());
    let pair = <&[BudgetReport; 2]>::try_from(reports).ok().zip(difference);
    let changes =
        difference.map(|difference| difference.first_screen().html() + &changes(difference));
    let runs =
        (reports.len() > 1).then(|| section("runs", &elements(&table_of_runs(reports, &names))));
    let above = [changes, runs].into_iter().flatten().collect::<String>();
    let nothing = Additions::default();
    let more = |place: usize| more.get(place).unwrap_or(&nothing);
    let shown: String = (0..reports.len())
        .map(|place| shown(&reports[place], &names[place], more(place), pair.is_none()))
        .collect();
    let scripts = scripts(&[&SCRIPTS[..], &[MAIN]].concat());
    let style = style();
    let version = format!("Laconic {}, schema {SCHEMA}.", env!("CARGO_PKG_VERSION"));
    let page = PAGE.replace("{{style}}", &style).replace("{{scripts}}", &scripts);
    // Slots are filled one after the other, because a filled-in text may itself look like a slot.
    let mut filled = String::new();
    let mut rest = page.as_str();
    let title = pair.map_or("Message budget".to_owned(), |(both, _)| title_of_difference(both));
    for (slot, content) in [
        ("{{title}}", escaped(&title)),
        ("{{title}}", escaped(&title)),
        ("{{above}}", above),
        ("{{version}}", version),
        ("{{shown}}", shown),
        ("{{difference}}", embedded(&difference)?),
        ("{{reports}}", embedded(&reports)?),
    ] {
        let (before, after) = rest.split_once(slot).unwrap_or((rest, ""));
        filled = [&filled, before, &content].concat();
        rest = after;
    }
    Ok(filled + rest)
}

fn title_of_difference([before, after]: &[BudgetReport; 2]) -> String {
    let (old, new) = (&before.run, &after.run);
    if (title(old), &old.profile) == (title(new), &new.profile) {
        format!("Before and after: {}", title(new))
    } else if title(old) == title(new) {
        format!("From {} to {}: {}", old.profile, new.profile, title(new))
    } else {
        format!("From {} to {}", title(old), title(new))
    }
}

/// These scripts as elements.
pub fn scripts(scripts: &[&str]) -> String {
    scripts.iter().map(|script| format!("<script>\n{script}\n</script>\n")).collect()
}

/// For each run the shortest name that no other run of the page has.
fn names(reports: &[BudgetReport], is_difference: bool) -> Vec<String> {
    let name = |place: usize, length: usize| {
        let run = &reports[place].run;
        let profile = format!(", profile {}", run.profile);
        let number = format!(", run {}", place + 1);
        let more = [profile, number][..length].concat();
        title(run) + &more
    };
    let places = 0..reports.len();
    let shortest = |place| {
        let is_alone = |length: &usize| {
            places
                .clone()
                .all(|other| other == place || name(other, *length) != name(place, *length))
        };
        name(place, (0..2).find(is_alone).unwrap_or(2))
    };
    if is_difference {
        return places
            .zip(["Before", "After"])
            .map(|(at, when)| format!("{when}: {}", name(at, 1)))
            .collect();
    }
    places.clone().map(shortest).collect()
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

/// The parts of a report as sections, except those whose IDs are in `without`.
pub fn sections(report: &BudgetReport, without: &[&str]) -> String {
    let parts = parts(report, true).into_iter().filter(|(id, ..)| !without.contains(id));
    let sections = parts.map(|(id, charts, blocks)| match id {
        "headline" => section(id, &headline(report)),
        "findings" => section(id, &findings(report)),
        _ => section(id, &with_charts(report, charts, &blocks)),
    });
    sections.collect()
}

/// What changed, as a section with the ID `changes`.
pub fn changes(difference: &Difference) -> String {
    section("changes", &elements(&difference.document()))
}

/// What the page's script shows when a run is chosen: its name, its verdict, and its parts. Below a
/// difference, a run has no first screen of its own.
fn shown(report: &BudgetReport, name: &str, more: &Additions, has_first_screen: bool) -> String {
    let name = text("h1 id=\"name\"", name);
    let run = &report.run;
    let badge = match run.verdict.as_ref().is_some_and(|verdict| verdict.passed) {
        true if lost_credit(run).is_some() => "span class=\"badge fair\"",
        true => "span class=\"badge good\"",
        // Only our own simulator judges a run.
        false if !is_simulated_here(run) => "span class=\"badge\"",
        false => "span class=\"badge bad\"",
    };
    let verdict = text(badge, &verdict(run));
    let setup = escaped(&setup(report));

    let first = match &more.first {
        _ if !has_first_screen => String::new(),
        Some(first) => first.html(),
        None => overview::of_run(report).html(),
    };
    let optional =
        |id, content: String| if content.is_empty() { content } else { section(id, &content) };
    let sections = [
        optional("partial", elements(&partial(report))),
        first,
        optional("curves", curves(more)),
        optional("advice", with_code(&elements(&more.advice))),
        sections(report, &["partial"]),
        optional("more", elements(&more.last)),
    ]
    .concat();

    let head = format!("<div>{name}<span id=\"verdict\">{verdict} {setup}</span></div>");
    format!("<template class=\"run\">\n{head}\n{sections}</template>\n")
}

fn curves(more: &Additions) -> String {
    if more.above_curves.is_empty() {
        return String::new();
    }
    let titled = |it: &Chart| format!("<div>{}{}</div>\n", text("h3", &it.title), it.html());
    let charts = String::from_iter(more.curves.iter().map(titled));
    format!("{}<div class=\"two\">\n{charts}</div>\n", elements(&more.above_curves))
}

fn section(id: &str, content: &str) -> String {
    format!("<section id=\"{id}\">\n{content}</section>\n")
}

fn folded(title: &str, content: &str) -> String {
    format!("<details>{}\n{content}</details>\n", text("summary", title))
}

/// A part's introduction, its charts, and their numbers in a collapsed section.
fn with_charts(report: &BudgetReport, names: &[&str], told: &[Block]) -> String {
    let charts = names.iter().filter_map(|name| chart(report, name));
    let charts = charts.map(|chart| {
        format!("<div>{}{}</div>\n", text("p class=\"quiet\"", &chart.title), chart.html())
    });
    let charts: String = charts.collect();
    if charts.is_empty() {
        return elements(told);
    }
    let is_sentence = |block: &Block| matches!(block, Block::Heading(_) | Block::Paragraph(_));
    let (sentences, numbers) =
        told.split_at(told.iter().position(|block| !is_sentence(block)).unwrap_or(told.len()));
    let numbers = folded("In words and numbers", &elements(numbers));
    format!("{}<div class=\"two\">\n{charts}</div>\n{numbers}", elements(sentences))
}

fn headline(report: &BudgetReport) -> String {
    let run = &report.run;
    let cards = report.figures.iter().map(|figure| big_figure(figure).html());
    let tiles = spent(report).map(|(number, what)| {
        format!("<div class=\"tile\">{}{}</div>", text("b", &number), text("span", what))
    });
    let knobs = match knobs(run) {
        none if none.is_empty() => String::new(),
        knobs => {
            folded("Settings that differ from the profile course", &elements(&[Block::List(knobs)]))
        }
    };
    let problems = problems(run).join(" ");
    let passed = run.verdict.as_ref().is_some_and(|verdict| verdict.passed);
    let element = if passed { "p id=\"problems\"" } else { "p id=\"problems\" class=\"bad\"" };
    let problems = if problems.is_empty() { problems } else { text(element, &problems) };
    [
        &problems,
        &elements(&opening(report, next_step(report))),
        "<div class=\"grid\">\n",
        &cards.collect::<String>(),
        "</div>\n<div class=\"tiles\">",
        &tiles.concat(),
        "</div>\n",
        &elements(&[Block::List(judged(run))]),
        &knobs,
    ]
    .concat()
}

fn findings(report: &BudgetReport) -> String {
    let found = findings_with(report, FindingVerdict::Found).map(|finding| {
        let told = sentences(report, finding);
        let told: String = told.iter().map(|sentence| text("p", sentence)).collect();
        let title = text("h3", finding.title);
        format!(
            "<div class=\"card finding\" data-finding=\"{}\">{title}{told}</div>\n",
            finding.name
        )
    });
    let found: String = found.collect();
    let others = WITHOUT_SAVING.map(|(verdict, words)| {
        let told = findings_with(report, verdict).map(|finding| {
            let title = text("b", &format!("{}. ", finding.title));
            format!(
                "<li data-finding=\"{}\">{title}{}</li>",
                finding.name,
                escaped(&finding.summary)
            )
        });
        let told: String = told.collect();
        if told.is_empty() {
            told
        } else {
            folded(words, &format!("<ul class=\"compact\">{told}</ul>"))
        }
    });
    let title = text("h2", "Findings");
    let overlap = if savings_overlap(report) { text("p", OVERLAP) } else { String::new() };
    format!("{title}<div class=\"grid\">\n{found}</div>\n{overlap}{}", others.concat())
}

/// JSON that is safe inside an element. A "<" occurs only within strings, where it is written as an
/// escape, so no text can end the element.
pub fn embedded(value: &impl Serialize) -> Result<String, serde_json::Error> {
    Ok(serde_json::to_string(value)?.replace('<', "\\u003c"))
}
