//! Finds the time in which one series differs most from what came before.

use std::ops::Range;

use laconic_history::Period;
use laconic_raft::Micros;

use super::figures::{FigureGroup, FigureProperties};
use super::series::{Series, TimeAxis};
use crate::model::context::{DAY, HOUR, LOOKBACK};

/// A change needs this many steps before it, and this many of its own.
pub const MIN_STEPS_BEFORE: usize = 6;
pub const MIN_STEPS: usize = 2;
/// A figure counts as changed only if it grows or shrinks by at least this factor.
const MIN_RATIO: f64 = 2.5;
/// Two values within this factor are alike.
const SIMILAR_RATIO: f64 = 1.5;

/// A level shift: a time in which a series has a different mean than before.
#[derive(Clone)]
pub struct Shift {
    pub steps: Range<usize>,
    /// The earlier steps that the shift is compared with.
    pub baseline_steps: Range<usize>,
    pub before: f64,
    pub after: f64,
    /// The score grows with the ratio of the means, and with the steps on both sides.
    pub score: f64,
}

impl Shift {
    pub fn is_rise(&self) -> bool {
        self.after > self.before
    }
}

/// The search for a shift in one series.
pub struct ShiftSearch<'a> {
    pub axis: &'a TimeAxis,
    pub series: &'a Series,
    pub properties: FigureProperties,
}

impl ShiftSearch<'_> {
    fn ratio(&self, value: f64, base: f64) -> f64 {
        (value + self.properties.noise_floor) / (base + self.properties.noise_floor)
    }

    fn shift(&self, baseline_steps: Range<usize>, steps: Range<usize>) -> Option<Shift> {
        let before = self.series.mean(&baseline_steps)?;
        let after = self.series.mean(&steps)?;
        let ratio = self.ratio(after, before);
        // A decrease counts only for load and fill levels. Fewer errors or a faster disk cannot
        // explain a problem.
        let may_fall = matches!(self.properties.group, FigureGroup::Load | FigureGroup::Levels);
        if ratio < MIN_RATIO && !(may_fall && ratio * MIN_RATIO <= 1.0) {
            return None;
        }
        let support = (baseline_steps.len() * steps.len()) as f64
            / (baseline_steps.len() + steps.len()) as f64;
        let score = ratio.ln().abs() * support.sqrt();
        Some(Shift { steps, baseline_steps, before, after, score })
    }

    /// The steps before `start` that serve as the baseline.
    fn past_of(&self, start: usize) -> Range<usize> {
        let time = self.axis.period(&(start..start)).from;
        let first = self.axis.during(Period::new(time.since(LOOKBACK), time)).start;
        first.min(start - MIN_STEPS_BEFORE)..start
    }

    /// The shift that begins at `start`. `values` has the mean of each step.
    fn shift_from(&self, start: usize, values: &[Option<f64>]) -> Option<Shift> {
        let past = self.past_of(start);
        let before = self.series.mean(&past)?;
        let first = self.ratio(values[start]?, before);
        if (1.0 / SIMILAR_RATIO..SIMILAR_RATIO).contains(&first) {
            return None;
        }
        let differs = |step: &usize| {
            let ratio = values[*step].map_or(1.0, |value| self.ratio(value, before));
            if first > 1.0 { ratio >= SIMILAR_RATIO } else { ratio * SIMILAR_RATIO <= 1.0 }
        };
        // The shift ends where the series returns to its earlier level, or lasts to the end.
        let last = values.len() - 1;
        let ends =
            (start..=last).filter(|step| differs(step) && (*step == last || !differs(&(step + 1))));
        let ends = ends.map(|step| if step + MIN_STEPS > last { last + 1 } else { step + 1 });
        let shifts =
            ends.filter_map(|end| self.shift(past.clone(), start..end.max(start + MIN_STEPS)));
        shifts
            .filter(|shift| shift.is_rise() == (first > 1.0))
            .max_by(|one, other| one.score.total_cmp(&other.score))
    }

    /// Whether the series has done the same within `period` as in `shift`.
    fn has_occurred(&self, shift: &Shift, period: Period) -> bool {
        let length = self.axis.period(&shift.steps).length();
        let all = self.axis.during(period);
        let all = all.start..all.end.min(shift.steps.start);
        all.clone().any(|start| {
            let from = self.axis.period(&(start..start)).from;
            let window = self.axis.during(Period::new(from, from + length));
            let Some(mean) = self.series.mean(&window).filter(|_| window.end <= all.end) else {
                return false;
            };
            // Older time steps are longer, so the same burst would raise their mean less. Scale the
            // expected mean down accordingly.
            let share = (length.as_seconds() / self.axis.period(&window).seconds()).min(1.0);
            let diluted = shift.before + (shift.after - shift.before) * share;
            if shift.is_rise() {
                let is_visible = diluted >= SIMILAR_RATIO * SIMILAR_RATIO * shift.before;
                SIMILAR_RATIO * mean >= if is_visible { diluted } else { shift.after }
            } else {
                self.ratio(mean, shift.after) <= SIMILAR_RATIO
            }
        })
    }

    /// Whether the same has happened at about this time a day earlier.
    pub fn is_daily(&self, shift: &Shift) -> bool {
        let Period { from, until } = self.axis.period(&shift.steps);
        let yesterday = Period::new(from.since(DAY), until.since(DAY));
        self.has_occurred(shift, yesterday.widened(HOUR, Micros(2 * HOUR.0)))
    }

    /// The largest shift that begins in these `steps`, unless the series keeps swinging like that.
    pub fn largest(&self, steps: Range<usize>) -> Option<Shift> {
        let count = self.axis.steps();
        let values = Vec::from_iter((0..count).map(|step| self.series.mean(&(step..step + 1))));
        let highest = values.iter().flatten().copied().fold(0.0, f64::max);
        if self.ratio(highest, 0.0) < MIN_RATIO {
            return None;
        }
        let starts = steps.start.max(MIN_STEPS_BEFORE)..=count - MIN_STEPS;
        let shifts = starts.filter_map(|start| self.shift_from(start, &values));
        let largest = shifts.max_by(|one, other| one.score.total_cmp(&other.score))?;
        let is_swing = self.has_occurred(&largest, self.axis.period(&largest.baseline_steps));
        // The return to normal after a burst must not be reported as a fall.
        let lows = values[largest.baseline_steps.clone()].iter().flatten();
        let lows = lows.filter(|value| self.ratio(**value, largest.after) <= SIMILAR_RATIO).count();
        let is_return = !largest.is_rise() && 2 * lows > largest.baseline_steps.len();
        (!is_swing && !is_return).then_some(largest)
    }
}
