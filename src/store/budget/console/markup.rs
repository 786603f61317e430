//! The elements that several parts of the console have.

pub use laconic_budget::markup::{Html, tag};

/// A section with its `title`, and a `hint` beside that.
pub fn section(title: &str, hint: &str) -> Html {
    let head = [tag("h2").with(title), tag("span").class("quiet").with(hint)];
    tag("section").with(tag("div").class("head").with_all(head))
}

/// A button that submits no form.
pub fn button(label: &str) -> Html {
    tag("button").set("type", "button").with(label)
}

/// A remark in small grey letters.
pub fn muted_text(words: impl Into<Html>) -> Html {
    tag("p").class("quiet").with(words)
}

/// A bar that is filled to `share`, which is from 0 to 1.
pub fn progress_bar(share: f64, class: &str) -> Html {
    let width = format!("width: {:.1}%", 100.0 * share.clamp(0.0, 1.0));
    tag("span").class(format!("meter {class}")).with(tag("span").set("style", width))
}
