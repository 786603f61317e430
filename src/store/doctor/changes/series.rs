//! Puts the figures of all members on one time axis.

use std::ops::Range;

use laconic_history::{Period, ResourceKind, Slice, error_without_times, is_same_error};
use laconic_raft::Micros;
use rustc_hash::FxHashMap;

use super::figures::{self, Figure, Sample, Subject};
use crate::model::context::{Context, DAY, HOUR};

const SHORTEST_STEP: Micros = Micros::from_seconds(5);
/// A step's length is its age divided by this number, much as for a slice of the history.
const STEPS_PER_AGE: u64 = 30;
/// The first seconds of a cluster are left out, because clients connect and fill their caches then.
const WARM_UP: Micros = Micros::from_seconds(10);
/// The most series. A history with very many names must not take unbounded memory.
const MAX_SERIES: usize = 20_000;
const MAX_ERRORS: usize = 100;
/// The most steps. A wrong clock can make a period of any length.
const MAX_STEPS: usize = 500;

/// Steps of time up to the end of the period. The older ones are longer.
pub struct TimeAxis {
    /// The start of each step, and the end of the last.
    edges: Vec<Micros>,
}

impl TimeAxis {
    /// An axis that starts a day and some hours before the period.
    pub fn new(context: &Context) -> TimeAxis {
        let end = context.period.until;
        let known = context.evidence.period().from + WARM_UP;
        let start = context.period.from.since(DAY + HOUR + HOUR).max(known);
        let mut edges = vec![end];
        let mut edge = end;
        while edge >= start + SHORTEST_STEP && edges.len() <= MAX_STEPS {
            let step = Micros(end.since(edge).0 / STEPS_PER_AGE).clamp(SHORTEST_STEP, HOUR);
            edge = edge.since(step).max(start);
            edges.push(edge);
        }
        edges.reverse();
        TimeAxis { edges }
    }

    pub const fn steps(&self) -> usize {
        self.edges.len() - 1
    }

    /// The steps that overlap `period`.
    pub fn during(&self, period: Period) -> Range<usize> {
        let first = self.edges[1..].partition_point(|end| *end <= period.from);
        let end = self.edges[..self.steps()].partition_point(|start| *start < period.until);
        first..end.max(first)
    }

    pub fn period(&self, steps: &Range<usize>) -> Period {
        Period::new(self.edges[steps.start], self.edges[steps.end])
    }

    /// Each step that overlaps `period`, with the part of `period` that lies in it.
    fn parts(&self, period: Period) -> Vec<(usize, f64)> {
        let part = |step: usize| {
            let from = self.edges[step].max(period.from);
            let until = self.edges[step + 1].min(period.until);
            (step, until.since(from).as_seconds() / period.seconds())
        };
        self.during(period).map(part).collect()
    }
}

/// One figure over time. Both lists are running sums, with an entry for each edge of the axis.
pub struct Series {
    amounts: Vec<f64>,
    weights: Vec<f64>,
}

impl Series {
    /// The figure's mean in these `steps`, unless nothing was measured in them.
    pub fn mean(&self, steps: &Range<usize>) -> Option<f64> {
        let weight = self.weights[steps.end] - self.weights[steps.start];
        (weight > 0.5).then(|| (self.amounts[steps.end] - self.amounts[steps.start]) / weight)
    }
}

fn running_sums(values: &[f64]) -> Vec<f64> {
    let mut sums = vec![0.0];
    for value in values {
        sums.push(sums[sums.len() - 1] + value);
    }
    sums
}

/// For how many seconds of each step some member has a history. A gap must not count as a time
/// without requests.
fn uptime(context: &Context, axis: &TimeAxis) -> Vec<f64> {
    let mut longest = vec![0.0_f64; axis.steps()];
    for member in context.members() {
        let mut own = vec![0.0; axis.steps()];
        for slice in &member.slices {
            for (step, part) in axis.parts(slice.period) {
                own[step] += part * slice.period.seconds();
                longest[step] = longest[step].max(own[step]);
            }
        }
    }
    longest
}

/// The steps in which a member of etcd lacks the level that `figure` sums. Prometheus is asked only
/// for the latest value of these levels, and an unknown level must not count as 0.
fn unmeasured_steps(context: &Context, axis: &TimeAxis, figure: Figure) -> Vec<usize> {
    let kind = match figure {
        Figure::Watchers if context.etcd().is_some() => ResourceKind::Watchers,
        Figure::Connections if context.etcd().is_some() => ResourceKind::Connections,
        _ => return Vec::new(),
    };
    let has_level = |slice: &Slice| slice.levels.contains_key(&kind);
    let members = context.members().filter(|member| member.slices.iter().any(has_level));
    let lacking = members.flat_map(|member| &member.slices).filter(|slice| !has_level(slice));
    lacking.flat_map(|slice| axis.during(slice.period)).collect()
}

/// The text that stands for `error`: the first `known` text that differs only in its numbers.
fn class_of<'a>(error: &'a str, known: &mut Vec<&'a str>) -> &'a str {
    let error = error_without_times(error);
    if let Some(same) = known.iter().find(|text| is_same_error(text, error)) {
        return same;
    }
    if known.len() < MAX_ERRORS {
        known.push(error);
    }
    error
}

pub type AllSeries<'a> = FxHashMap<(Figure, Subject<'a>), Series>;

pub fn all<'a>(context: &Context<'a>, axis: &TimeAxis) -> AllSeries<'a> {
    let whole = axis.period(&(0..axis.steps()));
    let slices = context
        .members()
        .flat_map(|it| it.during(whole).iter().map(|slice| (it.state.rank, slice)));
    let mut slices = Vec::from_iter(slices);
    // Process the newest slices first, so that the newest names are kept if there are too many
    // series.
    slices.sort_by_key(|(_, slice)| std::cmp::Reverse(slice.period));
    // For a `Sample::Amount`, the list of weights stays empty.
    let mut steps = FxHashMap::<_, (Vec<f64>, Vec<f64>)>::default();
    let mut errors = Vec::new();
    for (rank, slice) in slices {
        let parts = axis.parts(slice.period);
        let spread = |values: &mut Vec<f64>, value: f64| {
            values.resize(axis.steps(), 0.0);
            for (step, part) in &parts {
                values[*step] += value * part;
            }
        };
        figures::for_each_figure(rank, slice, |figure, mut subject, sample| {
            if figure == Figure::Errors {
                subject.error = class_of(subject.error, &mut errors);
            }
            if steps.len() >= MAX_SERIES && !steps.contains_key(&(figure, subject)) {
                return;
            }
            let (amounts, weights) = steps.entry((figure, subject)).or_default();
            match sample {
                Sample::Amount(amount) => spread(amounts, amount),
                Sample::Mean(sum, weight) => {
                    spread(amounts, sum);
                    spread(weights, weight);
                }
            }
        });
    }
    let uptime = uptime(context, axis);
    let series = steps.into_iter().map(|(key, (mut amounts, weights))| {
        let mut weights = if weights.is_empty() { uptime.clone() } else { weights };
        for step in unmeasured_steps(context, axis, key.0) {
            (amounts[step], weights[step]) = (0.0, 0.0);
        }
        (key, Series { amounts: running_sums(&amounts), weights: running_sums(&weights) })
    });
    series.collect()
}
