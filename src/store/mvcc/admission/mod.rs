//! Decides which of its clients' requests a member takes on, and when.
//!
//! A [`Window`] says how much may be in progress. The rest waits in a [`FairQueue`] (rule R87).
//! [`Rates`] refuses the puts beyond a prefix's limit (rule R86). None of them has a clock.

mod queue;
mod rates;
mod window;

pub use queue::{FairQueue, Flow, Place};
pub use rates::Rates;
pub use window::Window;
