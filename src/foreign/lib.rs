//! Messages of programs that are not ours.
//!
//! - `message`: a message as somebody outside sees it; [`log`]: the open format, a line a message;
//!   `names`: what its replicas are called;
//! - `observe`: our own records in that form;
//! - `infer`: why each message was sent, from what it says and when; `ground`: on what that rests;
//!   `states`: what the replicas must have gone through; `pace`: their timers;
//! - [`hindsight`]: the same, told when a whole run is over;
//! - `datagram`: what the simulator read of a program of the course's; [`lexicon`]: how that one
//!   writes; `course`: its datagrams as lines;
//! - [`etcd`]: what etcd's members say, from a packet capture; `raft_text`: messages as etcd's
//!   library describes them in logs;
//! - [`symptoms`]: what is wrong with a program, or costs it messages;
//! - `import`: lines as records, for all that reads a run; `program`: what was learnt on the way.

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

pub use laconic_archive::{Ground, Program, datagram};
pub use names::Names;
pub use pace::Pace;
