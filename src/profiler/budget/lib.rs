//! The message budget: a run's messages by cause, their floors, and suggested changes (design §6).
//!
//! # How to read it
//!
//! `Analysis` is one fold over a run's records, in time order. Besides them it needs only what the
//! run's folder says about the clients and the simulator's own count. In reading order:
//!
//! - `run_info`: how the run was done, from `run.json`; `message`: a message and the hops that led
//!   to it;
//! - `analysis`: the fold, which hands each record to the folds below;
//! - `phases`: the phases of the cluster's life;
//! - `ledger`: each message from its sending to its fate, matched by (sender, number) and charged
//!   to its cause (an answer to the cause of what it answers), and the message counts, which must
//!   balance;
//! - `leaderships`: what leaders did with their entries, batch by batch;
//! - `latency`: where the time of each request went; `decisions`: what controllers decided;
//! - `idle`: what the cluster sends while nothing is asked; `disks`: what it stores;
//! - `evidence`: what the findings need besides; `heartbeat_model`: heartbeats with other knobs;
//! - `run_data`: the results of all these folds;
//! - [`bounds`]: the floors, pure arithmetic, each with its proof; `premise`: who is to notice a
//!   dead leader, which they assume;
//! - `knobs`: what the knobs allow each other;
//! - `foreign`: what differs in a report if the replicas are another program; [`external`]: what
//!   differs if another simulator has started them;
//! - `figures`: the published figures beside their floors, and the tables; `findings`: what could
//!   be saved, and by which knob; `limits`: the limits that a scenario or a profile states;
//!   `space_time`: messages one by one; [`message_times`]: their times, from spans;
//! - [`measured`]: what reruns have shown of a finding; [`outages`]: pauses, and the cause of each
//!   election; `excerpt`: which messages of a long run are drawn;
//! - [`report`]: the report, as types and as JSON; `diff`: what changed between two reports;
//! - `blocks`, `document`, `advice`, `tables`, `terms`, `words`: a report as headings, sentences
//!   and tables; [`brief`]: its short form; `text`, `markdown`, `html`, `charts`: that document in
//!   each format; `page`: any other document with charts as a page.
//!
//! Design §3 and §6 say what messages and floors are, and what they assume.
//!
//! Released names of fields and JSON keys say *floor*, *knob*, *kind* and *why*. Text for people
//! says *minimum*, *setting*, *type* and *cause*.

mod advice;
mod analysis;
pub mod blocks;
pub mod bounds;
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
mod foreign;
mod heartbeat_model;
pub mod html;
mod idle;
mod knobs;
mod latency;
mod leaderships;
mod ledger;
pub mod limits;
mod markdown;
pub mod measured;
mod message;
pub mod message_times;
pub mod outages;
mod page;
mod phases;
mod premise;
pub mod report;
mod run_data;
mod run_info;
mod space_time;
mod tables;
pub mod terms;
mod text;
pub mod tuning_file;
pub mod words;

pub use analysis::Analysis;
pub use blocks::{Block, Table};
pub use charts::{
    Chart, FrontPlot, FrontPoint, SpreadPanel, SpreadRow, Standing, bar_chart, chart, drawing,
    names as chart_names, scale, spreads,
};
pub use diff::{Difference, diff};
pub use document::{document, summary};
pub use html::{html, html_of_difference};
pub use knobs::written;
pub use knobs::{apply, turn};
pub use limits::{Limits, StatedBy};
pub use markdown::markdown;
pub use page::{elements, escaped, page};
pub use phases::Phases;
pub use report::BudgetReport;
pub use run_info::{FactsError, RunInfo, read_run};
pub use text::text;
pub use words::limited;
