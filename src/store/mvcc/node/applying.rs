//! How the state advances: by applying entries or installing a snapshot. Also saves snapshots and
//! truncates the log, which keeps disk and memory bounded (rules R45 and R46).

use laconic_raft::{Index, Micros, Term};

use super::apply::{Applied, ApplyJob};
use super::parts::{Action, Node, Work};
use crate::api::{AlarmRequest, alarm, alarm_action};
use crate::command::Write;
use crate::error::Error;
use crate::snapshot::Snapshot;

/// The most entries in one job.
const JOB_ENTRIES: Index = 1_000;
/// How long watchers can still read the history that a compaction has dropped.
const HISTORY_GRACE: Micros = Micros::from_seconds(1);

impl Node {
    pub(super) fn applied_term(&self) -> Term {
        self.raft.log().position(self.state.index).term
    }

    /// Starts the next job, and the next snapshot.
    pub(super) fn apply(&mut self) {
        let synced = self.raft.synced_through();
        if let Some(snapshot) =
            self.syncing.unsaved.take_if(|snapshot| synced >= Some(snapshot.state.index))
        {
            self.actions.push(Action::Save(Box::new(snapshot)));
        }
        let last = self.raft.commit().min(self.state.index + JOB_ENTRIES);
        if self.applying.is_busy || (last == self.state.index && self.now < self.apply_deadline()) {
            return;
        }
        let entries = self.raft.log().range(self.state.index + 1, last);
        self.syncing.entries += entries.len() as u64;
        self.syncing.bytes += entries.iter().map(|entry| entry.command.len() as u64).sum::<u64>();
        let release = self.applying.release.take_if(|(at, _)| self.now >= *at);
        self.applying.is_busy = true;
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
        (self.now, self.applying.is_busy) = (now, false);
        if applied.state.index < self.state.index {
            // A snapshot has overtaken the job.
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

    fn free_space(&mut self) {
        let (keys, settings) = (&self.state.keys, &self.settings);
        if keys.history_from() < keys.compacted() {
            self.applying.release.get_or_insert((self.now + HISTORY_GRACE, keys.compacted()));
        }
        let max_bytes = settings.snapshot_bytes.max(keys.bytes());
        let is_due =
            self.syncing.entries >= settings.snapshot_entries || self.syncing.bytes >= max_bytes;
        if is_due && !self.syncing.is_saving {
            (self.syncing.is_saving, self.syncing.entries, self.syncing.bytes) = (true, 0, 0);
            self.syncing.unsaved = Some(self.snapshot());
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
        // Entries stay for a follower that is catching up, until a new snapshot would be cheaper.
        let is_needed = !self.receiving.is_empty() || self.raft.is_unsent(dropped(1));
        if !is_needed || log.encoded_bytes(log.cleaned_through() + 1, dropped(1)) > 2 * max_bytes {
            self.raft.truncate_front(dropped(1));
        }
    }

    /// The last [`Action::Save`] has ended. After a failure, the next snapshot replaces it.
    pub fn on_saved(&mut self) {
        self.syncing.is_saving = false;
    }

    pub(super) fn install(&mut self, term: Term, snapshot: Snapshot) {
        let now = self.now;
        if !self.drive(|raft, out| raft.install(now, term, &snapshot.base, out)) {
            return;
        }
        self.state = snapshot.state.clone();
        self.applying.digests.clear();
        (self.syncing.installed, self.syncing.entries, self.syncing.bytes) = (Some(snapshot), 0, 0);
        // The snapshot may contain these writes, so they must not be repeated (rule R49).
        let sent = self.requests.pending.iter().filter(|(_, pending)| {
            matches!(pending.work, Work::Write(_)) && pending.sent_in.is_some()
        });
        for id in sent.map(|(id, _)| *id).collect::<Vec<_>>() {
            self.fail(id, Error::Timeout);
        }
    }
}
