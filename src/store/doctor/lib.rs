//! Says whether clients are hurt, since when, by what, and what to do.
//!
//! 1. `symptoms` lists what clients suffered: errors, slow and waiting requests, late events.
//! 2. Each resource is judged by its own figures, and yields `suspect`s: `absence`, `restarts`,
//!    `outages`, `splits`, `processor`, `disks`, `links` and `client_links`. A delay that another
//!    resource explains does not count: a paused process has long syncs and late answers, but no
//!    slow disk and no distant peers.
//! 3. `load` and `bursts` find the clients that ask for much, and `silence` those that no longer
//!    do. `space`, `quota`, `piles`, `locks`, `watches`, `rewinds`, `losses` and `settings` find
//!    what is full, piles up (with its `trend`), is stuck or gone, or is set up badly.
//!    `stalls` finds work that should have finished, and `folders` the deleted data folders.
//! 4. `effects` folds the suspects that follow from others into those. `blame` follows each symptom
//!    along the request's path, to a suspect that was there at the time and is large enough.
//!    `refusals` takes the errors that name their own cause. What is left is unexplained.
//! 5. `groups` puts the suspects of one cause together, and `own_settings` takes the blame off a
//!    client if a setting explains them. Each group becomes a `trouble` of some `kind`, with its
//!    `advice`. `triggers` adds who has set it off. The worst trouble decides the `verdict`.
//!
//! `diagnosis` runs these steps. All of them read the evidence through a `context`, compare it with
//! the `thresholds`, and ask the `past` what is normal. None reads a sentence. Beside them,
//! `changes` lists what differs from before. `answer`, `document` and `prometheus` show the result.
//! `etcd` has what differs if the cluster is etcd. The crate in `sources` reads its logs, and
//! `timeline` puts their events in order.

mod absence;
mod advice;
mod answer;
mod blame;
mod bursts;
mod changes;
mod client_links;
mod containment;
mod context;
mod culprits;
mod diagnosis;
mod disks;
mod document;
mod effects;
mod etcd;
mod expected;
mod folders;
mod groups;
mod kind;
mod links;
mod load;
mod locks;
mod losses;
mod outages;
mod own_settings;
mod past;
mod phrases;
mod piles;
mod processor;
mod prometheus;
mod quota;
mod refusals;
mod restarts;
mod rewinds;
mod settings;
mod silence;
mod space;
mod splits;
mod stalls;
mod summary;
mod suspect;
mod symptoms;
#[cfg(test)]
mod tests;
mod thresholds;
mod timeline;
mod trend;
mod triggers;
mod trouble;
mod verdict;
mod watches;

pub use answer::{answer, background, details, label, no_changes};
pub use changes::{Change, Figure, Unit};
pub use culprits::Culprits;
pub use diagnosis::Diagnosis;
pub use document::{limits_table, overview, stock_amount, stock_label};
pub use etcd::messages;
pub use etcd::remarks::MessageCount;
pub use etcd::timers::timer_advice;
pub use expected::Expected;
pub use kind::Kind;
pub use phrases::about;
pub use prometheus::prometheus;
pub use summary::{LevelRow, LinkRow, MemberRow, SymptomRow};
pub use suspect::{Resource, Severity};
pub use timeline::Moment;
pub use trouble::Trouble;
pub use verdict::{Status, Verdict};
