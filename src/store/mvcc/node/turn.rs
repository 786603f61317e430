//! The connection between a member's inputs, its core, and its actions.

use laconic_raft::{
    Disposition, Event, Handled, Input, Member, MemberSet, Message, Micros, Output, Raft,
};
use laconic_records::{Fact, Record, incarnation_of, numbers_before};

use super::parts::{Action, Leading, Node, Syncing};
use super::settings::Settings;
use crate::control::Timers;
use crate::disk::Recovered;
use crate::frame::{Body, Frame};
use crate::measure::{Awaited, Purpose};
use crate::snapshot::Snapshot;
use crate::state::{RANKS, State};

impl Node {
    /// See [`Node::on_bytes`].
    pub const BYTES_NOTICE: Micros = Micros::from_millis(50);

    /// Starts the member with rank `me`. `seed` must differ between starts.
    pub fn new(
        me: Member,
        settings: Settings,
        seed: u64,
        now: Micros,
        recovered: Recovered,
    ) -> Node {
        let Recovered { stored, state, incarnation, incarnations, replayed, .. } = recovered;
        let (entries, bytes) = replayed;
        let mut tuning = settings.tuning.clone();
        if settings.goals.failover.is_some() {
            // Nothing is measured yet, so the first election must work on any network.
            let timeout = tuning.election_timeout_min().max(Settings::ELECTION_TIMEOUT);
            tuning = Timers::with_timeout(&tuning, timeout, &settings.goals);
        }
        let mut raft = Raft::restore(me, RANKS, tuning, seed, now, stored);
        raft.check_disk(incarnation, seed, incarnations);
        raft.manage();
        let (term, last) = (raft.term(), raft.log().last_index());
        let mut node = Node {
            raft,
            settings,
            incarnation,
            now,
            actions: Vec::new(),
            number: numbers_before(incarnation),
            is_in_step: false,
            state,
            applying: Default::default(),
            syncing: Syncing { synced_term: term, entries, bytes, ..Syncing::default() },
            requests: Default::default(),
            leading: Default::default(),
            receiving: MemberSet::EMPTY,
            snapshot_pause: now,
            alive_at: Default::default(),
            timers: Default::default(),
            measures: Default::default(),
        };
        node.record(Fact::Began { life: incarnation, term, last });
        node
    }

    /// The core.
    pub const fn raft(&self) -> &Raft {
        &self.raft
    }

    /// The applied state.
    pub const fn state(&self) -> &State {
        &self.state
    }

    /// A snapshot of the applied state.
    pub fn snapshot(&self) -> Snapshot {
        Snapshot { base: self.raft.snapshot_base(self.state.index), state: self.state.clone() }
    }

    /// Does all work that is due, and returns the actions since the last turn.
    pub fn turn(&mut self, now: Micros) -> Vec<Action> {
        self.now = now;
        self.expire_requests();
        self.check_own_write();
        self.tune();
        self.measure_idle_time();
        // A wake can make this member the leader, and new proposals need another wake.
        for _ in 0..2 {
            self.dispatch_requests();
            self.lead();
            if now >= self.raft.deadline() {
                self.step(Input::Wake);
            }
        }
        self.send_notices();
        self.plan_save();
        self.sync();
        self.apply();
        self.finish_reads();
        self.finish_reads_ahead();
        self.is_in_step = false;
        std::mem::take(&mut self.actions)
    }

    /// When to call [`Node::turn`] if nothing arrives.
    pub fn deadline(&self) -> Micros {
        let own = [
            self.request_deadline(),
            self.leader_deadline(),
            self.sync_deadline(),
            self.stall_deadline(),
            self.apply_deadline(),
            self.preview_deadline(),
        ];
        own.into_iter().fold(self.raft.deadline(), Micros::min)
    }

    /// Handles a frame from another member. `snapshot` is the one that the frame announces.
    pub fn receive(&mut self, now: Micros, from: Member, frame: Frame, snapshot: Option<Snapshot>) {
        self.now = now;
        if self.syncing.is_flushing {
            // More entries would keep it from ever having synced all.
            return;
        }
        let Frame { number, term, body } = frame;
        let (kind, why) = body.kind_and_why();
        // Ignore a removed member whose rank another one has now (rule R39).
        let counts = incarnation_of(number) >= self.raft.counts_since(from);
        let is_for_leader = self.raft.is_leader() && term == self.raft.term();
        // The receipt is recorded before its effects, but only they decide its disposition.
        let position = self.actions.len();
        self.is_in_step = true;
        let mut disposition = Disposition::Accepted;
        self.measures.input =
            if self.raft.is_leader() { Awaited::Follower(from) } else { Awaited::Leader };
        match (counts.then_some(body), snapshot) {
            (Some(Body::Raft(message)), _) => {
                self.learn_timers(from, &message);
                if let Message::Append(append) = &message {
                    self.measures.witness.on_append(now, from, term, append.transfer().is_some());
                }
                if let Message::PreVote(asked) = message {
                    self.drive(|raft, out| raft.change_members(now, from, asked, out));
                }
                if let Some(Handled::Message(result)) = self.step(Input::Message { from, message })
                {
                    disposition = result;
                }
            }
            (Some(Body::Forward(commands)), _) if is_for_leader => self.enqueue(from, commands),
            (Some(Body::Ask(ask)), _) if self.raft.is_leader() => self.on_ask(from, term, ask),
            (Some(Body::Answer(answer)), _) => self.on_answer(answer),
            (Some(Body::Snapshot), Some(snapshot)) => self.install(term, snapshot),
            (Some(Body::Alive), _) if term == self.raft.term() => {
                self.drive(|raft, out| raft.on_alive(now, from, out))
            }
            _ => disposition = Disposition::Stale,
        }
        let fact = Fact::Received { from, number, kind, why, term, disposition };
        self.actions
            .insert(position, Action::Record(Record { at: now, source: self.raft.member(), fact }));
    }

