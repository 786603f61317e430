//! The server's controller. The operator states [`Goals`], and it sets the timers and the batching
//! from what the member measures. The core chooses the followers by their round trips (rule R26).

mod batching;
mod goals;
mod pauses;
mod timers;

pub use batching::Batching;
pub use goals::Goals;
pub use timers::{Delays, Plan, Timers};
