//! Records: the one schema of facts (design §5). Both front ends and the simulator emit each fact
//! once. Tables, traces, metrics and checks are computed from the stream of records.
//!
//! - `fact`: what can be recorded, and where it goes; `ends`: what is recorded about one message;
//! - `address`, `membership`, `request`, `garbage`: how facts name members, requests and drops;
//! - [`message_type`]: the types of messages, including those of the store;
//! - `decision`: what a controller decides about a setting, and how two tunings differ;
//! - [`frame`]: a record in 64 bytes with a checksum; `text`: as a sentence, and as a line of JSON;
//!   `version_3`: older records;
//! - `history`: what a client saw, which no replica knows; `observable`: what gauges read;
//! - `clock` times the records, and [`archive`] keeps them in files. Only these two do I/O.

mod address;
pub mod archive;
mod clock;
mod decision;
mod ends;
mod fact;
pub mod frame;
mod garbage;
mod history;
mod membership;
pub mod message_type;
mod observable;
mod request;
// The tests of other crates use these too.
pub mod samples;
#[cfg(test)]
mod test_profiles;
mod text;
mod version_3;

pub use address::{Address, BadAddress};
pub use clock::MonotonicClock;
pub use decision::{Decision, Reason, Setting, SettingChange, changed_settings};
pub use ends::{Ends, MessageEnd, MessageId, Trigger, incarnation_of, numbers_before};
pub use fact::{Fact, Fate, Record, SIMULATOR, Sink, Work};
pub use frame::VERSION;
pub use garbage::Garbage;
pub use history::ClientRequest;
pub use membership::{BadMembership, Membership};
pub use message_type::type_name;
pub use observable::Observable;
pub use request::{AnswerKind, OperationKind, Outcome, RequestId, Text, request_id};
pub use version_3::Upgrade;
