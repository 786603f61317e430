//! What a message budget is measured against. Replicas, simulators and the server need these parts
//! too, and none of them should wait for the profiler's reports to compile.
//!
//! - [`observation`] says what a cluster has done, whichever source has seen it.
//! - [`bounds`] has the minimums, each with its proof.
//! - [`tuning_file`] reads a profile, and [`limits`] has what a profile or a scenario allows.
//! - [`run_info`] says how a run was done, and [`faults`] what the simulator has done to it.
//! - [`shared_settings`] names what `--set` changes in simulated and served clusters alike.
//! - [`etcd`] has the terms that the readers of etcd share with the model of its timers.
//! - [`message_times`] adds up the spans of messages.

pub mod bounds;
pub mod etcd;
pub mod faults;
pub mod limits;
pub mod message_times;
pub mod observation;
pub mod run_info;
pub mod shared_settings;
pub mod tuning_file;
