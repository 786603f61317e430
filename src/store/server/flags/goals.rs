//! Turns the flags about timing and reads into the node's settings.

use std::time::Duration;

use laconic_common::Failure;
use laconic_history::MemberHistory;
use laconic_mvcc::control::{Budget, Goals};
use laconic_mvcc::node::Settings;
use laconic_raft::Micros;
use laconic_raft::tuning::Reads;

use super::supported::{Flags, SNAPSHOT_COUNT};

const DEFAULT_LATENCY_GOAL: Micros = MemberHistory::DEFAULT_LATENCY_GOAL;
const MAX_SCRUB_PERIOD: Micros = Micros::from_seconds(365 * 24 * 3_600);

/// A goal from its flag, or else from the profile.
fn goal(flag: Option<Duration>, profile_ms: Option<u32>) -> Option<Micros> {
    let flag = flag.map(|time| Micros(time.as_micros().try_into().unwrap_or(u64::MAX)));
    flag.or(profile_ms.map(|millis| Micros::from_millis(millis.into())))
}

impl Flags {
    /// The node's settings, if the flags are in range and do not contradict each other.
    pub fn settings(&self) -> Result<Settings, Failure> {
        // The pinned election timeout is used only if there is no failover goal.
        let pinned_timeout = Micros::from_millis(self.election_timeout.unwrap_or_default());
        let mut settings = Settings::with(self.goals()?, pinned_timeout);
        settings.latency_goal = self.latency_goal();
        settings.has_leader_placement = self.leader_placement.unwrap_or(false);
        let count = if self.snapshot_count == 0 { SNAPSHOT_COUNT } else { self.snapshot_count };
        settings.snapshot_entries = count;
        settings.retained_log_entries = settings.retained_log_entries.min(count);
        settings.scrub_period = goal(self.scrub_period, None).unwrap_or(settings.scrub_period);
        if !(Micros::from_seconds(1)..=MAX_SCRUB_PERIOD).contains(&settings.scrub_period) {
            return Err(Failure::input("--scrub-period", "must be from 1s to 8760h"));
        }
        if !settings.has_room_for_heartbeats() {
            let rule = "must be at most 65 % of --election-timeout, or 43 % of --failover-goal";
            return Err(Failure::input("--heartbeat-interval", rule));
        }
        let tuning = &mut settings.tuning;
        tuning.reads = self.reads()?;
        tuning.check().map_err(|violation| Failure::input("--election-timeout", violation))?;
        Ok(settings)
    }

    /// The latency goal: a request that takes longer is slow. The goal from a profile is raised so
    /// that the batching delay alone makes no request slow; only the flag can set it lower.
    pub fn latency_goal(&self) -> Micros {
        let profile = self.profile();
        let batch_wait = goal(self.batch_wait, profile.batch_wait_ms).unwrap_or_default();
        let of_profile = goal(None, profile.latency_goal_ms).unwrap_or(DEFAULT_LATENCY_GOAL);
        goal(self.latency_goal, None).unwrap_or(of_profile.max(Goals::min_latency_goal(batch_wait)))
    }

    /// The failover goal in the profile, whether or not a flag overrides it.
    pub fn profile_failover(&self) -> Option<Micros> {
        goal(None, self.profile().failover_goal_ms)
    }

    /// Each limit from its flag, or else from the profile.
    pub fn budget(&self) -> Budget {
        let stated = self.profile().budget();
        Budget {
            messages_per_second: self.budget_messages_per_second.or(stated.messages_per_second),
            syncs_per_second: self.budget_syncs_per_second.or(stated.syncs_per_second),
            bytes_per_day: self.budget_bytes_per_day.or(stated.bytes_per_day),
        }
    }

    fn goals(&self) -> Result<Goals, Failure> {
        let profile = self.profile();
        let failover =
            goal(self.failover_goal, profile.failover_goal_ms).unwrap_or(Goals::FAILOVER);
        if !(Micros::from_millis(200)..=Goals::MAX_FAILOVER).contains(&failover) {
            return Err(Failure::input("--failover-goal", "must be from 200ms to 60s"));
        }
        let batch_wait = goal(self.batch_wait, profile.batch_wait_ms).unwrap_or_default();
        if batch_wait > Micros::from_seconds(1) {
            return Err(Failure::input("--batch-wait", "must be at most 1s"));
        }
        if !(Micros::from_millis(10)..=Micros::from_seconds(60)).contains(&self.latency_goal()) {
            return Err(Failure::input("--latency-goal", "must be from 10ms to 60s"));
        }
        let is_pinned = self.election_timeout.is_some();
        if is_pinned && self.failover_goal.is_some() {
            let cause = "has no effect beside --election-timeout";
            return Err(Failure::input("--failover-goal", cause));
        }
        let failover = if is_pinned { None } else { Some(failover) };
        let heartbeat = self.heartbeat_interval.map(Micros::from_millis);
        Ok(Goals { failover, batch_wait, heartbeat, budget: self.budget() })
    }

    fn reads(&self) -> Result<Reads, Failure> {
        match self.confirm_reads {
            Some(true) if self.lease_reads => {
                Err(Failure::input("--lease-reads", "contradicts --confirm-reads"))
            }
            Some(false) => Ok(Reads::Lease),
            _ if self.lease_reads => Ok(Reads::Lease),
            _ => Ok(Reads::Confirm),
        }
    }
}
