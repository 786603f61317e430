//! Starts and stops a member.
//!
//! - `serve` starts all parts, and `stop` ends them. `preflight` only checks the settings.
//!   `open_files` shares the file descriptors between those parts.
//! - `bootstrap` opens the `data_directory`, unless that has `etcd_data`, or the `marker` shows
//!   that its disk is missing.
//! - At the first start, `founding` finds the member's identity. `restore` can give it the data of
//!   a snapshot.
//! - At a later start, `rebuild` deals with damaged files, and may have to ask the other members
//!   for their `terms`. `token_file` keeps clients logged in.

pub mod bootstrap;
pub mod data_directory;
mod etcd_data;
pub mod founding;
mod marker;
mod open_files;
pub mod preflight;
mod rebuild;
pub mod restore;
mod serve;
mod stop;
mod terms;
mod token_file;

pub use serve::serve;
