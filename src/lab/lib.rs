//! `laconic lab`: the simulator, the profiler and the knobs as a local web page.
//!
//! - `bench`: the page's settings, parsed from its URL;
//! - `stage`: the replicas' states over time, and the path of each request;
//! - `picture`: everything the page shows of a run; `export`: the run as files. Neither uses
//!   threads, files or clocks. `spread`: the same run with other seeds;
//! - `catalogue`: the available settings; `lessons`: runs with captioned steps;
//! - `page`: the HTML, with the report's styles and scripts and the lab's own;
//! - `site`: routes, access checks and the limit on concurrent runs.

mod bench;
mod catalogue;
mod export;
mod lessons;
mod page;
mod picture;
mod site;
mod spread;
mod stage;

pub use picture::Kept;
pub use site::serve;
