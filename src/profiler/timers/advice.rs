//! Chooses the timers. A longer timeout delays every failover, so it must prevent enough elections
//! to pay for that.

use laconic_advice::{Curve, Evaluator, Frontier, Measure, Search};
use laconic_raft::Micros;
use serde::Serialize;
use serde_json::{Map, Value};

use crate::forecast::Prediction;
use crate::model::{Conditions, Timers};

/// One needless election a week is tolerated. Above that, each is worth a second of failover.
pub(crate) const TOLERATED_PER_DAY: f64 = 1.0 / 7.0;
/// With a longer timeout, even the fastest failover outlasts the time in which Kubernetes'
/// controllers must renew their leases.
pub(crate) const LONGEST_USEFUL: Micros = Micros::from_seconds(10);
/// The advised timeout is a multiple of this.
const STEP: Micros = Micros::from_millis(100);
/// The timeouts of a curve, in milliseconds.
const CURVE_MS: [u64; 15] = [
    500, 600, 800, 1_000, 1_200, 1_500, 2_000, 2_500, 3_000, 3_500, 4_000, 5_000, 6_000, 8_000,
    10_000,
];

const TIMEOUT: &str = "election_timeout_us";
const FIGURES: [Measure; 3] =
    [Measure::NeedlessElectionsPerDay, Measure::FailoverUs, Measure::IdleMessagesPerSecond];

/// What to do about the timers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Verdict {
    /// The present timers cause too few elections to pay for a change.
    Keep,
    /// The timeout is too short.
    Lengthen,
    /// The stalls are too long for any useful timeout.
    NoTimeoutHelps,
    /// There are too many elections, but nothing has measured the silences behind them.
    Unknown,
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
    /// The advised timers as the members' configuration must have them. The list is empty if they
    /// stay, or if the form of that configuration is not known.
    pub settings: Vec<String>,
    /// These two and other timeouts, from the shortest to the longest.
    pub curve: Vec<Prediction>,
    /// What the advice is based on.
    pub measured: Conditions,
}

/// The elections that `timers` could prevent and their failover as one figure, in elections a day.
fn cost(measured: &Conditions, timers: Timers) -> f64 {
    let per_day = measured.per_day(measured.caused_elections(timers));
    let elections = if per_day <= TOLERATED_PER_DAY { 0.0 } else { per_day };
    elections + TOLERATED_PER_DAY * measured.failover_seconds(timers)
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
fn best(measured: &Conditions) -> Option<Timers> {
    // If some stalls are too long for any timeout, it is still worth outlasting most others.
    let longest = candidates(measured).last()?;
    let left_per_day = measured.per_day(measured.caused_elections(longest));
    if measured.fatal_share(longest) > 0.1 && left_per_day > TOLERATED_PER_DAY {
        return None;
    }

    let mut costs = candidates(measured).map(|timers| (timers, cost(measured, timers)));
    let first = costs.next()?;
    Some(Search::best_of(first, costs, |best, next| next.1 < best.1).0)
}

impl Evaluator for Conditions {
    type Settings = Timers;

    fn named(&self, timers: &Timers) -> Map<String, Value> {
        let named = [("heartbeat_interval_us", timers.heartbeat), (TIMEOUT, timers.timeout)];
        named.into_iter().map(|(name, time)| (name.to_owned(), time.0.into())).collect()
    }

    fn value(&self, timers: &Timers, figure: Measure) -> Option<f64> {
        let prediction = self.predict(*timers);
        match figure {
            Measure::NeedlessElectionsPerDay => prediction.elections_per_day,
            Measure::FailoverUs => Some(prediction.failover.0 as f64),
            Measure::IdleMessagesPerSecond => Some(prediction.idle_messages_per_second),
            _ => None,
        }
    }
}

impl TimerAdvice {
    /// The advice for a cluster; `None` for a single member, which has no elections.
    pub fn of(measured: Conditions) -> Option<TimerAdvice> {
        if measured.voters < 2 || !measured.timers.are_valid() {
            return None;
        }

        let present = measured.predict(measured.timers);
        let unexplained_per_day = measured.per_day(measured.unexplained_elections() as f64);
        let (verdict, advised) = match best(&measured) {
            Some(best) if best != present.timers => (Verdict::Lengthen, measured.predict(best)),
            Some(_) if unexplained_per_day > TOLERATED_PER_DAY => (Verdict::Unknown, present),
            Some(_) => (Verdict::Keep, present),
            None => (Verdict::NoTimeoutHelps, present),
        };
        let places = measured.places.filter(|_| verdict == Verdict::Lengthen);
        let settings = places.into_iter().flat_map(|it| advised.timers.settings(it)).collect();

        let others = CURVE_MS.map(|millis| Timers::with_timeout(Micros::from_millis(millis)));
        let others = others.into_iter().filter(|it| it.timeout >= measured.shortest_timeout());
        let mut curve = vec![present, advised];
        curve.extend(others.map(|timers| measured.predict(timers)));
        curve.sort_by_key(|point| point.timers.timeout);
        curve.dedup_by_key(|point| point.timers.timeout);
        Some(TimerAdvice { verdict, present, advised, settings, curve, measured })
    }

    /// The needless elections against the failover, for each timeout.
    pub fn frontier(&self) -> Frontier {
        let point = |prediction: &Prediction| self.measured.point(&prediction.timers, &FIGURES);
        let advised = (self.verdict == Verdict::Lengthen).then_some(&self.advised);
        let curve = Curve {
            setting: TIMEOUT.to_owned(),
            title: "election timeout".to_owned(),
            prices: vec![Measure::FailoverUs],
            points: self.curve.iter().map(point).collect(),
        };
        Frontier {
            cost: Measure::NeedlessElectionsPerDay,
            prices: curve.prices.clone(),
            present: Some(point(&self.present)),
            recommended: advised.map(point),
            is_searched: true,
            changes: Vec::from_iter(advised.map(|it| it.timers.words())),
            minimum: None,
            curves: vec![curve],
        }
    }
}
