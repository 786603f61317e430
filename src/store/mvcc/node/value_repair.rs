//! Repairs damaged values from the other members, and serves their repairs (rule R61).
//!
//! A thread that fails to read a value reports it to the state's [`DamageTracker`]. This member
//! then checks the rest of that file, and asks all others for copies, in requests of a limited
//! size. The next snapshot stores the copies, and moves all other values out of the damaged file.
//!
//! An entry that needs a damaged value is *blocked*. If no copy comes, there are two ways to
//! continue:
//!
//! - Another member has applied that entry, and has dropped the value since. This member then
//!   installs that member's state.
//! - No member has applied that entry. Then each applies it without the value, in the same way.

use laconic_raft::{Index, Member, MemberSet, Micros};

use super::Node;
use super::action::Action;
use super::parts::FetchRound;
use crate::frame::{Body, FetchResponse, ValueCopy};
use crate::repair::{DamageEvent, RepairJob, RepairJobKind, RepairResult, TaskResult};
use crate::values::{DamageSummary, DamageTracker, Version};

/// One request for copies asks for at most as many bytes as this many minimal segments, but for at
/// least one value.
const FETCH_SIZE_SEGMENTS: usize = 1;
/// The bytes that a value adds to the messages of a repair, besides its key and its content.
const FETCH_OVERHEAD_BYTES: usize = 256;
/// How many bytes of repaired values may wait in memory for a snapshot, in minimal segments. Beyond
/// that, only values that a request waits for are fetched.
const MAX_UNSAVED_REPAIR_SEGMENTS: usize = 16;

impl Node {
    fn damage(&self) -> &DamageTracker {
        self.state.keys.damage().expect("a member's state has files")
    }

    fn segment_bytes(&self) -> usize {
        self.state.keys.files().expect("a member's state has files").segment_bytes()
    }

    /// Whether so many repaired values wait in memory that they must be saved first.
    fn must_save_repaired_values(&self, backlog: DamageSummary) -> bool {
        backlog.repaired_bytes >= MAX_UNSAVED_REPAIR_SEGMENTS * self.segment_bytes()
    }

    fn should_begin_fetch(&self, backlog: DamageSummary) -> bool {
        let has_work = backlog.has_awaited_repairs
            || (backlog.has_background_repairs && !self.must_save_repaired_values(backlog));
        has_work && !self.repairs.has_round() && !self.repairs.has_given_up()
    }

    /// Takes the next steps of all repairs.
    pub(super) fn repair(&mut self) {
        if self.repairs.take_retry(self.now) {
            self.damage().retry_lost();
        }
        self.end_round_if_over();
        let backlog = self.damage().summary();
        if backlog.has_findings {
            for finding in self.damage().take_findings() {
                self.outbox.push(Action::Damage(DamageEvent::DamageFound(finding)));
            }
        }
        if self.should_begin_fetch(backlog) {
            self.begin_round();
            // A member without peers gets no answers, so its request is over at once.
            self.end_round_if_over();
        }
        self.start_repair_job(backlog);

        // Wait for the missing copies, so that one snapshot can store all values of a damaged file.
        let lacks_values = backlog.has_awaited_repairs || backlog.has_background_repairs;
        let expects_copies = lacks_values && !self.repairs.has_given_up();
        let expects_more = expects_copies || backlog.has_unchecked_files;
        let is_settled = !expects_more && !self.repairs.is_job_running();
        let has_unsaved = backlog.repaired_bytes > 0 || backlog.has_bad_files;
        if (has_unsaved && is_settled) || self.must_save_repaired_values(backlog) {
            self.snapshotter.request_repair(&self.state.keys);
        }
    }

    /// Whether a repair is in progress that this member can soon finish without the others. A
    /// member that stops waits for that, because a deleted file is lost once it is closed.
    pub fn is_repairing(&self) -> bool {
        let backlog = self.damage().summary();
        let has_work = backlog.has_bad_files
            || backlog.repaired_bytes > 0
            || self.snapshotter.is_storing_repair();
        let must_wait = self.repairs.has_round() || self.snapshotter.is_backing_off(self.now);
        has_work && !must_wait && self.can_save_alone()
    }

