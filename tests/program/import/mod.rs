//! `laconic import`: captures, logs and runs of other programs.

mod etcd;
#[path = "../../foreign/flaws.rs"]
mod flaws;
mod logs;
mod programs;
mod round_trip;

use std::path::Path;

use serde_json::Value;

use crate::workdir::{printed, program};

/// The report on an imported `run`.
fn budget(run: &Path) -> Value {
    let reports = printed(program(&["budget", "--format", "json"]).arg(run));
    serde_json::from_str::<Vec<Value>>(&reports).unwrap()[0].take()
}
