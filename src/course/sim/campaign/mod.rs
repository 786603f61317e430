//! Fault campaigns: thousands of random clusters in virtual time, each with random faults, settings
//! and clients, each judged. A campaign looks for the run in which the replica is wrong.
//!
//! # How to read it
//!
//! - [`case`]: a test case; [`mod@draw`]: generates it from a seed, with `draw_settings`,
//!   `draw_troubles` (combined faults) and `draw_disks` (restarts and disk faults);
//! - [`judge`]: checks a run; `members`: checks its membership changes;
//! - [`shrink`]: minimises a failing case; [`story`]: prints it;
//! - [`coverage`]: which rare branches the runs took;
//! - [`driver`]: connects these to `laconic_campaign`, which runs seeds and keeps results.

pub mod case;
pub mod coverage;
pub mod draw;
mod draw_disks;
mod draw_settings;
mod draw_troubles;
pub mod driver;
pub mod judge;
mod members;
pub mod shrink;
pub mod story;

pub use case::{Case, Options};
pub use coverage::{Coverage, Tally};
pub use draw::draw;
pub use driver::{try_case, try_seed};
pub use judge::{Violation, ViolationKind};