    /// Whether this member can save a snapshot: it has a state and a data directory, and needs no
    /// entries from others.
    pub fn can_save_alone(&self) -> bool {
        self.state.index > 0 && !self.writer.has_lost_directory() && self.raft.loss().is_none()
    }

    /// Speeds up the repair, because a shutdown waits for it. A failed snapshot is retried at once,
    /// and a snapshot no longer waits for values that only unreachable members have.
    pub fn expedite_repair(&mut self) {
        self.repairs.on_stopping();
        self.snapshotter.end_pause();
    }

    pub(super) fn repair_deadline(&self) -> Micros {
        let backlog = self.damage().summary();
        let can_start_job = !self.repairs.is_job_running();
        let has_work = backlog.has_findings
            || self.should_begin_fetch(backlog)
            || (backlog.has_unchecked_files && can_start_job);
        if has_work {
            return self.now;
        }
        let scrub_at = if can_start_job { self.scrub.deadline() } else { Micros::NEVER };
        self.repairs.deadline().min(scrub_at)
    }

    /// The other members that apply the log. The log's configuration is included, because the state
    /// of a member whose apply is blocked may not list all members.
    pub(super) fn other_members(&self) -> MemberSet {
        let configured = self.raft.configuration();
        let in_state = self.state.members.current().map(|(rank, _)| rank);
        let in_log = configured.voters.iter().chain(configured.learner);
        let all = MemberSet::from_iter(in_state.chain(in_log));
        all.without(configured.gone).without(MemberSet::only(self.origin.member))
    }

    fn begin_round(&mut self) {
        let max_bytes = FETCH_SIZE_SEGMENTS * self.segment_bytes();
        let mut bytes = 0;
        let mut versions = self.damage().versions_to_fetch(|version| {
            let has_room = bytes < max_bytes;
            bytes += version.key().len() + version.metadata().value_bytes as usize;
            bytes += FETCH_OVERHEAD_BYTES;
            has_room
        });
        // First look for copies in this member's own memory: the newest values are cached, and the
        // page cache may hold others that the device has lost. A single-member cluster has no other
        // copy.
        let values = self.state.keys.values();
        let copy_of = |version: &Version| {
            let value =
                values.in_memory(version).or_else(|| values.storage()?.read_cached(version))?;
            Some(ValueCopy { revision: version.revision(), digest: version.digest(), value })
        };
        let own = Vec::from_iter(versions.iter().filter_map(copy_of));
        self.take_copies(self.origin.member, own);
        versions.retain(|version| self.damage().is_wanted(version));
        if versions.is_empty() {
            return;
        }

        let others = self.other_members();
        let until = self.now + self.settings.tuning.election_timeout_min();
        let fetch = self.repairs.begin_round(versions, others, until);
        for member in others.iter() {
            self.send(member, Body::FetchRequest(fetch.clone()));
        }
    }

    /// Resends the pending request for copies to `member`, which is reachable again and may have
    /// missed it.
    pub(super) fn resend_fetch(&mut self, member: Member) {
        self.repairs.expedite_retry(self.now);
        if let Some(fetch) = self.repairs.unanswered_fetch(member) {
            self.send(member, Body::FetchRequest(fetch));
        }
    }

    /// Handles the copies of values that `from` has sent. Each is verified by its checksum, so even
    /// a late response is usable.
    pub(super) fn on_fetch_response(&mut self, from: Member, answer: FetchResponse) {
        self.repairs.on_answer(from, answer.round, answer.applied_index);
        self.take_copies(from, answer.copies);
    }

    fn take_copies(&mut self, from: Member, copies: Vec<ValueCopy>) {
        let mut values = 0;
        for copy in copies {
            if self.damage().repair(copy.revision, copy.digest, copy.value) {
                values += 1;
            }
        }
        if values > 0 {
            self.applier.retry_blocked();
            self.outbox.push(Action::Damage(DamageEvent::Repaired { from: from.0, values }));
        }
    }

