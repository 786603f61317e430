//! The operator's commands that act on a running cluster.
//!
//! - A [`Remote`] fetches the counts and the history of all members.
//! - [`moving`] has the steps of a migration from or to etcd, and [`backup`] saves and keeps
//!   backups. They share their `calls`.

pub mod backup;
mod calls;
pub mod moving;
mod remote;

pub use remote::Remote;
