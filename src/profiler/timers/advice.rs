//! Chooses the timers. A longer timeout delays every failover, so it must prevent enough elections
//! to pay for that.

use laconic_raft::Micros;
use serde::Serialize;

use crate::model::{Conditions, Prediction, Timers};

/// One needless election a week is tolerated. Above that, each is worth a second of failover.
pub(crate) const TOLERATED_PER_DAY: f64 = 1.0 / 7.0;
/// With a longer timeout, a failover outlasts the 15 s leases of Kubernetes' controllers.
pub(crate) const LONGEST_USEFUL: Micros = Micros::from_seconds(10);
/// The advised timeout is a multiple of this.
const STEP: Micros = Micros::from_millis(100);
/// The timeouts of a curve, in milliseconds.
const CURVE_MS: [u64; 15] = [
    500, 600, 800, 1_000, 1_200, 1_500, 2_000, 2_500, 3_000, 3_500, 4_000, 5_000, 6_000, 8_000,
    10_000,
];

/// What to do about the timers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Verdict {
    /// The present timers are good.
    Keep,
    /// The timeout is too short.
    Lengthen,
    /// The stalls are too long for any useful timeout.
    NoTimeoutHelps,
}

/// The timers that suit a cluster of etcd.
#[derive(Clone, Debug, Serialize)]
pub struct TimerAdvice {
    /// What to do.
    pub verdict: Verdict,
    /// The present timers.
    pub present: Prediction,
    /// The advised timers. They are the present ones unless the verdict is to lengthen them.
    pub advised: Prediction,
    /// These two and other timeouts, from the shortest to the longest.
    pub curve: Vec<Prediction>,
    /// What the advice is based on.
    pub measured: Conditions,
}

/// The elections and the failover as one figure, in elections a day.
fn cost(prediction: &Prediction) -> f64 {
    let is_tolerated = prediction.elections_per_day <= TOLERATED_PER_DAY;
    let elections = if is_tolerated { 0.0 } else { prediction.elections_per_day };
    elections + TOLERATED_PER_DAY * prediction.failover.as_seconds()
}

/// The timers that have room for a vote: the present ones, and those with a longer timeout. A new
/// timeout is never below etcd's default, which leaves room for a lost packet.
fn candidates(measured: &Conditions) -> impl Iterator<Item = Timers> {
    let least = Timers::DEFAULT.timeout.max(measured.timers.timeout + Micros(1));
    let steps = least.0.div_ceil(STEP.0)..=LONGEST_USEFUL.0 / STEP.0;
    let longer = steps.map(|steps| Timers::with_timeout(Micros(steps * STEP.0)));

    let all = std::iter::once(measured.timers).chain(longer);
    all.filter(|timers| timers.timeout >= measured.shortest_timeout())
}

/// The candidate with the lowest cost; `None` if even the longest one leaves too many elections.
fn best(measured: &Conditions) -> Option<Prediction> {
    // If some stalls are too long for any timeout, it is still worth outlasting most others.
    let longest = candidates(measured).last()?;
    let [before, after] = [measured.timers, longest].map(|it| measured.fatal_stalls_per_day(it));
    if after > before / 10.0 && measured.predict(longest).elections_per_day > TOLERATED_PER_DAY {
        return None;
    }

    let predictions = candidates(measured).map(|timers| measured.predict(timers));
    predictions.min_by(|one, other| cost(one).total_cmp(&cost(other)))
}

impl TimerAdvice {
    /// The advice for a cluster; `None` for a single member, which has no elections.
    pub fn of(measured: Conditions) -> Option<TimerAdvice> {
        if measured.voters < 2 || !measured.timers.are_valid() {
            return None;
        }

        let present = measured.predict(measured.timers);
        let (verdict, advised) = match best(&measured) {
            Some(best) if best == present => (Verdict::Keep, present),
            Some(best) => (Verdict::Lengthen, best),
            None => (Verdict::NoTimeoutHelps, present),
        };

        let others = CURVE_MS.map(|millis| Timers::with_timeout(Micros::from_millis(millis)));
        let others = others.into_iter().filter(|it| it.timeout >= measured.shortest_timeout());
        let mut curve = vec![present, advised];
        curve.extend(others.map(|timers| measured.predict(timers)));
        curve.sort_by_key(|point| point.timers.timeout);
        curve.dedup_by_key(|point| point.timers.timeout);
        Some(TimerAdvice { verdict, present, advised, curve, measured })
    }
}
