//! The path of a client's request until it is answered (design §4, rules R5 and R6).

use laconic_raft::{Handled, Index, Input, Member, Micros, Output, Ticket};
use laconic_records::{Address, Fact, Garbage, Outcome, Sink, Text, request_id};

use super::held::{Held, Pending};
use super::{Replica, StepContext};
use crate::interface::{Operation, Request};
use crate::kv::Command;
use crate::wire::{MAX_DATAGRAM_BYTES, Payload, encoded_length};

/// Longest command that fits into an append with its framing.
const MAX_COMMAND_BYTES: usize = 64_000;
/// Most refusals that wait for room: as many small datagrams as the simulator's socket holds.
const MAX_TURNED_AWAY: usize = 256;

impl Replica {
    pub(super) fn on_request(
        &mut self,
        request: Request,
        context: &mut StepContext<'_, impl Sink>,
    ) {
        if self.waiting_requests() >= self.raft.tuning().waiting_most_requests as usize {
            return self.turn_away(request, context);
        }

        let heard = self.raft.times_heard();
        if let Some(request) = self.try_serve(request, heard, context) {
            self.hold(request, context);
        }
    }

    /// How many requests wait here for their answers, in any state.
    fn waiting_requests(&self) -> usize {
        let puts = self.pending.len() + self.dead.len();
        let reads = self.blocked + self.reads.len() + self.ready_reads.len();
        puts + reads + self.held.queue.len()
    }

    /// Refuses a new request because too many are waiting (rule R33). The refusal itself may wait
    /// for the pacer (rule R27). If too many refusals wait, the oldest is dropped, so that the
    /// others arrive soon.
    fn turn_away(&mut self, request: Request, context: &mut StepContext<'_, impl Sink>) {
        let Request { client, mid, operation, .. } = request;

        // A put that may still commit must never be answered with `fail` (rule R42).
        if self.is_asked_again(client, &mid, &operation) {
            return;
        }
        if self.turned_away.is_empty() && self.pacer.allows(context.now) {
            self.refuse(client, mid, Garbage::Overload, 0, context);
            return;
        }

        self.turned_away.push_back((client, mid));
        if self.turned_away.len() > MAX_TURNED_AWAY {
            self.turned_away.pop_front();
            context.record(Fact::Garbage { reason: Garbage::Overload, bytes: 0 });
        }
    }

    /// Sends the oldest overload refusal. Returns false if there is none.
    pub(super) fn send_overload_refusal(
        &mut self,
        context: &mut StepContext<'_, impl Sink>,
    ) -> bool {
        let Some((client, mid)) = self.turned_away.pop_front() else {
            return false;
        };
        self.served_since_refusal = 0;
        self.refuse(client, mid, Garbage::Overload, 0, context);
        true
    }

    fn hold(&mut self, request: Request, context: &mut StepContext<'_, impl Sink>) {
        context.record_held(request.client, request_id(&request.mid));
        self.held.hold_time = Micros(self.raft.tuning().hold_time_us);
        let heard = self.raft.times_heard();
        self.held.queue.push_back(Held { since: context.now, heard, request });
        self.drive(Input::LeaderWanted, context);
    }

    /// Serves or redirects the request, or gives it back if it must be kept. `heard_then` is how
    /// many appends had been heard when it came.
    fn try_serve(
        &mut self,
        request: Request,
        heard_then: u64,
        context: &mut StepContext<'_, impl Sink>,
    ) -> Option<Request> {
        if self.raft.is_leader() {
            return match &request.operation {
                Operation::Get { key } => {
                    let key = key.clone();
                    self.read(&key, request, context);
                    None
                }
                // A leader that is out of touch with its quorum accepts no put (rule R6).
                Operation::Put { .. } if !self.raft.accepts_proposals(context.now) => Some(request),
                Operation::Put { key, value } => {
                    let (key, value) = (key.clone(), value.clone());
                    self.propose(request, &key, &value, context);
                    None
                }
            };
        }

        // A put that is in this log must not be redirected (rules R1 and R42).
        if self.is_asked_again(request.client, &request.mid, &request.operation) {
            return None;
        }

        let Some(leader) = self.raft.live_leader(context.now) else { return Some(request) };
        if self.has_come_back(&request, heard_then, leader, context.now) {
            return Some(request);
        }

        // A redirect is an answer, so it waits for the pacer too (rule R27).
        if !self.pacer.allows(context.now) {
            self.held.known = None;
            return Some(request);
        }
        self.redirect(request, context);
        None
    }