    /// Repairs at once all values that are still in memory, because the process's exit would lose
    /// them.
    fn take_copies_from_memory(&mut self) {
        let values = self.state.keys.values();
        let copy_of = |version: &Version| {
            let value = values.in_memory(version)?;
            Some(ValueCopy { revision: version.revision(), digest: version.digest(), value })
        };
        let wanted = self.damage().versions_to_fetch(|_| true);
        let copies = Vec::from_iter(wanted.iter().filter_map(copy_of));
        self.take_copies(self.origin.member, copies);
    }

    fn end_round_if_over(&mut self) {
        let damage = self.state.keys.damage().expect("a member's state has files");
        let is_open = |version: &Version| damage.is_wanted(version);
        let Some(round) = self.repairs.end_round(self.now, is_open) else { return };
        if self.repairs.has_given_up() {
            self.take_copies_from_memory();
        }
        // If no member has replied, this member may be cut off. The values are then not declared
        // lost, and are requested again.
        if round.applied_indexes.is_empty() && !round.awaited_members.is_empty() {
            return;
        }
        for version in &round.versions {
            if !self.damage().is_wanted(version) {
                continue;
            }
            if self.damage().mark_lost(version) {
                let key = version.key().to_vec();
                let lost = DamageEvent::ValueLost { key, revision: version.revision() };
                self.outbox.push(Action::Damage(lost));
            }
            self.repairs.plan_retry(self.now);
            if self.applier.is_blocked_by(version) {
                self.resolve_blocked_entry(version, &round);
            }
        }
    }

    /// Decides how to continue when the next entry needs the value of `version`, and `round` has
    /// brought no copy of it.
    fn resolve_blocked_entry(&mut self, version: &Version, round: &FetchRound) {
        let blocked: Index = self.state.index + 1;
        let past = round.applied_indexes.iter().filter(|(_, applied)| *applied >= blocked);
        // Prefer the leader, because only a leader's snapshot may also be ahead of this member's
        // log.
        let best = past.max_by_key(|(member, _)| Some(*member) == self.raft.leader());
        if let Some(&(member, _)) = best {
            return self.send(member, Body::StateRequest(blocked));
        }
        // Apply the entry without the value only if every member has replied and is blocked at the
        // same entry. A silent or lagging member might still apply it with the value.
        let are_all_here = round.applied_indexes.iter().all(|(_, applied)| *applied + 1 == blocked);
        if round.awaited_members.is_empty() && are_all_here {
            self.applier.skip_lost_values();
            let event =
                DamageEvent::AppliedWithoutValue { index: blocked, key: version.key().to_vec() };
            self.outbox.push(Action::Damage(event));
        }
    }

    /// The last apply job has ended before an entry that needs the value of `version`.
    pub(super) fn on_apply_blocked(&mut self, version: Version) {
        let is_unrepaired = self.damage().expedite(&version);
        // Retry the entry after one request timeout. By then the request for copies has ended, and
        // any snapshot that was requested instead may have arrived.
        let pause = if is_unrepaired { self.settings.request_timeout } else { Micros(0) };
        self.applier.block(version, self.now + pause);
    }

    fn start_repair_job(&mut self, backlog: DamageSummary) {
        if self.repairs.is_job_running() {
            return;
        }
        let task = if let Some((member, fetch)) = self.repairs.take_fetch() {
            RepairJobKind::ServeCopies(member, fetch)
        } else if backlog.has_unchecked_files {
            RepairJobKind::CheckFiles(self.damage().take_unchecked())
        } else if let Some(step) = self.scrub.take_step(self.now, &self.state.keys) {
            RepairJobKind::Scrub(step)
        } else {
            return;
        };
        self.repairs.begin_job();
        let job = RepairJob { me: self.origin.member, state: self.state.clone(), task };
        self.outbox.push(Action::Repair(Box::new(job)));
    }

    /// The last [`Action::Repair`] is done.
    pub fn on_repair_done(&mut self, now: Micros, result: RepairResult) {
        self.now = now;
        self.repairs.end_job();
        match result.0 {
            TaskResult::CopiesServed(member, copies) => {
                self.send(member, Body::FetchResponse(copies))
            }
            TaskResult::FilesChecked => {}
            TaskResult::Scrubbed(next) => self.scrub.continue_at(next),
        }
    }
}
