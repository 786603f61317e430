//! How the state advances: by applying entries or installing a snapshot. Also saves snapshots and
//! truncates the log, which keeps disk and memory bounded (rules R45 and R46).

use laconic_raft::{Index, Micros, Term};

use super::parts::{Action, Node, Work};
use crate::api::{AlarmRequest, alarm, alarm_action};
use crate::apply::{Applied, ApplyJob};
use crate::command::Write;
use crate::error::Error;
use crate::snapshot::Snapshot;

/// The most entries in one job.
const JOB_ENTRIES: Index = 1_000;
/// A state file up to this size is cheap enough to follow `snapshot_entries` alone.
const SMALL_BYTES: u64 = 1 << 20;
/// What a lease takes in it.
const LEASE_BYTES: u64 = 20;
/// What the log may keep for a follower, unless the state is very small or very large.
const CATCH_UP_BYTES: u64 = 128 << 20;
/// How long watchers can still read the history that a compaction has dropped.
const HISTORY_GRACE: Micros = Micros::from_seconds(1);

impl Node {
    pub(super) fn applied_term(&self) -> Term {
        self.raft.log().position(self.state.index).term
    }

    /// Takes a snapshot if one is due. It is saved when the log is synced up to it.
    pub(super) fn plan_save(&mut self) {
        if !self.syncing.is_saving && !self.applying.is_busy && self.is_save_due() {
            (self.syncing.is_saving, self.syncing.unsaved) = (true, Some(self.snapshot()));
            self.count_from_snapshot();
        }
    }

    /// Starts the next job, and the next save.
    pub(super) fn apply(&mut self) {
        let synced = self.raft.synced_through();
        if let Some(snapshot) =
            self.syncing.unsaved.take_if(|snapshot| synced >= Some(snapshot.state.index))
        {
            self.actions.push(Action::Save(Box::new(snapshot)));
        }
        let last = self.raft.commit().min(self.state.index + JOB_ENTRIES);
        let is_idle = last == self.state.index && !self.state.keys.is_untidy();
        if self.applying.is_busy || (is_idle && self.now < self.apply_deadline()) {
            return;
        }
        let entries = self.raft.log().range(self.state.index + 1, last);
        self.syncing.entries += entries.len() as u64;
        self.syncing.bytes += entries.iter().map(|entry| entry.command.len() as u64).sum::<u64>();
        let release = self.applying.release.take_if(|(at, _)| self.now >= *at);
        (self.applying.is_busy, self.applying.since) = (true, self.now);
        self.actions.push(Action::Apply(Box::new(ApplyJob {
            state: self.state.clone(),
            entries,
            digests: std::mem::take(&mut self.applying.digests),
            release: release.map_or(-1, |(_, revision)| revision),
            origin: Some((self.raft.member().0.into(), self.incarnation)),
        })));
    }

    pub(super) fn apply_deadline(&self) -> Micros {
        self.applying.release.filter(|_| !self.applying.is_busy).map_or(Micros::NEVER, |(at, _)| at)
    }

    /// The last [`Action::Apply`] is done.
    pub fn on_applied(&mut self, now: Micros, applied: Applied) {
        (self.now, self.applying.is_busy, self.applying.preview) = (now, false, None);
        if std::mem::take(&mut self.applying.is_overtaken) {
            return;
        }
        let term_before = self.applied_term();
        (self.state, self.applying.digests) = (applied.state, applied.digests);
        if let Some(heavy) = applied.heavy {
            self.measures.heavy = Some((now, heavy.into()));
        }
        for (index, request, result) in applied.results {
            self.finish_write(request, index, result);
        }
        self.forget_commits();
        if self.applied_term() > term_before {
            self.repeat_lost_writes(self.applied_term());
        }
        self.leading.revoked.retain(|_, index| *index > self.state.index);
        if let Some(timers) = &mut self.leading.timers {
            for id in applied.leases {
                match self.state.leases.get(&id) {
                    Some(lease) if timers.get(id).is_some_and(|(known, _)| known == *lease) => {}
                    Some(lease) => timers.restart(*lease, now),
                    None => timers.remove(id),
                }
            }
        }
        let is_raised = self.state.has_alarm(alarm::CORRUPT)
            || self.requests.pending.contains_key(&self.applying.alarm);
        if applied.has_diverged && !is_raised {
            // Two digests do not show which member is wrong, so the alarm names none (rule R51).
            let request = AlarmRequest {
                action: alarm_action::ACTIVATE,
                member_id: 0,
                alarm: alarm::CORRUPT,
            };
            self.applying.alarm = self.write(now, Write::Alarm(request));
        }
        self.free_space();
    }

