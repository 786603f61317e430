//! HTML that is safe by construction. Names come from files and from clients, so a string becomes
//! markup only through this module, which escapes it.

use std::fmt::{self, Display};

/// An element that is being built, or without a name just its content.
#[derive(Clone, Debug, Default)]
pub struct Html {
    name: &'static str,
    attributes: String,
    content: String,
}

/// An empty element.
pub const fn tag(name: &'static str) -> Html {
    Html { name, attributes: String::new(), content: String::new() }
}

impl Html {
    /// Markup that this crate has written or escaped.
    pub(crate) fn trusted(markup: impl Display) -> Html {
        Html { content: markup.to_string(), ..Html::default() }
    }

    /// Data for a page's script.
    pub fn data(value: &impl serde::Serialize) -> Html {
        tag("script").set("type", "application/json").with(Html::trusted(embedded(value)))
    }

    /// A sentence of a report. Text between backticks is shown as code.
    pub fn sentence(words: &str) -> Html {
        // An odd number of backticks means that one is part of a name.
        if words.matches('`').count() % 2 == 1 {
            return words.into();
        }
        let parts = words.split('`').zip(["", "code"].into_iter().cycle());
        parts.map(|(part, name)| tag(name).with(part)).collect()
    }

    /// Adds an attribute.
    pub fn set(mut self, name: &'static str, value: impl Display) -> Html {
        let value = escaped(&value.to_string()).replace('"', "&quot;");
        self.attributes += &format!(" {name}=\"{value}\"");
        self
    }

    /// Sets its classes.
    pub fn class(self, names: impl Display) -> Html {
        self.set("class", names)
    }

    /// Adds a tooltip, which the keyboard reaches too. `key` finds the element after an update.
    pub fn with_tooltip(self, key: impl Display, words: &str) -> Html {
        self.set("tabindex", 0).set("data-key", key).set("data-tip", words)
    }

    /// Adds an element or a text to its content.
    pub fn with(mut self, child: impl Into<Html>) -> Html {
        self.content += &child.into().to_string();
        self
    }

    /// Adds each of `children`.
    pub fn with_all(self, children: impl IntoIterator<Item = impl Into<Html>>) -> Html {
        children.into_iter().fold(self, Html::with)
    }
}

impl Display for Html {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Html { name: "", content, .. } => f.write_str(content),
            Html { name, attributes, content } => {
                write!(f, "<{name}{attributes}>{content}</{name}>")
            }
        }
    }
}

impl<Text: AsRef<str>> From<Text> for Html {
    fn from(text: Text) -> Html {
        Html::trusted(escaped(text.as_ref()))
    }
}

impl FromIterator<Html> for Html {
    fn from_iter<All: IntoIterator<Item = Html>>(all: All) -> Html {
        Html::default().with_all(all)
    }
}

/// `text` with what HTML would read as marks written as entities.
pub fn escaped(text: &str) -> String {
    svg::node::Text::new(text).to_string()
}

/// JSON that is safe inside an element. A "<" occurs only within strings, where it is written as an
/// escape, so no text can end the element.
pub fn embedded(value: &impl serde::Serialize) -> String {
    let json = serde_json::to_string(value).expect("the maps of a page have names as keys");
    json.replace('<', "\\u003c")
}
