//! The actions that a member's state machine asks its caller to perform.

use laconic_raft::{Member, Micros};
use laconic_records::Record;
use serde::{Deserialize, Serialize};

use crate::apply::ApplyJob;
use crate::command::RequestId;
use crate::control::{BudgetEvent, Delays, RequestKind, TimerPlan};
use crate::disk::{SaveJob, WriteJob};
use crate::error::Error;
use crate::frame::{LatencyGain, ReadResult};
use crate::measure::{LeaderChange, RequestTimeline};
use crate::repair::{DamageEvent, RepairJob};
use crate::snapshot::Snapshot;
use crate::state::Outcome;

/// Something that the caller of a [`Node`](super::Node) must do.
///
/// At most one write, one snapshot save, one apply job and one repair job are in progress at a
/// time. They may run concurrently with each other and with the node.
#[derive(Debug)]
pub enum Action {
    /// Send an encoded frame.
    Send(Member, Vec<u8>),
    /// Check that the connection to a member still delivers, and open a new one if it does not.
    CheckConnection(Member),
    /// Send an encoded frame and a snapshot. Then call
    /// [`on_snapshot_sent`](super::Node::on_snapshot_sent), even on failure.
    SendSnapshot(Member, Vec<u8>, Box<Snapshot>),
    /// Write and sync, then call [`on_written`](super::Node::on_written).
    Write(Box<WriteJob>),
    /// Save a snapshot, and delete the files that it replaces. That takes five calls:
    /// [`SaveJob::run`], [`Disk::begin_retiring`](crate::disk::Disk::begin_retiring),
    /// [`LogSnapshot::write`](crate::disk::LogSnapshot::write),
    /// [`Disk::retire`](crate::disk::Disk::retire) and
    /// [`ValueFiles::remove_unused`](crate::values::ValueFiles::remove_unused). Then call
    /// [`on_saved`](super::Node::on_saved), even on failure.
    Save(Box<SaveJob>),
    /// Run the job on a thread that may wait for the disk, then call
    /// [`on_repair_done`](super::Node::on_repair_done).
    Repair(Box<RepairJob>),
    /// Run the job, then call [`on_applied`](super::Node::on_applied).
    Apply(Box<ApplyJob>),
    /// Answer the client of a write.
    ReplyToWrite(RequestId, Result<Outcome, Error>, RequestTimeline),
    /// Answer the client of a read or a query. The node's state is now recent enough for it.
    ReplyToRead(RequestId, Result<ReadResult, Error>, RequestTimeline),
    /// Emit a record of an event, for metrics and traces.
    Record(Record),
    /// Tell the operator what the controller has changed.
    TuningChanged(TuningChange),
    /// Tell the operator about the budget.
    Budget(Box<BudgetEvent>),
    /// Tell the operator about a leadership transfer for lower latency, or about its measured
    /// effect.
    Placement(PlacementEvent),
    /// Tell the operator about a change of leader.
    LeaderChanged(LeaderChange),
    /// Tell the operator about damage to this member's files.
    Damage(DamageEvent),
}

/// An event of a leadership transfer to a member that should serve the clients faster (rule R92).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PlacementEvent {
    /// This leader begins the transfer.
    TransferStarted {
        /// The leader's successor.
        to: Member,
        /// The latency gain that the leader expects.
        gain: LatencyGain,
    },
    /// This member has measured the latency of its own clients since the transfer.
    TransferMeasured {
        /// Whether reads or writes were measured.
        kind: RequestKind,
        /// The requests' usual latency before the transfer.
        before: Micros,
        /// The requests' usual time now.
        after: Micros,
    },
    /// This leader gives leadership back.
    TransferReverted {
        /// The leader's predecessor.
        to: Member,
        /// The member whose clients are worse off.
        harmed_member: Member,
    },
}

/// A decision of the controller.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum TuningChange {
    /// The controller has chosen new timers for these measured delays.
    Timers(Delays, TimerPlan),
    /// Writes now wait this long to be batched with others.
    BatchWait(Micros),
}
