//! A replica: the consensus core, the store, and the clients that wait. It is pure: arrivals come
//! in with the time, datagrams are handed back, and facts go to a sink.
//!
//! No request is dropped (design §4). It is answered, held until a leader is known, or redirected
//! after the hold time. Rules R1 to R6 and R42 decide the answer. Rule R27 paces answers: work that
//! produces one waits while too many datagrams are unread.

mod arrival;
mod durable;
mod effects;
mod held;
mod observable;
mod pacer;
mod repeats;
mod requests;
mod taken;
mod unsent;

use std::collections::{BTreeMap, VecDeque};

use crate::control::Controller;
use laconic_raft::{
    Disposition, Event, Handled, Index, Input, Member, Message, Micros, Output, Raft, Status, Term,
    Ticket, To, Tuning, Why,
};
use laconic_records::{
    Address, AnswerKind, Fact, Membership, Outcome, Record, RequestId, Sink, Text, Work,
    changed_settings, incarnation_of, request_id,
};
use rustc_hash::FxHashMap;

use crate::interface::Request;
use crate::kv::Store;
use crate::wire::{BadRequest, Datagram, MeasuredDatagram, Payload, encoded_length};
use held::{HeldRequests, Pending};
use pacer::Pacer;
use taken::Taken;
use unsent::Unsent;

pub use arrival::Arrival;
pub use arrival::{Named, named_by};
pub use taken::MAX_RECALLED;

/// A replica of the store.
///
/// Here there is no leader yet, so the request is redirected after the hold time:
///
/// ```
/// use laconic_raft::Micros;
/// use laconic_records::{Address, Membership, Outcome};
/// use laconic_replica::interface::{Operation, Request};
/// use laconic_replica::{Arrival, Replica, wire::Payload};
///
/// let members = Membership::new(Address(0), &[Address(1), Address(2)])?;
/// let tuning = laconic_raft::Tuning::course();
/// let mut replica = Replica::new(members, tuning, 7, Micros(0));
/// let operation = Operation::Get { key: "k".into() };
/// let (client, leader) = (Address(0x10), Address::UNKNOWN);
/// let request = Request { client, leader, mid: "m".into(), operation };
/// let (mut sent, mut records) = (Vec::new(), Vec::new());
/// replica.step(Micros(0), Arrival::Request(request), &mut sent, &mut records);
/// assert!(sent.is_empty());
/// while sent.is_empty() {
///     replica.step(replica.deadline(), Arrival::Wake, &mut sent, &mut records);
/// }
/// assert!(matches!(&sent[0].payload, Payload::Answer { outcome: Outcome::Redirect, .. }));
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Debug)]
pub struct Replica {
    members: Membership,
    raft: Raft,
    store: Store,
    applied: Index,
    /// Messages sent to replicas so far, counted as the simulator counts them.
    number: u64,
    /// Puts in this replica's log whose outcome is not known, by index and term. One index can
    /// occur with several terms.
    pending: BTreeMap<(Index, Term), Pending>,
    /// Index of the latest accepted write of a key, while it is not applied.
    writes: FxHashMap<Text, Index>,
    /// Reads that wait for such a write, by the write's index.
    blocked_reads: BTreeMap<Index, Vec<Request>>,
    /// The number of blocked reads.
    blocked: usize,
    /// Reads for which the core was asked whether this replica still leads.
    reads: FxHashMap<Ticket, Request>,
    /// Reads whose leadership is proved, oldest first, each with the index that must be applied
    /// before.
    ready_reads: VecDeque<(Index, Request)>,
    /// Puts that can never be committed, and whose clients still need a redirect.
    dead: VecDeque<Pending>,
    /// Client and MID of each request that still needs its overload refusal (rule R33).
    turned_away: VecDeque<(Address, Text)>,
    /// Normal answers since the last overload refusal.
    served_since_refusal: u32,
    /// When to ask the leader about puts that this replica appended but could not commit.
    /// [`Micros::NEVER`]: there are none.
    ask_at: Micros,
    /// The latest puts in the log, to detect repeats (rule R42).
    taken: Taken,
    next_ticket: Ticket,
    held: HeldRequests,
    /// As a leader, this replica answers what commits above this index (rule R3).
    answer_above: Index,
    /// Term of the latest entry that has taken effect.
    applied_term: Term,
    /// The end of what this replica committed as a leader. Of this, only what is applied has been
    /// answered.
    committed_as_leader: Index,
    /// Datagrams that wait for a sync (rule R34).
    unsent: Unsent,
    pacer: Pacer,
    /// Sets the settings, if the profile says so.
    controller: Option<Controller>,
    scratch: Vec<Output>,
}

