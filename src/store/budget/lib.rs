//! Reports which resources a running cluster uses, for which clients, and what to change.
//!
//! - A [`Report`] has the costs in the members' observations, and the doctor's diagnosis. `totals`
//!   adds the costs up, `minimum` compares them with the theoretical minimum, and `shares` divides
//!   them among clients. `price` has the clients' latency. `findings` suggests changes to the
//!   clients, and `replays` to the settings. `advice` writes those as a profile. `document` puts
//!   it all into words, `first_screen` sums it up, and `observation` prepares it for a diff.
//! - `doctor` has the answer of that command. `etcd` has the costs that etcd's metrics show, and
//!   the timers that suit it.
//! - `clocks` aligns the members' records for a trace.
//! - `compliance` says how well the cluster kept to an operator's budget.
//! - [`console`] shows all that as a web page.

mod advice;
mod clocks;
mod compliance;
pub mod console;
mod doctor;
mod document;
mod etcd;
mod findings;
mod first_screen;
mod in_force;
mod minimum;
mod observation;
mod price;
mod replays;
mod report;
mod shares;
#[cfg(test)]
mod tests;
mod totals;

pub use advice::advised_profile;
pub use clocks::offsets;
pub use doctor::{doctor, doctor_json};
pub use document::{CHARTS, brief, busiest, chart, document};
pub use etcd::EtcdCosts;
pub use replays::ReplayOptions;
pub use report::Report;
