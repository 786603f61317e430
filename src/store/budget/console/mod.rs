//! The console: a cluster's verdict, members, history and budget on one page. It only shows what
//! the history, the doctor and the budget have measured and judged.
//!
//! - `grid` divides the shown time into columns. `series` and `heat` fill them from the members'
//!   slices, and `timeline` draws them with the report's `plot`s.
//! - `verdict`, `members`, `levels`, `culprits` and `budget` show the selected period. `markup`
//!   has the elements that they share.
//! - `view` puts these parts together, and `page` adds the style and the script.
//! - `site` serves the page for each `query`, and `following` keeps its evidence fresh. `absent`
//!   keeps what members had reported before they fell silent, and `timers` caches the finding that
//!   is slowest to compute. A report is the same page, for a fixed period.

mod absent;
mod budget;
mod compliance;
mod culprits;
mod following;
mod grid;
mod heat;
mod levels;
mod markup;
mod members;
mod page;
mod plot;
mod query;
mod series;
mod site;
#[cfg(test)]
mod tests;
mod timeline;
mod timers;
mod verdict;
mod view;

pub use following::{Fetch, LiveEvidence, StorageCount};
pub use page::report_page;
pub use site::{Console, Source};
