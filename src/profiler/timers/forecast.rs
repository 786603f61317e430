//! Tests timers on the past: how many of its elections would there have been?
//!
//! The members have counted the elections with the present timers. The model only says which share
//! of them another timeout would have left, so it cannot contradict that count. An election whose
//! silence nothing has measured may or may not go away, so many of those make a forecast unknown.

use laconic_raft::Micros;
use serde::Serialize;

use crate::model::{Conditions, Outcome, Stalls, Timers};

/// A commit of the database begins up to this long after its disk has stalled.
const COMMIT_INTERVAL: Micros = Micros::from_millis(100);
/// A stall in a write shows only if a commit is due meanwhile. So a long commit stands for up to
/// this many stalls.
const STALLS_PER_COMMIT: u64 = 4;
/// Stalls explain up to this many times the elections that the model expects of them, because their
/// lengths are inexact, and the followers' timeouts are random.
const MARGIN: f64 = 2.0;
/// A forecast may be off by this many elections, or by this share of itself.
const TOLERATED_ERROR: (u64, f64) = (2, 0.5);

/// What a cluster would do with some timers.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub struct Prediction {
    /// Those timers.
    #[serde(flatten)]
    pub timers: Timers,
    /// How often a leader that was alive would have been replaced in the measured period; `None` if
    /// that is unknown.
    pub elections: Option<f64>,
    /// The same for one day.
    pub elections_per_day: Option<f64>,
    /// The mean time from the death of a leader until the next one commits.
    #[serde(rename = "failover_us")]
    pub failover: Micros,
    /// The heartbeats and their answers.
    pub idle_messages_per_second: f64,
}

impl Conditions {
    /// The rate in a day of what has happened this many `times` in the period.
    pub(crate) fn per_day(&self, times: f64) -> f64 {
        times * Stalls::daily(1, self.period)
    }

    /// The most elections that `stalls` can have caused.
    fn capacity(&self, stalls: &[Stalls]) -> u64 {
        let caused = |it: &Stalls| match it.outcome {
            Outcome::Election => 1.0,
            Outcome::NoElection => 0.0,
            Outcome::Unknown => (MARGIN * self.share_of_elections(self.timers, it)).min(1.0),
        };
        stalls.iter().map(|it| it.count as f64 * caused(it)).sum::<f64>().ceil() as u64
    }

    /// The stalls that have caused the elections, or may have. The long commits count only if the
    /// others are too few, because one stall of a disk mostly shows in both.
    pub(crate) fn causes(&self) -> Vec<Stalls> {
        let is_harmful = |it: &Stalls| self.capacity(std::slice::from_ref(it)) > 0;
        let mut causes = Vec::from_iter(self.stalls.iter().filter(|it| is_harmful(it)).cloned());
        if self.capacity(&causes) < self.elections {
            let whole = |it: &Stalls| Stalls {
                count: it.count.saturating_mul(STALLS_PER_COMMIT),
                up_to: it.up_to + COMMIT_INTERVAL,
                ..it.clone()
            };
            causes.extend(self.long_commits.iter().map(whole).filter(is_harmful));
        }
        causes
    }

    /// The elections whose silence was measured.
    pub fn explained_elections(&self) -> u64 {
        self.capacity(&self.causes()).min(self.elections)
    }

    /// The other elections.
    pub fn unexplained_elections(&self) -> u64 {
        self.elections - self.explained_elections()
    }

    /// The elections that the model expects of all stalls, with the present timers.
    pub(crate) fn expected_elections(&self) -> f64 {
        self.modelled_per_day(self.timers, &self.stalls) / self.per_day(1.0)
    }

    /// The share of the explained elections that would remain if each stall met a new term.
    pub(crate) fn fatal_share(&self, timers: Timers) -> f64 {
        let causes = self.causes();
        let fatal = |timers| -> f64 {
            causes.iter().map(|it| it.per_day * self.share_of_elections(timers, it)).sum()
        };
        // A share of nothing is NaN, which `min` ignores.
        (fatal(timers) / fatal(self.timers)).min(1.0)
    }

    /// The elections that the measured silences would have caused with `timers`.
    pub(crate) fn caused_elections(&self, timers: Timers) -> f64 {
        let explained = self.explained_elections() as f64;
        if timers.timeout >= self.timers.timeout {
            let causes = self.causes();
            let [before, after] =
                [self.timers, timers].map(|it| self.modelled_per_day(it, &causes));
            return explained * (after / before).min(1.0);
        }

        // If the model expects too many elections of the present timers, as on shared storage, it
        // does so of shorter ones too.
        let expected = self.expected_elections();
        let trust = ((explained + 1.0) / (expected + 1.0)).min(1.0);
        let modelled = self.modelled_per_day(timers, &self.stalls) / self.per_day(1.0);
        explained + trust * (modelled - expected).max(0.0)
    }

    /// Whether a leader was silent more often than the measured stalls account for. Each such
    /// silence counts as a late heartbeat for each follower.
    pub(crate) fn has_untimed_silences(&self) -> bool {
        let delaying = self.stalls.iter().filter(|it| it.up_to > self.timers.heartbeat);
        let timed = delaying.map(|it| it.count).fold(self.shared_stalls, u64::saturating_add);
        self.late_heartbeats > timed.saturating_mul(self.followers())
    }

    /// The needless elections that `timers` would have had in the period, if that is known.
    fn elections_with(&self, timers: Timers) -> Option<f64> {
        if timers == self.timers {
            return Some(self.elections as f64);
        }
        let unexplained = self.unexplained_elections();
        let most = self.caused_elections(timers) + unexplained as f64;

        let (count, share) = TOLERATED_ERROR;
        let is_close = unexplained <= count || unexplained as f64 <= share * most;
        let is_measured = unexplained == 0 || self.explained_elections() > 0;
        let misses_silences = timers.timeout < self.timers.timeout && self.has_untimed_silences();
        (is_close && is_measured && !misses_silences).then_some(most)
    }

    /// What the cluster would do with `timers`.
    pub fn predict(&self, timers: Timers) -> Prediction {
        let elections = self.elections_with(timers);
        Prediction {
            timers,
            elections,
            elections_per_day: elections.map(|count| self.per_day(count)),
            failover: Micros((self.failover_seconds(timers) * 1e6) as u64),
            idle_messages_per_second: 2.0 * self.followers() as f64 / timers.heartbeat.as_seconds(),
        }
    }
}