impl Replica {
    /// The replica `members.me()`, with nothing in its store. `tuning` must have been checked.
    pub fn new(members: Membership, tuning: Tuning, seed: u64, now: Micros) -> Replica {
        let pacer = Pacer::new(&tuning, now);
        let controller = Controller::new(&tuning, members.count(), now);
        let raft = Raft::new(members.me(), members.count(), tuning, seed, now);
        Replica {
            members,
            raft,
            store: Store::default(),
            applied: 0,
            number: 0,
            pending: BTreeMap::new(),
            writes: FxHashMap::default(),
            blocked_reads: BTreeMap::new(),
            blocked: 0,
            reads: FxHashMap::default(),
            ready_reads: VecDeque::new(),
            dead: VecDeque::new(),
            turned_away: VecDeque::new(),
            served_since_refusal: 0,
            ask_at: Micros::NEVER,
            taken: Taken::default(),
            next_ticket: 0,
            held: HeldRequests::default(),
            answer_above: 0,
            applied_term: 0,
            committed_as_leader: 0,
            unsent: Unsent::default(),
            pacer,
            controller,
            scratch: Vec::new(),
        }
    }

    /// The first datagram of a replica's incarnation (interface §2).
    pub fn hello(&self) -> MeasuredDatagram {
        let datagram = Datagram {
            source: self.members.address(self.members.me()),
            destination: Address::EVERYONE,
            leader: Address::UNKNOWN,
            payload: Payload::Hello,
        };
        let bytes = encoded_length(&self.members, &datagram);
        MeasuredDatagram { datagram, bytes }
    }

    /// Handles what arrived at `now`. Datagrams to send are appended to `out` in order.
    pub fn step(
        &mut self,
        now: Micros,
        arrival: Arrival,
        out: &mut Vec<MeasuredDatagram>,
        sink: &mut impl Sink,
    ) {
        let mut context = StepContext { now, me: self.members.me(), has_begun: false, out, sink };
        match arrival {
            Arrival::Wake => {
                if now >= self.raft.deadline() {
                    self.drive(Input::Wake, &mut context);
                }
                self.send_on_expired(&mut context);
                self.ask_for_pending(&mut context);
            }
            Arrival::Unread { bytes } => self.pacer.on_look(now, bytes),
            Arrival::Retune(tuning) => {
                let changed = changed_settings(self.raft.tuning(), &tuning).len();
                context.begin(Fact::Retuned { settings: changed.try_into().unwrap_or(u8::MAX) });
                if self.raft.tuning().control != tuning.control {
                    self.controller = Controller::new(&tuning, self.members.count(), now);
                }
                self.pacer.retune(&tuning);
                self.drive(Input::Retune(*tuning), &mut context);
            }
            Arrival::Peer { from, number, message } => {
                self.on_peer(from, number, message, &mut context);
            }
            Arrival::Request(request) => {
                let (client, operation) = (request.client, request.operation.kind());
                let id = request_id(&request.mid);
                context.begin(Fact::Asked { client, request: id, operation });
                self.on_request(request, &mut context);
            }
            Arrival::BadRequest {
                request: BadRequest { client, mid, operation },
                reason,
                bytes,
            } => {
                context.begin(Fact::Asked { client, request: request_id(&mid), operation });
                self.refuse(client, mid, reason, bytes, &mut context);
            }
            Arrival::Garbage { reason, bytes } => {
                context
                    .begin(Fact::Garbage { reason, bytes: bytes.try_into().unwrap_or(u32::MAX) });
            }
        }
        self.end_step(&mut context);
    }

    /// Does the work that this step has unblocked.
    fn end_step(&mut self, context: &mut StepContext<'_, impl Sink>) {
        self.catch_up(context);
        self.serve_held(context);
        self.control(context);
        self.plan_to_ask(context.now);
    }

    /// Notes the leader that a handled message named. Held requests are redirected once that leader
    /// is confirmed.
    pub fn hear_of(
        &mut self,
        now: Micros,
        named: Named,
        out: &mut Vec<MeasuredDatagram>,
        sink: &mut impl Sink,
    ) {
        self.raft.hear_of(now, named.0, named.1);
        let me = self.members.me();
        self.serve_held(&mut StepContext { now, me, has_begun: false, out, sink });
    }

    /// Lets the controller change settings.
    fn control(&mut self, context: &mut StepContext<'_, impl Sink>) {
        let Some(controller) = self.controller.as_mut().filter(|one| one.is_due(context.now))
        else {
            return;
        };
        if let Some((tuning, decisions)) = controller.decide(context.now, &self.raft) {
            decisions.into_iter().for_each(|decision| context.record(Fact::Decided(decision)));
            self.pacer.retune(&tuning);
            self.drive(Input::Retune(tuning), context);
        }
    }