    /// Whether the client seems to have tried `leader` already: the request names it, or repeats a
    /// redirected one. That leader is then down or cut off, and the request is held until it is
    /// heard again (rule R5).
    fn has_come_back(
        &self,
        request: &Request,
        heard_then: u64,
        leader: Member,
        now: Micros,
    ) -> bool {
        let heard = self.raft.times_heard();
        let was_there = request.leader == self.members.address(leader) && heard_then == heard;
        was_there || self.held.redirected.comes_back(heard, now, request)
    }

    fn redirect(&mut self, request: Request, context: &mut StepContext<'_, impl Sink>) {
        let Request { client, mid, operation, .. } = request;
        self.held.redirected.note(self.raft.times_heard(), context.now, client, operation);
        self.answer(client, mid, Outcome::Redirect, None, context);
    }

    /// A read waits for the writes of its key that this leader has accepted, then asks the core.
    fn read(&mut self, key: &str, request: Request, context: &mut StepContext<'_, impl Sink>) {
        if let Some(index) = self.writes.get(key) {
            self.blocked_reads.entry(*index).or_default().push(request);
            self.blocked += 1;
            return;
        }

        let ticket = self.ticket_for(request);
        self.drive(Input::Read { ticket }, context);
    }

    /// Asks the core, while outputs of an earlier step of the core are being done.
    pub(super) fn ask_core(&mut self, request: Request, outputs: &mut Vec<Output>, now: Micros) {
        let ticket = self.ticket_for(request);
        self.raft.step(now, Input::Read { ticket }, outputs);
    }

    fn ticket_for(&mut self, request: Request) -> Ticket {
        self.next_ticket += 1;
        self.reads.insert(self.next_ticket, request);
        self.next_ticket
    }

    fn propose(
        &mut self,
        request: Request,
        key: &Text,
        value: &str,
        context: &mut StepContext<'_, impl Sink>,
    ) {
        let command = Command::put(request.client, &request.mid, key, value).encode();
        if command.len() > MAX_COMMAND_BYTES {
            let Request { client, mid, .. } = request;
            return self.refuse(client, mid, Garbage::LongCommand, command.len(), context);
        }

        // A repeated put is appended only once (rule R42).
        if self.is_taken(&command) {
            return;
        }

        self.writes.insert(key.clone(), self.raft.log().last_index() + 1);
        self.next_ticket += 1;
        let input = Input::Propose { ticket: self.next_ticket, command };
        match self.drive(input, context) {
            Some(Handled::Put(index)) => self.on_taken(request, index, context),
            _ => self.hold(request, context),
        }
    }

    /// Remembers the client of a put that is now in the log.
    fn on_taken(
        &mut self,
        request: Request,
        index: Index,
        context: &mut StepContext<'_, impl Sink>,
    ) {
        let Request { client, mid, operation, .. } = request;
        let term = self.raft.term();
        let taken = Fact::Taken { client, request: request_id(&mid), index, term };
        context.record(taken);
        self.observe(taken, context);

        // A copy of the request may wait to be refused.
        self.turned_away.retain(|one| *one != (client, mid.clone()));
        self.pending.insert((index, term), Pending { client, mid, operation });
    }

    /// Queues a proved read. It is answered in turn, once all that is committed now has taken
    /// effect.
    pub(super) fn on_read_ready(
        &mut self,
        ticket: Ticket,
        outputs: &mut Vec<Output>,
        context: &mut StepContext<'_, impl Sink>,
    ) {
        if let Some(request) = self.reads.remove(&ticket) {
            self.ready_reads.push_back((self.raft.commit(), request));
            self.advance(0, outputs, context);
        }
    }

    /// Answers the oldest ready read, with the value that its key has now (rule R10).
    pub(super) fn answer_ready_read(&mut self, context: &mut StepContext<'_, impl Sink>) {
        let Some((_, request)) = self.ready_reads.pop_front() else {
            return;
        };
        let Operation::Get { key } = &request.operation else { return };

        let value = self.store.get(key);
        match self.length_if_too_long(&request, &value) {
            None => {
                let outcome = Outcome::Ok(Some(value));
                self.answer(request.client, request.mid, outcome, None, context);
            }
            Some(bytes) => {
                self.refuse(request.client, request.mid, Garbage::LongAnswer, bytes, context);
            }
        }
    }

