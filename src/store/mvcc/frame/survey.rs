//! The messages with which members find the leader that gives the clients the lowest latency
//! (rule R92).

use std::collections::BTreeMap;

use laconic_raft::Micros;
use prost::Message;

/// A voter's report of its round trips, fsync time and load, from which the leader looks for a
/// better leader. A member of version 0.5 sends an empty report.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct SurveyReport {
    /// The round trip to each other voter, by rank.
    #[prost(btree_map = "uint32, uint64", tag = "1")]
    pub round_trips_us: BTreeMap<u32, u64>,
    /// The voter's usual fsync time.
    #[prost(uint64, tag = "2")]
    pub sync_us: u64,
    /// How many reads the voter's clients have made since its last report.
    #[prost(uint64, tag = "3")]
    pub reads: u64,
    /// How many writes the clients have made.
    #[prost(uint64, tag = "4")]
    pub writes: u64,
    /// Whether the voter would take leadership.
    #[prost(bool, tag = "5")]
    pub offers_to_lead: bool,
}

/// A message of a latency survey, or about the leadership transfer that followed a survey.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SurveyStep {
    /// The sender times this link. A ping from the leader also begins the receiver's measurement.
    Ping {
        /// How many bytes the frame carries only to load the link.
        padding: u64,
    },
    /// The answer to a ping, with the usual time of the sender's syncs.
    Pong(Micros),
    /// The leader asks its likely successor to time its links again, with padded pings.
    TestBandwidth {
        /// The padding of each ping.
        padding: u64,
    },
    /// A voter has timed all its links.
    Report(SurveyReport),
    /// The sender's clients have been slower since the leadership transfer.
    LatencyRegression,
}
