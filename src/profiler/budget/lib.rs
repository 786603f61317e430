//! The message budget: a run's messages by cause, their floors, and suggested changes (design §6).
//!
//! # How to read it
//!
//! `Analysis` is one fold over a run's records, in time order. Besides them it needs only what the
//! run's directory says about the clients and the simulator's own count. In reading order:
//!
//! - `message`: a message and the hops that led to it;
//! - `analysis`: the fold, which hands each record to the folds below;
//! - `phases`: the phases of the cluster's life;
//! - `ledger`: each message from its sending to its fate, matched by (sender, number) and charged
//!   to its cause (an answer to the cause of what it answers), and the message counts, which must
//!   balance;
//! - `leaderships`: what leaders did with their entries, batch by batch;
//! - `latency`: where the time of each request went; `decisions`: what controllers decided;
//! - `idle`: what the cluster sends while nothing is asked; `disks`: what it stores;
//! - `evidence`: what the findings need besides; `heartbeat_model`: heartbeats with other settings;
//! - `run_data`: the results of all these folds;
//! - `minimum`: what the bounds in [`laconic_model`] give for this run;
//! - `settings`: what the settings allow each other; `timers`: how dependent timers follow a
//!   change;
//! - `foreign`: what differs in a report if the replicas are another program; [`external`]: what
//!   differs if another simulator has started them;
//! - `figures`: the published figures beside their floors, and the tables; `findings`: what could
//!   be saved, and by which setting; `space_time`: messages one by one;
//! - [`outages`]: pauses, and the cause of each
//!   election; `excerpt`: which messages of a long run are drawn;
//! - [`report`]: the report, as types and as JSON; `observation`: its summary; `diff`: what
//!   changed between two observations;
//! - `document`, `advice`, `tables`, `terms`: a report as headings, sentences and tables;
//!   [`brief`]: its short form; `markdown`, `html`, `charts`: that document in each format;
//!   [`first_screen`]: the top of a page, which [`overview`] fills; `page`: any other document with
//!   charts as a page.
//!
//! Design §3 and §6 say what messages and floors are, and what they assume.
//!
//! Released JSON keys say *floor*, *knob*, *kind* and *why*. Text for people
//! says *minimum*, *setting*, *type* and *cause*.

mod advice;
mod analysis;
pub mod brief;
mod charts;
mod decisions;
mod diff;
mod disks;
mod document;
mod evidence;
mod excerpt;
pub mod external;
mod figures;
mod findings;
pub mod first_screen;
pub mod foreign;
mod heartbeat_model;
pub mod html;
mod idle;
mod latency;
mod leaderships;
mod ledger;
mod markdown;
pub mod markup;
mod message;
mod minimum;
mod observation;
pub mod outages;
pub mod overview;
mod page;
mod phases;
pub mod report;
mod run_data;
mod settings;
mod space_time;
mod tables;
pub mod terms;
mod throughput;
mod timers;

pub use analysis::Analysis;
pub use charts::{
    Chart, SpreadRow, bar_chart, chart, curve_chart, drawing, frontier_chart, names as chart_names,
    scale, spreads, waterfall,
};
pub use diff::{Difference, DifferenceRow, Gate, ValueChange, diff};
pub use document::{document, summary};
pub use findings::subject;
pub use html::{html, html_of_difference};
pub use markdown::markdown;
pub use markup::escaped;
pub use page::{fill, page, page_below, sections, side_by_side};
pub use phases::Phases;
pub use report::BudgetReport;
pub use settings::{apply, use_lease, with_values, written};
pub use tables::{MessageCount, limit_table, message_table};
pub use throughput::answers_per_second;
pub use timers::{Adjusted, adjust};
