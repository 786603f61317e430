//! The information in etcd's logs that does not fit into the figures of the time slices.

use laconic_model::etcd::Place;
use laconic_raft::Micros;
use serde::{Deserialize, Serialize};

use crate::period::Period;

/// The severity of a line in etcd's log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum LogLevel {
    /// Information, or details for debugging.
    Info,
    /// The line has no level, like the text of etcd 3.4 under systemd.
    #[default]
    Unstated,
    /// A warning.
    Warning,
    /// An error.
    Error,
    /// The process ends with this line.
    Fatal,
}

/// A message that one member has logged, once or several times in a row.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct LoggedMessage {
    /// The rank of the member that logged the message.
    pub rank: u8,
    /// The name of the message's row in the doctor's table of known messages, if it has a row.
    pub row: Option<String>,
    /// The highest level of the message's lines.
    pub level: LogLevel,
    /// The message and the error of one of the lines. The quote never contains the value of a key.
    pub quote: String,
    /// The rank of the other member that the message is about.
    pub peer: Option<u8>,
    /// The time from the message's first line to its last.
    pub period: Period,
    /// The number of the message's lines.
    pub count: u64,
    /// Whether the reported condition still held at the end of the member's log.
    pub is_open: bool,
}

/// A part of a request's work, as etcd's traces show it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Step {
    /// A write waits for its commit.
    Commit,
    /// A linearizable read waits for the leader and for earlier writes.
    Agreement,
    /// The lookup in etcd's in-memory key index, including the wait for its lock.
    Index,
    /// A read fetches, sorts and encodes values.
    Read,
}

/// The time that the slow requests of one member have spent in one step.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct StepTime {
    /// The member's rank.
    pub rank: u8,
    /// The step in which the time was spent.
    pub step: Step,
    /// When the requests ended.
    pub period: Period,
    /// The sum of the requests' times in the step.
    pub time_us: u64,
}

/// What a member has logged of its own setup, for the commands in the advice.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct MemberSetup {
    /// The member's ID.
    pub id: Option<u64>,
    /// The member's `--name`.
    pub name: Option<String>,
    /// The member's `--data-dir`.
    #[serde(rename = "folder")]
    pub directory: Option<String>,
    /// The member's first peer URL.
    pub peer_url: Option<String>,
    /// The member's timers.
    pub timers: TimerFlags,
}

/// etcd's flags about elections. Those that were not given are `None`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct TimerFlags {
    /// `--heartbeat-interval`.
    pub heartbeat: Option<Micros>,
    /// `--election-timeout`.
    pub timeout: Option<Micros>,
    /// `--pre-vote`.
    pub has_pre_vote: Option<bool>,
    /// Where the member gets the heartbeat interval and the timeout, or would get them.
    pub places: [Option<Place>; 2],
}
