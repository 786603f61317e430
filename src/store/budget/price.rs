//! The price of a cluster's savings for its clients: the latency of their requests, and the
//! settings that decide how long they wait.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use laconic_history::counts::{Observation, StageTimes, part};
use laconic_history::{Evidence, MemberHistory};
use laconic_model::limits::Limits;
use laconic_mvcc::control::Goals;
use laconic_raft::Micros;
use laconic_util::words::{counted, percent, rough};
use serde::Serialize;

use super::totals::{Totals, leader_of};

/// How long requests took inside the members, from their arrival to their answer.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Latency {
    /// The median, rounded up by at most an eighth; `None` without requests.
    pub p50_us: Option<f64>,
    /// The 99th percentile, rounded in the same way.
    pub p99_us: Option<f64>,
    /// The mean of each operation.
    pub mean_us: BTreeMap<String, f64>,
    /// The stages in which the slowest requests have spent their time, or `None` if the members do
    /// not report that.
    pub slowest: Option<SlowestRequests>,
}

/// The slowest requests, which are at least 1 % of all.
#[derive(Clone, Copy, Debug, Serialize)]
pub struct SlowestRequests {
    /// A lower bound on the latency of these requests: the lower end of their first bucket.
    pub above_us: u64,
    /// The number of these requests, and their total time in each stage.
    #[serde(flatten)]
    pub times: StageTimes,
}

impl SlowestRequests {
    pub(crate) fn of(totals: &Totals) -> Option<SlowestRequests> {
        let all: u64 = totals.stage_times.values().map(|times| times.requests).sum();
        let mut times = StageTimes::default();
        for (limit, bucket) in totals.stage_times.iter().rev() {
            times.add(bucket);
            if times.requests >= all.div_ceil(100).max(1) {
                return Some(SlowestRequests { above_us: *limit, times });
            }
        }
        None
    }

    /// The share of these requests' time that was not spent on agreeing and applying.
    pub(crate) fn share_outside_node(&self) -> f64 {
        let times = &self.times;
        let outside_us = times.read_us + times.send_us + times.other_us;
        let agreeing_us = times.leader_us + times.disk_us + times.followers_us;
        part(outside_us, outside_us + times.queue_us + agreeing_us + times.apply_us)
    }

    /// Names the stages that took a notable share of these requests' time, the longest first.
    pub(crate) fn words(&self) -> String {
        let times = &self.times;
        let mut stages = [
            (times.queue_us, "in the queue"),
            (times.leader_us, "waiting for the leader"),
            (times.disk_us, "waiting for the leader's disk"),
            (times.followers_us, "waiting for followers"),
            (times.apply_us, "applying"),
            (times.read_us, "reading keys"),
            (times.send_us, "sending the response"),
            (times.other_us, "in other work or waiting for a CPU"),
        ];
        stages.sort_by_key(|(time_us, _)| Reverse(*time_us));
        let all_us: u64 = stages.iter().map(|(time_us, _)| time_us).sum();

        let notable = stages.iter().take(3).filter(|(time_us, _)| 10 * time_us >= all_us);
        let shares = notable.map(|(us, name)| format!("{} {name}", percent(part(*us, all_us))));
        let requests = counted(times.requests, "request", "requests");
        let above = rough(self.above_us as f64);
        let shares = Vec::from_iter(shares).join(", ");
        format!("The slowest {requests} (over {above}) spent {shares}.")
    }
}

impl Latency {
    pub(super) fn of(totals: &Totals) -> Latency {
        let timed = totals.operations.iter().filter(|(_, it)| it.busy_us > 0 && it.requests > 0);
        let means = timed.map(|(name, it)| (name.clone(), it.busy_us as f64 / it.requests as f64));
        let quantile = |share| totals.latencies.quantile_bound(share).map(|time| time.0 as f64);
        Latency {
            p50_us: quantile(0.5),
            p99_us: quantile(0.99),
            mean_us: means.collect(),
            slowest: SlowestRequests::of(totals),
        }
    }
}

/// The settings of the member that decides them for the cluster, which is usually the leader.
#[derive(Clone, Copy, Debug, Serialize)]
pub struct Settings {
    /// The goals of the member's controller.
    pub goals: Goals,
    /// A request that takes longer than this is called slow.
    #[serde(rename = "latency_goal_us")]
    pub latency_goal: Micros,
    /// The member's heartbeat interval at the end of the period.
    #[serde(rename = "heartbeat_us")]
    pub heartbeat: Micros,
    /// The member's election timeout at the end of the period.
    #[serde(rename = "election_timeout_us")]
    pub election_timeout: Micros,
    /// The limits in the member's profile that are only reported, and not enforced. The report
    /// lists them under `limits`.
    #[serde(skip)]
    pub limits: Limits,
}

impl Settings {
    pub(super) fn of(all: &[Observation], evidence: &Evidence) -> Settings {
        let nobody = Observation::default();
        let leader = leader_of(all).unwrap_or(&nobody);
        let stated = evidence.member(leader.rank).map(|member| member.latency_goal);
        Settings {
            goals: leader.goals,
            latency_goal: stated.unwrap_or(MemberHistory::DEFAULT_LATENCY_GOAL),
            heartbeat: leader.heartbeat,
            election_timeout: leader.timeout,
            limits: leader.limits,
        }
    }
}
