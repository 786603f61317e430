//! Starts the jobs that apply committed entries, and takes their results.

use laconic_raft::{Index, Micros};

use super::Node;
use super::action::Action;
use super::clients::RequestOutcome;
use super::parts::ClientRequest;
use crate::api::{AlarmRequest, alarm, alarm_action};
use crate::apply::{ApplyResult, LocalWriteResult};
use crate::command::Write;

/// The most entries in one apply job. The limit exists because clients are answered only when the
/// whole job is done.
const MAX_JOB_ENTRIES: Index = 1_000;

impl Node {
    /// Starts the next job, if there is work and none is running.
    pub(super) fn start_apply_job(&mut self) {
        if !self.applier.is_ready(self.now) {
            return;
        }

        let last = self.raft.commit().min(self.state.index + MAX_JOB_ENTRIES);
        let has_entries = last > self.state.index;
        // Even a job without entries frees compacted versions.
        let has_memory_to_free =
            self.state.keys.needs_sweep() || self.now >= self.applier.deadline();
        if !has_entries && !has_memory_to_free {
            return;
        }

        let entries = self.raft.log().range(self.state.index + 1, last);
        let job = self.applier.begin_job(self.now, self.origin, self.state.clone(), entries);
        self.outbox.push(Action::Apply(Box::new(job)));
    }

    /// The last [`Action::Apply`] is done.
    pub fn on_applied(&mut self, now: Micros, applied: ApplyResult) {
        self.now = now;
        let Some(applied) = self.applier.finish_job(applied) else { return };
        assert!(applied.state.index >= self.state.index, "the applied index goes back");
        assert!(
            applied.state.keys.revision() >= self.state.keys.revision(),
            "a revision goes back"
        );

        let term_before = self.applied_term();
        self.snapshotter
            .count_applied(&self.raft.log().range(self.state.index + 1, applied.state.index));
        self.stats.on_applied(&self.state, &applied.state, !applied.results.is_empty());
        if self.raft.is_leader() {
            self.leadership.commit_notices.on_applied(&self.state, &applied.state);
        }

        self.state = applied.state;
        if let Some(version) = applied.blocked_on_value {
            self.on_apply_blocked(version);
        }

        if let Some(write) = applied.last_expensive_write {
            self.stats.on_expensive_write(now, write);
        }
        for LocalWriteResult { index, request, result } in applied.results {
            if let Some((_, timeline)) =
                self.finish_request(request, RequestOutcome::Applied(index))
            {
                self.outbox.push(Action::ReplyToWrite(request, result, timeline));
            }
        }
        self.stats.forget_commits(self.state.index);
        // The writes that took effect have just been answered, so only the writes that were lost in
        // the change of leader are proposed again.
        if self.applied_term() > term_before {
            self.requests.repeat_lost_writes(self.applied_term());
        }

        self.leadership.leases.on_applied(now, &self.state, &applied.changed_leases);
        if applied.has_diverged {
            self.raise_corruption_alarm();
        }
        self.applier.plan_release(now, &self.state.keys);
        self.drop_old_entries();
    }

    pub(super) fn raise_corruption_alarm(&mut self) {
        let is_requested =
            self.applier.alarm_request().is_some_and(|id| self.requests.is_pending(id));
        if is_requested || self.state.has_alarm(alarm::CORRUPT) {
            return;
        }

        // A digest mismatch does not show which member is wrong, so the alarm names no member (rule
        // R51).
        let request =
            AlarmRequest { action: alarm_action::ACTIVATE, member_id: 0, alarm: alarm::CORRUPT };
        let caller = self.state.auth.internal_caller();
        let command = self.encode_command(self.requests.next_id(), Write::Alarm(request), caller);
        let id = self.add_request(self.now, ClientRequest::Write(command));
        self.applier.on_alarm_requested(id);
    }
}
