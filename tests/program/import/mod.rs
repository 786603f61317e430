//! `laconic import`: captures, logs and runs of other programs.

mod etcd;
#[path = "../../foreign/flaws.rs"]
mod flaws;
mod logs;
mod programs;
mod round_trip;

use serde_json::Value;

use crate::workdir::{Done, Workdir};

/// The report on an imported `run`, also if the command fails because messages are missing.
fn budget(workdir: &Workdir) -> Value {
    workdir.run("budget run --format json").json()[0].take()
}

/// Writes `files` as `NAME0`, `NAME1` and so on, and returns these names as words of a command.
fn write_all(workdir: &Workdir, name: &str, files: &[impl AsRef<[u8]>]) -> String {
    let mut names = String::new();
    for (place, bytes) in files.iter().enumerate() {
        workdir.write(&format!("{name}{place}"), bytes);
        names += &format!(" {name}{place}");
    }
    names
}

/// Checks that a command succeeded, and returns it.
fn good(done: Done) -> Done {
    assert_eq!(done.status, 0, "{}", done.err);
    done
}
