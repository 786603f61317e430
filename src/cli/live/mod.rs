//! The commands that ask a running cluster, or read what one has stored.

mod budget;
mod console;
mod endpoints;
mod etcd;
mod postmortem;
mod source;
#[cfg(feature = "top")]
mod top;
mod trace;

pub use budget::{Budget, is_of_etcd, is_stored, observed, read, remembered, stored};
pub use console::console_source;
pub use endpoints::credentials;
pub use postmortem::postmortem;
pub use source::{Reading, Source};
#[cfg(feature = "top")]
pub use top::Busiest;
pub use trace::{MemberFiles, Recent, trace};
