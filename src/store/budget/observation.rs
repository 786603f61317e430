//! A served cluster's report as an [`Observation`].

use std::collections::BTreeMap;

use laconic_model::limits::Spent;
use laconic_model::observation::{Observation, Source};
use laconic_raft::Cause;
use serde_json::json;

use crate::report::{Cost, Report};
use crate::shares::Share;

impl Report {
    /// What the cluster has in common with any other source.
    pub fn observation(&self) -> Observation {
        let per_commit =
            |cost: Cost| (self.commits > 0).then(|| cost.spent as f64 / self.commits as f64);
        let of_cause = |cause: Cause| {
            let rows = self.messages.iter().filter(|row| row.cause == cause.name());
            (cause.name(), rows.map(|row| row.messages).sum::<u64>() as f64)
        };
        let of_shares =
            |rows: &[Share]| self.rates(rows.iter().map(|row| (row.name.clone(), row.messages)));
        let purposes = self.purposes.iter().map(|cost| (cost.name.to_owned(), cost.spent as f64));
        let settings = [
            ("linger_us", json!(self.settings.goals.batch_wait)),
            ("latency_goal_us", json!(self.settings.latency_goal)),
            ("failover_goal_us", json!(self.settings.goals.failover)),
            ("heartbeat_interval_us", json!(self.settings.heartbeat)),
            ("election_timeout_min_us", json!(self.settings.election_timeout)),
        ];

        Observation {
            source: Source::Served,
            members: self.members.len(),
            seconds: self.seconds,
            requests: Some(self.requests),
            commits: Some(self.commits),
            conditions: BTreeMap::new(),
            settings: settings.map(|(key, value)| (key.to_owned(), value)).into(),
            messages: self.costs.messages.spent,
            by_cause: Cause::ALL.map(of_cause).into(),
            minimum: Some(self.costs.messages.minimum as f64),
            // A served limit on the messages per commit counts only those of writes.
            spent: Spent { messages_per_commit: per_commit(self.costs.messages), ..self.spent },
            syncs_per_commit: per_commit(self.costs.syncs),
            answers_per_second: None,
            other_figures: self.other_figures(),
            rates: vec![
                ("purpose", self.rates(purposes)),
                ("prefix", of_shares(&self.prefixes)),
                ("client", of_shares(&self.clients)),
            ],
            failed_checks: None,
        }
    }

    fn rates(&self, sums: impl Iterator<Item = (String, f64)>) -> BTreeMap<String, f64> {
        sums.filter(|(_, sum)| *sum > 0.0).map(|(name, sum)| (name, sum / self.seconds)).collect()
    }

    fn other_figures(&self) -> BTreeMap<String, f64> {
        let sums = [
            ("Commits per second", self.commits),
            ("Syncs per second", self.costs.syncs.spent),
            ("Bytes sent per second", self.costs.bytes_sent.spent),
            ("Bytes written per second", self.costs.bytes_written.spent),
        ];
        let rates = sums.map(|(title, sum)| (title.to_owned(), sum as f64 / self.seconds));
        let means =
            self.latency.mean_us.iter().map(|(name, us)| (format!("Mean of {name}, µs"), *us));
        rates.into_iter().chain(means).collect()
    }
}
