//! HTML that is safe by construction. Clients choose the names of keys, so a string becomes markup
//! only through this module, which escapes it.

use std::fmt;

use laconic_budget::first_screen::FirstScreen;
use laconic_budget::{Chart, elements, escaped};
use laconic_util::blocks::Block;

/// Some complete elements or escaped text.
#[derive(Clone, Debug, Default)]
pub struct Html(String);

impl Html {
    /// The blocks of a document.
    pub fn of_blocks(blocks: &[Block]) -> Html {
        Html(elements(blocks))
    }

    /// The top of a report.
    pub fn of_first_screen(screen: &FirstScreen) -> Html {
        Html(screen.html())
    }

    /// A chart.
    pub fn of_chart(chart: &Chart) -> Html {
        Html(chart.html())
    }

    /// Data for the page's script.
    pub fn of_data(value: &impl serde::Serialize) -> Html {
        let json = laconic_budget::html::embedded(value).expect("it has no maps");
        Html(format!("<script type=\"application/json\">{json}</script>"))
    }
}

impl fmt::Display for Html {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl From<&str> for Html {
    fn from(text: &str) -> Html {
        Html(escaped(text))
    }
}

impl From<String> for Html {
    fn from(text: String) -> Html {
        Html::from(text.as_str())
    }
}

impl From<Element> for Html {
    fn from(Element { name, attributes, content }: Element) -> Html {
        Html(format!("<{name}{attributes}>{content}</{name}>"))
    }
}

/// An element that is being built.
#[derive(Clone, Debug)]
pub struct Element {
    name: &'static str,
    attributes: String,
    content: String,
}

/// An empty element.
pub const fn tag(name: &'static str) -> Element {
    Element { name, attributes: String::new(), content: String::new() }
}

impl Element {
    pub fn set(mut self, name: &'static str, value: impl fmt::Display) -> Element {
        let value = escaped(&value.to_string()).replace('"', "&quot;");
        self.attributes += &format!(" {name}=\"{value}\"");
        self
    }

    pub fn class(self, names: impl fmt::Display) -> Element {
        self.set("class", names)
    }

    /// Gives the element a tooltip, which the keyboard reaches too. `key` identifies the element
    /// after an update.
    pub fn with_tooltip(self, key: impl fmt::Display, words: &str) -> Element {
        self.set("tabindex", 0).set("data-key", key).set("data-tip", words)
    }

    pub fn with(mut self, child: impl Into<Html>) -> Element {
        self.content += &child.into().0;
        self
    }

    pub fn with_all(self, children: impl IntoIterator<Item = impl Into<Html>>) -> Element {
        children.into_iter().fold(self, Element::with)
    }
}

/// A remark in small grey letters.
pub fn muted_text(words: impl Into<Html>) -> Element {
    tag("p").class("quiet").with(words)
}

/// A bar that is filled to `share`, which is from 0 to 1.
pub fn progress_bar(share: f64, class: &str) -> Element {
    let width = format!("width: {:.1}%", 100.0 * share.clamp(0.0, 1.0));
    tag("span").class(format!("meter {class}")).with(tag("span").set("style", width))
}

/// Adds a sentence of a report to `element`. Text between backticks is shown as code.
pub fn sentence(element: Element, words: &str) -> Element {
    let parts = words.split('`').enumerate().map(|(place, part)| {
        if place % 2 == 1 { tag("code").with(part).into() } else { Html::from(part) }
    });
    // An odd number of backticks means that one is part of a name. The text is then shown
    // unchanged.
    let is_paired = words.matches('`').count().is_multiple_of(2);
    if is_paired { element.with_all(parts) } else { element.with(words) }
}
