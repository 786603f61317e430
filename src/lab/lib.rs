//! The lab: the simulator, the budget and the tuning in a page of one's own browser (`laconic
//! lab`).
//!
//! - `bench`: what the page is set to, as the text of its address: a link is a run;
//! - `stage`: how the replicas stood from moment to moment, and the way of each request;
//! - `picture`: all that the page shows of a run, and `export`: it as a file. These use no thread,
//!   file or clock; `spread`: the same run on other seeds;
//! - `catalogue`: what can be set, with unit, limits and reason; `lessons`: runs worth a look;
//! - `page`: the page, made of what the report of a run has, and scripts of its own;
//! - `site`: the routes, who may ask, and how many runs there are at a time.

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
