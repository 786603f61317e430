//! Chooses the timers. A longer timeout delays every failover, so the present one stays unless it
//! causes elections, and the advised one is the shortest that does not.

use laconic_raft::Micros;
use serde::Serialize;

use crate::model::{Conditions, Prediction, Timers};

/// One needless election a week is not worth a slower failover.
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

/// The shortest timeout above the present one that `suffices`. It is never below etcd's default,
/// which leaves room for a lost packet.
fn shortest(measured: &Conditions, suffices: impl Fn(&Prediction) -> bool) -> Option<Prediction> {
    let shortest = measured.shortest_timeout().max(measured.timers.timeout + Micros(1));
    let first = shortest.max(Timers::DEFAULT.timeout).0.div_ceil(STEP.0);

    let timers = (first..=LONGEST_USEFUL.0 / STEP.0).map(|steps| Micros(steps * STEP.0));
    let mut predictions = timers.map(|timeout| measured.predict(Timers::with_timeout(timeout)));
    predictions.find(suffices)
}

impl TimerAdvice {
    /// The advice for a cluster; `None` for a single member, which has no elections.
    pub fn of(measured: Conditions) -> Option<TimerAdvice> {
        if measured.voters < 2 || !measured.timers.are_valid() {
            return None;
        }

        let present = measured.predict(measured.timers);
        let is_good = present.elections_per_day <= TOLERATED_PER_DAY
            && present.timers.timeout >= measured.shortest_timeout();
        // If some stalls are too long for any timeout, it is still worth outlasting most others.
        let fatal = |prediction: &Prediction| measured.fatal_stalls_per_day(prediction.timers);
        let better = shortest(&measured, |it| it.elections_per_day <= TOLERATED_PER_DAY)
            .or_else(|| shortest(&measured, |it| fatal(it) <= fatal(&present) / 10.0));
        let (verdict, advised) = match better {
            _ if is_good => (Verdict::Keep, present),
            Some(better) => (Verdict::Lengthen, better),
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
