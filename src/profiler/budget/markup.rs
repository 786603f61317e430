//! Text as HTML. Every text is escaped.

/// `text` with what HTML would read as marks written as entities.
pub fn escaped(text: &str) -> String {
    svg::node::Text::new(text).to_string()
}

/// An element, given with its attributes, around a text.
pub(crate) fn text(element: &str, text: &str) -> String {
    let name = element.split(' ').next().unwrap_or_default();
    format!("<{element}>{}</{name}>", escaped(text))
}

/// `html` with each pair of backticks as an element `code`.
pub(crate) fn with_code(html: &str) -> String {
    let mut shown = String::new();
    let mut rest = html;
    while let Some((before, from_code)) = rest.split_once('`')
        && let Some((code, after)) = from_code.split_once('`')
    {
        shown += &format!("{before}<code>{code}</code>");
        rest = after;
    }
    shown + rest
}
