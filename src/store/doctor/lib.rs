//! Diagnoses a cluster: whether clients have slow or failed requests, since when, why, and what to
//! do.
//!
//! `diagnosis` runs these steps, on the types in `model`:
//!
//! 1. It lists the symptoms: errors, slow and waiting requests, late events.
//! 2. The detectors in `members`, `cluster`, `storage` and `workload` judge each resource by its
//!    own figures, and yield suspects, which are possible causes. A delay that another resource
//!    explains does not count: a paused process has long syncs and late answers, but no slow disk
//!    and no distant peers.
//! 3. `causes` follows each symptom to a suspect, and makes one trouble of each cause.
//!
//! No step parses the text that another has produced. Beside these steps, `changes` lists what
//! differs from before, and `summary` shows the cluster at a glance. `report` shows the result.
//!
//! `etcd` has what differs if the cluster is etcd. The crate in `sources` reads its logs, and
//! `timeline` puts their events in order.

mod causes;
mod changes;
mod cluster;
mod diagnosis;
mod etcd;
#[cfg(test)]
mod manual_tests;
mod members;
mod model;
mod report;
mod storage;
mod summary;
mod timeline;
mod workload;

pub use causes::trouble::Trouble;
pub use causes::verdict::{Status, Verdict};
pub use changes::{Change, Figure, Unit};
pub use diagnosis::Diagnosis;
pub use etcd::messages;
pub use etcd::remarks::MessageCount;
pub use etcd::timers::{PresentTimers, timer_advice};
pub use model::expected::ExpectedTrouble;
pub use model::kind::Kind;
pub use model::phrases::about;
pub use model::suspect::{Culprits, Resource, Severity};
pub use report::answer::{SCREEN_LINES, answer, background, details, label, no_changes};
pub use report::document::{limits_table, overview, resource_amount, resource_label};
pub use report::prometheus::prometheus;
pub use summary::{LevelRow, LinkRow, MemberRow, SymptomRow};
pub use timeline::TimelineEvent;
