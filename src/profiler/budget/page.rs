//! What all pages are made of, and the page of a document with charts, which has no scripts.

use std::fmt::Display;

use laconic_util::blocks::{Block, Table};

use super::charts::{self, Chart};
use super::markup::{Html, tag};

/// The style of every page.
pub fn style() -> String {
    [charts::colours().as_str(), include_str!("assets/page.css"), charts::STYLE].concat()
}

/// `template` with each `{{name}}` replaced by the slot of that name. It is read only once, because
/// the content of a slot may itself look like a slot.
///
/// # Panics
/// If `slots` lacks one of these names.
pub fn fill(template: &str, slots: &[(&str, &dyn Display)]) -> String {
    let filled = |part: &str| {
        let Some((name, rest)) = part.split_once("}}") else { return part.to_owned() };
        let (_, content) = slots.iter().find(|slot| slot.0 == name).expect("each slot is given");
        format!("{content}{rest}")
    };
    template.split("{{").map(filled).collect()
}

/// One HTML file with these charts first and these blocks below them.
pub fn page(title: &str, charts: &[Chart], blocks: &[Block]) -> String {
    let section = |it: &Chart| tag("section").with(tag("h2").with(&it.title)).with(it.html());
    page_below(title, charts.iter().map(section).collect(), blocks)
}

/// One HTML file with these blocks below the elements in `top`.
pub fn page_below(title: &str, top: Html, blocks: &[Block]) -> String {
    let content = Html::default().with(top).with_all(sections(blocks));
    let slots: [(_, &dyn Display); 3] =
        [("title", &Html::from(title)), ("style", &style()), ("content", &content)];
    fill(include_str!("assets/plain.html"), &slots)
}

/// A section for each heading of `blocks`.
pub fn sections(blocks: &[Block]) -> impl Iterator<Item = Html> {
    let parts = blocks.chunk_by(|_, next| !matches!(next, Block::Heading(_)));
    parts.map(|part| tag("section").with(elements(part)))
}

/// The `charts` side by side, each below its title.
pub fn side_by_side(charts: &[Chart]) -> Html {
    let titled =
        |it: &Chart| tag("div").with(tag("p").class("quiet").with(&it.title)).with(it.html());
    tag("div").class("two").with_all(charts.iter().map(titled))
}

/// The blocks as elements, one after the other.
pub(crate) fn elements(blocks: &[Block]) -> Html {
    let item = |words: &String| tag("li").with(Html::sentence(words));
    let element = |block: &Block| match block {
        Block::Heading(words) => tag("h2").with(words),
        Block::Paragraph(words) => tag("p").with(Html::sentence(words)),
        Block::List(items) => tag("ul").class("compact").with_all(items.iter().map(item)),
        Block::Table(Table { head, rows, left, .. }) => {
            let head = tag("thead").with(row("th", head, *left));
            let body = tag("tbody").with_all(rows.iter().map(|cells| row("td", cells, *left)));
            tag("div").class("scroll").with(tag("table").with(head).with(body))
        }
    };
    blocks.iter().map(element).collect()
}

/// A row of a table, whose first `left` cells are words.
fn row(name: &'static str, cells: &[impl AsRef<str>], left: usize) -> Html {
    let cell = |(place, words): (usize, &str)| {
        // A screen reader would announce an empty heading.
        let cell = tag(if words.is_empty() { "td" } else { name }).with(words);
        if place < left { cell.class("text") } else { cell }
    };
    tag("tr").with_all(cells.iter().map(AsRef::as_ref).enumerate().map(cell))
}
