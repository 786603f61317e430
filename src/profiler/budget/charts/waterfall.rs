//! A waterfall: the messages before, the change that each step makes, and the messages after.

use laconic_model::observation::Observation;
use laconic_util::words::{number, percent as share_in_words, spaced};

use super::drawing::{Chart, Panel, bar, segment, text, tip};
use super::palette::colour;

/// The width of the rows' names, and the heights of a row and of its bar, in pixels.
const MARGIN: f64 = 196.0;
const ROW: f64 = 23.0;
const BAR: f64 = 15.0;
/// The share of the width that the longest bar takes, and where the steps' details begin.
const BARS_END: f64 = 0.5;
const DETAILS: f64 = 0.63;

/// The way from one number of messages to another.
#[derive(Clone, Debug)]
pub struct Waterfall {
    /// The chart's title.
    pub title: String,
    /// The first bar.
    pub start: Total,
    /// The steps in their order, in groups.
    pub groups: Vec<StepGroup>,
    /// The last bar; `None` if no step leads anywhere.
    pub end: Option<Total>,
    /// A vertical line: its label, and its number of messages.
    pub minimum: Option<(String, f64)>,
}

/// A bar that begins at zero.
#[derive(Clone, Debug)]
pub struct Total {
    /// Its name.
    pub name: String,
    /// Its messages for each cause. A cause's name is also the name of its colour.
    pub by_cause: Vec<(&'static str, f64)>,
}

/// Steps that belong together.
#[derive(Clone, Debug)]
pub struct StepGroup {
    /// A row above the steps.
    pub heading: Option<String>,
    /// The steps.
    pub steps: Vec<Step>,
}

/// A bar that begins where the previous bar has ended.
#[derive(Clone, Debug)]
pub struct Step {
    /// Its name, in at most 28 letters.
    pub name: String,
    /// What changes in this step. A narrow page shows it only as a tooltip.
    pub detail: String,
    /// The messages that it adds. A saving is negative.
    pub change: f64,
    /// The cause whose messages change most.
    pub cause: &'static str,
}

impl Total {
    /// The messages of an observation.
    pub fn of(name: &str, observed: &Observation) -> Total {
        Total { name: name.to_owned(), by_cause: observed.by_cause.clone() }
    }

    /// The messages of all causes.
    pub fn messages(&self) -> f64 {
        self.by_cause.iter().map(|(_, messages)| messages).sum()
    }
}

/// A waterfall that is being drawn, from its top row down.
struct Drawing {
    panel: Panel,
    /// The top of the next row.
    y: f64,
    /// The messages at which the longest bar ends.
    most: f64,
    /// The messages of the first bar, to which all shares refer.
    start: f64,
}

impl Waterfall {
    /// The waterfall as a chart.
    pub fn chart(&self) -> Chart {
        let headings = self.groups.iter().filter(|group| group.heading.is_some()).count();
        let ends = 1 + usize::from(self.end.is_some()) + usize::from(self.minimum.is_some());
        let height = (headings + self.steps().count() + ends) as f64 * ROW;
        let start = self.start.messages();
        let mut drawing =
            Drawing { panel: Panel::new(MARGIN, height), y: 0.0, most: self.most(), start };

        drawing.total(&self.start);
        let mut level = start;
        for group in &self.groups {
            if let Some(heading) = &group.heading {
                drawing.panel.title(drawing.baseline(), heading, "strong fill-quiet");
                drawing.y += ROW;
            }
            for step in &group.steps {
                drawing.step(step, level);
                level += step.change;
            }
        }
        if let Some(end) = &self.end {
            drawing.total(end);
        }
        if let Some((label, messages)) = &self.minimum {
            drawing.minimum(label, *messages);
        }

        let key = self.causes().into_iter().map(|cause| (colour(cause), spaced(cause)));
        Chart::new("waterfall", &self.title, vec![drawing.panel]).colours(key)
    }

    fn steps(&self) -> impl Iterator<Item = &Step> {
        self.groups.iter().flat_map(|group| &group.steps)
    }

