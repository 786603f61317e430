//! The figures that differ most from before.

use laconic_doctor::{Diagnosis, no_changes};

use crate::console::markup::{Element, tag};

/// The changes in the period of `diagnosis`.
pub fn changes(diagnosis: &Diagnosis) -> Element {
    let hint = tag("span").class("quiet").with("means, against the time before");
    let head = tag("div").class("head").with(tag("h2").with("What changed")).with(hint);
    let content = match &diagnosis.changes[..] {
        [] => tag("p").class("quiet").with(no_changes(diagnosis)),
        changes => tag("ul").with_all(changes.iter().map(|change| tag("li").with(&*change.words))),
    };
    tag("section").class("changes").with(head).with(content)
}
