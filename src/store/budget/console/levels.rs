//! Shows the fill levels of the resources that can pile up or run out.

use laconic_doctor::{Diagnosis, LevelRow, about, resource_amount, resource_label};
use laconic_history::{PrefixLimit, ResourceKind};
use laconic_util::words::{capital, count, size};

use crate::console::markup::{Html, progress_bar, section, tag};
use crate::console::verdict::blame;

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

fn level(row: &LevelRow, diagnosis: &Diagnosis) -> Html {
    let LevelRow { name, value, limit, .. } = *row;
    let amount = |value: u64| resource_amount(name, value as f64);
    let figure = match name {
        ResourceKind::Certificate => format!("{} left", about(limit.saturating_sub(value) as f64)),
        _ if limit > 0 => format!("{} of {}", amount(value), amount(limit)),
        _ => amount(value),
    };
    let trend = if row.growth.is_some() { "↗ " } else { "" };
    let tone = blame(diagnosis, |trouble| trouble.kind.resource_kind() == Some(name));
    let sign = if tone.is_some() { "▲ " } else { trend };
    let tone = tone.unwrap_or_default();
    let figure = format!("{sign}{figure}");
    gauge(&capital(resource_label(name)), [value, limit], &figure, tone)
        .class("level")
        .with_tooltip(format!("level-{name:?}"), &details(row))
}

/// A row with a bar for `value`, unless its `limit` is 0.
fn gauge(label: &str, [value, limit]: [u64; 2], figure: &str, tone: &str) -> Html {
    let bar = if limit > 0 { progress_bar(value as f64 / limit as f64, tone) } else { tag("span") };
    let figure = tag("span").class(format!("figure {tone}")).with(figure);
    tag("div").with_all([tag("span").with(label), bar, figure])
}

fn limit((place, limit): (usize, &PrefixLimit)) -> Html {
    let PrefixLimit { prefix, bytes, max_bytes, writes, max_writes_per_second } = limit;
    let mut figure = size(*bytes);
    if *max_bytes > 0 {
        figure += &format!(" of {}", size(*max_bytes));
    }
    let mut label = format!("Limit of {prefix}");
    if *max_writes_per_second > 0 {
        label += &format!(", {} a second", count(*max_writes_per_second));
    }
    let details = format!("{} writes since it was set", count(*writes));
    let row = gauge(&label, [*bytes, *max_bytes], &figure, "").class("level limit");
    row.with_tooltip(format!("limit-{place}"), &details)
}

/// A table of the resources in use, such as watchers and disk space, at the end of the period.
/// `None` if the members measure no such resource.
pub fn levels(diagnosis: &Diagnosis) -> Option<Html> {
    let mut rows = Vec::from_iter(diagnosis.levels.iter().filter(|row| row.value > 0));
    rows.sort_by_key(|row| row.limit == 0);
    let levels = rows.iter().map(|row| level(row, diagnosis));
    let levels = levels.chain(diagnosis.prefix_limits.iter().enumerate().map(limit));
    (!rows.is_empty()).then(|| section("Levels", "at the fullest member").with_all(levels))
}