    /// A state file is written only when that frees about as much as it costs. So the bytes that a
    /// put causes do not depend on the size of the state.
    fn is_save_due(&self) -> bool {
        let (keys, syncing, settings) = (&self.state.keys, &self.syncing, &self.settings);
        let cost = keys.index_bytes + self.state.leases.len() as u64 * LEASE_BYTES;
        let logged = syncing.bytes + keys.values.unplaced_bytes - syncing.unplaced_bytes;
        let garbage = keys.dropped_bytes - syncing.dropped_bytes;
        let is_freed = |revision| keys.history_from() >= revision && !keys.is_untidy();
        let has_garbage = garbage >= cost.max(settings.snapshot_bytes / 2).max(keys.bytes() / 4);
        logged >= cost.max(settings.snapshot_bytes)
            || (syncing.entries >= settings.snapshot_entries.max(1) && logged + SMALL_BYTES >= cost)
            || (has_garbage && is_freed(keys.compacted()) && self.state.index > 0)
            || (syncing.is_save_wanted && is_freed(syncing.wanted_from) && self.state.index > 0)
    }

    fn count_from_snapshot(&mut self) {
        let (keys, syncing) = (&self.state.keys, &mut self.syncing);
        (syncing.entries, syncing.bytes, syncing.is_save_wanted) = (0, 0, false);
        (syncing.dropped_bytes, syncing.unplaced_bytes) =
            (keys.dropped_bytes, keys.values.unplaced_bytes);
    }

    /// Asks for a snapshot, which frees the disk space of all that is compacted.
    pub fn want_save(&mut self) {
        self.syncing.is_save_wanted = true;
        self.syncing.wanted_from = self.state.keys.compacted();
    }

    /// Whether a snapshot is asked for or in progress.
    pub const fn is_saving(&self) -> bool {
        self.syncing.is_save_wanted || self.syncing.is_saving
    }

    fn free_space(&mut self) {
        let (keys, settings) = (&self.state.keys, &self.settings);
        if keys.history_from() < keys.compacted() {
            self.applying.release.get_or_insert((self.now + HISTORY_GRACE, keys.compacted()));
        }
        // Truncation takes linear time, so the log first grows to twice what is kept.
        let log = self.raft.log();
        let dropped = |times| {
            let (entries, bytes) = (settings.kept_entries * times, settings.kept_bytes * times);
            log.back_from(self.state.index, entries, bytes) - 1
        };
        if dropped(2) <= log.cleaned_through() {
            return;
        }
        // Entries stay for a follower that is catching up, within a limit.
        let is_needed = !self.receiving.is_empty() || self.raft.is_unsent(dropped(1));
        // A large state takes long to send, and its follower needs all entries from that time.
        let share = (2 * keys.bytes()).min(CATCH_UP_BYTES).max(keys.bytes() / 4);
        let max_bytes = share.max(4 * settings.snapshot_bytes);
        if !is_needed || log.encoded_bytes(log.cleaned_through() + 1, dropped(1)) > max_bytes {
            self.raft.truncate_front(dropped(1));
        }
    }

    /// The last [`Action::Save`] has ended. After a failure, the next snapshot replaces it.
    /// `has_more`: another one could free more space.
    pub fn on_saved(&mut self, has_more: bool) {
        self.syncing.is_saving = false;
        self.syncing.is_save_wanted |= has_more;
    }

    pub(super) fn install(&mut self, term: Term, snapshot: Snapshot) {
        let now = self.now;
        if !self.drive(|raft, out| raft.install(now, term, &snapshot.base, out)) {
            return;
        }
        self.state = snapshot.state.clone();
        self.applying.digests.clear();
        self.applying.preview = None;
        (self.applying.is_overtaken, self.applying.release) = (self.applying.is_busy, None);
        self.syncing.installed = Some(snapshot);
        // The new log will never be synced up to a snapshot of the old one.
        self.syncing.is_saving &= self.syncing.unsaved.take().is_none();
        self.count_from_snapshot();
        // The snapshot may contain these writes, so they must not be repeated (rule R49).
        let sent = self.requests.pending.iter().filter(|(_, pending)| {
            matches!(pending.work, Work::Write(_)) && pending.sent_in.is_some()
        });
        for id in sent.map(|(id, _)| *id).collect::<Vec<_>>() {
            self.fail(id, Error::Timeout);
        }
    }
}