    /// The highest number of messages on the way.
    fn most(&self) -> f64 {
        let mut level = self.start.messages();
        let mut most = level.max(self.minimum.as_ref().map_or(1.0, |(_, messages)| *messages));
        for step in self.steps() {
            level += step.change;
            most = most.max(level);
        }
        most.max(self.end.as_ref().map_or(1.0, Total::messages))
    }

    /// The causes that are wide enough to be seen.
    fn causes(&self) -> Vec<&'static str> {
        let visible = self.most() / 200.0;
        let parts = [&self.start].into_iter().chain(&self.end).flat_map(|it| &it.by_cause);
        let steps = self.steps().map(|step| (step.cause, step.change.abs()));
        let mut causes = Vec::new();
        for (cause, messages) in parts.copied().chain(steps) {
            if messages >= visible && !causes.contains(&cause) {
                causes.push(cause);
            }
        }
        causes
    }
}

impl Drawing {
    fn x(&self, messages: f64) -> f64 {
        BARS_END * messages / self.most
    }

    fn baseline(&self) -> f64 {
        self.y + 12.0
    }

    /// Writes the `name` of a row, and its `messages` where a bar of them ends.
    fn name_and_count(&mut self, name: &str, messages: f64, class: &str) {
        let count = number(messages, usize::from(messages < 100.0));
        self.panel.title(self.baseline(), name, class);
        self.panel.write_behind(self.x(messages), self.baseline(), &count, class);
    }

    fn total(&mut self, total: &Total) {
        let mut from = 0.0;
        for (cause, messages) in total.by_cause.iter().filter(|(_, messages)| *messages > 0.0) {
            let tooltip = tip(format!("{}: {}", spaced(cause), number(*messages, 0)));
            let part = bar(self.x(from), self.x(from + messages), self.y, BAR);
            self.panel.add(part.set("class", format!("fill-{}", colour(cause))).add(tooltip));
            from += messages;
        }

        self.name_and_count(&total.name, from, "strong fill-ink");
        self.y += ROW;
    }

    fn step(&mut self, step: &Step, level: f64) {
        let baseline = self.baseline();
        self.panel.add_to_axis(text("10", baseline, &step.name).set("class", "fill-ink"));
        let (low, high) = (level.min(level + step.change), level.max(level + step.change));
        let mark = bar(self.x(low), self.x(high), self.y, BAR);
        let class = format!("step fill-{}", colour(step.cause));
        self.panel
            .add(mark.set("class", class).add(tip(format!("{}\n{}", step.name, step.detail))));

        let sign = if step.change < 0.0 { '−' } else { '+' };
        let share = share_in_words(step.change.abs() / self.start.max(1.0));
        self.panel.write_behind(self.x(high), baseline, &format!("{sign}{share}"), "fill-ink");
        self.panel.write(DETAILS, baseline, &step.detail, "spacious fill-quiet");
        self.y += ROW;
    }

    fn minimum(&mut self, label: &str, messages: f64) {
        let x = self.x(messages);
        self.panel.add(segment((x, -3.0), (x, self.y + BAR), "thick dashed stroke-floor"));
        self.name_and_count(label, messages, "fill-quiet");
    }
}

#[test]
fn each_step_begins_where_the_previous_bar_has_ended() {
    let total =
        |name: &str, messages| Total { name: name.into(), by_cause: vec![("probe", messages)] };
    let step = |change| Step { name: "<a>".into(), detail: String::new(), change, cause: "probe" };
    let waterfall = Waterfall {
        title: String::new(),
        start: total("before", 800.0),
        groups: vec![StepGroup { heading: None, steps: vec![step(200.0), step(-600.0)] }],
        end: Some(total("after", 400.0)),
        minimum: Some(("minimum".into(), 100.0)),
    };

    let drawn = waterfall.chart().html().to_string();
    for part in [r#"width="10%" x="40%""#, r#"width="30%" x="20%""#, r#"x1="5%""#, "+25 %", "−75 %"]
    {
        assert!(drawn.contains(part), "{part} in {drawn}");
    }
    assert!(!drawn.contains("<a>"));
}
