//! A difference as a document, and as the top of a page.

use laconic_util::blocks::{Block, heading, table};
use laconic_util::words::{capital, number, spaced, time};

use super::difference::{Difference, DifferenceRow, FIGURES, ValueChange};
use super::words::{caveat, conditions};
use crate::charts::waterfall::{Step, StepGroup, Total, Waterfall};
use crate::first_screen::{BigFigure, FirstScreen, PriceTile};

impl DifferenceRow {
    fn cells(&self, name: &str, show: fn(f64) -> String) -> Vec<String> {
        let [before, after] =
            [self.before, self.after].map(|it| it.map_or("unknown".to_owned(), show));
        let change = match self.change() {
            Some(change) if change > 0.0 => format!("+{}", show(change)),
            Some(change) if change < 0.0 => format!("-{}", show(-change)),
            Some(_) => "0".to_owned(),
            None => "-".to_owned(),
        };
        let rise = self
            .rise()
            .map_or("-".to_owned(), |rise| format!("{:+}", (rise * 100.0).round() + 0.0));
        vec![name.to_owned(), before, after, change, rise]
    }
}

fn table_of(
    what: &'static str,
    rows: &[DifferenceRow],
    cells: fn(&DifferenceRow) -> Vec<String>,
) -> Block {
    table(&[what, "before", "after", "change", "%"], 1, rows.iter().map(cells).collect())
}

impl Difference {
    /// As headings, sentences and tables.
    pub fn document(&self) -> Vec<Block> {
        let mut verdict = Vec::from_iter(conditions(&self.conditions));
        verdict.extend(self.gate.map(|gate| gate.words()));
        verdict.push(self.verdict.clone());
        self.details_after(&verdict)
    }

    /// The document without the sentences that [`Difference::first_screen`] has.
    pub fn details(&self) -> Vec<Block> {
        self.details_after(&[])
    }

    fn details_after(&self, verdict: &[String]) -> Vec<Block> {
        let mut blocks = vec![heading("What changed")];
        blocks.extend(verdict.iter().chain(&self.words).cloned().map(Block::Paragraph));
        blocks.push(table_of("cause", &self.causes, |row| {
            row.cells(&spaced(&row.name), |it| number(it, 0))
        }));
        blocks.push(heading("Figures"));
        blocks.push(table_of("figure", &self.figures, |row| match row.name.strip_suffix(", µs") {
            Some(name) => row.cells(name, time),
            None => row.cells(&row.name, |value| number(value, 2)),
        }));

        if !self.settings.is_empty() {
            let row = |it: &ValueChange| [&[it.setting.clone()][..], &it.shown].concat();
            let rows = self.settings.iter().map(row).collect();
            blocks.push(heading("Settings that differ"));
            blocks.push(table(&["setting", "before", "after"], 1, rows));
            blocks.extend(caveat(&self.settings).map(|words| Block::Paragraph(words.to_owned())));
        }
        for (what, rows) in self.rates.iter().filter(|(_, rows)| !rows.is_empty()) {
            blocks.push(heading(&format!("Messages per second, by {what}")));
            blocks.push(table_of(what, rows, |row| row.cells(&row.name, |rate| number(rate, 1))));
        }
        blocks
    }

    /// The top of its page.
    pub fn first_screen(&self) -> FirstScreen {
        let [before, after] = &self.sides;
        let figures = FIGURES[..3].iter().map(|(title, of)| {
            let shown = |side| of(side).map_or("unknown".to_owned(), |value| number(value, 2));
            BigFigure::new(title, shown(after), format!("before: {}", shown(before)))
        });

        let mut verdict = Vec::from_iter(conditions(&self.conditions));
        verdict.push(self.verdict.clone());
        FirstScreen {
            verdict: verdict.join(" "),
            tone: self.tone,
            figures: figures.collect(),
            pictures: vec![self.waterfall().chart()],
            price_title: "The price, before and after".to_owned(),
            prices: PriceTile::of_waits(before, Some(after)).into(),
            notes: Vec::from_iter(self.gate.map(|gate| gate.words())),
        }
    }

    /// From the first side to the second, cause by cause.
    fn waterfall(&self) -> Waterfall {
        let [before, after] = &self.sides;
        let changed = before.causes_beside(after).into_iter().filter(|(_, [old, new])| old != new);
        let mut steps = Vec::from_iter(changed.map(|(cause, [old, new])| Step {
            name: capital(&spaced(cause)),
            detail: format!("{} → {} messages", number(old, 0), number(new, 0)),
            change: new - old,
            cause,
        }));
        steps.sort_by(|one, other| one.change.total_cmp(&other.change));

        Waterfall {
            title: "Where the messages go, and which causes have changed".to_owned(),
            start: Total::of("Before", before),
            groups: vec![StepGroup { heading: None, steps }],
            end: Some(Total::of("After", after)),
            minimum: after.minimum.map(|it| ("Minimum at the new timers".to_owned(), it)),
        }
    }
}
