//! Analyses the messages of other programs.
//!
//! - `message`: a message as seen on the network; [`log`]: the open format, one line per message;
//!   `names`: replica names;
//! - `observe`: our own records in that form;
//! - `infer`: the cause of each message, from its content and time; `states`: the replicas'
//!   inferred state changes; `pace`: their timers;
//! - [`hindsight`]: causes inferred from a complete run;
//! - `datagram`: the saved datagrams of a course program; [`lexicon`]: its message format;
//!   `course`: its datagrams as lines;
//! - [`etcd`]: etcd's messages from a packet capture; `raft_text`: messages logged by etcd's Raft
//!   library;
//! - [`symptoms`]: a program's bugs and inefficiencies;
//! - `import`: converts lines to records; `bounded`: queues with a limit.

mod bounded;
pub mod course;
pub mod etcd;
pub mod hindsight;
pub mod import;
pub mod infer;
pub mod lexicon;
pub mod log;
pub mod message;
pub mod names;
pub mod observe;
mod pace;
pub mod raft_text;
mod states;
pub mod symptoms;

pub use laconic_records::archive::{Ground, Program, Unknown, datagram};
pub use names::Names;
pub use pace::Pace;
