//! Receives and sends frames, and passes inputs and outputs between the node and its core.

use laconic_raft::{
    Cause, Disposition, Event, Handled, Input, Member, MemberSet, Message, Micros, Output, Raft,
    Term, To,
};
use laconic_records::{Fact, incarnation_of};

use super::Node;
use super::action::Action;
use super::parts::Leadership;
use crate::command::Origin;
use crate::control::Goals;
use crate::frame::{Body, Frame, FrameExtension};
use crate::measure::Resignation;
use crate::repair::DamageEvent;
use crate::snapshot::Snapshot;
use crate::state::RANKS;

impl Node {
    /// How often to call [`Node::on_partial_frame`].
    pub const PARTIAL_FRAME_INTERVAL: Micros = Micros::from_millis(50);

    /// Handles a frame from another member. `snapshot` is the one that the frame announces.
    pub fn receive(&mut self, now: Micros, from: Member, frame: Frame, snapshot: Option<Snapshot>) {
        self.now = now;
        if self.writer.is_flushing() {
            // A stopping member ignores all frames. With new entries arriving, it might never
            // finish syncing its log.
            return;
        }
        if let Some(snapshot) = &snapshot {
            self.on_state_arrived(&snapshot.state);
        }
        let Frame { number, term, body, extension } = frame;
        if let Some(budget_controller) = &mut self.leadership.budget_controller {
            budget_controller.spending.on_frame(now, from, &body, extension.disk_counters);
        }
        if self.raft.leader() == Some(from) && !self.settings.goals.budget.is_empty() {
            self.last_batch_gap = Micros(extension.batch_gap_us).min(Goals::MAX_FAILOVER);
        }
        let (kind, why) = body.kind_and_why();
        let slot = self.outbox.reserve_receipt();
        self.stats.on_frame(&self.raft, from);
        // The sender may be a removed member whose rank another one has now (rule R39).
        let sender = Origin { member: from, incarnation: incarnation_of(number) };
        let is_current_member = sender.incarnation >= self.raft.counts_since(from);
        let disposition = if is_current_member {
            self.leadership.commit_notices.on_frame(sender);
            self.extend_handover(from);
            self.handle_body(sender, term, body, &extension, snapshot)
        } else {
            Disposition::Stale
        };
        let fact = Fact::Received { from, number, kind, why, term, disposition };
        self.outbox.record_receipt(slot, now, fact);
    }

    /// Handles what `sender` has sent in `term`.
    fn handle_body(
        &mut self,
        sender: Origin,
        term: Term,
        body: Body,
        extension: &FrameExtension,
        snapshot: Option<Snapshot>,
    ) -> Disposition {
        let now = self.now;
        let from = sender.member;
        let is_leader = self.raft.is_leader();
        let is_same_term = term == self.raft.term();
        match (body, snapshot) {
            (Body::Raft(message), _) => {
                return self.on_raft_message(from, term, message, extension);
            }
            // The proposing member repeats a write after this term has ended, so a leader of
            // another term must not accept it too (rule R49).
            (Body::Forward(commands), _) if is_leader && is_same_term => {
                self.enqueue(from, commands);
            }
            (Body::ReadIndexRequest(ask), _) if is_leader => {
                self.on_read_index_request(from, term, ask)
            }
            (Body::ReadIndexResponse(answer), _) => self.on_read_index_response(term, answer),
            (Body::Snapshot, Some(snapshot)) => self.install(term, snapshot),
            (Body::FetchRequest(fetch), _) => self.repairs.on_fetch(from, fetch),
            (Body::FetchResponse(copies), _) => self.on_fetch_response(from, copies),
            (Body::StateRequest(index), _) => self.send_state(from, index),
            (Body::StateResponse, Some(snapshot)) => {
                self.install_repair_state(from, term, snapshot)
            }
            (Body::Paused(length), _) => self.timers.on_pause(now, length),
            (Body::WatchedTopics(topics), _) if is_leader && is_same_term => {
                self.leadership.commit_notices.on_topics(sender, topics, self.state.index);
            }
            (Body::Survey(number, step), _) if is_same_term => self.on_survey(from, number, step),
            (Body::Alive, _) if is_same_term => {
                self.call_core(|raft, out| raft.on_alive(now, from, out));
            }
            _ => return Disposition::Stale,
        }
        Disposition::Accepted
    }

