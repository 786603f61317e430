//! Syncs, crashes and restarts of a virtual replica with a disk.

use laconic_raft::Micros;
use laconic_records::{Fact, Record, Sink};

use super::super::options::VirtualOptions;
use super::super::storage::{Storage, begin};
use super::Node;
use crate::scenario::Found;

/// How often a leaving replica repeats its request to be removed.
const ASKS_EVERY: Micros = Micros::from_millis(50);

/// Hides a replica's syncs. Reports take any sync to mean that all replicas have disks.
struct WithoutSyncs<'a, S>(&'a mut S);

impl<S: Sink> Sink for WithoutSyncs<'_, S> {
    fn record(&mut self, record: &Record) {
        let is_sync = matches!(record.fact, Fact::Stored { .. });
        self.0.record(&Record { fact: if is_sync { Fact::Woken } else { record.fact }, ..*record });
    }
}

impl Node {
    /// Starts to store this turn's changes, if any. Like a real replica, it blocks until they are
    /// synced.
    pub(super) fn store(&mut self) {
        if let Some(storage) = &mut self.storage
            && let Some(unstored) = self.replica.take_unstored()
        {
            self.busy_until += storage.write(&unstored, &self.replica);
        }
    }

    /// Whether the replica waits for its disk.
    pub(super) fn is_storing(&self) -> bool {
        self.storage.as_ref().is_some_and(|storage| storage.is_writing())
    }

    /// Completes the pending sync. Returns false if there is none.
    pub(super) fn finish_storing(&mut self, sink: &mut impl Sink) -> bool {
        let local = self.local(self.wake_at);
        let Some(storage) = self.storage.as_mut().filter(|storage| storage.is_writing()) else {
            return false;
        };
        let written = storage.finish();
        if storage.is_only_disk() {
            self.replica.on_stored(local, written, &mut self.made, &mut WithoutSyncs(sink));
        } else {
            self.replica.on_stored(local, written, &mut self.made, sink);
            storage.clean(&mut self.replica);
        }
        true
    }

    /// Asks to leave the cluster, if it is time for that.
    pub(super) fn ask_to_leave(&mut self, sink: &mut impl Sink) -> bool {
        let is_time = self.leaves_at <= self.wake_at;
        if is_time {
            self.leaves_at = self.wake_at + ASKS_EVERY;
            let (local, me) = (self.local(self.wake_at), self.replica.members().me());
            self.replica.take_out(local, me, &mut self.made, sink);
        }
        is_time
    }

    /// When the process exits on its own, because a write failed, it was removed, or its disk is
    /// outdated.
    pub fn ends_at(&self) -> Option<Micros> {
        let storage = self.storage.as_ref()?;
        let is_dismissed = !storage.is_writing() && self.replica.raft().is_dismissed();
        (storage.has_failed || is_dismissed || self.is_outdated()).then_some(self.busy_until)
    }

    /// Whether another replica has reported that this one's disk is outdated.
    pub fn is_outdated(&self) -> bool {
        self.replica.raft().outdated().is_some()
    }

    /// Ends the process at `at`. With `loses_power`, its machine crashes too. Datagrams sent by
    /// then are still delivered.
    pub fn end(&mut self, at: Micros, loses_power: bool) {
        self.alive = false;
        self.wake_at = Micros::NEVER;
        self.inbox.close();
        self.outbox.cut_off(at);
        self.storage.iter_mut().for_each(|storage| storage.end(loses_power));
    }

    /// Adds a random delay of up to `longer` to each sync.
    pub(super) fn slow_disk(&mut self, longer: Micros) {
        self.storage.iter_mut().for_each(|storage| storage.slow = longer);
    }

    /// Sets whether the disk is full.
    pub(super) fn fill_disk(&mut self, is_full: bool) {
        self.storage.iter_mut().for_each(|storage| storage.fill(is_full));
    }

    /// Transfers leadership at `at`, as after SIGTERM.
    pub fn hand_over(&mut self, at: Micros, sink: &mut impl Sink) {
        (self.busy_until, self.active_at) = (self.busy_until.max(at), at);
        let local = self.local(at);
        self.replica.hand_over(local, &mut self.made, sink);
    }

    /// Lets a replica that is down restart at `at`. If it has no disk, it gets one with its state.
    pub fn keep_state(&mut self, at: Micros, options: &VirtualOptions) {
        let (replica, local) = (&self.replica, self.local(at));
        let storage = self.storage.get_or_insert_with(|| Storage::of(replica, local, options));
        storage.end(false);
        self.killed = false;
    }

    /// Puts the disk into the state `found` while the replica is down.
    pub fn change_disk(&mut self, found: Found) {
        self.storage.iter_mut().for_each(|storage| storage.change(found));
    }

    /// Restarts the replica at `at`. Returns false if it is running, was killed permanently, or
    /// refuses to start from its disk.
    pub fn restart(&mut self, at: Micros, options: &VirtualOptions, sink: &mut impl Sink) -> bool {
        if self.alive || self.killed {
            return false;
        }
        let found = self.storage.as_mut().and_then(Storage::open);
        if found.is_none() {
            return false;
        }
        let (members, local) = (self.replica.members().clone(), self.local(at));
        self.replica = begin(members, &self.tuning, options.seed, local, found);
        self.alive = true;
        self.deadline = None;
        (self.busy_until, self.active_at) = (at, at);
        self.leaves_at = Micros::NEVER;
        self.made = vec![self.replica.hello()];
        let incarnation = self.storage.as_ref().map_or(1, Storage::incarnation);
        self.replica.tell_begin(local, incarnation, sink);
        true
    }
}
