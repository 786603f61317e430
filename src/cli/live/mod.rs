//! The commands that ask a running cluster, or read what one has stored.

mod budget;
mod endpoints;
mod postmortem;
#[cfg(feature = "top")]
mod top;
mod trace;
mod verify;

pub use budget::{is_stored, observed, stored};
pub use postmortem::postmortem;
#[cfg(feature = "top")]
pub use top::Busiest;
pub use trace::{Recent, trace};
