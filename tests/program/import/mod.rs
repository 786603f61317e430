//! `laconic import`: captures, logs and runs of other programs.

mod etcd;
#[path = "../../foreign/flaws.rs"]
mod flaws;
mod logs;
mod programs;
mod round_trip;

use std::path::Path;

use serde_json::Value;

use crate::workdir::program;

/// The report on an imported `run`, also if the command fails because messages are missing.
fn budget(run: &Path) -> Value {
    let output = program(&["budget", "--format", "json"]).arg(run).output().unwrap();
    serde_json::from_slice::<Vec<Value>>(&output.stdout).unwrap()[0].take()
}
