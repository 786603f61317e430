//! `laconic lab`: the simulator, the profiler and the settings as a local web page.
//!
//! - `settings`: the page's settings, parsed from its URL;
//! - `animation`: the replicas' states over time, and the path of each request;
//! - `picture`: everything the page shows of a run; `export`: the run as files. Neither uses
//!   threads, files or clocks. `spread`: the same run with other seeds;
//! - `catalogue`: the available settings; `lessons`: runs with captioned steps;
//! - `page`: the HTML, with the report's styles and scripts and the lab's own;
//! - `site`: routes, access checks and the limit on concurrent runs.

mod animation;
mod catalogue;
mod export;
mod frontier;
mod lessons;
mod page;
mod picture;
mod settings;
mod site;
mod spread;

pub use picture::Kept;
pub use site::serve;
