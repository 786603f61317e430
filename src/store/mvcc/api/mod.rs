//! The messages of etcd's v3 API, with its field numbers. Identical messages share a type.

#![allow(missing_docs, reason = "etcd's API reference documents each field")]

mod auth;
mod cluster;
mod election;
mod fields;
mod kv;
mod lease;
mod limit;
mod nesting;
mod watch;

pub use auth::*;
pub use cluster::*;
pub use election::*;
pub use fields::length_delimited_fields;
pub use kv::*;
pub use lease::*;
pub use limit::*;
pub use nesting::MAX_TXN_DEPTH;
pub use prost::bytes::Bytes;
pub use watch::*;
