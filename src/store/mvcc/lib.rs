//! A multi-version key-value store with etcd's semantics, replicated by the Raft core. Like the
//! core, it reads no clock, opens no socket and starts no thread. It reaches files only through the
//! traits of [`laconic_wal`]. So the server and the simulator run the same code.
//!
//! - [`api`] has the messages of etcd's v3 API, and [`Error`] its errors.
//! - [`command`] defines the log entries, and [`state`] applies them. A copy of the state is a
//!   cheap, immutable view.
//! - [`values`] finds the values, which stay on disk. [`repair`] looks for damaged ones, and for
//!   copies of them.
//! - [`watch`] reads events from such views, and [`permissions`] checks requests against them.
//! - [`node`] is one member. It turns requests and messages into actions for its caller.
//! - [`control`] tunes it to the operator's goals, and [`measure`] explains its costs and delays.
//! - [`frame`] encodes the messages between members, and [`snapshot`] the whole state.
//! - [`disk`] keeps the log and the snapshots in files. [`recovery`] founds a cluster from them.
//! - [`etcd_file`] reads and writes etcd's snapshots, which are also our backups.

pub mod admission;
pub mod api;
mod apply;
mod chunks;
pub mod command;
pub mod control;
pub mod disk;
mod error;
pub mod etcd_file;
pub mod frame;
mod key_range;
mod list;
pub mod measure;
pub mod node;
mod operation;
pub mod permissions;
pub mod quota;
pub mod recovery;
pub mod repair;
mod request;
mod rescue;
pub mod snapshot;
pub mod state;
mod topics;
pub mod values;
pub mod watch;
mod watch_cache;
mod watch_index;
mod watch_keys;
mod watch_ranges;
mod watch_response;
mod watcher;

pub use error::Error;
pub use operation::{Operation, UnknownName};