    /// Length of the answer to a get in bytes, if that is more than a datagram carries.
    fn length_if_too_long(&self, request: &Request, value: &Text) -> Option<usize> {
        // An escaped byte takes at most six bytes, and the rest of an answer is short.
        if (request.mid.len() + value.len()) * 6 < MAX_DATAGRAM_BYTES - 1_000 {
            return None;
        }

        let (mid, outcome) = (request.mid.clone(), Outcome::Ok(Some(value.clone())));
        let datagram = self.datagram(request.client, Payload::Answer { mid, outcome });
        let bytes = encoded_length(&self.members, &datagram);
        (bytes > MAX_DATAGRAM_BYTES).then_some(bytes)
    }

    /// Answers `fail` and records the reason and the number of bytes concerned.
    pub(super) fn refuse(
        &mut self,
        client: Address,
        mid: Text,
        reason: Garbage,
        bytes: usize,
        context: &mut StepContext<'_, impl Sink>,
    ) {
        let request = request_id(&mid);
        let bytes = bytes.try_into().unwrap_or(u32::MAX);
        context.record(Fact::Refused { client, request, reason, bytes });
        self.answer(client, mid, Outcome::Fail, None, context);
    }

    /// The core refused the request and has put it into no log: keeps it until a leader is known.
    pub(super) fn on_refused(&mut self, ticket: Ticket, context: &mut StepContext<'_, impl Sink>) {
        if let Some(request) = self.reads.remove(&ticket) {
            self.hold(request, context);
        }
    }

    /// Holds the waiting reads again, because the leadership in which they were asked has ended
    /// (rule R2).
    pub(super) fn release_reads(&mut self, context: &mut StepContext<'_, impl Sink>) {
        self.writes.clear();
        for (_, request) in std::mem::take(&mut self.ready_reads) {
            self.hold(request, context);
        }

        self.blocked = 0;
        for request in std::mem::take(&mut self.blocked_reads).into_values().flatten() {
            self.hold(request, context);
        }
    }

    /// Looks at the held requests again if something has changed for them.
    pub(super) fn serve_held(&mut self, context: &mut StepContext<'_, impl Sink>) {
        if self.held.queue.is_empty() {
            return;
        }

        let accepts = self.raft.accepts_proposals(context.now);
        let known = (accepts, self.raft.live_leader(context.now), self.raft.times_heard());
        let blocked =
            self.held.is_paced() && !self.raft.is_leader() && !self.pacer.allows(context.now);
        if self.held.known == Some(known) || blocked {
            return;
        }

        self.held.known = Some(known);
        for Held { since, heard, request } in std::mem::take(&mut self.held.queue) {
            if let Some(request) = self.try_serve(request, heard, context) {
                self.held.queue.push_back(Held { since, heard, request });
            }
        }
    }

    /// Schedules an inquiry for a former leader that may owe redirects (rule R1). It needs the new
    /// leader's commit index, but an idle leader may send nothing (rule R30). It waits one
    /// heartbeat interval first.
    pub(super) fn plan_to_ask(&mut self, now: Micros) {
        if self.raft.is_leader() || self.pending.is_empty() {
            self.ask_at = Micros::NEVER;
        } else if self.ask_at == Micros::NEVER {
            self.ask_at = now + self.raft.tuning().heartbeat_interval();
        }
    }

    /// Asks the leader, which answers with an append, if it has been silent.
    pub(super) fn ask_for_pending(&mut self, context: &mut StepContext<'_, impl Sink>) {
        if self.ask_at <= context.now {
            self.ask_at = Micros::NEVER;
            self.drive(Input::LeaderWanted, context);
        }
    }

    /// Redirects requests that were held past the hold time. This replica may be on the minority
    /// side of a partition.
    pub(super) fn send_on_expired(&mut self, context: &mut StepContext<'_, impl Sink>) {
        while self.held.expiry() <= context.now && self.pacer.allows(context.now) {
            let Some(held) = self.held.queue.pop_front() else {
                return;
            };
            let Request { client, mid, operation, .. } = &held.request;
            if !self.is_asked_again(*client, mid, operation) {
                self.redirect(held.request, context);
            }
        }
    }
}
