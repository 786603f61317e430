//! Takes the requests of this member's clients, passes them to the leader, and ends them.

use std::sync::Arc;

use laconic_raft::{Index, Input, Member, Micros, Term};
use laconic_records::{AnswerKind, Fact, OperationKind};
use prost::Message;

use super::Node;
use super::action::Action;
use super::names::{client_address, request_number};
use super::parts::{ClientRequest, DispatchContext, FinishedRequest};
use crate::command::{Caller, Command, RequestId, Write};
use crate::control::RequestKind;
use crate::error::Error;
use crate::frame::{Body, Query, ReadIndexResponse};
use crate::measure::RequestTimeline;

/// On long links, several ReadIndex requests may be in flight. They are sent at least this far
/// apart.
const MIN_READ_INDEX_INTERVAL: Micros = Micros::from_millis(5);

/// How a request ends.
#[derive(Clone, Copy)]
pub(super) enum RequestOutcome {
    /// A write's entry at this index was applied. The write's result may still be an error.
    Applied(Index),
    /// The applied state is recent enough for the read.
    Read,
    /// The request was refused, or has timed out.
    Failed,
}

impl Node {
    /// Starts a write of this member, which needs no permission. It ends with an
    /// [`Action::ReplyToWrite`].
    pub fn write(&mut self, now: Micros, write: Write) -> RequestId {
        self.write_as(now, write, self.state.auth.internal_caller())
    }

    /// Starts a client's write. The permissions of `caller` are checked when it is applied. It ends
    /// with an [`Action::ReplyToWrite`].
    pub fn write_as(&mut self, now: Micros, write: Write, caller: Option<Caller>) -> RequestId {
        let command = self.encode_command(self.requests.next_id(), write, caller);
        self.start(now, ClientRequest::Write(command))
    }

    /// Starts a linearizable read of any part of the state. It ends with an
    /// [`Action::ReplyToRead`].
    pub fn read(&mut self, now: Micros) -> RequestId {
        self.start(now, ClientRequest::Read)
    }

    /// Starts a linearizable read for a watch request. That read is needed only because commit
    /// notices may be delayed (rule R75), so it does not count towards the lower bound on messages.
    pub fn read_for_watch(&mut self, now: Micros) -> RequestId {
        self.start(now, ClientRequest::WatchRead)
    }

    /// Starts a query that the leader must answer. It ends with an [`Action::ReplyToRead`].
    pub fn query(&mut self, now: Micros, query: Query) -> RequestId {
        self.start(now, ClientRequest::Query(query))
    }

    /// Fails the writes whose clients have left, unless they are in a log or on their way to one.
    pub fn withdraw_abandoned_writes(&mut self, has_left: impl Fn(RequestId) -> bool) {
        let mut withdrawn = Vec::from_iter(self.requests.unsent().filter(|id| has_left(*id)));
        withdrawn.extend(self.leadership.proposals.withdraw(self.origin, has_left));

        for id in withdrawn {
            self.fail(id, Error::Timeout);
        }
    }

    /// The number that identifies this member's request `id` in the records.
    pub fn request_number(&self, id: RequestId) -> u64 {
        request_number(self.origin, id)
    }

    /// How long a request may wait before it fails.
    pub const fn request_timeout(&self) -> Micros {
        self.settings.request_timeout
    }

    /// How many requests wait at this member.
    pub fn waiting_requests(&self) -> usize {
        self.requests.count()
    }

    /// When the request arrived that has waited longest.
    pub fn oldest_request_at(&self) -> Option<Micros> {
        self.requests.oldest().map(|(_, since)| since)
    }

    /// Fails every request that its client may repeat at another member (rule R72). A write that
    /// may have reached a leader keeps waiting, because it may still take effect.
    pub fn fail_retryable_requests(&mut self) {
        for id in self.requests.retryable_requests() {
            self.fail(id, Error::CutOff);
        }
    }

