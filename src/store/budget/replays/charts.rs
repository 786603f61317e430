//! The curves of the replays as charts.

use laconic_budget::Chart;
use laconic_budget::scale::Spacing;
use laconic_mvcc::control::Goals;
use laconic_raft::Micros;
use laconic_timers::rough;
use laconic_util::words::number;

use super::answer::Replays;
use crate::curve::{Curve, MarkedValues, Series};

fn rate(value: f64) -> String {
    number(value, 1)
}

/// The present value of a setting, and the advised one if that is another.
fn marks([present, advised]: [Goals; 2], setting: fn(&Goals) -> Option<Micros>) -> MarkedValues {
    let present = setting(&present);
    MarkedValues { present, advised: setting(&advised).filter(|it| Some(*it) != present) }
}

/// The syncs and the p99 against the batch wait. `goals` are the present and the advised ones.
pub fn batch_wait_chart(replays: &Replays, goals: [Goals; 2]) -> Option<Chart> {
    let points = &replays.batch_wait_curve;
    let mut series = vec![Series {
        name: "syncs a second",
        values: points.iter().map(|point| point.figures.syncs_per_second).collect(),
        label: rate,
    }];
    let tails = points.iter().map(|point| Some(point.figures.p99_us?.0 as f64));
    let tails = tails.collect::<Option<Vec<f64>>>();
    series.extend(tails.map(|values| Series { name: "p99 of a request", values, label: rough }));

    let curve = Curve {
        setting: "--batch-wait",
        spacing: Spacing::Root,
        settings: points.iter().map(|point| point.batch_wait_us).collect(),
        series,
        marks: marks(goals, |goals| Some(goals.batch_wait)),
    };
    curve.chart("batch_wait", "A longer batch wait saves syncs, and delays writes")
}

/// The idle messages and the failover against the failover goal.
pub fn failover_chart(replays: &Replays, goals: [Goals; 2]) -> Option<Chart> {
    let points = &replays.failover_curve;
    let idle = points.iter().map(|point| point.idle_messages_per_second).collect();
    let failovers = points.iter().map(|point| point.failover_us.0 as f64).collect();

    let curve = Curve {
        setting: "--failover-goal",
        spacing: Spacing::Logarithm,
        settings: points.iter().map(|point| point.failover_goal_us).collect(),
        series: vec![
            Series { name: "idle messages a second", values: idle, label: rate },
            Series { name: "longest failover", values: failovers, label: rough },
        ],
        marks: marks(goals, |goals| goals.failover),
    };
    curve.chart("timers", "A longer failover goal saves heartbeats, and delays a failover")
}
