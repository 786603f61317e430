//! A scenario in virtual time: five replicas with clients, and a leader that crashes after two
//! seconds. It takes milliseconds, and the same seed gives exactly the same run.
//!
//!     cargo run --example scenario

use std::error::Error;

use laconic::sim::delays::Delays;
use laconic::sim::outcome::{RunMeasurements, Setup, judge};
use laconic::sim::scenario::Scenario;
use laconic::sim::virtual_time::{Keep, VirtualOptions, run};
use laconic::tuning_file;

/// The keys are those of the course's scenario files (docs/reference/scenarios.md).
const MINE: &str = r#"{
    "lifetime": 5, "start_wait": 2, "end_wait": 1, "replicas": 5, "requests": 300, "mix": 0.5,
    "events": [{"type": "kill_leader", "time": 2}],
    "tests": {"benchmarks": {
        "total_msgs": [1500, 3000, 5000], "failures": [1, 5, 10], "duplicates": [1, 5, 10],
        "median_latency": [0.002, 0.02, 0.1]
    }}
}"#;

pub(crate) fn main() -> Result<(), Box<dyn Error>> {
    let scenario = Scenario::parse("mine", "mine.json", MINE)?;
    for profile in ["course", "textbook"] {
        let options = VirtualOptions {
            seed: 1,
            tuning: tuning_file::load(profile)?.tuning,
            precise: false,
            through_codec: false,
            delays: Delays::embedded(),
            records: Keep::Nothing,
        };
        let (measured, _) = RunMeasurements::of_virtual(run(&scenario, &options)?);
        let setup =
            Setup { engine: "virtual", timing: "course", profile: profile.into(), foreign: false };
        let outcome = judge(&scenario, setup, measured);
        println!("{profile}: {} messages", outcome.messages.total);
        for check in outcome.conclusion.checks.iter().filter(|check| !check.passed) {
            println!("  failed: {}, {}", check.name, check.detail);
        }
    }
    Ok(())
}
