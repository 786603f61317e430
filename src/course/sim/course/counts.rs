//! The counts of a run (interface §5).

use serde::Serialize;

/// All that a run counts.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Counts {
    /// Messages between replicas, whatever their fate.
    pub messages: u64,
    /// Deliveries lost at random or to a partition.
    pub dropped: u64,
    /// Those of `dropped` that a partition cut off.
    pub cut_off: u64,
    /// Deliveries to dead replicas.
    pub to_the_dead: u64,
    /// Datagrams that a full socket refused.
    pub blocked: u64,
    /// Gets generated. Re-sends do not count.
    pub gets: u64,
    /// Puts generated, including those that should have been gets.
    pub puts: u64,
    /// Gets that became puts because the client had no key.
    pub ungenerated_gets: u64,
    /// Gets answered `ok`.
    pub acknowledged_gets: u64,
    /// Puts answered `ok`.
    pub acknowledged_puts: u64,
    /// Answers to requests that had been answered `ok` before.
    pub duplicates: u64,
    /// Gets without an answer at the end.
    pub unanswered_gets: u64,
    /// Puts without an answer at the end.
    pub unanswered_puts: u64,
    /// Answers `redirect` and `fail`.
    pub redirects: u64,
    /// Answers `fail` to gets.
    pub get_failures: u64,
    /// Answers `fail` to puts.
    pub put_failures: u64,
    /// Incorrect messages of all kinds.
    pub incorrect: u64,
    /// Replicas that ended without being killed, or count as if they had.
    pub died: u64,
    /// Replicas that the scenario killed.
    pub killed: u64,
}
