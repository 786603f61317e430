//! The events that the other threads send to the driver.

use std::sync::{Arc, Weak};

use laconic_common::Failure;
use laconic_history::counts::Observation;
use laconic_instruments::metrics::MetricsHandle;
use laconic_mvcc::Error;
use laconic_mvcc::admission::WritePath;
use laconic_mvcc::command::{Caller, Write};
use laconic_mvcc::frame::{Frame, Query, ReadResult};
use laconic_mvcc::measure::RequestTimeline;
use laconic_mvcc::node::Node;
use laconic_mvcc::state::Outcome;
use laconic_raft::{Member, Micros};
use laconic_records::Record;

use super::gate::AdmissionTicket;
use crate::reply::Reply;
use crate::telemetry::account::Account;

/// A change of the connection on which this member sends to another.
#[derive(Clone, Copy)]
pub enum LinkState {
    Open,
    Closed,
    /// The machine answers, but nothing listens at the port.
    Refused,
    Unreachable,
}

/// The account to which a request to the driver is charged.
pub(super) enum BilledTo {
    /// The member itself.
    Member,
    /// A call whose account stays open until the answer, also if its client leaves.
    Call(Arc<Account>),
    /// A call that may go on without the answer. Its account is charged only if the call has not
    /// ended by then.
    DetachedCall(Weak<Account>),
}

impl BilledTo {
    fn into_account(self) -> Option<Arc<Account>> {
        match self {
            BilledTo::Member => None,
            BilledTo::Call(account) => Some(account),
            BilledTo::DetachedCall(account) => account.upgrade(),
        }
    }
}

/// A client that waits for a write or a read.
pub struct Waiter<T> {
    pub(super) reply: Reply<T>,
    pub(super) billed_to: BilledTo,
    /// The admission ticket. The request counts at its gate until the node answers, even if the
    /// client leaves (rule R87).
    pub(super) ticket: Option<AdmissionTicket>,
}

impl<T> Waiter<T> {
    /// Whether the waiter is a client, which runs on the clients' threads. The member's own
    /// requests must not depend on those threads.
    pub const fn is_client(&self) -> bool {
        !matches!(self.billed_to, BilledTo::Member)
    }

    /// The span of its call, if that is sampled.
    pub fn span(&self) -> Option<&tracing::Span> {
        let BilledTo::Call(account) = &self.billed_to else { return None };
        Some(account.span()).filter(|span| !span.is_disabled())
    }

    pub fn is_abandoned(&self) -> bool {
        self.reply.is_closed()
    }

    /// Sends the result of a write. The admission gate needs the write's `path` to size its
    /// window.
    pub fn answer_write(
        self,
        result: Result<T, Error>,
        timeline: RequestTimeline,
        path: WritePath,
    ) {
        if let Some(account) = self.billed_to.into_account() {
            account.served().add_write(timeline);
        }
        if let Some(ticket) = self.ticket.filter(|_| result.is_ok()) {
            ticket.finish(path);
        }
        self.reply.send(result);
    }

    pub fn answer_read(self, result: Result<T, Error>, timeline: RequestTimeline) {
        if let Some(account) = self.billed_to.into_account() {
            account.served().add_read(timeline);
        }
        self.reply.send(result);
    }
}

/// The driver's report about its node.
pub struct NodeStatus {
    /// The text of `/status`.
    pub json: String,
    /// The member's series, with fresh gauges of its node.
    pub metrics: MetricsHandle,
}

type NodeCall = Box<dyn FnOnce(&mut Node, Micros) + Send>;

/// Something for the driver to handle.
pub enum DriverEvent {
    Write(Write, Option<Caller>, Waiter<Outcome>),
    /// Wait until the view has every write that was answered before.
    Read(Waiter<ReadResult>),
    /// Wait until the view has every write that was answered before a watch request.
    WatchRead(Waiter<ReadResult>),
    /// Wait until the view has every change of users or roles that was answered before.
    ReadUsers(Waiter<ReadResult>),
    /// Ask the leader about a lease or a member.
    Query(Query, Waiter<ReadResult>),
    /// A frame from another member, without a snapshot.
    Frame(Member, Box<Frame>),
    Call(NodeCall),
    Link(Member, LinkState),
    /// This member has caught up, and may serve clients.
    Ready,
    /// Another member reports that this one was removed.
    Removed,
    /// The member's directory was moved away, and is back.
    DirectoryReturned,
    /// Refresh the gauges, and reply with the node's status.
    ReportStatus(Reply<NodeStatus>),
    /// Reply with the node's state and costs, and pass them to the history too.
    ReadNode(Reply<Observation>),
    /// The reply is the latest records.
    RecentRecords(Reply<Vec<Record>>),
    Stop(Result<(), Failure>),
}

impl DriverEvent {
    pub fn call(call: impl FnOnce(&mut Node, Micros) + Send + 'static) -> DriverEvent {
        DriverEvent::Call(Box::new(call))
    }
}
