//! Applies committed entries and answers their clients (rules R1 to R3, R10, R22, R27).

use laconic_raft::{Index, Output, Term};
use laconic_records::{Address, Outcome, Sink, Work};

use super::held::Pending;
use super::{Replica, StepContext};
use crate::kv::Command;
use crate::wire::{Datagram, Payload};

/// How many normal answers are sent for each overload refusal while both are waiting.
const SERVED_PER_REFUSAL: u32 = 2;

impl Replica {
    /// The core says that the log is committed up to `through`.
    pub(super) fn on_commit(
        &mut self,
        through: Index,
        outputs: &mut Vec<Output>,
        context: &mut StepContext<'_, impl Sink>,
    ) {
        if self.raft.is_leader() {
            self.committed_as_leader = through;
            self.advance(through, outputs, context);
        } else {
            self.apply_through(through, outputs, context);
        }
    }

    /// A leader reported the commit index `told`, and this log matches up to there. So all those
    /// puts have been answered. Only this lets a former leader apply puts that it committed but did
    /// not answer.
    pub(super) fn follow_commit(&mut self, told: Index, context: &mut StepContext<'_, impl Sink>) {
        let through = told.min(self.raft.commit());
        if !self.raft.is_leader() {
            let mut outputs = std::mem::take(&mut self.scratch);
            self.apply_through(through, &mut outputs, context);
            self.perform_all(&mut outputs, context);
            self.scratch = outputs;
        }
    }

    /// A datagram of this replica, which names the leader as far as it knows.
    pub(super) fn datagram(&self, destination: Address, payload: Payload) -> Datagram {
        let source = self.members.address(self.members.me());
        let leader = self.members.leader_address(self.raft.leader());
        Datagram { source, destination, leader, payload }
    }

    /// The index up to which puts are known to be answered, given the commit index `heard`. This
    /// replica's own commits are answered only when they are applied (rule R27).
    pub(super) fn answered_through(&self, heard: Index) -> Index {
        if heard > self.committed_as_leader { heard } else { self.applied }
    }

    /// Does the work that the pacer held back, as far as it allows now.
    pub(super) fn catch_up(&mut self, context: &mut StepContext<'_, impl Sink>) {
        if self.has_answers_to_make() {
            let mut outputs = std::mem::take(&mut self.scratch);
            self.advance(self.raft.commit(), &mut outputs, context);
            self.perform_all(&mut outputs, context);
            self.scratch = outputs;
        }
    }

    /// Whether something can go on as soon as the pacer allows it.
    pub(super) fn waits_for_pacer(&self) -> bool {
        self.has_answers_to_make() || self.held.is_paced()
    }

    fn has_answers_to_make(&self) -> bool {
        let unapplied = self.raft.is_leader() && self.applied < self.raft.commit();
        let owed = !self.dead.is_empty() || !self.ready_reads.is_empty();
        unapplied || owed || !self.turned_away.is_empty() || self.taken.owes_answer(self.applied)
    }

    /// Works while the pacer allows it. Redirects lost puts, answers ready reads and, as the
    /// leader, applies entries up to `through`. Overload refusals are interleaved (rule R33).
    pub(super) fn advance(
        &mut self,
        through: Index,
        outputs: &mut Vec<Output>,
        context: &mut StepContext<'_, impl Sink>,
    ) {
        while self.pacer.allows(context.now) {
            let is_refusal_due = self.served_since_refusal >= SERVED_PER_REFUSAL;
            if is_refusal_due && self.send_overload_refusal(context) {
                continue;
            }

            if let Some(Pending { client, mid, operation }) = self.dead.pop_front() {
                if self.is_asked_again(client, &mid, &operation) {
                    // The put is in the log again, and that entry may be committed.
                    continue;
                }
                self.held.redirected.note(self.raft.times_heard(), context.now, client, operation);
                self.answer(client, mid, Outcome::Redirect, None, context);
            } else if self.taken.owes_answer(self.applied) {
                self.answer_again(context);
            } else if self.ready_reads.front().is_some_and(|(needed, _)| *needed <= self.applied) {
                self.answer_ready_read(context);
            } else if self.raft.is_leader() && self.applied < through {
                self.apply_next(outputs, context);
            } else if self.send_overload_refusal(context) {
                continue;
            } else {
                return;
            }

            if !self.turned_away.is_empty() {
                self.served_since_refusal += 1;
            }
        }
    }

