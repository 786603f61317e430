//! Records on disk: what a run leaves in its directory, and how it is read again, even if damaged.
//!
//! - `file`: one source's records, frame after frame; `run`: all records of a run in time order;
//! - `directory`: which files of a directory belong to the run;
//! - `history`: what the clients saw;
//! - [`datagram`]: what another program sent; `program`, `symptom`, `ground`: what was learned from
//!   that.

pub mod datagram;
mod directory;
mod file;
mod ground;
mod history;
mod lines;
mod program;
mod run;
mod symptom;

pub use directory::RunFiles;
pub use file::{FileHeader, ReadRecords, RecordFile, RecordFileError, RecordReader, read_records};
pub use ground::Ground;
pub use history::{HistoryError, read_history};
pub use program::{LinkCount, Program, Unknown};
pub use run::RunRecords;
pub use symptom::{Symptom, SymptomKind};
