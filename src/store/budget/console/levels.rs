//! Shows the fill levels of the resources that can pile up or run out.

use laconic_doctor::{Diagnosis, LevelRow, about, resource_amount, resource_label};
use laconic_history::{PrefixLimit, ResourceKind};
use laconic_util::words::{capital, count, size};

use crate::console::markup::{Element, progress_bar, tag};

/// The CSS class for a level that a trouble is about.
fn css_class_of_level(row: &LevelRow, diagnosis: &Diagnosis) -> Option<&'static str> {
    let blamed =
        diagnosis.troubles.iter().filter(|trouble| trouble.kind.resource_kind() == Some(row.name));
    blamed.map(|trouble| trouble.severity).max().map(crate::console::verdict::css_class_of_severity)
}

fn details(row: &LevelRow) -> String {
    let amount = |value: f64| resource_amount(row.name, value);
    let mut lines = vec![format!("highest at {}", row.member)];
    lines.extend(row.growth.map(|growth| format!("grows by {} a second", amount(growth))));
    lines.extend(row.full_in_seconds.map(|left| format!("full in about {}", about(left))));
    lines.extend(row.holders.iter().map(|holder| {
        let name = format!("{} {}", holder.who, holder.what);
        format!("{}: {}", name.trim(), amount(holder.amount as f64))
    }));
    lines.join("\n")
}

fn level(row: &LevelRow, diagnosis: &Diagnosis) -> Element {
    let LevelRow { name, value, limit, .. } = *row;
    let amount = |value: u64| resource_amount(name, value as f64);
    let figure = match name {
        ResourceKind::Certificate => format!("{} left", about(limit.saturating_sub(value) as f64)),
        _ if limit > 0 => format!("{} of {}", amount(value), amount(limit)),
        _ => amount(value),
    };
    let trend = if row.growth.is_some() { "↗ " } else { "" };
    let tone = css_class_of_level(row, diagnosis);
    let sign = if tone.is_some() { "▲ " } else { trend };
    let tone = tone.unwrap_or_default();
    let bar = if limit > 0 { progress_bar(value as f64 / limit as f64, tone) } else { tag("span") };
    tag("div")
        .class("level")
        .with_tooltip(format!("level-{name:?}"), &details(row))
        .with(tag("span").with(capital(resource_label(name))))
        .with(bar)
        .with(tag("span").class(format!("figure {tone}")).with(format!("{sign}{figure}")))
}

fn limit((place, limit): (usize, &PrefixLimit)) -> Element {
    let PrefixLimit { prefix, bytes, max_bytes, writes, max_writes_per_second } = limit;
    let mut figure = size(*bytes);
    let mut bar = tag("span");
    if *max_bytes > 0 {
        figure += &format!(" of {}", size(*max_bytes));
        bar = progress_bar(*bytes as f64 / *max_bytes as f64, "");
    }
    let mut label = format!("Limit of {prefix}");
    if *max_writes_per_second > 0 {
        label += &format!(", {} a second", count(*max_writes_per_second));
    }
    tag("div")
        .class("level limit")
        .with_tooltip(
            format!("limit-{place}"),
            &format!("{} writes since it was set", count(*writes)),
        )
        .with(tag("span").with(label))
        .with(bar)
        .with(tag("span").class("figure").with(figure))
}

/// A table of the resources in use, such as watchers and disk space, at the end of the period.
/// `None` if the members measure no such resource.
pub fn levels(diagnosis: &Diagnosis) -> Option<Element> {
    let mut rows = Vec::from_iter(diagnosis.levels.iter().filter(|row| row.value > 0));
    rows.sort_by_key(|row| row.limit == 0);
    let hint = tag("span").class("quiet").with("at the fullest member");
    let head = tag("div").class("head").with(tag("h2").with("Levels")).with(hint);
    let levels = rows.iter().map(|row| level(row, diagnosis));
    let levels = levels.chain(diagnosis.prefix_limits.iter().enumerate().map(limit));
    (!rows.is_empty()).then(|| tag("section").with(head).with_all(levels))
}
