//! What the fault campaigns of the course's replica and of the store share.
//!
//! - [`Subject`]: what a campaign tests. [`runner`] tries its seeds on all cores and shrinks the
//!   failures. [`results`] saves, resumes and merges the work of shards.
//! - [`random_stream`]: seeded random numbers, so that one seed gives one run.
//! - [`Disk`]: a virtual disk that loses what a crash may lose. [`SharedFiles`] lets it outlive its
//!   process and fail between any two operations.
//! - [`panics`]: turns a member's panic into a violation.
//! - [`test_seeds`]: how many seeds `cargo test` tries.

mod bad_page;
mod disk;
pub mod panics;
pub mod random_stream;
pub mod results;
pub mod runner;
mod shared_files;
mod subject;
pub mod test_seeds;

pub use bad_page::BadPage;
pub use disk::Disk;
pub use shared_files::SharedFiles;
pub use subject::{Shrinker, Shrunk, ShrunkOf, Subject};
