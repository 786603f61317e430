//! The requests of this member's own clients, from their arrival to their answer.

use std::sync::Arc;

use laconic_raft::{Index, Input, Micros, Term};
use laconic_records::{Address, AnswerKind, Fact, OperationKind};
use prost::Message;

use super::parts::{Action, Node, Pending, RequestId, Work};
use crate::command::{Caller, Command, Write};
use crate::error::Error;
use crate::frame::{Answer, Ask, Body, Query};
use crate::measure::{Agreement, Timeline};
use crate::state::Outcome;

/// The limits on pending requests. One more is refused at once.
const MAX_PENDING: usize = 10_000;
const MAX_PENDING_BYTES: usize = 64 << 20;

/// How records name the clients of the member with this rank, and one of their requests.
pub(super) fn names(origin: u32, incarnation: u32, request: RequestId) -> (Address, u64) {
    (
        Address(0xC000 + origin as u16),
        u64::from(origin) << 56 ^ u64::from(incarnation as u16) << 40 ^ request,
    )
}

impl Node {
    /// Starts a write of this member, which needs no permission. It ends with an
    /// [`Action::Written`].
    pub fn write(&mut self, now: Micros, write: Write) -> RequestId {
        self.write_as(now, write, self.state.auth.member())
    }

    /// The same for a client. Its permissions are checked when the write applies.
    pub fn write_as(&mut self, now: Micros, write: Write, caller: Option<Caller>) -> RequestId {
        let command = self.command(self.requests.last_id + 1, write, caller);
        self.requests.bytes += command.len();
        self.start(now, OperationKind::Put, Work::Write(command))
    }

    /// Starts a linearizable read, or a query. It ends with an [`Action::Read`].
    pub fn read(&mut self, now: Micros, query: Option<Query>) -> RequestId {
        self.start(now, OperationKind::Get, Work::Read(query))
    }

    /// Encodes a log entry. Request 0 has no client.
    pub(super) fn command(
        &self,
        request: RequestId,
        write: Write,
        caller: Option<Caller>,
    ) -> Arc<[u8]> {
        let (origin, incarnation) = (self.raft.member().0.into(), self.incarnation);
        let (seen_index, seen_digest) = (self.state.index, self.state.keys.digest());
        let (is_deep, write, caller) = (write.is_deep(), Some(write), caller.map(Box::new));
        Command { origin, incarnation, request, seen_index, seen_digest, write, is_deep, caller }
            .encode_to_vec()
            .into()
    }

    fn start(&mut self, now: Micros, operation: OperationKind, work: Work) -> RequestId {
        self.now = now;
        self.requests.last_id += 1;
        let id = self.requests.last_id;
        let (client, request) = names(self.raft.member().0.into(), self.incarnation, id);
        self.record(Fact::Asked { client, request, operation });
        let (sent_in, left_at, answered, keys) = Default::default();
        let pending = Pending { work, since: now, sent_in, left_at, answered, keys };
        self.requests.pending.insert(id, pending);
        if self.requests.pending.len() > MAX_PENDING || self.requests.bytes > MAX_PENDING_BYTES {
            self.fail(id, Error::TooManyRequests);
        } else {
            self.requests.unsent.push(id);
        }
        id
    }

    /// Fails the writes whose clients have left, unless they are in a log or on their way to one.
    pub fn withdraw(&mut self, has_left: impl Fn(RequestId) -> bool) {
        let (me, mut left) = ((self.raft.member(), self.incarnation), Vec::new());
        left.extend(self.requests.unsent.iter().filter(|id| has_left(**id)));
        self.leading.queue.retain(|queued| {
            let is_left = (queued.origin, queued.incarnation) == me && has_left(queued.request);
            left.extend(is_left.then_some(queued.request));
            !is_left
        });
        left.into_iter().for_each(|id| self.fail(id, Error::Timeout));
    }

    /// Passes the new requests to the leader. Plain reads share one message, and so do writes.
    pub(super) fn dispatch_requests(&mut self) {
        // A new member must not announce itself before the core has admitted it. The operator would
        // count on it and make the next change.
        let Some(leader) = self.raft.trusted_leader().filter(|_| self.raft.may_vote()) else {
            let requests = &mut self.requests;
            return requests.unsent.retain(|id| requests.pending.contains_key(id));
        };
        let (term, incarnation) = (self.raft.term(), self.incarnation);
        let (mut commands, mut asks, mut newest_read) = (Vec::new(), Vec::new(), None);
        let holds_reads = self.is_confirming_read();
        for request in std::mem::take(&mut self.requests.unsent) {
            let Some(pending) = self.requests.pending.get_mut(&request) else { continue };
            if holds_reads && matches!(pending.work, Work::Read(None)) {
                self.requests.unsent.push(request);
                continue;
            }
            pending.sent_in = Some(term);
            let is_queued = self.raft.is_leader() && matches!(pending.work, Work::Write(_));
            pending.left_at = (!is_queued).then_some(self.now);
            match &pending.work {
                Work::Write(command) => commands.push(command.clone()),
                Work::Read(None) => newest_read = newest_read.max(Some(request)),
                Work::Read(query) => asks.push(Ask { incarnation, request, query: *query }),
            }
        }
        if let Some(request) = newest_read {
            self.requests.last_read = (request, self.now);
            asks.push(Ask { incarnation, request, query: None });
        }
        if self.raft.is_leader() {
            self.enqueue(leader, commands);
            return asks.into_iter().for_each(|ask| self.on_ask(leader, term, ask));
        }
        if !commands.is_empty() {
            self.send(leader, Body::Forward(commands));
        }
        asks.into_iter().for_each(|ask| self.send(leader, Body::Ask(ask)));
    }

