//! Estimates how much a run will leave below `--out`, to warn before the disk is full, and
//! refuses metrics that would not fit into memory.

use laconic_instruments::recorder::SLOTS;
use laconic_sim::scenario::Scenario;

use super::arguments::Job;
use crate::cli::failure::Failure;

/// Below this there is no warning, in bytes.
const UNREMARKABLE_BYTES: u64 = 1_000_000_000;
/// Bytes of the records that one request causes, in all files together: 500 to 1,500 in the
/// course's scenarios with the profiles `course` and `fast`, twice that with `textbook` or `eager`.
const REQUEST_BYTES: u64 = 1_000;
/// Bytes of the records of heartbeats and elections, for each replica and second: 200 to 400 with
/// watchers, 1,500 where everyone hears heartbeats.
const REPLICA_SECOND_BYTES: u64 = 500;

/// Bytes of a black box: each of its slots has 64.
const BOX_BYTES: u64 = 64 * SLOTS;

/// The most samples of `--open-metrics`, one for each replica and second. Each takes 120 kB.
const MAX_SAMPLES: u64 = 6_000;

/// Checks that the metrics of a run of `scenario` can be kept until the run ends.
pub fn check_open_metrics(scenario: &Scenario) -> Result<(), Failure> {
    let Scenario { name, replicas, .. } = scenario;
    let most = MAX_SAMPLES / *replicas as u64;
    let seconds = scenario.duration().as_seconds();
    if seconds > most as f64 {
        return Err(Failure::input(format!(
            "--open-metrics: {name} lasts {seconds} s, and the limit for {replicas} replicas is \
             {most} s"
        )));
    }
    Ok(())
}

/// How many bytes a run of `scenario` will leave in its directory, within a factor of three.
fn estimated_bytes(scenario: &Scenario, real: bool) -> u64 {
    let replicas = scenario.replicas as u64;
    let seconds = scenario.lifetime.as_seconds().ceil() as u64;
    let records = scenario.requests * REQUEST_BYTES + replicas * seconds * REPLICA_SECOND_BYTES;
    let boxes = if real { replicas * BOX_BYTES } else { 0 };
    records + boxes
}

/// A line that says how much `jobs` will write; `None` if that is little.
pub fn warning(jobs: &[Job], real: bool) -> Option<String> {
    let kept = jobs.iter().filter(|job| job.out.is_some());
    let bytes: u64 = kept.clone().map(|job| estimated_bytes(&job.scenario, real)).sum();
    (bytes > UNREMARKABLE_BYTES).then(|| {
        let gigabytes = bytes as f64 / 1e9;
        let runs = kept.count();
        let runs = if runs == 1 { "1 run".to_owned() } else { format!("{runs} runs") };
        format!(
            "--out: about {gigabytes:.1} GB will be written for {runs}, estimated from the \
             scenarios' requests, replicas and lifetimes"
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use laconic_model::tuning_file;

    use laconic_sim::virtual_time::{Keep, VirtualOptions, run};

    fn jobs(name: &str, count: usize) -> Vec<Job> {
        let scenario = Scenario::load(name).unwrap().into();
        let job = Job { scenario, seed: 1, out: Some("run".into()) };
        vec![job; count]
    }

    fn check_sizes(scenarios: &[&str]) {
        for name in scenarios {
            let directory = tempfile::tempdir().unwrap();
            let scenario = Scenario::load(name).unwrap();
            let options = VirtualOptions {
                records: Keep::Folder(directory.path().to_owned()),
                ..VirtualOptions::new(1, tuning_file::load("course").unwrap().tuning)
            };
            run(&scenario, &options).unwrap();
            let records = std::fs::read_dir(directory.path().join("records")).unwrap();
            let files = records.chain(std::fs::read_dir(directory.path()).unwrap());
            let files = files.map(|file| file.unwrap().metadata().unwrap());
            let left: u64 = files.filter(|file| file.is_file()).map(|file| file.len()).sum();
            let estimated = estimated_bytes(&scenario, false);
            println!("{name}: {left} bytes, estimated {estimated}");
            assert!(estimated < 3 * left && left < 3 * estimated, "{name}: {left} {estimated}");
        }
    }

    #[test]
    fn the_size_of_a_run_is_predicted_within_a_factor_of_three() {
        check_sizes(&["simple-2", "crash-4"]);
    }

    #[test]
    #[ignore = "slow"]
    fn slow_the_size_of_a_run_is_predicted_within_a_factor_of_three() {
        check_sizes(&["simple-1", "simple-2", "crash-4", "advanced-3", "large"]);
    }

    #[test]
    fn the_metrics_of_a_long_run_are_refused() {
        let mut scenario = Scenario::load("large").unwrap();
        assert!(check_open_metrics(&scenario).is_ok());
        scenario.lifetime = laconic_raft::Micros::from_seconds(300);
        assert!(check_open_metrics(&scenario).is_err());
    }

    #[test]
    fn more_than_a_gigabyte_is_worth_a_line() {
        assert_eq!(warning(&jobs("simple-2", 1_000), false), None);
        let warned = warning(&jobs("simple-2", 2_000), false).unwrap();
        assert!(warned.starts_with("--out: about 1.1") && warned.contains("2000 runs"), "{warned}");
        // A black box always has its full size.
        assert!(warning(&jobs("simple-2", 100), true).is_some());
        let mut thrown_away = jobs("simple-2", 2_000);
        thrown_away.iter_mut().for_each(|job| job.out = None);
        assert_eq!(warning(&thrown_away, true), None);
    }
}
