//! The state of a [`Node`], and the actions that it returns.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use laconic_raft::{Index, Member, MemberSet, Message, Micros, Raft, Term, Ticket};
use laconic_records::Record;
use serde::{Deserialize, Serialize};

use super::settings::Settings;
use super::timers::LeaseTimers;
use crate::api::Request;
use crate::apply::ApplyJob;
use crate::control::{Batching, Delays, Plan, Timers};
use crate::disk::WriteJob;
use crate::error::Error;
use crate::frame::{Ask, Query};
use crate::measure::{Agreement, Awaited, Costs, Heavy, LeaderChange, Rounds, Timeline, Witness};
use crate::preview::Preview;
use crate::snapshot::Snapshot;
use crate::state::{Outcome, RANKS, Revision, State};

/// The number of a client's request at one member.
pub type RequestId = u64;

/// Something that the caller of a [`Node`] must do.
#[derive(Debug)]
pub enum Action {
    /// Send an encoded frame.
    Send(Member, Vec<u8>),
    /// Check that the connection to a member still delivers, and open a new one if it does not.
    CheckConnection(Member),
    /// Send an encoded frame and a snapshot. Then call [`Node::on_snapshot_sent`], even on failure.
    SendSnapshot(Member, Vec<u8>, Box<Snapshot>),
    /// Write and sync, then call [`Node::on_written`].
    Write(Box<WriteJob>),
    /// Save a snapshot and retire the older files. Then call [`Node::on_saved`], even on failure.
    Save(Box<Snapshot>),
    /// Run the job, then call [`Node::on_applied`].
    Apply(Box<ApplyJob>),
    /// A write has finished.
    Written(RequestId, Result<Outcome, Error>, Timeline),
    /// A read or a query has finished. [`Node::state`] is now recent enough to answer it.
    Read(RequestId, Result<i64, Error>, Timeline),
    /// A read of keys has finished before [`Node::state`] is recent enough. This state answers it,
    /// but no other request (rule R64).
    ReadAhead(RequestId, Box<State>, Timeline),
    /// Record a fact.
    Record(Record),
    /// Tell the operator what the controller has changed.
    Adjusted(Adjustment),
    /// Tell the operator about a change of leader.
    LeaderChanged(LeaderChange),
}

/// A decision of the controller.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Adjustment {
    /// These delays have led to new timers.
    Timers(Delays, Plan),
    /// Writes now wait for company for this long.
    BatchWait(Micros),
}

/// One member of the store.
#[derive(Debug)]
pub struct Node {
    pub(super) raft: Raft,
    pub(super) settings: Settings,
    pub(super) incarnation: u32,
    pub(super) now: Micros,
    pub(super) actions: Vec<Action>,
    /// The number of the last message sent.
    pub(super) number: u64,
    /// Whether the fact that starts the current step is recorded.
    pub(super) is_in_step: bool,
    pub(super) state: State,
    pub(super) applying: Applying,
    pub(super) syncing: Syncing,
    pub(super) requests: Requests,
    /// Reset whenever this member starts or stops leading.
    pub(super) leading: Leading,
    /// The followers to which a snapshot is on its way.
    pub(super) receiving: MemberSet,
    /// After a snapshot, no other is sent before this time.
    pub(super) snapshot_pause: Micros,
    /// When this member last told each other one that it is alive.
    pub(super) alive_at: [Micros; RANKS],
    pub(super) timers: Timers,
    pub(super) measures: Measures,
}

#[derive(Debug, Default)]
pub(super) struct Measures {
    pub costs: Costs,
    pub witness: Witness,
    /// The rounds of all requests and of writes at a leader, and of all and of reads at a follower.
    pub leader_rounds: Rounds,
    pub write_rounds: Rounds,
    pub follower_rounds: Rounds,
    pub read_rounds: Rounds,
    /// Since when a leader has needed no message.
    pub quiet_since: Micros,
    /// Where the present input came from.
    pub input: Awaited,
    /// The commits that are not applied yet, by their last index.
    pub commits: VecDeque<(Index, Agreement)>,
    /// When the last finished write began and ended.
    pub last_write: (Micros, Micros),
    /// The last heavy write, and when it was applied.
    pub heavy: Option<(Micros, Arc<Heavy>)>,
}

#[derive(Debug, Default)]
pub(super) struct Applying {
    pub is_busy: bool,
    /// When the job in progress began.
    pub since: Micros,
    /// Set if that job keeps reads waiting.
    pub preview: Option<Preview>,
    /// Whether a snapshot has replaced the state of the job in progress.
    pub is_overtaken: bool,
    pub digests: VecDeque<u64>,
    /// When to free the history before a compacted revision.
    pub release: Option<(Micros, Revision)>,
    /// The request that raises the corruption alarm.
    pub alarm: RequestId,
}

