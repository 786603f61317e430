//! A replica with a disk. What it tells others waits until all that it rests on is stored (rule
//! R34); its caller writes, and says when that is done.

use laconic_raft::{Entry, Index, Member, Micros, Output, Raft, Stored, Tuning, Unstored};

use super::taken::{self, Taken};
use super::unsent::Written;
use super::{Replica, StepContext};
use crate::kv::Command;
use crate::record::{Fact, Record, Sink, numbers_before};
use crate::wire::{MeasuredDatagram, Membership};

impl Replica {
    /// A replica that has found what it had `stored` and begins its life number `life`, from 1.
    /// After each step, when what may leave has left, its caller stores what
    /// [`Replica::take_unstored`] gives and then calls [`Replica::on_stored`].
    pub fn restore(
        members: Membership,
        tuning: Tuning,
        seed: u64,
        now: Micros,
        (stored, life): (Stored, u32),
    ) -> Replica {
        let (me, count) = (members.me(), members.count());
        let raft = Raft::restore(me, count, tuning.clone(), seed, now, stored);
        let mut replica = Replica::new(members, tuning, seed, now);
        replica.number = numbers_before(life);
        replica.store.make_room(raft.log().entries().len());
        // These took effect before, and were answered then.
        for (_, entry) in raft.log().rows(raft.commit()) {
            if let Some(command) = Command::decode(&entry.command) {
                replica.store.apply(&command, &entry.command);
            }
            replica.applied_term = entry.term;
        }
        replica.applied = raft.commit();
        replica.taken = Taken::of(raft.log());
        replica.raft = raft;
        replica
    }

    /// Records what this replica has begun with. To be called before its first step.
    pub fn tell_begin(&self, now: Micros, life: u32, sink: &mut impl Sink) {
        let (term, last) = (self.raft.term(), self.raft.log().last_index());
        let mut tell = |fact| sink.record(&Record { at: now, source: self.members.me(), fact });
        tell(Fact::Began { life, term, last });
        let said = self.raft.log().configuration(Index::MAX);
        said.into_iter().for_each(|(_, now_in)| tell(Fact::State(now_in.event())));
    }

    /// Adds a datagram to other replicas to what leaves now, or to what waits. Only a leader's own
    /// appends need not wait: that it leads is stored, and its own copy counts when it is (R35).
    pub(super) fn let_out(
        &mut self,
        datagram: MeasuredDatagram,
        is_own_append: bool,
        out: &mut Vec<MeasuredDatagram>,
    ) {
        // In the order of their numbers.
        let is_free = self.unsent.waiting.is_empty() && (is_own_append || self.raft.is_stored());
        if is_free { out.push(datagram) } else { self.unsent.waiting.push(datagram) }
    }

    /// What is to be stored now, in one write and one sync; `None` if nothing is, or while
    /// something is being stored.
    pub fn take_unstored(&mut self) -> Option<Unstored> {
        let mut unstored = self.raft.take_unstored()?;
        // Rule R3: whoever comes back takes for answered what lies up to there.
        unstored.commit = self.answered_through(unstored.commit);
        self.unsent.covered = self.unsent.waiting.len();
        self.unsent.entries = unstored.entries.len() as u32;
        Some(unstored)
    }

    /// If the log has grown by `least` entries since it was cleaned, and by as many as were left
    /// then, it is cleaned: what later puts have replaced is forgotten (rule R37). Its last entries
    /// are kept, `most_kept` of them if they are not too long: a put that is asked for again is
    /// found there (rule R42). Returns what is left, each entry with the last index for which it
    /// stands.
    pub fn clean_log(&mut self, least: u64, most_kept: u64) -> Option<Vec<(Index, Entry)>> {
        let Replica { raft, store, .. } = self;
        let (before, left) = (raft.log().cleaned_through(), raft.log().cleaned().len() as u64);
        let kept_from = match most_kept {
            0 => self.applied + 1,
            _ => raft.log().back_from(self.applied, most_kept, taken::MOST_BYTES),
        };
        let forgotten = kept_from.saturating_sub(1);
        if forgotten < before + least.max(left) {
            return None;
        }
        let through = raft.clean(forgotten, |entry| store.needs(&entry.command));
        let rows = raft.log().cleaned().map(|(last, entry)| (last, entry.clone()));
        (through > before).then(|| rows.collect())
    }

    /// Gives the office to another replica, if this one leads and knows one that can take it (rule
    /// R38). To be called before it ends; what it sends is appended to `out`.
    pub fn hand_over(
        &mut self,
        now: Micros,
        out: &mut Vec<MeasuredDatagram>,
        sink: &mut impl Sink,
    ) {
        self.order(now, out, sink, |raft, outputs| raft.hand_over(now, outputs));
    }

    /// `member` is to belong to the cluster no more (rule R41). To be repeated until the core's
    /// configuration says so; what this replica sends for it is appended to `out`.
    pub fn take_out(
        &mut self,
        now: Micros,
        member: Member,
        out: &mut Vec<MeasuredDatagram>,
        sink: &mut impl Sink,
    ) {
        self.order(now, out, sink, |raft, outputs| raft.take_out(now, member, outputs));
    }

    /// Lets the core do what `order` says, and does what follows from it.
    fn order(
        &mut self,
        now: Micros,
        out: &mut Vec<MeasuredDatagram>,
        sink: &mut impl Sink,
        order: impl FnOnce(&mut Raft, &mut Vec<Output>),
    ) {
        let me = self.members.me();
        let mut context = StepContext { now, me, has_begun: false, out, sink };
        let mut outputs = std::mem::take(&mut self.scratch);
        order(&mut self.raft, &mut outputs);
        self.perform_all(&mut outputs, &mut context);
        self.scratch = outputs;
        self.end_step(&mut context);
    }

    /// What was taken last would survive a crash: what has waited for that is appended to `out`,
    /// and what follows from it.
    pub fn on_stored(
        &mut self,
        now: Micros,
        written: Written,
        out: &mut Vec<MeasuredDatagram>,
        sink: &mut impl Sink,
    ) {
        let covered = std::mem::take(&mut self.unsent.covered);
        out.extend(self.unsent.waiting.drain(..covered));
        let me = self.members.me();
        let mut context = StepContext { now, me, has_begun: false, out, sink };
        let (entries, bytes) = (self.unsent.entries, written.bytes as u32);
        context.begin(Fact::Stored { entries, bytes, took: written.took });
        let mut outputs = std::mem::take(&mut self.scratch);
        self.raft.on_stored(now, &mut outputs);
        self.perform_all(&mut outputs, &mut context);
        self.scratch = outputs;
        self.end_step(&mut context);
    }
}