    fn on_raft_message(
        &mut self,
        from: Member,
        term: Term,
        message: Message,
        extension: &FrameExtension,
    ) -> Disposition {
        let now = self.now;
        self.learn_timers(from, &message);
        self.read_extension(from, &message, extension);
        match &message {
            Message::Append(append) => {
                let resignation = match append.transfer() {
                    Some(_) if extension.has_lost_majority => Some(Resignation::LostMajority),
                    Some(_) => Some(Resignation::Transfer),
                    None => None,
                };
                self.stats.evidence_mut().on_append(now, from, term, resignation);
            }
            // A pre-vote can carry a question about the sender's membership or its disk.
            Message::PreVote(asked) => {
                let refused = self.raft.members_with_outdated_disk(now);
                self.call_core(|raft, out| raft.change_members(now, from, *asked, out));
                if self.raft.members_with_outdated_disk(now).without(refused).contains(from) {
                    self.outbox.push(Action::Damage(DamageEvent::PeerOutdated { rank: from.0 }));
                }
            }
            _ => {}
        }

        let is_notice = matches!(&message, Message::Append(it) if it.cause == Cause::Commit);
        let commit = self.raft.commit();
        let handled = self.step(Input::Message { from, message });
        if is_notice && self.raft.commit() > commit {
            // A notice that allows an early commit is counted only if the commit index has reached
            // the allowed index, so that it is not counted twice.
            if extension.early_commit_index.is_none_or(|index| index <= self.raft.commit()) {
                self.stats.on_notice(self.raft.commit());
            }
            self.subscription.on_notice(now);
        }

        let Some(Handled::Message(disposition)) = handled else { return Disposition::Accepted };
        if let Some(index) = extension.early_commit_index
            && matches!(disposition, Disposition::Accepted | Disposition::Duplicate)
        {
            self.on_early_commit_index(index);
        }
        disposition
    }

    /// The connection to `member` is open again. Frames may have been lost.
    pub fn on_connected(&mut self, now: Micros, member: Member) {
        self.now = now;
        self.liveness.on_connected(member);
        self.timers.forget_rounds(MemberSet::only(member));
        self.leadership.spare_followers.forget_round(member);
        self.resend_fetch(member);
        if self.raft.leader() == Some(member) {
            self.subscription.schedule_resend();
        }
        self.call_core(|raft, out| raft.probe(now, member, out));
    }

    /// Reports that the connection to `member` has closed. If that member is the leader, this
    /// follower checks at once whether it is alive.
    pub fn on_disconnected(&mut self, now: Micros, member: Member) {
        self.now = now;
        self.stats.evidence_mut().on_connection_closed(member);
        self.call_core(|raft, out| raft.on_unreachable(now, member, out));
    }

    /// The machine of `member` has refused a new connection. Call this once for each outage.
    pub fn on_connection_refused(&mut self, now: Micros, member: Member) {
        self.now = now;
        self.liveness.on_refused(member);
        self.fail_over_if_leader_exited(member);
    }

    /// A connection has begun to carry the frames of `member`, or the last such one has closed.
    pub fn on_incoming_connection(&mut self, now: Micros, member: Member, is_open: bool) {
        self.now = now;
        self.liveness.on_incoming(member, is_open);
        self.fail_over_if_leader_exited(member);
    }

    /// Whether so many voters refuse this member's connections that the rest are no majority.
    pub fn is_refused_by_majority(&self) -> bool {
        let voters = self.raft.configuration().voters;
        2 * voters.without(self.liveness.members_refusing_connections()).len() <= voters.len()
    }

    /// If `member` leads and its process seems to have ended, this starts an election as soon as no
    /// read lease forbids it (rule R91).
    fn fail_over_if_leader_exited(&mut self, member: Member) {
        if self.liveness.has_process_ended(member) {
            let Node { now, leased_until, .. } = *self;
            self.call_core(|raft, out| raft.on_connection_refused(now, member, leased_until, out));
        }
    }

    /// A large frame from `member` is still arriving. Call this every
    /// [`Node::PARTIAL_FRAME_INTERVAL`] while bytes come in, because all other frames wait behind
    /// it (rule R53).
    pub fn on_partial_frame(&mut self, now: Micros, member: Member) {
        self.now = now;
        self.call_core(|raft, out| raft.on_alive(now, member, out));
        // Only a leader and its followers wait for each other's answers.
        if self.raft.is_leader() || self.raft.leader() == Some(member) {
            self.report_alive(member);
        }
    }

    /// Tells a leader or its follower that this member hears it, but cannot answer yet.
    pub(super) fn report_alive(&mut self, to: Member) {
        if self.now >= self.outbox.alive_sent_at(to) + self.settings.keepalive_delay() {
            self.outbox.on_alive_sent(self.now, to);
            self.send(to, Body::Alive);
        }
    }

    /// Passes one input to the core, and performs its outputs.
    pub(super) fn step(&mut self, input: Input) -> Option<Handled> {
        let now = self.now;
        self.call_core(|raft, out| raft.step(now, input, out))
    }

