//! What rules settings out, whatever they save.

use std::sync::Arc;

use laconic_advice::{Measure, Price};
use laconic_util::words::{failed_check, limit};

use super::sample::{P99_LIMIT, Sample, mean};

/// Settings must answer this share of the requests that were answered before. Otherwise they could
/// save messages by doing less work.
const MIN_ANSWERED_SHARE: f64 = 0.95;
/// A few slow requests decide a run's 99th percentile. So a limit on it holds on other seeds only
/// if far fewer than 1 % of the requests reach it.
const MAX_SLOW_SHARE: f64 = 0.001;
/// In a run with fewer answers than this, two or three slow ones decide. That share then shrinks.
const AMPLE_ANSWERS: f64 = 500.0;

/// A harm that rules settings out, whatever they save.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Harm {
    /// More runs fail this check.
    #[error("a run fails ({})", failed_check(.0))]
    Check(String),
    /// More runs exceed this stated limit.
    #[error("a run exceeds the limit on {}", limit(.0))]
    Limit(String),
    /// Another seed could exceed this stated limit.
    #[error("a run may exceed the limit on {}", limit(.0))]
    NearLimit(String),
    /// Another seed could have fewer messages than the course demands.
    #[error("a run may miss the course's minimum")]
    TooQuiet,
    /// Clients get fewer answers.
    #[error("fewer requests are answered")]
    FewerAnswers,
    /// The margin of the read lease does not cover the scenario's clocks.
    #[error("the clocks can drift beyond the lease's margin")]
    UnsafeLease,
    /// More of the scenario's faults find no leader, so the runs are easier than they should be.
    #[error("a fault of the scenario finds no leader")]
    LostFault,
    /// A leader that has crashed or frozen is not replaced.
    #[error("a failed leader is not replaced")]
    NoFailover,
}

/// The harm that the runs `after` a change show, beside the runs of the same seeds `before` it.
pub fn harm(before: &[Arc<Sample>], after: &[Arc<Sample>]) -> Option<Harm> {
    let more_often = |names: fn(&Sample) -> &[String]| {
        let count = |runs: &[Arc<Sample>], name: &String| {
            runs.iter().flat_map(|run| names(run)).filter(|other| *other == name).count()
        };
        let mut all = after.iter().flat_map(|run| names(run));
        all.find(|name| count(after, name) > count(before, name)).cloned()
    };
    if let Some(check) = more_often(|run| &run.failed) {
        return Some(Harm::Check(check));
    }
    if let Some(limit) = more_often(|run| &run.exceeded) {
        return Some(Harm::Limit(limit));
    }

    let lost_faults = |runs| mean(runs, |run| run.lost_faults as f64);
    if lost_faults(after) > lost_faults(before) {
        return Some(Harm::LostFault);
    }

    let answered = |runs| mean(runs, |run| run.waits.len() as f64);
    if answered(after) < answered(before) * MIN_ANSWERED_SHARE {
        return Some(Harm::FewerAnswers);
    }

    // If each of the two settings exceeds a limit on seeds of its own, chance decides the count.
    for (old, new) in before.iter().zip(after) {
        if let Some(limit) = new.exceeded.iter().find(|limit| !old.exceeded.contains(limit)) {
            return Some(Harm::NearLimit(limit.clone()));
        }
    }

    let slow = |runs| mean(runs, |run| run.slow_share);
    let allowed_share = MAX_SLOW_SHARE * (answered(after) / AMPLE_ANSWERS).min(1.0);
    if slow(after) > slow(before).max(allowed_share) {
        return Some(Harm::NearLimit(P99_LIMIT.into()));
    }
    more_often(|run| &run.strained).map(Harm::NearLimit)
}

/// Whether the failover `figure` is lost in the runs `after` a change. If the runs `before` it have
/// no figure either, no price would show a slower failover, so that counts as lost too.
pub fn loses_failover(figure: Measure, before: &[Arc<Sample>], after: &[Arc<Sample>]) -> bool {
    let [old, new] = [before, after]
        .map(|runs| Vec::from_iter(runs.iter().filter_map(|run| Some(run.failover?.0 as f64))));
    let mean = |times: &[f64]| times.iter().sum::<f64>() / times.len() as f64;
    let is_partial = (1..before.len()).contains(&old.len());
    let is_rarer = new.len() * before.len() < old.len() * after.len();
    is_rarer || (is_partial && Price::of(figure, mean(&old), mean(&new)).is_some())
}

#[test]
fn a_failover_that_has_no_figure_must_not_get_rarer_or_slower() {
    let runs = |seconds: [Option<u64>; 2]| {
        let failovers = seconds.map(|it| it.map(laconic_raft::Micros::from_seconds));
        failovers.map(|failover| Arc::new(Sample { failover, ..Sample::default() }))
    };
    let loses = |before, after| loses_failover(Measure::FailoverUs, &runs(before), &runs(after));
    assert!(loses([Some(1), Some(1)], [Some(1), None]));
    assert!(loses([Some(1), None], [Some(9), None]));
    assert!(!loses([Some(1), None], [None, Some(1)]));
    assert!(!loses([None, None], [Some(9), None]));
}

#[test]
fn a_short_run_needs_a_wider_margin_below_a_limit_on_its_p99() {
    let run = |answers, slow_share| {
        let waits = vec![Default::default(); answers];
        [Arc::new(Sample { waits, slow_share, ..Sample::default() })]
    };
    assert_eq!(harm(&run(500, 0.0), &run(500, 0.000_8)), None);
    assert_eq!(harm(&run(140, 0.0), &run(140, 0.000_8)), Some(Harm::NearLimit(P99_LIMIT.into())));
}