/// A message that waits for a sync.
#[derive(Debug)]
pub(super) struct Held {
    pub to: Member,
    pub message: Message,
    /// When to acknowledge the synced part, if the disk takes that long.
    pub late_at: Micros,
    /// Whether the write in progress covers it.
    pub is_covered: bool,
}

/// The write in progress.
#[derive(Clone, Copy, Debug)]
pub(super) struct Writing {
    pub term: Term,
    /// The index before its entries, and their number.
    pub after: Index,
    pub entries: u32,
    pub since: Micros,
    /// Whether the core knows that it is overdue.
    pub is_overdue: bool,
    /// When the others committed an entry without it.
    pub overtaken_at: Option<Micros>,
}

#[derive(Debug, Default)]
pub(super) struct Syncing {
    pub held: Vec<Held>,
    pub writing: Option<Writing>,
    /// Whether the member is about to stop, so that no sync may wait.
    pub is_flushing: bool,
    pub synced_term: Term,
    /// When to sync entries that no message waits for.
    pub lazy_at: Option<Micros>,
    /// A snapshot from the leader that the next write must store.
    pub installed: Option<Snapshot>,
    /// A snapshot that is saved when the log is synced up to it.
    pub unsaved: Option<Snapshot>,
    pub is_saving: bool,
    /// The entries applied since the last snapshot, and their size.
    pub entries: u64,
    pub bytes: u64,
    /// What the keys had dropped, and held only in memory, at the last snapshot.
    pub dropped_bytes: u64,
    pub unplaced_bytes: u64,
    /// Whether a snapshot is due in any case.
    pub is_save_wanted: bool,
    /// It waits until the history before this revision is freed.
    pub wanted_from: Revision,
}

#[derive(Debug)]
pub(super) enum Work {
    Write(Arc<[u8]>),
    Read(Option<Query>),
}

#[derive(Debug)]
pub(super) struct Pending {
    pub work: Work,
    pub since: Micros,
    /// The term of the leader that it was passed to.
    pub sent_in: Option<Term>,
    /// When it was last proposed, or passed on.
    pub left_at: Option<Micros>,
    /// Set when the leader has answered this read.
    pub answered: Option<Agreement>,
    /// What this read asks for, if a preview may answer it.
    pub keys: Option<Arc<Request>>,
}

#[derive(Debug, Default)]
pub(super) struct Requests {
    pub last_id: RequestId,
    pub pending: BTreeMap<RequestId, Pending>,
    /// The size of the pending writes.
    pub bytes: usize,
    pub unsent: Vec<RequestId>,
    /// The results of reads, by the index that must be applied first.
    pub answered: BTreeMap<(Index, RequestId), i64>,
    /// When the pending reads were last repeated.
    pub retried_at: Micros,
    /// The newest plain read that was passed to the leader, and when.
    pub last_read: (RequestId, Micros),
}

/// Work that waits until the leader has confirmed its role.
#[derive(Clone, Copy, Debug)]
pub(super) enum Confirming {
    Ask(Member, Ask),
    /// The expiry of the leases that had run out at this time.
    Expiry(Micros),
}

/// A command that the core has not accepted yet.
#[derive(Debug)]
pub(super) struct Queued {
    /// The member whose client waits, its incarnation, and the request's number there.
    pub origin: Member,
    pub incarnation: u32,
    pub request: RequestId,
    /// The lease that it revokes, if any.
    pub revokes: Option<i64>,
    /// When it arrived, and when it is dropped.
    pub since: Micros,
    pub until: Micros,
    pub command: Arc<[u8]>,
}

/// A command in the leader's log.
#[derive(Debug)]
pub(super) struct Uncommitted {
    pub index: Index,
    /// The member whose client waits, and when it arrived at the leader.
    pub origin: Member,
    pub since: Micros,
    pub bytes: u64,
}

#[derive(Debug, Default)]
pub(super) struct Leading {
    pub queue: VecDeque<Queued>,
    /// The possible successors in a transfer of leadership, and when it is given up.
    pub transfer: Option<(MemberSet, Micros)>,
    pub uncommitted: VecDeque<Uncommitted>,
    pub batching: Batching,
    /// Whether the last recorded decision lets writes wait.
    pub is_batching: bool,
    pub last_ticket: Ticket,
    pub confirming: BTreeMap<Ticket, Confirming>,
    /// Confirmed work, with the commit index at that time.
    pub confirmed: Vec<(Index, Confirming)>,
    /// `None` until the term's first entry is applied.
    pub timers: Option<LeaseTimers>,
    pub is_expiring: bool,
    /// The index of each lease's latest revocation, until that is applied.
    pub revoked: BTreeMap<i64, Index>,
    /// The earliest time for the next commit notice to each follower.
    pub notice_at: [Micros; RANKS],
}
