//! What an operator's commands do to a running cluster.
//!
//! - A [`Remote`] fetches the counts and the history of all members.
//! - [`moving`] has the steps of a move from or to etcd, and [`backup`] saves and keeps backups.
//!   They share their `calls`.

pub mod backup;
mod calls;
pub mod moving;
mod remote;

pub use remote::Remote;
