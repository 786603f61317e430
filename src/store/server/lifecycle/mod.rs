//! Starts and stops a member.
//!
//! - `serve` starts all parts, and `stop` ends them. `preflight` only checks the settings.
//! - `bootstrap` opens the folder, unless it has `etcd_data`, or the `marker` shows that its disk
//!   is missing.
//! - At the first start, `founding` finds the member's identity. `restore` can give it the data of
//!   a snapshot, which may need `unpacking`.
//! - At a later start, `rebuild` deals with damaged files. `token_file` keeps clients logged in.
//! - A folder that was `emptied` under its member is left empty.

pub mod bootstrap;
mod emptied;
mod etcd_data;
pub mod founding;
mod marker;
pub mod preflight;
mod rebuild;
pub mod restore;
mod serve;
mod stop;
mod token_file;
pub mod unpacking;

pub use serve::serve;
