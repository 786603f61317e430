//! What a running cluster spends, for whom, and what to change.
//!
//! - A [`Report`] has the budget of the members' observations, and the doctor's diagnosis. `totals`
//!   adds them up, `minimum` sets them beside what is needed, and `shares` divides them. `price`
//!   has what the clients waited. `findings` suggests changes, and `advice` writes those as a
//!   profile. `document` and `diff` put it all into words.
//! - `doctor` has the answer of that command, and `etcd` the costs that etcd's metrics show.
//! - `clocks` aligns the members' records for a trace.
//! - [`keeping`] says how an operator's budget was kept.

mod advice;
mod clocks;
mod diff;
mod doctor;
mod document;
mod etcd;
mod findings;
mod in_force;
pub mod keeping;
mod minimum;
mod price;
mod report;
mod shares;
#[cfg(test)]
mod tests;
mod totals;

pub use advice::advised_profile;
pub use clocks::offsets;
pub use diff::{Difference, diff};
pub use doctor::{doctor, doctor_json};
pub use document::{CHARTS, brief, busiest, chart, details, document, messages_and_advice};
pub use etcd::{Calls, EtcdCosts, MemberCosts};
pub use findings::{Finding, Verified};
pub use in_force::InForce;
pub use minimum::{Coverage, min_messages};
pub use price::{Latency, Settings};
pub use report::{Cost, Costs, Report, TradeOff};
pub use shares::{HotKey, Share};
pub use totals::{ObservedArrival, arrivals, leader_of};