    /// The log entry for this member's `request`.
    pub(super) fn encode_command(
        &self,
        request: RequestId,
        write: Write,
        caller: Option<Caller>,
    ) -> Arc<[u8]> {
        let command = Command {
            origin: self.origin.member.0.into(),
            incarnation: self.origin.incarnation,
            request,
            seen_index: self.state.index,
            seen_digest: self.state.keys.digest(),
            is_deep: write.is_deeply_nested(),
            write: Some(write),
            caller: caller.map(Box::new),
        };
        command.encode_to_vec().into()
    }

    fn start(&mut self, now: Micros, work: ClientRequest) -> RequestId {
        let is_write = work.is_write();
        let id = self.add_request(now, work);

        if self.raft.has_diverged() {
            self.fail(id, Error::Corrupt);
        } else if is_write && self.writer.has_lost_directory() {
            self.fail(id, Error::FilesGone);
        }
        id
    }

    pub(super) fn add_request(&mut self, now: Micros, work: ClientRequest) -> RequestId {
        self.now = now;
        let operation = if work.is_write() { OperationKind::Put } else { OperationKind::Get };
        let id = self.requests.add(now, work);
        self.record(Fact::Asked {
            client: client_address(self.origin.member),
            request: request_number(self.origin, id),
            operation,
        });

        if self.requests.is_overloaded() {
            self.fail(id, Error::TooManyRequests);
        }
        id
    }

    /// Passes the new requests to the leader. Plain reads share one message, and so do writes.
    pub(super) fn dispatch_requests(&mut self) {
        // A new member must not publish its name and URLs before Raft has admitted it. Otherwise
        // the operator would take it for a working member, and make the next membership change.
        let Some(leader) = self.raft.trusted_leader().filter(|_| self.raft.may_vote()) else {
            self.requests.prune_unsent();
            return;
        };

        let dispatch = DispatchContext {
            now: self.now,
            term: self.raft.term(),
            is_local: self.raft.is_leader(),
            holds_reads: self.reads_held_until().is_some(),
            incarnation: self.origin.incarnation,
        };
        let outgoing = self.requests.dispatch(&dispatch);

        if dispatch.is_local {
            self.enqueue(leader, outgoing.commands);
            for ask in outgoing.read_index_requests {
                self.on_read_index_request(leader, dispatch.term, ask);
            }
            return;
        }

        self.forward(leader, outgoing.commands);
        for ask in outgoing.read_index_requests {
            self.send(leader, Body::ReadIndexRequest(ask));
        }
    }

    /// Sends `commands` to the `leader`, in messages of about one batch. The leader takes a message
    /// only as a whole, so it could not replicate one large write while the next one arrives.
    fn forward(&mut self, leader: Member, commands: Vec<Arc<[u8]>>) {
        let mut batch = Vec::new();
        let mut bytes = 0;
        for command in commands {
            bytes += command.len() as u64;
            batch.push(command);
            if bytes >= self.settings.tuning.batch_most_bytes {
                self.send(leader, Body::Forward(std::mem::take(&mut batch)));
                bytes = 0;
            }
        }
        if !batch.is_empty() {
            self.send(leader, Body::Forward(batch));
        }
    }

    /// Until when new plain reads wait for the previous one, to share one confirmation (rule R90).
    fn reads_held_until(&self) -> Option<Micros> {
        let sent_at = self.requests.awaits_confirmation_since()?;
        let costs_messages = self.raft.configuration().voters.len() > 1;

        // A second ReadIndex request in flight helps only on a long link, and not if the leader has
        // stalled.
        let is_on_its_way =
            sent_at + MIN_READ_INDEX_INTERVAL < self.requests.confirmation_overdue_at();
        let may_overlap = is_on_its_way && self.settings.goals.budget.messages_per_second.is_none();
        let hold = if may_overlap {
            MIN_READ_INDEX_INTERVAL
        } else {
            self.settings.tuning.resend_timeout()
        };
        let until = sent_at + hold;
        (costs_messages && self.now < until).then_some(until)
    }

    /// When the reads that are held must leave.
    pub(super) fn held_reads_deadline(&self) -> Micros {
        if self.requests.unsent().next().is_none() {
            return Micros::NEVER;
        }
        self.reads_held_until().unwrap_or(Micros::NEVER)
    }

