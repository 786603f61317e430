//! Calls a running cluster from outside.
//!
//! - `connection` reaches a member, logs in, and carries every call.
//! - A [`Client`] uses that for etcd's API at one member, and repeats calls that fail.
//! - A [`Remote`] uses it to fetch the counts and the history of all members.
//! - [`etcd`] gathers the same evidence from etcd's members and snapshots.
//! - [`moving`] has the steps of a move from or to etcd, and [`backup`] saves and keeps backups.
//!   They share their `calls`.

pub mod backup;
mod calls;
mod client;
mod connection;
pub mod etcd;
pub mod moving;
mod remote;

pub use client::Client;
pub use connection::Credentials;
pub use remote::Remote;
