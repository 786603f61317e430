//! `laconic top`: a running cluster in a terminal, refreshed from the replicas' `/metrics` and
//! `/status`.
//!
//! `scrape` queries one replica. `view` computes what to show from the latest two answers of each
//! replica, without I/O. `screen` draws the part that `viewport` selects. A replica that does not
//! answer is shown as away, with the reason and the duration.

mod scrape;
mod screen;
mod view;
mod viewport;

pub use scrape::{Reading, Scrape, Target, scrape, targets_of};
pub use screen::draw;
pub use view::{Away, Latency, View};
pub use viewport::Viewport;