    /// The leader of `term` has answered a read or a query.
    pub(super) fn on_read_index_response(&mut self, term: Term, answer: ReadIndexResponse) {
        // A former leader may have returned a read index that covers early commits, and that the
        // log will never reach (rule R93).
        if term < self.raft.term() && answer.needed_index() > self.raft.commit() {
            return;
        }

        // An earlier start of this member had other requests with the same numbers.
        let is_own = answer.request.incarnation == self.origin.incarnation;
        // If this member has diverged from the leader, the leader's read index says nothing about
        // this member's state (rule R81).
        if is_own && !self.raft.has_diverged() {
            self.requests.on_answer(self.now, &answer, self.stats.input_source());
        }
    }

    /// Ends the reads for which the state is recent enough.
    pub(super) fn finish_reads(&mut self) {
        while let Some((id, result)) = self.requests.pop_ready_read(self.state.index) {
            if let Some((_, timeline)) = self.finish_request(id, RequestOutcome::Read) {
                self.outbox.push(Action::ReplyToRead(id, Ok(result), timeline));
            }
        }
    }

    pub(super) fn fail(&mut self, id: RequestId, error: Error) {
        let Some((work, timeline)) = self.finish_request(id, RequestOutcome::Failed) else {
            return;
        };
        self.outbox.push(match work {
            ClientRequest::Write(_) => Action::ReplyToWrite(id, Err(error), timeline),
            ClientRequest::Read | ClientRequest::WatchRead | ClientRequest::Query(_) => {
                Action::ReplyToRead(id, Err(error), timeline)
            }
        });
    }

    /// Ends a request, and measures and records it. The caller must answer its client. Returns
    /// `None` if it has ended before.
    pub(super) fn finish_request(
        &mut self,
        id: RequestId,
        ending: RequestOutcome,
    ) -> Option<(ClientRequest, RequestTimeline)> {
        let (work, progress) = self.requests.remove(id)?;
        let (outcome, index) = match ending {
            RequestOutcome::Applied(index) => (AnswerKind::Ok, Some(index)),
            RequestOutcome::Read => (AnswerKind::Ok, None),
            RequestOutcome::Failed => (AnswerKind::Fail, None),
        };
        assert!(index.is_none() || work.is_write(), "an entry answers the read {id}");

        let log_write_started_at = self.writer.in_progress().map(|write| write.started_at);
        let is_avoidable = matches!(work, ClientRequest::WatchRead);
        let ended = FinishedRequest {
            is_read: !work.is_write(),
            is_avoidable,
            progress,
            index,
            log_write_started_at,
        };
        let reads = self.settings.tuning.reads;
        let timeline = self.stats.on_request_ended(self.now, &self.raft, reads, &ended);

        let kind = if work.is_write() { RequestKind::Write } else { RequestKind::Read };
        let took = match ending {
            RequestOutcome::Applied(_) | RequestOutcome::Read => {
                self.now.since(progress.arrived_at)
            }
            RequestOutcome::Failed => self.settings.request_timeout,
        };
        self.evaluate_placement(kind, took);

        // In a record, index 0 means that the request has no entry.
        let entry = self.raft.log().position(index.unwrap_or(0));
        self.record(Fact::Answered {
            client: client_address(self.origin.member),
            request: request_number(self.origin, id),
            outcome,
            index: entry.index,
            term: entry.term,
        });
        Some((work, timeline))
    }

    /// Fails the requests that have timed out. If the remaining requests are slow, checks that the
    /// leader is alive.
    pub(super) fn expire_requests(&mut self) {
        while let Some((id, since)) = self.requests.oldest()
            && self.now >= since + self.settings.request_timeout
        {
            self.fail(id, Error::Timeout);
        }

        if self.now >= self.requests.deadline(&self.settings) {
            self.requests.prune_confirmed();
            self.requests.repeat_reads(self.now);
            self.step(Input::LeaderWanted);
        }
    }
}
