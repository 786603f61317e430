//! A replica with a disk. It holds its messages back until the state behind them is synced (rule
//! R34). The caller does the writing.

use std::sync::Arc;

use laconic_raft::{
    Entry, Incarnation, Index, Member, Micros, Output, Raft, Stored, Tuning, Unstored,
};
use laconic_records::{Fact, Membership, Record, Sink, numbers_before};
use laconic_wal::Written;

use super::taken::{self, Taken};
use super::{Replica, StepContext};
use crate::kv::Command;
use crate::wire::MeasuredDatagram;

impl Replica {
    /// Restores a replica from `stored` for its incarnation number `incarnation`, from 1. After
    /// each step, the caller sends the datagrams, writes what [`Replica::take_unstored`] returns,
    /// and then calls [`Replica::on_stored`].
    pub fn restore(
        members: Membership,
        tuning: Tuning,
        seed: u64,
        now: Micros,
        (stored, incarnation): (Stored, u32),
    ) -> Replica {
        let (me, count) = (members.me(), members.count());
        let raft = Raft::restore(me, count, tuning.clone(), seed, now, stored);
        let mut replica = Replica::new(members, tuning, seed, now);
        replica.number = numbers_before(incarnation);
        replica.store.make_room(raft.log().entries().len());

        // These entries were applied and answered before the restart.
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

    /// See [`Raft::check_disk`].
    pub fn check_disk(&mut self, incarnation: u32, seed: u64, known: Arc<[Incarnation]>) {
        self.raft.check_disk(incarnation, seed, known);
    }

    /// Records the restored state. Call this before the first step.
    pub fn tell_begin(&self, now: Micros, incarnation: u32, sink: &mut impl Sink) {
        let source = self.members.me();
        let last = self.raft.log().last_index();
        let fact = Fact::Began { life: incarnation, term: self.raft.term(), last };
        sink.record(&Record { at: now, source, fact });

        if let Some((_, configuration)) = self.raft.log().configuration(Index::MAX) {
            sink.record(&Record { at: now, source, fact: Fact::State(configuration.event()) });
        }
    }

    /// Sends a datagram to other replicas, or queues it until the next sync. A leader's own appends
    /// need not wait: its term is synced, and its own copy counts only after the sync (R35).
    pub(super) fn send_when_synced(
        &mut self,
        datagram: MeasuredDatagram,
        is_own_append: bool,
        out: &mut Vec<MeasuredDatagram>,
    ) {
        // Datagrams leave in the order of their numbers.
        let is_free = self.unsent.waiting.is_empty() && (is_own_append || self.raft.is_stored());
        if is_free { out.push(datagram) } else { self.unsent.waiting.push(datagram) }
    }

    /// The state to write and sync now. `None` if there is none, or while a write is in progress.
    pub fn take_unstored(&mut self) -> Option<Unstored> {
        let mut unstored = self.raft.take_unstored()?;
        // After a restart, all puts up to the stored commit index count as answered (rule R3).
        unstored.commit = self.answered_through(unstored.commit);

        self.unsent.covered = self.unsent.waiting.len();
        self.unsent.entries = unstored.entries.len() as u32;
        Some(unstored)
    }

    /// Removes overwritten puts from the log (rule R37), once it has grown by `least` entries and
    /// at least doubled. Up to `max_kept` recent entries stay, to detect repeated puts (rule R42).
    /// Returns the remaining rows, each with its last index.
    pub fn clean_log(&mut self, least: u64, max_kept: u64) -> Option<Vec<(Index, Entry)>> {
        let Replica { raft, store, .. } = self;
        let before = raft.log().cleaned_through();
        let left = raft.log().cleaned().len() as u64;

        let kept_from = match max_kept {
            0 => self.applied + 1,
            _ => raft.log().back_from(self.applied, max_kept, taken::MAX_BYTES),
        };
        let forgotten = kept_from.saturating_sub(1);
        if forgotten < before + least.max(left) {
            return None;
        }

        let through = raft.clean(forgotten, |entry| store.needs(&entry.command));
        if through <= before {
            return None;
        }
        Some(raft.log().cleaned().map(|(last, entry)| (last, entry.clone())).collect())
    }

    /// Transfers leadership, if this replica leads and has a healthy follower (rule R38). Call this
    /// before a clean exit.
    pub fn hand_over(
        &mut self,
        now: Micros,
        out: &mut Vec<MeasuredDatagram>,
        sink: &mut impl Sink,
    ) {
        self.order(now, out, sink, |raft, outputs| raft.hand_over(now, outputs));
    }

    /// Requests the removal of `member` (rule R41). Repeat the call until the core's configuration
    /// shows it.
    pub fn take_out(
        &mut self,
        now: Micros,
        member: Member,
        out: &mut Vec<MeasuredDatagram>,
        sink: &mut impl Sink,
    ) {
        self.order(now, out, sink, |raft, outputs| raft.take_out(now, member, outputs));
    }

    /// Runs an operator's command on the core and performs its outputs.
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

    /// Reports that the last write is synced. Appends the datagrams that waited for it, and any new
    /// ones, to `out`.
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
