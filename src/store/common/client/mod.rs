//! Calls one member of Laconic or etcd.
//!
//! - [`connection`] reaches the member, logs in, and carries every call.
//! - A [`Client`] uses that for etcd's API, and repeats calls that fail.

mod blocking;
pub mod connection;

pub use blocking::{Client, status};
pub use connection::Credentials;
