//! Messages of etcd's members, from a packet capture of their peer ports.
//!
//! - `capture`: packets; `clock`: their times; `copies`: those that were captured twice; `tcp`:
//!   their bytes in order; `http`: the streams of members to each other; `frames`, `protobuf`: the
//!   messages in them; `tap`: all connections at once;
//! - `members`: identities; `tenures`: membership over time; `translate`: etcd's messages as
//!   generic Raft messages; `requests`: inferred client requests;
//! - `sealed`: messages of which only the length is known, since they are encrypted;
//! - `gaps`: what a capture lacks;
//! - `live`: the same for a live capture;
//! - `advice`, `timers`: advice for operators.

pub mod advice;
pub mod capture;
mod clock;
mod copies;
mod frames;
pub mod gaps;
mod http;
pub mod live;
pub mod members;
mod protobuf;
mod requests;
pub mod sealed;
pub mod tap;
mod tcp;
mod tenures;
pub mod timers;
mod translate;

pub use members::{Members, MembersError, Survey, Way};
pub use requests::Requests;
pub use translate::{Translator, beside};
