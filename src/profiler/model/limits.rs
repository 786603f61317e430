//! The limits that a scenario or a profile states under `budget`, and what a run spent of them.

use laconic_util::times::Unit;
use laconic_util::words;
use serde::{Deserialize, Deserializer, Serialize};

/// Limits. What is not named has no limit.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Limits {
    /// Messages between replicas for each put that took effect and was answered.
    #[serde(alias = "messages_a_commit", skip_serializing_if = "Option::is_none")]
    pub messages_per_commit: Option<f64>,
    /// Messages that only serve reads, for each read answered.
    #[serde(alias = "messages_a_read", skip_serializing_if = "Option::is_none")]
    pub messages_per_read: Option<f64>,
    /// Messages per second while nothing is asked.
    #[serde(alias = "idle_messages_a_second", skip_serializing_if = "Option::is_none")]
    pub idle_messages_per_second: Option<f64>,
    /// Median latency of answered requests, in microseconds.
    #[serde(deserialize_with = "microseconds", skip_serializing_if = "Option::is_none")]
    pub p50_latency_us: Option<f64>,
    /// 99th percentile of the latency of answered requests, in microseconds.
    #[serde(deserialize_with = "microseconds", skip_serializing_if = "Option::is_none")]
    pub p99_latency_us: Option<f64>,
    /// Time without a leader, including the start, in microseconds.
    #[serde(deserialize_with = "microseconds", skip_serializing_if = "Option::is_none")]
    pub leaderless_us: Option<f64>,
}

/// Reads a limit on a time: microseconds, or a text such as `"20ms"`.
///
/// # Errors
/// If the value is neither.
pub fn microseconds<'a, D: Deserializer<'a>>(input: D) -> Result<Option<f64>, D::Error> {
    Unit::Microseconds.deserialize(input)
}

/// Where a limit is stated.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StatedBy {
    /// In the scenario file.
    Scenario,
    /// In the tuning profile.
    Profile,
}

/// What a run spent of the figures that can have a limit; `None` if there is too little data.
pub type Spent = Limits;

impl Limits {
    /// Whether there is no limit.
    pub fn is_empty(&self) -> bool {
        *self == Limits::default()
    }

    /// Checks that each limit is possible: a finite number, not below 0.
    ///
    /// # Errors
    /// The first key whose value is not, and the rule.
    pub fn check(&self) -> Result<(), (&'static str, String)> {
        let wrong = |allowed: f64| !allowed.is_finite() || allowed < 0.0;
        for (name, allowed) in self.named() {
            if let Some(allowed) = allowed.filter(|allowed| wrong(*allowed)) {
                return Err((name, format!("must be a number from 0 on, is {allowed}")));
            }
        }
        Ok(())
    }

    fn named(&self) -> [(&'static str, Option<f64>); 6] {
        [
            ("messages_per_commit", self.messages_per_commit),
            ("messages_per_read", self.messages_per_read),
            ("idle_messages_per_second", self.idle_messages_per_second),
            ("p50_latency_us", self.p50_latency_us),
            ("p99_latency_us", self.p99_latency_us),
            ("leaderless_us", self.leaderless_us),
        ]
    }

    /// Each limit beside what the run spent.
    pub fn rows(&self, by: StatedBy, spent: &Spent) -> Vec<LimitRow> {
        let stated_by = match by {
            StatedBy::Scenario => "scenario",
            StatedBy::Profile => "profile",
        };
        let pairs = self.named().into_iter().zip(spent.named());
        let rows = pairs.filter_map(|((name, allowed), (_, spent))| {
            Some(LimitRow { name, stated_by, allowed: allowed?, spent, exceeded: spent > allowed })
        });
        rows.collect()
    }
}

/// A limit, and what the run spent.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct LimitRow {
    /// The limit's key under `budget`.
    pub name: &'static str,
    /// Where it is stated: `scenario` or `profile`.
    pub stated_by: &'static str,
    /// The limit's value.
    pub allowed: f64,
    /// What the run spent; none if there is too little data, and then it exceeds nothing.
    pub spent: Option<f64>,
    /// Whether more was spent than is allowed.
    pub exceeded: bool,
}

impl LimitRow {
    /// Whether the limit is about requests, and there were none to measure.
    pub fn lacks_load(&self) -> bool {
        self.spent.is_none() && !["idle_messages_per_second", "leaderless_us"].contains(&self.name)
    }

    /// Whether the limit fails a check in CI. A run without load proves nothing, so it fails too.
    pub fn is_missed(&self) -> bool {
        self.exceeded || self.lacks_load()
    }

    /// What is wrong, to follow a subject such as "The run"; `None` unless the limit is missed.
    pub fn complaint(&self) -> Option<String> {
        let verb = if self.exceeded { "exceeds" } else { "has no measured load for" };
        self.is_missed().then(|| format!("{verb} its limit on {}", words::limit(self.name)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_limit_is_a_number_from_0_on() {
        let limits = |allowed| Limits { p50_latency_us: Some(allowed), ..Limits::default() };
        let broken = |allowed| limits(allowed).check().err().map(|(name, _)| name);
        assert_eq!([0.0, 1.0].map(broken), [None, None]);
        assert_eq!([-0.1, f64::NAN, f64::INFINITY].map(broken), [Some("p50_latency_us"); 3]);
        assert!(Limits::default().is_empty() && !limits(0.0).is_empty());
    }

    #[test]
    fn a_cost_at_the_limit_is_within_it() {
        let limits = Limits { leaderless_us: Some(5.0), ..Limits::default() };
        let exceeded = |spent| {
            let spent = Spent { leaderless_us: spent, ..Spent::default() };
            Vec::from_iter(limits.rows(StatedBy::Profile, &spent).iter().map(|row| row.exceeded))
        };
        assert_eq!(exceeded(Some(5.0)), [false]);
        assert_eq!(exceeded(Some(5.1)), [true]);
        assert_eq!(exceeded(None), [false]);
    }
}
