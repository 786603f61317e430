//! A run as a message log and back: no figure changes.

use std::path::Path;
use std::process::{Output, Stdio};

use serde_json::Value;

use crate::workdir::program;

fn laconic(arguments: &[&str], input: Option<&Path>) -> Output {
    let input = input.map_or_else(Stdio::null, |path| std::fs::File::open(path).unwrap().into());
    program(arguments).stdin(input).output().unwrap()
}

fn good(arguments: &[&str], input: Option<&Path>) -> String {
    let output = laconic(arguments, input);
    let errors = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{arguments:?}: {errors}");
    String::from_utf8(output.stdout).unwrap()
}

fn budget(run: &str) -> Value {
    serde_json::from_str::<Vec<Value>>(&good(
        &["budget", run, "--format", "json", "--seeds", "0"],
        None,
    ))
    .unwrap()[0]
        .take()
}

fn check_round_trips(runs: &[(&str, &str)]) {
    let directory = tempfile::tempdir().unwrap();
    let path = |name: &str| directory.path().join(name).to_str().unwrap().to_owned();
    for &(scenario, profile) in runs {
        let (run, log, back) = (path("run"), path("log"), path("back"));
        let arguments = ["--seed", "3", "--profile", profile, "--force", "--out", &run];
        laconic(&[&["sim", scenario][..], &arguments].concat(), None);
        std::fs::write(&log, good(&["records", &run, "--as", "message-log"], None)).unwrap();
        good(&["import", "-", "--force", "-o", &back], Some(Path::new(&log)));
        let (mut before, mut after) = (budget(&run), budget(&back));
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