    /// Calls the core, and performs its outputs. Any such call can end this member's leadership.
    pub(super) fn call_core<T>(
        &mut self,
        call: impl FnOnce(&mut Raft, &mut Vec<Output>) -> T,
    ) -> T {
        let mut outputs = Vec::new();
        let result = call(&mut self.raft, &mut outputs);

        // Handle a step-down before the other outputs. The leader's last appends must state its
        // reason, but the core reports the step-down only after them.
        for output in &outputs {
            if let Output::Event(Event::SteppedDown { reason, .. }) = output {
                self.stats.evidence_mut().on_stepped_down(self.now, *reason);
            }
        }

        for output in outputs {
            self.perform_output(output);
        }
        result
    }

    fn perform_output(&mut self, output: Output) {
        match output {
            Output::Send { to, message, .. } => {
                for member in to.receivers(self.origin.member, self.ranks_in_use()).iter() {
                    self.send_when_safe(member, message.clone());
                }
            }
            Output::ReadReady(ticket) => {
                self.leadership.confirmations.confirm(ticket, self.raft.commit());
            }
            Output::Event(event) => self.on_event(event),
            // Nothing to do: each turn applies the committed entries, and the requesting members
            // repeat refused reads.
            Output::Commit { .. } | Output::Refused(..) => {}
        }
    }

    /// How many ranks a broadcast covers. Either the state or the log may know of more members.
    fn ranks_in_use(&self) -> usize {
        let in_log = self.raft.log().members().map_or(0, |members| members.ranks());
        self.state.members.slots.len().max(in_log)
    }

    fn on_event(&mut self, event: Event) {
        let now = self.now;
        self.record(Fact::State(event));
        match event {
            Event::Committed { through } => {
                self.stats.on_commit(now, &self.raft, through, self.state.index);
            }
            Event::TermStarted { .. } => {
                self.requests.unconfirm_after(self.raft.commit());
                self.requests.repeat_reads(now);
            }
            Event::BecameLeader { term, .. } => {
                self.leadership = Leadership {
                    budget_controller: self.new_budget_controller(),
                    leader_search: self.new_search(),
                    ..Leadership::default()
                };
                self.on_new_leader(self.origin.member, term);
            }
            Event::SteppedDown { .. } => self.leadership = Leadership::default(),
            Event::LeaderHeard { leader, term } => self.on_new_leader(leader, term),
            Event::LeaderGivenUp { .. } => self.stats.evidence_mut().on_leader_timed_out(),
            _ => {}
        }
    }

    fn on_new_leader(&mut self, leader: Member, term: Term) {
        let now = self.now;
        self.timers.forget_rounds(MemberSet::all(RANKS));
        let longest_wait = self.requests.oldest().map_or(Micros(0), |(_, since)| now.since(since));
        if let Some(change) = self.stats.on_leader(now, leader, term, longest_wait) {
            self.outbox.push(Action::LeaderChanged(change));
        }
        self.placement.on_leader(leader);

        // Writes are repeated later, when they are known to be lost (rule R49).
        self.requests.repeat_reads(now);
    }

    /// Sends a frame at once. A message of the core must reveal only synced state: see
    /// `send_when_safe`.
    pub(super) fn send(&mut self, to: Member, body: Body) {
        if body.suggests_dead_connection() {
            self.outbox.push(Action::CheckConnection(to));
        }
        let bytes = self.encode_frame(to, body);
        self.outbox.push(Action::Send(to, bytes));
    }

    /// Numbers, encodes, counts and records a frame that is about to be sent.
    pub(super) fn encode_frame(&mut self, to: Member, body: Body) -> Vec<u8> {
        // A Raft message may have been held back for an fsync, so use the term in which it was
        // created and not the current term.
        let term = match &body {
            Body::Raft(message) => message.term(),
            _ => self.raft.term(),
        };
        let mut frame = Frame::new(self.outbox.next_number(), term, body);
        self.account_frame(&mut frame);
        self.write_extension(to, &mut frame);
        let encoded = frame.encode();

        if let Body::Raft(Message::Append(append)) = &frame.body {
            if append.wants_answer {
                self.time_append(to, append);
            }
            // An append that confirms a read does not replace a commit notice, because it may carry
            // an old commit index.
            if append.cause != Cause::Confirm {
                self.leadership.commit_notices.on_append(self.now, to);
            }
        }
        self.stats.on_sent(to, &frame.body, encoded.len());
        let (kind, why) = frame.body.kind_and_why();
        let (first, entries) = match &frame.body {
            Body::Raft(message) => message.first_and_entries(),
            _ => (0, 0),
        };
        self.record(Fact::Sent {
            to: To::Member(to),
            number: frame.number,
            kind,
            why,
            term,
            first,
            entries: entries as u32,
            bytes: encoded.len() as u32,
        });
        encoded
    }
}