    /// The connection to `member` is open again. Frames may have been lost.
    pub fn on_connected(&mut self, now: Micros, member: Member) {
        self.now = now;
        self.timers.forget_rounds(MemberSet::only(member));
        self.drive(|raft, out| raft.probe(now, member, out));
    }

    /// The connection to `member` has closed. If it leads, this starts an inquiry at once.
    pub fn on_disconnected(&mut self, now: Micros, member: Member) {
        self.now = now;
        self.measures.witness.on_closed(member);
        self.drive(|raft, out| raft.on_unreachable(now, member, out));
    }

    /// A large frame from `member` is still arriving. Call this every [`Node::BYTES_NOTICE`] while
    /// bytes come in, because all other frames wait behind it (rule R53).
    pub fn on_bytes(&mut self, now: Micros, member: Member) {
        self.now = now;
        self.drive(|raft, out| raft.on_alive(now, member, out));
        if self.raft.is_leader() || self.raft.leader() == Some(member) {
            self.report_alive(member);
        }
    }

    /// Tells a leader or its follower that this member hears it, but cannot answer yet.
    pub(super) fn report_alive(&mut self, to: Member) {
        let pause = Micros(self.settings.tuning.election_timeout_min_us / 10);
        if self.now >= self.alive_at[to.rank()] + pause {
            self.alive_at[to.rank()] = self.now;
            self.send(to, Body::Alive);
        }
    }

    pub(super) fn step(&mut self, input: Input) -> Option<Handled> {
        let now = self.now;
        self.drive(|raft, out| raft.step(now, input, out))
    }

    /// Calls the core and performs its outputs.
    pub(super) fn drive<T>(&mut self, call: impl FnOnce(&mut Raft, &mut Vec<Output>) -> T) -> T {
        let mut outputs = Vec::new();
        let result = call(&mut self.raft, &mut outputs);
        for output in outputs {
            match output {
                Output::Send { to, message, .. } => {
                    let ranks = self
                        .state
                        .members
                        .slots
                        .len()
                        .max(self.raft.log().members().map_or(0, |members| members.ranks()));
                    for member in to.receivers(self.raft.member(), ranks).iter() {
                        self.send_when_safe(member, message.clone());
                    }
                }
                Output::ReadReady(ticket) => {
                    let work = self.leading.confirming.remove(&ticket);
                    self.leading.confirmed.extend(work.map(|work| (self.raft.commit(), work)));
                }
                Output::Event(event) => {
                    self.record(Fact::State(event));
                    self.measure_event(event);
                    if matches!(event, Event::BecameLeader { .. } | Event::SteppedDown { .. }) {
                        self.leading = Leading::default();
                    }
                    if matches!(event, Event::BecameLeader { .. } | Event::LeaderHeard { .. }) {
                        self.repeat_reads();
                    }
                }
                // The turn applies what is committed, and origins repeat their refused reads.
                Output::Commit { .. } | Output::Refused(..) => {}
            }
        }
        result
    }

    pub(super) fn send(&mut self, to: Member, body: Body) {
        if body.shows_trouble() {
            self.actions.push(Action::CheckConnection(to));
        }
        let bytes = self.encode(to, body);
        self.actions.push(Action::Send(to, bytes));
    }

    /// Numbers, records and encodes a message.
    pub(super) fn encode(&mut self, to: Member, body: Body) -> Vec<u8> {
        self.number += 1;
        let (number, (kind, why)) = (self.number, body.kind_and_why());
        let (term, (first, entries)) = match &body {
            Body::Raft(message) => (message.term(), message.first_and_entries()),
            _ => (self.raft.term(), (0, 0)),
        };
        if let Body::Raft(Message::Append(append)) = &body
            && append.wants_answer
        {
            self.timers.on_asked(self.now, to, append.round);
        }
        let purpose = Purpose::of(&body);
        let encoded = Frame { number, term, body }.encode();
        let traffic = self.measures.costs.sent.entry((purpose, kind, why)).or_default();
        (traffic.messages, traffic.bytes) =
            (traffic.messages + 1, traffic.bytes + encoded.len() as u64);
        let (to, entries, bytes) =
            (laconic_raft::To::Member(to), entries as u32, encoded.len() as u32);
        self.record(Fact::Sent { to, number, kind, why, term, first, entries, bytes });
        encoded
    }

    pub(super) fn record(&mut self, fact: Fact) {
        if !std::mem::replace(&mut self.is_in_step, true) && !fact.begins_step() {
            self.record(Fact::Woken);
        }
        self.actions.push(Action::Record(Record {
            at: self.now,
            source: self.raft.member(),
            fact,
        }));
    }
}
