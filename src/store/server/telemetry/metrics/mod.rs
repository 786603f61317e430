//! The server's series in `/metrics`.
//!
//! A counter or a gauge is declared in `families`, and made with `counter!` or `gauge!`. It is in
//! the same recorder as the series that are computed from records. `series` keeps those that
//! requests change, and the API's `scrape` sets the others and renders all.

mod answers;
mod disk;
pub mod families;
mod latency;
mod series;

pub use answers::{calls_of, count_answer};
pub use disk::DiskFigures;
pub use latency::{Latency, set_clock};
pub use series::{Rejection, SERIES, WatchStream, histogram, install_recorder};
