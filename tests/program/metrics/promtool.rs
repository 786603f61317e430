//! Prometheus's own tool checks the metrics and the rules.

use std::io::Write;
use std::process::{Command, Stdio};

use serde_json::json;

use super::dashboards::{Board, boards};
use crate::workdir::{Workdir, printed, project};

/// Runs promtool with `input`; panics if it finds a fault or, with `silent`, if it prints anything.
fn promtool(arguments: &[&str], input: &str, silent: bool) {
    let mut child = Command::new("promtool")
        .args(arguments)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .expect("promtool, of Debian's package prometheus");
    child.stdin.take().unwrap().write_all(input.as_bytes()).unwrap();
    let output = child.wait_with_output().unwrap();
    let said = [output.stdout, output.stderr].concat();
    let said = String::from_utf8_lossy(&said);
    assert!(output.status.success() && (!silent || said.is_empty()), "{arguments:?}: {said}");
}

#[test]
#[ignore = "needs promtool (Debian package prometheus)"]
fn promtool_finds_nothing_to_say_of_a_leader_and_of_followers() {
    let directory = Workdir::new();
    let mut leaders = 0;
    let scenario = project("scenarios/short.json");
    printed(directory.command("sim --real --seed 1 --out run").arg(scenario));
    for rank in 0..5 {
        let text = directory.read(&format!("run/{rank:04X}.prom"));
        leaders += usize::from(text.contains(",role=\"leader\"} 1\n"));
        promtool(&["check", "metrics"], &text, true);
    }
    assert_eq!(leaders, 1);
}

#[test]
#[ignore = "needs promtool (Debian package prometheus)"]
fn prometheus_takes_a_virtual_run_as_blocks() {
    let directory = Workdir::new();
    for scenario in ["simple-2", "crash-4"] {
        printed(directory.command("sim --seed 1 --open-metrics run.om").arg(scenario));
        let (text, data) = (directory.join("run.om"), directory.join(scenario));
        let (text, data) = (text.to_str().unwrap(), data.to_str().unwrap());
        promtool(&["tsdb", "create-blocks-from", "openmetrics", text, data], "", false);
        let blocks = std::fs::read_dir(data).unwrap().flatten();
        assert!(blocks.filter(|block| block.path().join("index").exists()).count() > 0);
    }
}

/// A rate over a minute outlives the members by that minute, and shows nonsense meanwhile.
#[test]
#[ignore = "needs promtool (Debian package prometheus)"]
fn the_budgets_graphs_over_a_minute_end_with_the_last_member() {
    let series = |name: &str, cluster: &str, values: &str| {
        let series = format!(r#"{name}{{job="laconic",cluster="{cluster}"}}"#);
        json!({ "series": series, "values": values })
    };
    let mut graphs = Vec::from_iter(boards().iter().flat_map(Board::queries));
    graphs.retain(|graph| graph.title.ends_with("one-minute window"));
    assert_eq!(graphs.len(), 5);

    let one_line = json!({ "labels": "{}", "value": 1 });
    let tests = graphs.iter().map(|graph| {
        let (rate, _) = graph.expression.split_once('{').unwrap();
        let count = format!("count({})", Board::substituted(&graph.expression, "dying", ""));
        json!({
            "interval": "1s",
            "input_series": [
                series(rate, "dying", "1x70"),
                series("laconic_replicas", "dying", "3x10 stale"),
                series("laconic_replicas", "other", "3x70"),
            ],
            "promql_expr_test": [
                { "expr": count, "eval_time": "10s", "exp_samples": [one_line] },
                { "expr": count, "eval_time": "12s", "exp_samples": [] },
            ],
        })
    });
    let file = json!({ "evaluation_interval": "1s", "tests": Vec::from_iter(tests) });
    promtool(&["test", "rules", "/dev/stdin"], &file.to_string(), false);
}
