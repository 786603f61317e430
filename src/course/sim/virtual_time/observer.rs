//! How instruments watch replicas that run in virtual time.

use laconic_instruments::metrics::OpenMetrics;
use laconic_raft::Micros;
use laconic_records::Sink;
use laconic_replica::Replica;

/// Sees a run as it happens: all records, and each living replica once a second, when it is killed,
/// and at the end. It changes nothing.
pub trait Observer: Sink {
    /// A replica takes part in the run. Called in order of ranks.
    fn join(&mut self, _replica: &Replica) {}

    /// The state of a replica at the time `now`, and the time on its own clock.
    fn sample(&mut self, _now: Micros, _local: Micros, _replica: &Replica) {}

    /// `replica` has just acted. Called after each of its turns, with times as in
    /// [`Observer::sample`].
    fn acted(&mut self, _now: Micros, _local: Micros, _replica: &Replica) {}

    /// Whether the run is still wanted. If not, it ends where it is.
    fn goes_on(&self) -> bool {
        true
    }
}

/// Ignores everything.
impl Observer for () {}

impl Observer for OpenMetrics {
    fn join(&mut self, replica: &Replica) {
        OpenMetrics::join(self, replica);
    }

    fn sample(&mut self, now: Micros, local: Micros, replica: &Replica) {
        OpenMetrics::sample(self, now, local, replica);
    }
}
