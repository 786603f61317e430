//! Estimates a write's *own latency*: how long it would take if it waited behind no other write.

use laconic_raft::Micros;

use super::write::CompletedWrite;

/// One estimate for each power of two of a write's cost. A single estimate would not do, because a
/// large write crosses the same links many times more slowly than a small one.
#[derive(Debug)]
pub struct OwnLatencies([Micros; u64::BITS as usize]);

impl OwnLatencies {
    pub const UNKNOWN: OwnLatencies = OwnLatencies([Micros::NEVER; u64::BITS as usize]);

    /// The own latency of the smallest writes, or [`Micros::NEVER`] if there was none.
    pub const fn of_small_writes(&self) -> Micros {
        self.0[0]
    }

    /// Learns from `write`, and returns the own latency of such a write.
    ///
    /// At one extreme the write has waited for no other. At the other extreme it has waited for all
    /// that were in progress with it. The estimate moves only as far as needed to lie between the
    /// two, so a backlog never raises it.
    pub fn update(&mut self, write: CompletedWrite) -> Micros {
        let shortest = Micros(write.latency.0 * write.cost / write.concurrent_cost);
        let estimate = &mut self.0[write.cost.ilog2() as usize];
        *estimate = (*estimate).clamp(shortest, write.latency);
        *estimate
    }
}
