//! Records: the one schema of facts (design §5). Replica and simulator emit each fact once. Tables,
//! traces, metrics and checks are computed from the stream of records. The `archive` crate writes
//! them to disk.
//!
//! - `fact`: what can be recorded, and where it goes; `ends`: what is recorded about one message;
//! - `decision`: what a controller decides about a knob, and how two tunings differ;
//! - `frame`: a record in 64 bytes with a checksum; `text`: as a sentence, and as a line of JSON;
//!   `former_key`: keys that had another name;
//! - `version_3`: records of that version as today's;
//! - `request`: a client's request, as facts name it; `history`: what its client saw, which no
//!   replica knows.

mod decision;
mod ends;
mod fact;
mod former_key;
pub mod frame;
mod history;
mod request;
// The tests of other crates use these too.
#[doc(hidden)]
pub mod samples;
mod text;
mod version_3;

pub use decision::{Decision, Knob, KnobChange, Reason, changed_knobs};
pub use ends::{Ends, MessageEnd, MessageId, Trigger, life_of, numbers_before};
pub use fact::{Fact, Fate, Record, SIMULATOR, Sink, Work};
pub use former_key::under_both;
pub use frame::VERSION;
pub use history::ClientRequest;
pub use request::{AnswerKind, RequestId, request_id};
pub use version_3::Upgrade;