    /// Call this just before sending the datagrams of the last steps. If the process was stalled,
    /// the simulator cannot have read them in that time (rule R27).
    pub fn leave(&mut self, now: Micros) {
        self.pacer.on_left(now);
    }

    /// When to call `step` with `Wake`.
    pub fn deadline(&self) -> Micros {
        let free_at = self.pacer.free_at();
        let paced = if self.waits_for_pacer() { free_at } else { Micros::NEVER };
        self.raft.deadline().min(self.held.expiry().max(free_at)).min(paced).min(self.ask_at)
    }

    /// Whether an answer may go out at `now`, as far as this replica can tell (rule R27).
    pub fn may_answer(&self, now: Micros) -> bool {
        self.pacer.allows(now)
    }

    /// How many answers were sent although messages to other replicas may have filled the
    /// simulator's socket (the last resort of rule R27). Only these, and answers with long values,
    /// can be lost there.
    pub fn answers_at_risk(&self) -> u64 {
        self.pacer.at_risk()
    }

    /// Whether the pacer is holding back work at `now`.
    pub fn waits_for_room(&self, now: Micros) -> bool {
        self.waits_for_pacer() && !self.may_answer(now)
    }

    /// The core, for tests, invariants and status pages.
    pub fn raft(&self) -> &Raft {
        &self.raft
    }

    /// The state of the core.
    pub fn status(&self) -> Status {
        self.raft.status()
    }

    /// The cluster.
    pub fn members(&self) -> &Membership {
        &self.members
    }

    fn on_peer(
        &mut self,
        from: Member,
        number: u64,
        message: Message,
        context: &mut StepContext<'_, impl Sink>,
    ) {
        let (kind, why, term) = (message.kind(), message.why(), message.term());
        let mut outputs = std::mem::take(&mut self.scratch);
        let mut told = 0;
        match &message {
            Message::Append(append) => told = append.commit.min(append.through()),
            Message::AppendReply(reply) => {
                self.pacer.on_append_reply(context.now, reply.term, reply.round);
            }
            _ => {}
        }
        let incarnation = incarnation_of(number);
        if let Message::PreVote(asked) = &message {
            self.raft.change_members(context.now, from, *asked, &mut outputs);
        }
        let input = Input::Message { from, message };
        // A message from before the sender lost its disk may acknowledge entries that it no
        // longer has (rule R39).
        let counts = incarnation >= self.raft.counts_since(from);
        let handled = counts.then(|| self.raft.step(context.now, input, &mut outputs)).flatten();
        let disposition = match handled {
            Some(Handled::Message(disposition)) => disposition,
            _ if !counts => Disposition::Stale,
            _ => Disposition::Implausible,
        };
        let received = Fact::Received { from, number, kind, why, term, disposition };
        context.begin(received);
        self.observe(received, context);
        self.perform_all(&mut outputs, context);
        self.scratch = outputs;
        if matches!(disposition, Disposition::Accepted | Disposition::Duplicate) {
            self.follow_commit(told, context);
        }
    }

    /// Passes an input other than a message to the core, and performs the outputs.
    fn drive(&mut self, input: Input, context: &mut StepContext<'_, impl Sink>) -> Option<Handled> {
        let mut outputs = std::mem::take(&mut self.scratch);
        let handled = self.raft.step(context.now, input, &mut outputs);
        self.perform_all(&mut outputs, context);
        self.scratch = outputs;
        handled
    }

    /// Performs all `outputs`, including those appended meanwhile. Leaves the list empty.
    fn perform_all(&mut self, outputs: &mut Vec<Output>, context: &mut StepContext<'_, impl Sink>) {
        // Performing an output can step the core again. Those outputs come after the current ones.
        let mut later = Vec::new();
        while !outputs.is_empty() {
            for output in outputs.drain(..) {
                self.perform(output, &mut later, context);
            }
            outputs.append(&mut later);
        }
    }

    /// Does one output of the core. Further steps of the core append to `outputs`.
    fn perform(
        &mut self,
        output: Output,
        outputs: &mut Vec<Output>,
        context: &mut StepContext<'_, impl Sink>,
    ) {
        match output {
            Output::Send { to, message, why } => self.send(to, message, why, context),
            Output::Commit { through } => self.on_commit(through, outputs, context),
            Output::ReadReady(ticket) => self.on_read_ready(ticket, outputs, context),
            Output::Refused(ticket, _) => self.on_refused(ticket, context),
            Output::Event(event) => self.on_event(event, context),
        }
    }

