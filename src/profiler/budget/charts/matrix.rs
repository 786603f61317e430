//! How many messages each replica sent to each other one.

use laconic_raft::Member;
use laconic_util::words::{bytes, count};

use super::super::report::{BudgetReport, LinkRow};
use super::drawing::{Chart, Panel, bar, tip};

const MARGIN: f64 = 52.0;
const ABOVE: f64 = 36.0;
/// The number of tints. Each stands for a quarter of the largest value.
const TINTS: u64 = 4;

/// The chart: one cell for each link, darker for more messages.
pub fn matrix(report: &BudgetReport) -> Option<Chart> {
    let most = report.links.iter().map(|link| link.sent).max()?.max(1);
    let replicas = report.run.replicas;
    let is_large = replicas > 9;
    let side = if is_large { 17.0 } else { 34.0 };
    let mut panel = Panel::new(MARGIN, ABOVE + side * replicas as f64);
    panel.write_behind(0.0, 12.0, "receiver →", "fill-quiet");
    panel.title(12.0, "sender ↓", "fill-quiet");
    let middle = |rank: u8| (f64::from(rank) + 0.5) / replicas as f64;
    let top = |rank: u8| ABOVE + f64::from(rank) * side;
    for rank in (0..replicas as u8).filter(|rank| !is_large || rank % 5 == 0) {
        panel.label(top(rank) + side / 2.0, &Member(rank).to_string());
        panel.write(middle(rank), 28.0, &Member(rank).to_string(), "middle fill-quiet");
    }

    let colour = |tint| if tint == 0 { "soft".to_owned() } else { format!("accent tint-{tint}") };
    for link in &report.links {
        let tint = (link.sent * TINTS).div_ceil(most);
        let (x, y, half) = (middle(link.to), top(link.from), 0.47 / replicas as f64);
        let cell = bar(x - half, x + half, y + 1.0, side - 2.0).add(tip(tooltip(link)));
        panel.add(cell.set("class", format!("mark fill-{}", colour(tint))));
        if !is_large {
            let class =
                if tint > 2 { "middle aside fill-on-accent" } else { "middle aside fill-ink" };
            panel.write(x, y + side / 2.0 + 4.0, &count(link.sent), class);
        }
    }

    let key =
        (1..=TINTS).map(|tint| (colour(tint), format!("up to {}", count(most * tint / TINTS))));
    Some(Chart::new("matrix", "Messages sent, by sender and receiver", vec![panel]).colours(key))
}

fn tooltip(link: &LinkRow) -> String {
    format!(
        "{} to {}\nsent {}, {}\nreceived {}",
        Member(link.from),
        Member(link.to),
        count(link.sent),
        bytes(link.bytes),
        count(link.received),
    )
}
