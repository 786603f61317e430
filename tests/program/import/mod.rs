//! `laconic import`: captures, logs and runs of other programs.

mod etcd;
#[path = "../../foreign/flaws.rs"]
mod flaws;
mod logs;
mod programs;
mod round_trip;
