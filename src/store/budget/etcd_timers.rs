//! The advice on etcd's timers as sentences and a table.

use laconic_advice::Measure;
use laconic_timers::{Prediction, TimerAdvice};
use laconic_util::blocks::{Block, heading, table};
use laconic_util::words::{number, rough};

const TIMER_FLAGS_HINT: &str =
    "If the timers are others, give this command --heartbeat-interval and --election-timeout.";
const NO_ADVICE: &str = "There is no advice, because no metrics here show a second voter. A single \
                         member needs none. For a cluster, give the metrics of all voters.";

fn row(name: &str, prediction: &Prediction) -> Vec<String> {
    vec![
        name.to_owned(),
        rough(prediction.timers.heartbeat.0 as f64),
        rough(prediction.timers.timeout.0 as f64),
        Measure::NeedlessElectionsPerDay.format(prediction.elections_per_day),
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
