//! A run as a message log and back: no figure changes.

use super::good;
use crate::workdir::{Done, Workdir};

fn check_round_trips(runs: &[(&str, &str)]) {
    let workdir = Workdir::new();
    let budget =
        |run| good(workdir.run(&format!("budget {run} --format json --seeds 0"))).json()[0].take();
    for &(scenario, profile) in runs {
        workdir.run(&format!("sim {scenario} --seed 3 --profile {profile} --force --out run"));
        workdir.write("log", good(workdir.run("records run --as message-log")).out);
        let log = std::fs::File::open(workdir.join("log")).unwrap();
        good(Done::run(workdir.command("import - --force -o back").stdin(log)));
        let (mut before, mut after) = (budget("run"), budget("back"));
        for report in [&mut before, &mut after] {
            // Messages do not show a controller's decisions.
            report["decisions"].take();
            report["events"].as_array_mut().unwrap().retain(|event| event["kind"] != "retuned");
        }
        for (name, value) in before.as_object().unwrap() {
            assert_eq!(*value, after[name], "{name} of {scenario} with {profile}");
        }
    }
}

#[test]
fn a_run_comes_back_from_its_message_log_with_all_its_figures() {
    check_round_trips(&[("simple-1", "course")]);
}

#[test]
#[ignore = "slow"]
fn slow_a_run_comes_back_from_its_message_log_with_all_its_figures() {
    check_round_trips(&[("simple-2", "course"), ("crash-4", "adaptive"), ("advanced-4", "eager")]);
}
