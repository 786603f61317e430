//! The advice on etcd's timers as sentences, a table and a chart.

use laconic_budget::Chart;
use laconic_budget::scale::Spacing;
use laconic_timers::{Prediction, TimerAdvice, Verdict, rough};
use laconic_util::blocks::{Block, heading, table};
use laconic_util::words::number;

use crate::curve::{Curve, MarkedValues, Series};

const TIMER_FLAGS_HINT: &str =
    "If the timers are others, give this command --heartbeat-interval and --election-timeout.";
const NO_ADVICE: &str = "There is no advice, because no metrics here show a second voter. A single \
                         member needs none. For a cluster, give the metrics of all voters.";

fn row(name: &str, prediction: &Prediction) -> Vec<String> {
    vec![
        name.to_owned(),
        rough(prediction.timers.heartbeat.0 as f64),
        rough(prediction.timers.timeout.0 as f64),
        TimerAdvice::rate_words(prediction.elections_per_day),
        rough(prediction.failover.0 as f64),
        number(prediction.idle_messages_per_second, 1),
    ]
}

/// The present timers beside the advised ones, and the other timeouts if `has_curve`.
pub fn comparison(advice: &TimerAdvice, has_curve: bool) -> Block {
    let name = |point: &Prediction| match point {
        _ if *point == advice.present => "present",
        _ if *point == advice.advised => "advised",
        _ => "",
    };
    let shown = advice.curve.iter().filter(|point| has_curve || !name(point).is_empty());
    let head =
        ["timers", "heartbeat", "timeout", "needless elections/day", "failover", "idle msgs/s"];
    table(&head, 1, shown.map(|point| row(name(point), point)).collect())
}

/// The reason for the advice, its price, and how certain it is.
pub fn reasons(advice: &TimerAdvice) -> Block {
    let doubt = advice.doubt().map(|doubt| format!("{doubt} {TIMER_FLAGS_HINT}"));
    let items = [Some(advice.reason()), advice.price(), Some(advice.certainty()), doubt];
    Block::List(items.into_iter().flatten().collect())
}

/// The whole advice, or why there is none.
pub fn document(advice: Option<&TimerAdvice>, has_curve: bool) -> Vec<Block> {
    let mut blocks = vec![heading("Timers of etcd")];
    blocks.extend(match advice {
        Some(it) => vec![Block::Paragraph(it.action()), comparison(it, has_curve), reasons(it)],
        None => vec![Block::Paragraph(NO_ADVICE.to_owned())],
    });
    blocks
}

/// The needless elections and the failover against the election timeout.
pub fn chart(advice: &TimerAdvice) -> Option<Chart> {
    let points = &advice.curve;
    let elections = points.iter().map(|point| point.elections_per_day).collect();
    let failovers = points.iter().map(|point| point.failover.0 as f64).collect();

    let curve = Curve {
        setting: "--election-timeout",
        spacing: Spacing::Logarithm,
        settings: points.iter().map(|point| point.timers.timeout).collect(),
        series: vec![
            Series {
                name: "needless elections a day",
                values: elections,
                label: TimerAdvice::rate_words,
            },
            Series { name: "time of a failover", values: failovers, label: rough },
        ],
        marks: MarkedValues {
            present: Some(advice.present.timers.timeout),
            advised: (advice.verdict == Verdict::Lengthen).then_some(advice.advised.timers.timeout),
        },
    };
    curve.chart("timers", "A longer timeout ends needless elections, and delays a failover")
}