    /// Applies entries without answering their clients, except with the redirects that are due.
    fn apply_through(
        &mut self,
        through: Index,
        outputs: &mut Vec<Output>,
        context: &mut StepContext<'_, impl Sink>,
    ) {
        while self.applied < through {
            self.apply_next(outputs, context);
            self.advance(0, outputs, context);
        }
    }

    /// Applies the next committed entry, and settles the requests that wait for it.
    fn apply_next(&mut self, outputs: &mut Vec<Output>, context: &mut StepContext<'_, impl Sink>) {
        self.applied += 1;
        let index = self.applied;
        let Some(entry) = self.raft.log().entry(index) else {
            return;
        };
        let (term, bytes) = (entry.term, entry.command.clone());
        let command = Command::decode(&bytes);

        let mid = command.as_ref().map_or("", Command::mid);
        context.sink.begin(Work::Apply { index, term, mid });
        if let Some(command) = &command {
            self.store.apply(command, &bytes);
            if self.writes.get(command.key()) == Some(&index) {
                self.writes.remove(command.key());
            }
        }

        self.settle(index, term, command.as_ref(), context);
        for request in self.blocked_reads.remove(&index).unwrap_or_default() {
            self.blocked -= 1;
            self.ask_core(request, outputs, context.now);
        }
        context.sink.end();
    }

    /// An entry of `term` takes effect at `index`: a client that is owed an answer gets it (rule
    /// R2).
    fn settle(
        &mut self,
        index: Index,
        term: Term,
        command: Option<&Command<'_>>,
        context: &mut StepContext<'_, impl Sink>,
    ) {
        if term > self.applied_term {
            self.applied_term = term;
            self.drop_lost_puts(index, term);
        }

        let own_term = term == self.raft.term();
        let mut accepted_here = None;
        while let Some(found) = self.pending.range((index, 0)..=(index, Term::MAX)).next() {
            let place = *found.0;
            let Some(pending) = self.pending.remove(&place) else {
                return;
            };
            if place.1 == term {
                accepted_here = Some(pending);
            } else {
                // Another entry is committed in the put's place, so the put can never take effect.
                // Only now is a redirect safe (rule R1).
                self.dead.push_back(pending);
            }
        }

        // Only a leader answers `ok` (rule R2).
        if !self.raft.is_leader() {
            return;
        }

        let place = Some((index, term));
        match (accepted_here, command) {
            (Some(pending), _) if own_term => {
                self.taken.on_answered(index);
                self.answer(pending.client, pending.mid, Outcome::Ok(None), place, context);
            }
            // An earlier leader appended this put and may not have answered it (rule R3).
            (_, Some(command)) if !own_term && index > self.answer_above => {
                if let Some(client) = command.client() {
                    self.taken.on_answered(index);
                    self.answer(client, command.mid().into(), Outcome::Ok(None), place, context);
                }
            }
            _ => {}
        }
    }

    /// Queues the redirects of the puts that can no longer commit (rule R22). Terms never decrease
    /// along a log, so after an entry of `term` at `index`, no put of a lower term takes effect.
    fn drop_lost_puts(&mut self, index: Index, term: Term) {
        let beyond = self.pending.range((index, 0)..).map(|(place, _)| *place);
        let dead: Vec<(Index, Term)> = beyond.filter(|place| place.1 < term).collect();
        for place in dead {
            self.dead.extend(self.pending.remove(&place));
        }
    }
}
