//! The properties of a gRPC method. The table in `routes` gives all of them for each method.

use std::sync::OnceLock;

use laconic_history::{AdminAction, Operation};

use super::meter::{MethodSeries, RequestAccounting, StreamingKind};

/// The permission that a caller needs before the method's handler runs.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Permission {
    /// The method never needs a user.
    Public,
    /// The handler checks each request, after the errors that etcd reports first.
    PerRequest,
    /// Any user. The handler may ask for more.
    User,
    /// Any user, checked against a linearizable read of the users and roles (rule R71).
    CurrentUser,
    /// The role `root`, checked against a linearizable read of the users and roles.
    Root,
}

/// How a member that has no quorum, or cannot serve, handles a call (rule R72).
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum WithoutQuorum {
    /// The member answers, also as a learner. An operator needs these calls most at such a time.
    Answers,
    /// The member answers that it is not serving.
    ReportsNotServing,
    /// The member answers a serializable request, also as a learner.
    ReadsLocally,
    /// The member starts the handler, which fails if it needs the leader.
    RunsHandler,
    /// The member sends only etcd's Go client away, because that client resumes the call elsewhere.
    RedirectsGoClient,
    /// The member sends the client away before it reads the request.
    Refuses,
}

/// How long a call lasts.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum CallDuration {
    /// The client waits for the call's end, so the time of the call is a latency.
    Short,
    /// The call sends the whole store, at the client's pace.
    Long,
    /// The call may never end by itself, so a stopping member interrupts it.
    UntilStopped,
    /// The call may never end by itself. At a stop, its handler answers what it has begun.
    UntilDrained,
}

/// One method of gRPC.
pub struct Method {
    /// `/SERVICE/NAME`.
    pub path: &'static str,
    pub streaming_kind: StreamingKind,
    pub permission: Permission,
    pub without_quorum: WithoutQuorum,
    pub duration: CallDuration,
    pub accounting: RequestAccounting,
    /// The operation under which the statistics and the doctor count the method.
    pub operation: Operation,
    /// The administrative action that the history records for each call, if any.
    pub admin_action: Option<AdminAction>,
    pub(super) series: OnceLock<MethodSeries>,
}

impl Method {
    /// The method's metrics. They appear with the first call.
    pub(super) fn series(&self) -> &MethodSeries {
        self.series
            .get_or_init(|| MethodSeries::new(self.path, self.streaming_kind, self.accounting))
    }

    /// Whether a member that is not ready refuses this method.
    pub const fn needs_ready_member(&self) -> bool {
        !matches!(self.without_quorum, WithoutQuorum::Answers | WithoutQuorum::ReportsNotServing)
    }

    /// Whether a learner runs this method's handler.
    pub const fn is_for_learners(&self) -> bool {
        matches!(self.without_quorum, WithoutQuorum::Answers | WithoutQuorum::ReadsLocally)
    }

    /// Whether a call may never end by itself.
    pub const fn is_open_ended(&self) -> bool {
        matches!(self.duration, CallDuration::UntilStopped | CallDuration::UntilDrained)
    }
}
