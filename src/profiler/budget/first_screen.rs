//! The top of a page, for a reader who has ten seconds: the verdict, three big figures, the
//! pictures of the trade-off and of the messages, and the price.

use super::charts::Chart;
use super::markup::{escaped, text, with_code};

/// Whether a statement is good news.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Tone {
    /// Nothing needs attention.
    Good,
    /// It works, but could be better.
    Fair,
    /// It fails, or gets worse.
    Bad,
    /// Neither good nor bad.
    Neutral,
}

/// What a page shows first, in this order.
#[derive(Clone, Debug)]
pub struct FirstScreen {
    /// One sentence.
    pub verdict: String,
    /// The verdict's colour.
    pub tone: Tone,
    /// The big figures.
    pub figures: Vec<BigFigure>,
    /// The trade-off, and where the messages go.
    pub pictures: Vec<Chart>,
    /// The heading of the price.
    pub price_title: String,
    /// What clients pay.
    pub prices: Vec<PriceTile>,
    /// Short paragraphs at the end. Text in backticks is shown as code.
    pub notes: Vec<String>,
}

/// A number in large type.
#[derive(Clone, Debug)]
pub struct BigFigure {
    /// What it counts.
    pub title: String,
    /// The number.
    pub value: String,
    /// What to compare it with.
    pub beside: String,
    /// What that comparison assumes.
    pub tooltip: String,
}

/// One figure that clients feel.
#[derive(Clone, Debug)]
pub struct PriceTile {
    /// Its name.
    pub title: String,
    /// Its present value.
    pub before: String,
    /// Its value after the change, if there is a change.
    pub after: Option<String>,
    /// Whether the change is noticeably better or worse.
    pub tone: Tone,
}

impl Tone {
    /// Its class in the page's style.
    pub(crate) const fn class(self) -> &'static str {
        match self {
            Tone::Good => "good",
            Tone::Fair => "fair",
            Tone::Bad => "bad",
            Tone::Neutral => "neutral",
        }
    }

    /// The tone of a cost that goes from `before` to `after`. A seventh is noticeable, because
    /// the percentiles of a served cluster move in steps of up to an eighth.
    pub fn of_cost(before: f64, after: f64) -> Tone {
        const NOTICEABLE: f64 = 8.0 / 7.0;
        if after > before * NOTICEABLE {
            Tone::Bad
        } else if before > after * NOTICEABLE {
            Tone::Good
        } else {
            Tone::Neutral
        }
    }
}

impl FirstScreen {
    /// The screen as a section with the ID `overview`.
    pub fn html(&self) -> String {
        let mut html = format!("<section id=\"overview\" class=\"{}\">\n", self.tone.class());
        html += &text("h2 data-name=\"Verdict\"", &self.verdict);

        let cards = String::from_iter(self.figures.iter().map(BigFigure::html));
        html += &format!("<div class=\"grid\">\n{cards}</div>\n");

        for chart in &self.pictures {
            html += &text("h3", &chart.title);
            html += &chart.html();
        }

        if !self.prices.is_empty() {
            let tiles = String::from_iter(self.prices.iter().map(PriceTile::html));
            html += &text("h3", &self.price_title);
            html += &format!("<div class=\"prices\">{tiles}</div>\n");
        }

        html.extend(self.notes.iter().map(|note| with_code(&text("p", note))));
        html + "</section>\n"
    }
}

impl BigFigure {
    /// A figure without a tooltip.
    pub fn new(title: &str, value: String, beside: String) -> BigFigure {
        BigFigure { title: title.to_owned(), value, beside, tooltip: String::new() }
    }

    pub(crate) fn html(&self) -> String {
        let tooltip = escaped(&self.tooltip).replace('"', "&quot;");
        let beside = if tooltip.is_empty() {
            "span class=\"beside\"".to_owned()
        } else {
            format!("span class=\"beside word\" tabindex=\"0\" data-tip=\"{tooltip}\"")
        };
        [
            "<div class=\"card\">",
            &text("h3", &self.title),
            &text("span class=\"value\"", &self.value),
            &text(&beside, &self.beside),
            "</div>\n",
        ]
        .concat()
    }
}

impl PriceTile {
    /// A cost `before` a change, and `after` it if there is one.
    pub fn of(title: &str, before: f64, after: Option<f64>, words: fn(f64) -> String) -> PriceTile {
        PriceTile {
            title: title.to_owned(),
            before: words(before),
            after: after.map(words),
            tone: after.map_or(Tone::Neutral, |after| Tone::of_cost(before, after)),
        }
    }

    fn html(&self) -> String {
        let value = match &self.after {
            Some(after) => format!("{} → {after}", self.before),
            None => self.before.clone(),
        };
        let value = text(&format!("b class=\"{}\"", self.tone.class()), &value);
        format!("<div class=\"tile\">{value}{}</div>", text("span", &self.title))
    }
}
