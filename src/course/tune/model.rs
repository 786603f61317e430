//! Predicts an etcd cluster's messages by replaying its requests through our core, with settings
//! that imitate etcd.

use laconic_budget::report::{BudgetReport, Model, ModelRow};
use laconic_model::tuning_file;
use laconic_raft::{Cause, Micros, Tuning};
use laconic_records::{ClientRequest, Fact, Record};
use laconic_sim::scenario::Scenario;
use laconic_sim::virtual_time::{Keep, run_given};

use super::experiment::{Experiment, OnRecord};

/// The profile that does what etcd does.
const PROFILE: &str = "eager";
/// Before the first request the replicas elect a leader.
const START: Micros = Micros::from_seconds(10);

/// The settings that imitate etcd, with the observed timers of `seen`.
fn settings(seen: &Tuning) -> Result<Tuning, String> {
    let profile = tuning_file::load(PROFILE).map_err(|error| error.to_string())?.tuning;
    let timeout = seen.election_timeout_min_us;
    let tuning = Tuning {
        heartbeat_always: true,
        heartbeat_interval_us: seen.heartbeat_interval_us,
        election_timeout_min_us: timeout,
        election_timeout_max_us: seen.election_timeout_max_us.max(timeout),
        promise_us: timeout / 2,
        resend_timeout_us: profile.resend_timeout_us.min(seen.heartbeat_interval_us / 2),
        ..profile
    };
    tuning.check().map_err(|violation| violation.to_string())?;
    Ok(tuning)
}

/// Replays the `requests` of the run `report` through the model. `tuning` has the observed timers.
///
/// # Errors
/// If the run cannot be done.
pub fn model(
    report: &BudgetReport,
    tuning: &Tuning,
    requests: &[ClientRequest],
) -> Result<Model, String> {
    let duration = Micros(report.run.duration_us);
    // Half the latency of a write, which includes the receiver's processing.
    let of_puts = report.latency.iter().find(|row| row.kind == "put");
    let one_way_us = of_puts.map_or(0, |row| row.total.p50_us / 2);
    let text = serde_json::json!({
        "lifetime": duration.0.div_ceil(1_000_000).max(5),
        "replicas": report.run.replicas,
        "requests": 0,
        "start_wait": 0,
        "end_wait": 0,
        "shared_keys": true,
        "pace": false,
        "network": { "one_way_ms": one_way_us as f64 / 1e3 },
        "tests": { "benchmarks": {
            "total_msgs": [1, 2, 3], "failures": [1, 2, 3],
            "duplicates": [1, 2, 3], "median_latency": [1, 2, 3],
        } },
    });
    let scenario = Scenario::parse("model", "model", &text.to_string());
    let scenario = scenario.map_err(|error| error.to_string())?;
    let scenario = Scenario { start_wait: START, max_packets: u64::MAX, ..scenario };
    let experiment =
        Experiment { scenario, tuning: settings(tuning)?, precise: true, seeds: Vec::new() };
    let options = experiment.options(&experiment.tuning, 1, Keep::Nothing);

    let mut predicted = [0; Cause::ALL.len()];
    let count = |record: &Record| {
        if let Fact::Sent { to, why, .. } = record.fact
            && (START..START + duration).contains(&record.at)
        {
            let receivers = to.receivers(record.source, report.run.replicas);
            predicted[why.cause() as usize] += receivers.len() as u64;
        }
    };
    run_given(&experiment.scenario, &options, requests, &mut OnRecord(count))
        .map_err(|error| error.to_string())?;
    let rows = Cause::ALL.into_iter().map(|cause| {
        let of_cause = report.table.iter().filter(|row| row.cause == cause.name());
        let seen = of_cause.map(|row| row.count).sum();
        ModelRow { cause: cause.name(), seen, predicted: predicted[cause as usize] }
    });
    let rows = rows.filter(|row| row.seen + row.predicted > 0).collect();
    Ok(Model { one_way_us, rows })
}