    fn on_event(&mut self, event: Event, context: &mut StepContext<'_, impl Sink>) {
        context.record(Fact::State(event));
        self.observe(Fact::State(event), context);
        match event {
            Event::Appended { last, .. } => self.taken.extend(self.raft.log(), last),
            Event::Truncated { first, .. } => self.taken.truncate_from(first),
            // Rule R3. What this replica committed itself is answered only as far as it is applied.
            Event::BecameLeader { heard_commit, .. } => {
                self.answer_above = self.answered_through(heard_commit);
            }
            Event::SteppedDown { .. } => {
                self.pacer.on_stepped_down(context.now);
                self.release_reads(context);
            }
            _ => {}
        }
    }

    /// Shows the controller a fact that it learns from.
    fn observe(&mut self, fact: Fact, context: &StepContext<'_, impl Sink>) {
        if let Some(controller) = &mut self.controller {
            controller.observe(&Record { at: context.now, source: context.me, fact });
        }
    }

    /// Sends a message to replicas, with its number (design §5).
    fn send(
        &mut self,
        to: To,
        mut message: Message,
        why: Why,
        context: &mut StepContext<'_, impl Sink>,
    ) {
        let (mut own_round, mut is_own_append) = (None, false);
        if let Message::Append(append) = &mut message
            && append.leader == context.me
        {
            is_own_append = true;
            // Rule R2: no commit index goes out before the puts up to it are answered (R27).
            append.commit = append.commit.min(self.applied);
            own_round = append.wants_answer.then_some((append.term, append.round));
        }
        if let Message::VoteReply(reply) = &mut message {
            // Rule R3: the next leader answers what this one had committed and not answered.
            reply.heard_commit = self.answered_through(reply.heard_commit);
        }
        self.number += to.receivers(context.me, self.members.count()).len() as u64;
        let (first, entries) = message.first_and_entries();
        let (kind, term) = (message.kind(), message.term());
        let destination = match to {
            To::Member(member) => self.members.address(member),
            To::Everyone => Address::EVERYONE,
        };
        let number = self.number;
        // In a leadership transfer, the sender has already stepped down (rule R38).
        let leader = match &message {
            Message::Append(append) => Some(append.leader),
            _ => self.raft.leader(),
        };
        let leader = self.members.leader_address(leader);
        let payload = Payload::Peer { number, message };
        let datagram = Datagram { leader, ..self.datagram(destination, payload) };
        let length = encoded_length(&self.members, &datagram);
        let (bytes, entries) = (length as u32, entries as u32);
        let sent = Fact::Sent { to, number, kind, why, term, first, entries, bytes };
        context.record(sent);
        self.observe(sent, context);
        let datagram = MeasuredDatagram { datagram, bytes: length };
        self.send_when_synced(datagram, is_own_append, context.out);
        self.pacer.on_sent(context.now, length);
        if let Some((term, round)) = own_round {
            self.pacer.on_append(context.now, term, round);
        }
    }

    fn answer(
        &mut self,
        client: Address,
        mid: Text,
        outcome: Outcome,
        place: Option<(Index, Term)>,
        context: &mut StepContext<'_, impl Sink>,
    ) {
        let kind = AnswerKind::of(&outcome);
        let (index, term) = place.unwrap_or_default();
        let request = request_id(&mid);
        context.record(Fact::Answered { client, request, outcome: kind, index, term });
        context.sink.begin(Work::Answer { index, term, mid: &mid, outcome: kind });
        let mut datagram = self.datagram(client, Payload::Answer { mid, outcome });
        if kind == AnswerKind::Redirect {
            // A client must not be sent to a silent leader, nor back to this replica.
            let leader = self.raft.live_leader(context.now).filter(|leader| *leader != context.me);
            datagram.leader = self.members.leader_address(leader);
        }
        let bytes = encoded_length(&self.members, &datagram);
        self.pacer.on_answer(context.now, bytes);
        context.out.push(MeasuredDatagram { datagram, bytes });
        context.sink.end();
    }
}

/// What one step works with.
struct StepContext<'a, S: Sink> {
    now: Micros,
    me: Member,
    /// Whether the fact that begins the step has been recorded.
    has_begun: bool,
    out: &'a mut Vec<MeasuredDatagram>,
    sink: &'a mut S,
}

impl<S: Sink> StepContext<'_, S> {
    /// Records `fact`, with which the step begins.
    #[inline(always)]
    fn begin(&mut self, fact: Fact) {
        self.has_begun = true;
        self.sink.record(&Record { at: self.now, source: self.me, fact });
    }

    /// Inlined, and the sinks with it, because the caller knows which fact it is.
    #[inline(always)]
    fn record(&mut self, fact: Fact) {
        if !self.has_begun {
            // Nothing arrived: the replica was woken by its deadline.
            self.begin(Fact::Woken);
        }
        self.sink.record(&Record { at: self.now, source: self.me, fact });
    }

    fn record_held(&mut self, client: Address, request: RequestId) {
        self.record(Fact::Held { client, request });
    }
}
