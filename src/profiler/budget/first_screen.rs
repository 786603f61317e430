//! The top of a page, for a reader who has ten seconds: the verdict, three big figures, the
//! pictures of the trade-off and of the messages, and the price.

use laconic_advice::{Measure, Price};
use laconic_model::observation::Observation;

use super::charts::Chart;
use super::markup::{Html, tag};

/// A figure that gets worse by this share is marked, although it is no price yet. The percentiles
/// of a served cluster move in steps of up to an eighth.
const NOTICEABLE: f64 = 1.0 / 7.0;

/// Whether a statement is good news. It is displayed as its class in the page's style.
#[derive(Clone, Copy, Debug, PartialEq, Eq, strum::Display)]
#[strum(serialize_all = "snake_case")]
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

impl FirstScreen {
    /// The screen as a section with the ID `overview`.
    pub fn html(&self) -> Html {
        let mut parts = vec![
            tag("h2").set("data-name", "Verdict").with(&self.verdict),
            tag("div").class("grid").with_all(self.figures.iter().map(BigFigure::html)),
        ];
        for chart in &self.pictures {
            parts.extend([tag("h3").with(&chart.title), chart.html()]);
        }
        if !self.prices.is_empty() {
            parts.push(tag("h3").with(&self.price_title));
            parts
                .push(tag("div").class("prices").with_all(self.prices.iter().map(PriceTile::html)));
        }
        parts.extend(self.notes.iter().map(|note| tag("p").with(Html::sentence(note))));
        tag("section").set("id", "overview").class(self.tone).with_all(parts)
    }
}

impl BigFigure {
    /// A figure with this `title`.
    pub fn new(title: &str, value: String, beside: String) -> BigFigure {
        BigFigure { title: title.to_owned(), value, beside }
    }

    fn html(&self) -> Html {
        let beside = tag("span").class("beside").with(&self.beside);
        let value = tag("span").class("value").with(&self.value);
        let parts = [tag("h3").with(&self.title), value, beside];
        tag("div").class("card").with_all(parts)
    }
}

impl PriceTile {
    /// A `figure` before a change, and `after` it if there is a change. `None` means unknown.
    pub fn of(figure: Measure, before: Option<f64>, after: Option<Option<f64>>) -> PriceTile {
        let tone = match before.zip(after.flatten()) {
            Some((old, new)) if Price::of(figure, old, new).is_some() => Tone::Bad,
            Some((old, new)) if Price::of(figure, new, old).is_some() => Tone::Good,
            Some((old, new)) if figure.worsening(old, new) > old * NOTICEABLE => Tone::Fair,
            _ => Tone::Neutral,
        };
        let after = after.map(|value| figure.cell(value));
        PriceTile { title: figure.title().to_owned(), before: figure.cell(before), after, tone }
    }

    /// The times that clients feel, in one observation or in two.
    pub(crate) fn of_waits(before: &Observation, after: Option<&Observation>) -> [PriceTile; 3] {
        // The time without a leader is judged like a failover.
        let figures = [Measure::P50LatencyUs, Measure::P99LatencyUs, Measure::FailoverUs];
        std::array::from_fn(|place| {
            let (title, old) = before.waits()[place];
            let tile = PriceTile::of(figures[place], old, after.map(|it| it.waits()[place].1));
            PriceTile { title: title.to_owned(), ..tile }
        })
    }

    fn html(&self) -> Html {
        let after = self.after.iter().map(|after| format!(" → {after}"));
        let value = tag("b").class(self.tone).with(&self.before).with_all(after);
        tag("div").class("tile").with(value).with(tag("span").with(&self.title))
    }
}
