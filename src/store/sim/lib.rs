//! Deterministic simulation: runs the multi-version store in virtual time, with faults, and checks
//! every answer. The members and their file formats are the real ones. Equal seeds give equal runs.
//!
//! - `cluster` has the machines and the event queue, and `engine` advances the time.
//! - `process`, `disk_threads` and `network` stand in for the server and for TCP.
//! - `workload`, `faults`, `operator` and `users` draw requests, faults, and changes of members and
//!   of users.
//! - `judge` and `watching` compare the answers with `model` and `model_users`. A violation is a
//!   panic.
//! - `notices` checks when followers hear of commits, and `balance` that no run beats its minimum.
//! - `distance` checks followers that commit before their leader, and sets traps for them.
//! - `scaling` counts what many watchers and many permissions cost.
//! - `rescue` damages files, and recovers clusters from backups and directories.
//! - `case` makes one run out of these. Then `checks` tests that the cluster has recovered, and
//!   `conditions` that it keeps working under a lasting condition. `space` fills and empties the
//!   store, `bit_rot` damages its values, and `damage` its logs. `starvation` takes the CPU away.
//! - `accidents` ends a run with a new cluster on pages of the real size, and with `quota`.
//!   `conversion` upgrades a directory that has other people's files, and is interrupted.
//!   `advice` starts members as a supervisor does, and follows their messages as an operator does.
//! - `budgets` gives some runs a budget, and ends them with a new cluster under a changing load.
//!   `floods` ends others with a greedy client beside a quiet one.
//! - `harm` ends each run with pairs of new clusters, with and without an optimisation.
//! - `diagnosis` has runs of its own, which judge `laconic doctor`. Only they use `meters`.
//! - `replay` runs the requests of a real cluster with its measured `times`, and counts the costs.

mod accidents;
mod advice;
mod balance;
mod bit_rot;
mod budgets;
mod case;
#[cfg(test)]
mod cases;
mod checks;
mod cluster;
mod conditions;
mod conversion;
mod damage;
mod diagnosis;
mod disk_threads;
mod distance;
mod engine;
mod faults;
mod floods;
mod harm;
mod judge;
mod meters;
mod model;
mod model_users;
mod network;
mod notices;
mod operator;
mod process;
mod quota;
mod replay;
mod rescue;
mod scaling;
mod space;
mod starvation;
mod times;
mod users;
mod watching;
mod workload;

pub use case::{Case, Violation};
pub use cluster::Counts;
pub use diagnosis::{DiagnosisCase, Grade, GradedRun};
pub use replay::{
    Arrival, Load, Machine, MeasuredLink, Replay, ReplayResult, Request, WaitingClient,
};
pub use times::{LatencyDistribution, MeasuredDisk};
