//! The server's series in `/metrics`.
//!
//! Each belongs to one of the `families`, and is made by the exporter of `laconic_instruments`,
//! like the series that are computed from records. `series` keeps those that requests change, and
//! the API's `scrape` sets the others and renders all.

pub mod answers;
mod disk;
pub mod families;
mod latency;
pub mod series;

pub use answers::{calls_of, count_answer};
pub use disk::DiskFigures;
pub use latency::{Latency, set_clock};
pub use series::{Rejection, SERIES, WatchStream, counter, gauge, histogram};