    /// Whether new plain reads should wait for the previous one, and then share one confirmation.
    /// They stop waiting if it is slow, because it may be lost.
    fn is_confirming_read(&self) -> bool {
        let (id, sent_at) = self.requests.last_read;
        let read = self.requests.pending.get(&id);
        read.is_some_and(|read| read.sent_in.is_some() && read.answered.is_none())
            && self.now < sent_at + Micros(self.settings.tuning.resend_timeout_us)
            && self.raft.configuration().voters.len() > 1
    }

    /// An answer to a plain read also serves the earlier ones: they arrived before it was sent.
    pub(super) fn on_answer(&mut self, answer: Answer) {
        let Answer { ask, index, value } = answer;
        if ask.incarnation != self.incarnation {
            return;
        }
        // A renewal returns nothing of the state, so a slow apply here must not delay it.
        let is_renewed = matches!(ask.query, Some(Query::Renew(_))) && value > 0;
        let index = if is_renewed { 0 } else { index };
        let first = if ask.query.is_some() { ask.request } else { 0 };
        let mut served = Vec::from_iter(self.requests.pending.range_mut(first..=ask.request));
        served.retain(|(_, pending)| {
            matches!(pending.work, Work::Read(query) if query == ask.query)
                && pending.answered.is_none()
        });
        let (awaited, requests) = (self.measures.input, served.len() as u32);
        for (id, pending) in served {
            pending.answered = Some(Agreement { at: self.now, awaited, requests });
            self.requests.answered.insert((index, *id), value);
        }
    }

    pub(super) fn finish_reads(&mut self) {
        while let Some(first) = self.requests.answered.first_entry()
            && first.key().0 <= self.state.index
        {
            let ((_, id), value) = first.remove_entry();
            if let Some((_, timeline)) = self.finish(id, AnswerKind::Ok, 0) {
                self.actions.push(Action::Read(id, Ok(value), timeline));
            }
        }
    }

    pub(super) fn finish_write(
        &mut self,
        id: RequestId,
        index: Index,
        result: Result<Outcome, Error>,
    ) {
        if let Some((_, timeline)) = self.finish(id, AnswerKind::Ok, index) {
            self.actions.push(Action::Written(id, result, timeline));
        }
    }

    pub(super) fn fail(&mut self, id: RequestId, error: Error) {
        let Some((work, timeline)) = self.finish(id, AnswerKind::Fail, 0) else { return };
        self.actions.push(match work {
            Work::Write(_) => Action::Written(id, Err(error), timeline),
            Work::Read(_) => Action::Read(id, Err(error), timeline),
        });
    }

    pub(super) fn finish(
        &mut self,
        id: RequestId,
        outcome: AnswerKind,
        index: Index,
    ) -> Option<(Work, Timeline)> {
        let pending = self.requests.pending.remove(&id)?;
        let (timeline, work) = (self.measure_request(&pending, index), pending.work);
        if let Work::Write(command) = &work {
            self.requests.bytes -= command.len();
        }
        let (client, request) = names(self.raft.member().0.into(), self.incarnation, id);
        let term = self.raft.log().position(index).term;
        self.record(Fact::Answered { client, request, outcome, index, term });
        Some((work, timeline))
    }

    /// Sends the unanswered reads again, which is always safe.
    pub(super) fn repeat_reads(&mut self) {
        self.requests.retried_at = self.now;
        self.repeat(|pending, _| {
            matches!(pending.work, Work::Read(_)) && pending.answered.is_none()
        });
    }

    /// Sends the writes again that went to a leader before `applied_term`. All committed entries of
    /// those terms are applied, so these writes can never take effect (rule R49).
    pub(super) fn repeat_lost_writes(&mut self, applied_term: Term) {
        self.repeat(|pending, sent_in| {
            matches!(pending.work, Work::Write(_)) && sent_in < applied_term
        });
    }

    fn repeat(&mut self, is_lost: impl Fn(&Pending, Term) -> bool) {
        for (id, pending) in &mut self.requests.pending {
            if pending.sent_in.is_some_and(|term| is_lost(pending, term)) {
                pending.sent_in = None;
                self.requests.unsent.push(*id);
            }
        }
    }

    /// Fails the requests that have timed out. If others are slow, checks on the leader.
    pub(super) fn expire_requests(&mut self) {
        while let Some((id, oldest)) = self.requests.pending.first_key_value()
            && self.now >= oldest.since + self.settings.request_timeout
        {
            self.fail(*id, Error::Timeout);
        }
        if self.now >= self.request_deadline() {
            let requests = &mut self.requests;
            requests.answered.retain(|(_, id), _| requests.pending.contains_key(id));
            self.repeat_reads();
            self.step(Input::LeaderWanted);
        }
    }

    pub(super) fn request_deadline(&self) -> Micros {
        let Some((_, oldest)) = self.requests.pending.first_key_value() else {
            return Micros::NEVER;
        };
        let patience = Micros(self.settings.tuning.election_timeout_min_us / 2);
        let retry_at = oldest.since.max(self.requests.retried_at) + patience;
        retry_at.min(oldest.since + self.settings.request_timeout)
    }
}
